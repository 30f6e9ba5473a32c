// Explains the state of an update and what its next step waits for, with the updater's own rules. What a new task itself waits for is the
// same with and without an update, so `whyService` says that.

import { isBeforeTurn } from '../../../api/convergence/slot-task.ts'
import type { Node, Service, Task, UpdateProgress } from '../../../api/objects.ts'
import type { WhyEventJson, WhyWaitJson } from '../../../api/observe/why.ts'
import { progressDeadlineMs } from '../../../api/services/service-labels.ts'
import { compareTaskStates } from '../../../api/spec.ts'
import { formatTime, parseTime } from '../../../lib/time/clock.ts'
import { errorOf, slotName } from '../../diagnosis/why-history.ts'
import { storedObject, wholeView } from '../../rbac/scoped-view.ts'
import { lossAdvice } from '../../specs/way-back.ts'
import type { StoreView } from '../../store/types.ts'
import { rollbackWarning } from '../../tasks/external-rollback.ts'
import { currentUpdateSettings } from '../../tasks/service-settings.ts'
import { dueMs, isDown, isLive } from '../../tasks/slots.ts'
import { DirtyTasks } from '../../tasks/task-dirty.ts'
import { startsFirst } from '../../tasks/update-run.ts'
import { nodeName } from '../../volumes/records/volume-texts.ts'

const MAX_LINES = 4
const AWAITED = {
  node: 'a node fits the next new task',
  image: 'the node of the next new task has the image',
  'new-task': 'the new task that is down runs again',
  replica: 'a missing replica with data of its own runs again',
  port: 'the new task listens on a published or routed port',
} as const

export interface UpdateAccount {
  readonly because: readonly string[]
  readonly waits: readonly WhyWaitJson[]
}

export function updateAccount(view: StoreView, service: Service, tasks: readonly Task[], nowMs: number): UpdateAccount {
  const { updateStatus, updateProgress } = service
  const progress = updateProgress?.specVersion === service.specVersion ? updateProgress : undefined
  if (!updateStatus || !progress) return { because: [], waits: [] }
  const failed = tasks.filter((task) => progress.failedTaskIds.includes(task.id))
  const failures = failed.slice(-MAX_LINES).map((task) => {
    const { state } = task.status
    const error = errorOf(task)
    return `${slotName(view, task)} (task ${task.id}) ${state} on node ${nodeName(view, task.nodeId)}${error ? `: ${error}` : ''}`
  })
  const state = updateStatus.State
  if (state === 'updating' || state === 'rollback_started') return underWay(view, service, tasks, nowMs, failures)
  if (state !== 'paused' && state !== 'rollback_paused') return { because: [], waits: [] }
  const loss = lossAdvice(view, service)
  const rest = `${dirtyText(view, service, tasks)}; the next update${loss ? '' : ' or rollback'} of the service ends the pause`
  const warning = loss ?? rollbackWarning([service.spec, service.previousSpec])
  return { because: [...failures, rest, ...(warning ? [warning] : [])], waits: [] }
}

function dirtyText(view: StoreView, service: Service, tasks: readonly Task[]): string {
  const dirtyTasks = new DirtyTasks(storedObject(view, service))
  const live = tasks.filter((task) => isLive(task) && !isBeforeTurn(task))
  const nodeOf = (task: Task): Node | undefined => wholeView(view).get('node', task.nodeId)
  const isDirty = (task: Task): boolean => dirtyTasks.has(storedObject(view, task), nodeOf(task))
  const stopping = tasks.filter(
    (task) => !isLive(task) && task.status.state === 'running' && !isDown(nodeOf(task)) && isDirty(task),
  ).length
  const note = stopping > 0 ? ` (${stopping} still stopping)` : ''
  return `${live.filter(isDirty).length + stopping} of ${live.length + stopping} tasks have an older version of the spec${note}`
}

function underWay(
  view: StoreView,
  service: Service,
  tasks: readonly Task[],
  nowMs: number,
  failures: readonly string[],
): UpdateAccount {
  const settings = currentUpdateSettings(service)
  const { id, failedTaskIds, totalSlots, lastSlotDoneAt, waitsSince, waitsFor } = service.updateProgress!
  const made = tasks.filter((task) => task.origin?.updateId === id && isLive(task))
  const isPrepared = (task: Task): boolean => isBeforeTurn(task) && task.status.state === 'ready'
  const starting = made.filter((task) => compareTaskStates(task.status.state, 'running') < 0 && !isPrepared(task))
  const allowed = Math.floor(settings.maxFailureRatio * totalSlots)
  const because = [
    `${dirtyText(view, service, tasks)}; ${startsFirst(view, service) ? 'start-first' : 'stop-first'}, ${Number.isFinite(settings.parallelism) ? `${settings.parallelism} at a time` : 'all at once'}`,
    ...(waitsSince ? [waitText(waitsFor, waitsSince)] : []),
    ...(failedTaskIds.length > 0
      ? [
          `${failedTaskIds.length} of its tasks failed; more than ${allowed} would ${actionText(settings.failureAction)}`,
        ]
      : []),
    ...failures,
  ]
  const deadlineMs = progressDeadlineMs(service.spec.Labels)
  const deadlines = starting.flatMap((task): WhyWaitJson[] => {
    const untilMs = deadlineMs === undefined ? 0 : dueMs(task) + deadlineMs
    if (untilMs <= nowMs) return []
    return [{ For: `${slotName(view, task)} to run (progress deadline)`, Until: formatTime(untilMs) }]
  })
  const delays = made.flatMap(({ settledAt, ...task }): WhyWaitJson[] => {
    const untilMs = settledAt ? parseTime(settledAt) + settings.delayMs : 0
    if (untilMs <= nowMs) return []
    const For = `the update's next slot (delay after ${task.serviceName}.${task.slot || task.nodeId})`
    return [{ For, Until: formatTime(untilMs) }]
  })
  const watchMs = settings.delayMs >= settings.monitorMs ? settings.delayMs + 1_000 : settings.monitorMs
  const endMs = lastSlotDoneAt ? parseTime(lastSlotDoneAt) + watchMs : 0
  const end = endMs > nowMs ? [{ For: 'the end of the update (last monitor period)', Until: formatTime(endMs) }] : []
  return { because, waits: [...deadlines.slice(0, MAX_LINES), ...delays.slice(0, MAX_LINES), ...end] }
}

function waitText(waitsFor: NonNullable<UpdateProgress['waitsFor']>, since: string): string {
  if (waitsFor === 'listener')
    return 'the monitor period of a new task begins when it listens and the engine finds it healthy, or when it has run for a minute'
  return `since ${since}, the update waits until ${AWAITED[waitsFor]}`
}

function actionText(action: 'pause' | 'continue' | 'rollback'): string {
  if (action === 'pause') return 'pause it'
  return action === 'rollback' ? 'roll it back' : 'not stop it either'
}

export function updateEvents({ updateStatus, previousSpec, problem }: Service): readonly WhyEventJson[] {
  const event = (Time: string, By: string, What: string): WhyEventJson => ({ Time, By, Task: '', TaskID: '', What })
  const { StartedAt = '', CompletedAt = '', State = '', Message = '' } = updateStatus ?? {}
  // An automatic rollback leaves no previous spec, and keeps the start time of the update that it undoes.
  const started = State.startsWith('rollback')
    ? 'rollback started: the previous spec was restored'
    : 'update started: the spec was changed'
  return [
    ...(updateStatus ? [event(StartedAt, 'updater', previousSpec ? started : 'update begun')] : []),
    ...(CompletedAt ? [event(CompletedAt, 'updater', Message || State.replace('_', ' '))] : []),
    ...(problem ? [event(problem.since, problem.source, `${problem.code}: ${problem.message}`)] : []),
  ]
}
