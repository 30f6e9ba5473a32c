// Metrics of the newest release of each stack, on managers.

import type { Release } from '../../api/objects.ts'
import type { ReleaseState } from '../../api/releases/records.ts'
import type { ClusterState } from '../api/node-state.ts'
import type { Metric } from './metric.ts'

const STATES: readonly ReleaseState[] = ['running', 'live', 'failed', 'overtaken']

export const RELEASE_METRICS: readonly Metric[] = [
  {
    kind: 'gauge',
    name: 'swarmctl_release_number',
    help: 'Number of the newest release of a stack',
    labels: ['stack'],
    read: ({ state }) => newestReleases(state).map(({ stack, number }) => ({ value: number, labels: { stack } })),
  },
  {
    kind: 'gauge',
    name: 'swarmctl_release_state',
    help: '1 for the state of the newest release of a stack, 0 for the other states',
    labels: ['stack', 'state'],
    read: ({ state }) =>
      newestReleases(state).flatMap((release) =>
        STATES.map((one) => ({ value: Number(one === release.state), labels: { stack: release.stack, state: one } })),
      ),
  },
]

function newestReleases(state: ClusterState): readonly Release[] {
  if (state.kind !== 'manager') return []
  const stacks = new Set(state.view.list('release').map(({ stack }) => stack))
  return [...stacks].sort().flatMap((stack) => state.view.releasesOf(stack).slice(-1))
}
