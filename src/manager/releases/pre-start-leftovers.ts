// Decides which jobs of `pre_start` steps are removed. None is while its task may run.

import type { Release, Service } from '../../api/objects.ts'
import type { Decision } from '../loop/controller.ts'
import { packChanges } from '../loop/pack-changes.ts'
import type { Change, StoreView } from '../store/types.ts'
import { hasEnded, isLive, mayRun } from '../tasks/slots.ts'
import { hasCompletedLate } from './pre-start.ts'

export function removeLeftovers(view: StoreView, stack: string): Decision {
  const history = view.releasesOf(stack)
  const units = view
    .servicesOfStack(stack)
    .filter((service) => isLeftOver(view, history, service))
    .map(({ id, meta }): readonly Change[] => [
      // The scheduler may be giving a waiting task its node.
      ...view
        .tasksOfService(id)
        .map(
          (task): Change => ({ kind: 'check', objectKind: 'task', id: task.id, expectedVersion: task.meta.version }),
        ),
      { kind: 'remove', objectKind: 'service', id, expectedVersion: meta.version },
    ])
  return { transactions: packChanges(units) }
}

function isLeftOver(view: StoreView, history: readonly Release[], { id, preStartOf: job }: Service): boolean {
  if (!job) return false
  const [task] = view.tasksOfService(id)
  if (task && mayRun(task)) return false
  const at = history.findIndex((release) => release.id === job.releaseId)
  const release = history[at]
  if (!release) return true
  const step = release.steps.find(({ service }) => service === job.service)
  const goesOn = step !== undefined && (step.state === 'waiting' || hasCompletedLate(view, step))
  if (release === history.at(-1) && release.state !== 'overtaken' && goesOn) return false
  const hasFailed = task !== undefined && hasEnded(task) && !(task.status.state === 'complete' && isLive(task))
  // Its logs stay through a take-back, which follows at once.
  return !hasFailed || history.slice(at + 1).some(({ cause }) => cause === 'deploy' || cause === 'rollback')
}
