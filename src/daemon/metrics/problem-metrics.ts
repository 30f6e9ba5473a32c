// Metrics for the problems that `swarmctl status` lists and for the state of each node, on managers.

import type { Steps } from '../../lib/async/slices.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { findProblems } from '../../manager/problems/find-problems.ts'
import { problemFacts } from '../api/cluster/status/status-routes.ts'
import { currentView, type Metric, type Reading, type Scrape } from './metric.ts'

export const PROBLEM_METRICS: readonly Metric[] = [
  {
    kind: 'gauge',
    name: 'swarmctl_problem',
    help: 'Problems of an object, as swarmctl status lists them',
    labels: ['kind', 'severity', 'type', 'object', 'stack'],
    read: problems,
  },
  {
    kind: 'gauge',
    name: 'swarmctl_node_state',
    help: '1 for the state and availability of a node',
    labels: ['node', 'node_id', 'role', 'state', 'availability'],
    read: (scrape) =>
      (currentView(scrape)?.list('node') ?? []).map(({ id, description, spec, status }) => ({
        value: 1,
        labels: {
          node: description.Hostname || id,
          node_id: id,
          role: spec.Role ?? '',
          state: status.state,
          availability: spec.Availability ?? '',
        },
      })),
  },
]

/** Counts the problems for each set of labels, because two problems can have the same labels and Prometheus refuses duplicate series. */
function* problems({ state, wallMs }: Scrape): Steps<readonly Reading[]> {
  if (state.kind !== 'manager') return []
  const found = yield* findProblems(state.view, problemFacts(state, wallMs))
  const all = found.map(({ Kind, Severity, Object: about, Stack }) => ({
    kind: Kind,
    severity: Severity,
    type: about.Type,
    object: about.Name,
    stack: Stack,
  }))
  return [...groupBy(all, (labels) => JSON.stringify(labels)).values()].map((same) => ({
    value: same.length,
    labels: same[0]!,
  }))
}
