// Decides the steps by which a worker without a leader starts a task's container again. An observed state only rises, and a worker cannot
// tell at once whether its leader is still there. So it first reports only an error, and the task stays `running`. If a leader answers, the
// task ends, and the leader replaces it. If none does, the same container starts again, with its addresses, names and secrets.
// A task that a boot has ended takes the same steps, if the node may resume it.

import { LIMITS } from '../../api/limits.ts'
import type { Task, TaskStatus } from '../../api/objects.ts'
import type { OwnRestarts, RestartPhase } from '../../api/observe/own-restarts.ts'
import { withCause } from '../../api/observe/task-cause.ts'
import { delayAfterMs } from '../../api/services/restart-settings.ts'
import type { Exclusion } from '../../api/tasks/restart-exclusions.ts'
import { TIMES } from '../../api/times.ts'
import { formatTime } from '../../lib/time/clock.ts'
import type { ObservedContainer } from '../executor.ts'
import { passesCheck } from './listen-wait.ts'
import { policyAllows, type RestartObstacle } from './may-restart.ts'
import { exitError, failure, isUnhealthy, nextStep, type Step, stopStep, type TaskView } from './next-step.ts'

/** What a worker remembers from the end of a container until its restart. */
export interface Outage {
  readonly sinceMs: number
  /** the failures in a row, including this end */
  readonly failures: number
  /** true if the end began with a shutdown or an absence of the engine, and not with an exit that the engine reported */
  readonly isUnwitnessed?: true
  /** true once a leader has answered */
  readonly hasLeader?: true
  /** what the engine and the volumes have said; undefined until they were asked */
  readonly verdict?: Exclusion | RestartObstacle | 'allowed'
  /** when they were asked */
  readonly checkedMs?: number
  /** true if the engine has said that it, or the machine, has started since the container's end */
  readonly isAfterBoot?: true
  /** why the last attempt to restore the container's files and networks has failed */
  readonly problem?: string
}

/** Why a task that the node is going to resume or restart does not start yet. */
export type ResumeWait =
  | { readonly kind: 'leader' }
  | { readonly kind: 'disk'; readonly path: string; readonly fileSystem: string }
  | { readonly kind: 'dependency'; readonly service: string }
  | { readonly kind: 'refused' | 'preparation'; readonly reason: string }

export interface RestartView {
  readonly task: Task
  /** called only if it matters, because it expands the task's mounts */
  readonly isExcluded: () => boolean
  readonly mayResume: () => boolean
  /** whether it may, and a boot or a restart of the engine has ended the container */
  readonly isToResume: () => boolean
  /** whether a refusal by a manager, or a dependency, keeps such a task down */
  readonly isHeldBack: () => boolean
  readonly outage: Outage | undefined
  /** since when the worker has no session; undefined while it has one */
  readonly aloneSinceMs: number | undefined
  readonly nowMs: number
  readonly wallMs: number
}

const REST: Step = { kind: 'rest' }
/** The poll interval, because no event reports that another container has released the task's volume. */
const WRITER_POLL_MS = 2_000
/** The poll interval for a task that others hold back. */
const RESUME_POLL_MS = 250
const EXITED = 'the program has exited with 0'
const OWNER_RESTARTS = 'the task whose network it shares has ended'

/** undefined if the task's next step has nothing to do with a restart. */
export function restartStep(view: TaskView, own: RestartView): Step | undefined {
  const { status, container, owner } = view
  if (!view.assigned || status.state !== 'running' || typeof container !== 'object') return undefined
  if (container.state === 'exited' && awaitsRestart(status)) return whileDown(view, own, container)
  const isCalm = container.state === 'running' && !status.restartPhase && owner !== 'restarting'
  if (isCalm || container.state === 'created' || (container.isEndedByNode && !own.isToResume())) return undefined
  if (view.desired !== 'running' || owner === 'ended' || owner === 'stopping') return undefined
  if (container.isEndedByNode && status.restartPhase !== 'stopping')
    return enter('failed', status, exitError(container, view.unhealthy))
  if (status.restartPhase === 'with-owner') return withOwner(view, own, container)
  if (owner === 'restarting') return own.isExcluded() ? undefined : enter('with-owner', status, OWNER_RESTARTS)
  return container.state === 'exited' ? afterExit(view, own, container) : whileUp(view, container)
}

/** Whether the container's exit has been reported, while the task itself has not ended. */
export function awaitsRestart({ restartPhase }: TaskStatus): boolean {
  return restartPhase === 'failed' || restartPhase === 'complete'
}

/** The task's restarts, including the one that begins now. */
export function withRestart(
  { restarts, error }: TaskStatus,
  { outOfMemory }: ObservedContainer,
  failures: number,
  wallMs: number,
): OwnRestarts {
  return {
    count: (restarts?.count ?? 0) + 1,
    failures,
    times: [...(restarts?.times ?? []), formatTime(wallMs)].slice(-LIMITS.restartTimes),
    reason: withCause(error, outOfMemory && { OutOfMemory: outOfMemory }, 'without-output'),
  }
}

export function enter(restartPhase: RestartPhase, { message }: TaskStatus, error: string): Step & { kind: 'report' } {
  return { kind: 'report', state: 'running', message, error, restartPhase }
}

function afterExit(view: TaskView, own: RestartView, container: ObservedContainer): Step | undefined {
  const { status } = view
  const error = status.restartPhase === 'stopping' ? status.error : exitError(container, view.unhealthy)
  if (own.isExcluded() || !policyAllows(own.task, status, error !== '', own.wallMs))
    return error === '' ? undefined : failure(status, error)
  return error === '' ? enter('complete', status, EXITED) : enter('failed', status, error)
}

function whileDown(view: TaskView, own: RestartView, container: ObservedContainer): Step {
  const { status, owner = 'ready' } = view
  const { task, outage, aloneSinceMs, nowMs } = own
  if (view.desired !== 'running' || owner === 'ended' || outage?.hasLeader || refusalOf(outage))
    return ending(status, status.restartPhase === 'failed' ? status.error : undefined)
  if (!outage || aloneSinceMs === undefined || owner !== 'ready') return REST
  // After a boot, a container that was stopped by hand gets its files back too, or `docker start` would fail.
  if (status.isStoppedByHand && (outage.verdict === 'stopped' || !own.mayResume())) return REST
  const isToResume = own.isToResume()
  // A task that was kept while the engine was away may turn out to have exited by itself.
  if (!isToResume && !policyAllows(task, status, status.restartPhase === 'failed', own.wallMs))
    return ending(status, exitError(container, view.unhealthy) || undefined)
  const delayMs =
    isToResume && outage.failures === 0 ? 0 : delayAfterMs(task.spec, task.serviceLabels, outage.failures, 0)
  const aloneMs = isToResume ? TIMES.resumeAloneMs : TIMES.restartAloneMs
  const leftMs = Math.max(outage.sinceMs + delayMs, aloneSinceMs + aloneMs) - nowMs
  if (leftMs > 0) return { kind: 'rest', forMs: leftMs }
  return isToResume && own.isHeldBack() ? { kind: 'rest', forMs: RESUME_POLL_MS } : restart(own, container)
}

function ending(status: TaskStatus, error: string | undefined): Step {
  return error === undefined
    ? { kind: 'report', state: 'complete', message: 'finished', error: '' }
    : failure(status, error)
}

/** The owner's restart makes a new network namespace. As with a leader, the joiner follows whatever its own restart policy says. */
function withOwner(view: TaskView, own: RestartView, container: ObservedContainer): Step {
  if (container.state === 'running') return stopStep(view, container)
  if (refusalOf(own.outage)) return nextStep({ ...view, owner: 'ended' })
  return view.owner === 'ready' ? restart(own, container) : REST
}

function whileUp(view: TaskView, container: ObservedContainer): Step | undefined {
  const { status, dueHooks = [] } = view
  if (status.restartPhase === 'stopping') return stopStep(view, container)
  // Somebody has started the container by hand.
  if (awaitsRestart(status)) return enter('starting', status, status.error)
  if (isUnhealthy(view, container)) return undefined
  if (dueHooks.includes('post_start')) return { kind: 'hooks', container, phase: 'post_start' }
  if (view.awaitsPorts || !passesCheck(container)) return REST
  return { kind: 'report', state: 'running', message: 'started', error: '' }
}

/** The reason, from the engine or the volumes, why the task must never restart. */
export function refusalOf({ verdict }: Partial<Outage> = {}): Exclusion | undefined {
  return verdict === 'allowed' || verdict === 'stopped' || verdict === 'writer' ? undefined : verdict
}

function restart({ outage, nowMs }: RestartView, container: ObservedContainer): Step {
  if (outage?.verdict === 'allowed') return { kind: 'restart', container }
  const leftMs = (outage?.checkedMs ?? Number.NEGATIVE_INFINITY) + WRITER_POLL_MS - nowMs
  return leftMs > 0 ? { kind: 'rest', forMs: leftMs } : { kind: 'check-restart', container }
}
