// Updates of single services that wait, are paused, or were rolled back.

import { isEndedByNode } from '../../api/convergence/failure-series.ts'
import { failureHint } from '../../api/convergence/slot-condition.ts'
import type { Service, Task } from '../../api/objects.ts'
import type { ProblemJson } from '../../api/observe/problems.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { awaitsNode } from '../diagnosis/why-placement.ts'
import { roomHolders } from '../diagnosis/why-room.ts'
import { ageMs } from '../loop/waits.ts'
import { hasRolledBackItself } from '../releases/history.ts'
import type { StoreView } from '../store/types.ts'
import { newest } from '../tasks/slots.ts'
import { isPaused, isUnderWay } from '../tasks/update-run.ts'
import { failureText } from './failure-text.ts'
import { STALLED_TIMEOUT_MS, STARTING_TIMEOUT_MS } from './late-slot.ts'
import { command, type Finding, isRecent, ofService } from './problem.ts'

/** What an update can wait for, and after how long that wait is reported as a problem. */
const WAITS = {
  node: { what: 'a node', timeoutMs: STALLED_TIMEOUT_MS, remedy: 'Make room for the new tasks' },
  image: { what: 'its image', timeoutMs: STARTING_TIMEOUT_MS, remedy: 'Check that the nodes can pull the image' },
  'new-task': {
    what: 'a new task that is down',
    timeoutMs: STARTING_TIMEOUT_MS,
    remedy: 'Remove the cause of its failure',
  },
} as const

export function updateProblem(view: StoreView, service: Service, nowMs: number): ProblemJson | undefined {
  const finding = paused(view, service) ?? rolledBack(view, service, nowMs) ?? waiting(view, service, nowMs)
  return finding && ofService(view, service, finding)
}

function paused(view: StoreView, service: Service): Finding | undefined {
  const { Name = '' } = service.spec
  const { State, StartedAt = '' } = service.updateStatus ?? {}
  if (!isPaused(State)) return undefined
  const canRollBack = State === 'paused' && service.previousSpec !== undefined
  return {
    Kind: 'update-paused',
    Severity: 'warning',
    Summary: `the ${State === 'paused' ? 'update' : 'rollback'} of ${Name} is paused`,
    Cause: causeOf(view, service),
    Advice:
      failureHint(lastFailed(view, service)) ?? `Update the service again${canRollBack ? ', or roll it back' : ''}.`,
    Command: canRollBack ? command('service', 'rollback', Name) : command('why', '--type', 'service', Name),
    Since: StartedAt,
  }
}

function rolledBack(view: StoreView, service: Service, nowMs: number): Finding | undefined {
  const { Name = '' } = service.spec
  const { StartedAt = '', CompletedAt } = service.updateStatus ?? {}
  if (!hasRolledBackItself(service) || (CompletedAt && !isRecent(CompletedAt, nowMs))) return undefined
  return {
    Kind: 'update-paused',
    Severity: 'warning',
    Summary: `the update of ${Name} has failed and was rolled back`,
    Cause: causeOf(view, service),
    Advice: failureHint(lastFailed(view, service)) ?? 'Correct the change and update the service again.',
    Command: command('service', 'ps', '--no-trunc', Name),
    Since: StartedAt,
  }
}

function waiting(view: StoreView, service: Service, nowMs: number): Finding | undefined {
  const { id, updateStatus, updateProgress } = service
  const { Name = '' } = service.spec
  const since = isUnderWay(updateStatus?.State) ? updateProgress?.waitsSince : undefined
  const { what, timeoutMs, remedy } = WAITS[updateProgress?.waitsFor ?? 'node']
  if (since === undefined || ageMs(parseTime(since), nowMs) < timeoutMs) return undefined
  const task = newest(view.tasksOfService(id).filter(awaitsNode))
  return {
    Kind: 'service-stuck',
    Severity: 'warning',
    Summary: `the update of ${Name} waits for ${what}`,
    Cause: [updateStatus?.Message ?? '', ...(task ? roomHolders(view, task) : [])].join('; '),
    Advice: `${remedy}, or roll the service back.`,
    Command: command('why', '--type', 'service', Name),
    Since: since,
  }
}

function causeOf(view: StoreView, service: Service): string {
  const last = lastFailed(view, service)
  return last ? failureText(last) : (service.updateStatus?.Message ?? '')
}

function lastFailed(view: StoreView, { id, updateStatus: { StartedAt = '' } = {} }: Service): Task | undefined {
  const failed = view
    .tasksOfService(id)
    .filter(({ status, meta }) => ['failed', 'rejected'].includes(status.state) && meta.createdAt >= StartedAt)
  return newest(failed.filter((task) => !isEndedByNode(task)))
}
