// Volumes, rebalancings and releases never stop or create a task of a service. They note on it why it should leave, and the orchestrator
// chooses the moment. The orchestrator notes there what the task still waits for.

import type { MoveReason, Service, Task } from '../../api/objects.ts'
import { progressDeadlineMs } from '../../api/services/service-labels.ts'
import { SERVICE } from '../../api/settings/services.ts'
import { checkWaitMs } from '../../api/tasks/early-health.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { type Change, updateTo } from '../store/types.ts'
import { currentUpdateSettings, isRollingBack } from './service-settings.ts'

const MOVE_DEADLINE_MS = 5 * 60_000

export function askToLeave(task: Task, reason: MoveReason, nowMs: number): Change {
  return updateTo({ ...task, leaving: { ...reason, since: formatTime(nowMs) } })
}

export function withoutLeaving({ leaving: _withdrawn, ...task }: Task): Task {
  return task
}

/** After this time without progress, a task that must leave its node stops anyway. */
export function moveDeadlineMs({ spec: { Labels, TaskTemplate } }: Service, task: Task): number {
  const startPeriodMs = (TaskTemplate?.ContainerSpec?.Healthcheck?.StartPeriod ?? 0) / 1e6
  return (progressDeadlineMs(Labels) ?? MOVE_DEADLINE_MS + startPeriodMs) + checkWaitMs([task])
}

export function goOnCommand({ spec }: Service, parallelism: number): string {
  return `swarmctl service update --update-parallelism ${parallelism} ${spec.Name}`
}

export interface LeavingText {
  /** It follows "the task". */
  readonly state: string
  /** Without its last full stop: how the wait ends, and the command that ends it now. */
  readonly advice: string
}

/** What a running task that should leave is waiting for; undefined if it is not waiting. */
export function leavingText(service: Service, task: Task): LeavingText | undefined {
  const { leaving } = task
  if (!leaving?.waitsFor) return undefined
  const { Name } = service.spec
  const { kind, waitsFor } = leaving
  const state = `runs on until ${UNTIL[waitsFor]}`
  if (kind === 'rebalance')
    return { state, advice: `\`swarmctl service rebalance --stop ${Name}\` leaves it where it is` }
  const sooner = waitsFor === 'turn' ? '' : ', or sooner if no other node can take it'
  const limit = `It stops after ${Math.round(moveDeadlineMs(service, task) / 1000)} s without progress${sooner}`
  if (waitsFor === 'successor' || isRollingBack(service)) {
    const command = `swarmctl service update --label-add ${SERVICE.progressDeadline.label}=1s ${Name}`
    return { state, advice: `${limit}. \`${command}\` stops all waiting replicas now; remove that label afterwards` }
  }
  const { parallelism } = currentUpdateSettings(service)
  if (parallelism === Infinity) return { state, advice: limit }
  const command = goOnCommand(service, parallelism + 1)
  return { state, advice: `${limit}. \`${command}\` lets one more replica stop, also in later updates` }
}

const UNTIL = {
  successor: 'its successor is ready',
  turn: 'its turn: another replica does not serve',
  node: 'the other replicas have moved: its successor has no node',
} as const
