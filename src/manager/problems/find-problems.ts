// The one list of what is wrong now, for `swarmctl status`, the page, notifications and metrics.

import type { ProblemJson, StatusJson } from '../../api/observe/problems.ts'
import { compareText } from '../../lib/compare-text.ts'
import { isJob } from '../orchestrator/service-settings.ts'
import type { StoreView } from '../store/types.ts'
import { nodeProblems, noLeader } from './nodes.ts'
import { oneLine, type ProblemFacts } from './problem.ts'
import { replicaCount } from './replica-count.ts'
import { serviceProblem } from './services.ts'

/**
 * Critical problems come first, then the oldest. A key stands in the list once.
 * @param view a restricted caller's view gives his problems only
 */
export function findProblems(view: StoreView, facts: ProblemFacts): readonly ProblemJson[] {
  return clusterStatus(view, facts).Problems
}

/** The list, with the totals above it. Jobs count in no total. */
export function clusterStatus(view: StoreView, facts: ProblemFacts): StatusJson {
  const nodes = view.list('node')
  const counts = view
    .list('service')
    .filter(({ spec, schedule }) => !isJob(spec) && !schedule)
    .map((service) => replicaCount(view, service, facts.nowMs))
  // An outdated store would show tasks as late that only wait for a leader, and problems that have ended.
  const found = facts.hasLeader
    ? [...nodeProblems(view, facts), ...counts.flatMap((count) => serviceProblem(view, count, facts.nowMs) ?? [])]
    : [noLeader(view)]
  return {
    Problems: firstOfEachKey(found)
      .map((problem) => ({ ...problem, Cause: oneLine(problem.Cause) }))
      .sort(byUrgency),
    Nodes: { Ready: nodes.filter(({ status }) => status.state === 'ready').length, Total: nodes.length },
    Services: { Whole: counts.filter(({ running, desired }) => running >= desired).length, Total: counts.length },
    Tasks: {
      Running: counts.reduce((sum, { running }) => sum + running, 0),
      Desired: counts.reduce((sum, { desired }) => sum + desired, 0),
    },
  }
}

function firstOfEachKey(problems: readonly ProblemJson[]): readonly ProblemJson[] {
  const byKey = new Map<string, ProblemJson>()
  for (const problem of problems) if (!byKey.has(problem.Key)) byKey.set(problem.Key, problem)
  return [...byKey.values()]
}

function byUrgency(a: ProblemJson, b: ProblemJson): number {
  return compareText(a.Severity, b.Severity) || compareText(a.Since, b.Since) || compareText(a.Key, b.Key)
}
