// The history in `swarmctl why`, derived from the tasks in the store: why each task was created, which nodes the
// scheduler could choose from, how the task ended, and which task replaced it.

import { isMisplaced } from '../../api/convergence/message-facts.ts'
import { isSuperseded } from '../../api/convergence/superseded.ts'
import type { Service, Task } from '../../api/objects.ts'
import { withCause } from '../../api/observe/task-cause.ts'
import type { WhyEventJson, WhyJson } from '../../api/observe/why.ts'
import { compareTaskStates } from '../../api/spec.ts'
import { specsEqual } from '../../api/specs/spec-equality.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { countText } from '../../lib/text/count-text.ts'
import { storedObject } from '../rbac/scoped-view.ts'
import type { StoreView } from '../store/types.ts'
import { hasEnded, isLive, isRunning, newest } from '../tasks/slots.ts'
import { nodeName } from '../volumes/records/volume-texts.ts'

export interface WhyOptions {
  /** the current wall time */
  readonly nowMs: number
  /** the maximum number of events in the history */
  readonly limit: number
}

/** The name of the task's slot: `web.2`, or `web.host` for a global service. */
export function slotName(view: StoreView, task: Task): string {
  return `${task.serviceName}.${task.slot > 0 ? task.slot : nodeName(view, task.nodeId)}`
}

/** The newest events, at most `limit` of them, sorted from oldest to newest. */
export function newestEvents(events: readonly WhyEventJson[], limit: number): readonly WhyEventJson[] {
  const known = events.filter(({ Time }) => Time !== '')
  return known.toSorted((a, b) => compareText(a.Time, b.Time)).slice(-limit)
}

/** The tasks that changed last, at most `limit` of them. The newest `limit` events all belong to these tasks. */
export function newestTasks(tasks: readonly Task[], limit: number): readonly Task[] {
  // Only the newest `limit` tasks are sorted, because a service may have tens of thousands of tasks.
  const newest: Task[] = []
  for (const task of tasks) {
    if (newest.length >= limit && lastChange(task) <= lastChange(newest.at(-1)!)) continue
    const at = newest.findIndex((one) => lastChange(one) < lastChange(task))
    newest.splice(at < 0 ? newest.length : at, 0, task)
    if (newest.length > limit) newest.pop()
  }
  return newest
}

/** When the task or its status last changed. */
function lastChange({ meta }: Task): string {
  return meta.updatedAt
}

export function taskEvents(view: StoreView, task: Task): readonly WhyEventJson[] {
  const event = (Time: string, By: string, What: string): WhyEventJson => ({
    Time,
    By,
    Task: slotName(view, task),
    TaskID: task.id,
    What,
  })
  const delay = task.origin?.kind === 'restart' && task.startAfter ? `; to start after ${task.startAfter}` : ''
  const events = [event(task.meta.createdAt, creatorOf(task), whyCreated(view, task) + delay)]
  if (task.placement) events.push(event(task.placement.at, 'scheduler', placementText(view, task)))
  const { state, timestamp } = task.status
  const toldToStop = !isLive(task)
  // Without `stopAt`, an ended task gets no such event, because one that ended by itself has the same desired state as a stopped one.
  const toldAt = task.stopAt ?? (hasEnded(task) ? undefined : task.meta.updatedAt)
  if (toldToStop && toldAt) events.push(event(toldAt, 'orchestrator', `told to stop: ${whyStopped(view, task)}`))
  // A task reports `running` again when it begins to finish its connections. That report has replaced the time of its start.
  if (toldToStop && state === 'running' && task.status.error === '') return events
  if (toldToStop && state === 'shutdown') {
    const what = toldAt ? 'stopped' : `stopped, as it was told to earlier: ${whyStopped(view, task)}`
    events.push(event(timestamp, task.nodeId ? reporterOf(view, task) : 'orchestrator', what))
  } else if (compareTaskStates(state, 'assigned') > 0) {
    events.push(event(timestamp, reporterOf(view, task), stateText(task)))
  }
  return events
}

function reporterOf(view: StoreView, { status, nodeId }: Task): string {
  if (status.state === 'orphaned' || isMisplaced(status)) return 'manager'
  return `node ${nodeName(view, nodeId)}`
}

function stateText(task: Task): string {
  const { state, message } = task.status
  // The message of a running task ("started") adds nothing to its state.
  const says = compareTaskStates(state, 'running') > 0 || state === 'preparing' ? message : ''
  // Until a task ends, its node updates the cause, such as the result of a health check, and keeps the time at which the state began.
  const error = hasEnded(task) ? errorOf(task) : task.status.error
  const text = [
    error || says,
    task.status.cause?.EndedByNode && '(caused by its node, such as a reboot or a stopped engine)',
  ]
    .filter(Boolean)
    .join(' ')
  return text && text !== state ? `${state}: ${text}` : state
}

function creatorOf({ origin }: Task): string {
  if (origin?.kind === 'restart') return 'restart supervisor'
  if (origin?.kind === 'move') return 'rebalancer'
  if (origin?.kind === 'volume') return 'volume keeper'
  return origin?.kind === 'update' ? 'updater' : 'orchestrator'
}

export function whyCreated(view: StoreView, task: Task): string {
  const { origin } = task
  const predecessor = origin?.predecessorId ? view.get('task', origin.predecessorId) : undefined
  switch (origin?.kind) {
    case undefined:
      return 'created'
    case 'replica':
      return `created because slot ${task.slot} was empty`
    case 'node':
      return `created because node ${nodeName(view, task.nodeId)} had no task of the service`
    case 'job': {
      const { jobIteration = 0, serviceId } = task
      const run = view.get('service', serviceId)?.runs?.history.find(({ iteration }) => iteration === jobIteration)
      return `created for run ${run?.number ?? jobIteration + 1} of the job`
    }
    case 'restart':
      return `created because ${restartCause(view, task)}`
    case 'volume':
    case 'move':
      return `created to replace task ${origin.predecessorId}: ${origin.detail ?? 'the service was rebalanced'}`
    case 'update': {
      if (!origin.predecessorId) return 'created by the update'
      const changes = predecessor ? specChanges(storedObject(view, predecessor), storedObject(view, task)) : []
      return `created by the update for task ${origin.predecessorId}${changes.length > 0 ? `: ${changes.join(', ')}` : ''}`
    }
  }
}

/** Why the restart supervisor has created the task. The stored text has a size limit, so the predecessor completes it while it exists. */
export function restartCause(view: StoreView, { origin }: Task): string {
  const stored = origin?.detail ?? 'the previous task ended'
  const predecessor = view.get('task', origin?.predecessorId ?? '')
  const whole = predecessor ? endText(predecessor) : ''
  return whole.startsWith(stored.replace(/\u2026$/, '')) ? whole : withNodeName(view, stored, predecessor?.nodeId ?? '')
}

export function endText({ id, status }: Task): string {
  const error = withCause(status.error, status.cause, 'without-output')
  return `task ${id} ${status.state}${error ? `: ${error}` : ''}`
}

const MAX_CHANGES = 4

/** The changed fields of the spec; for the image, the old and the new name. */
function specChanges(before: Task, after: Task): readonly string[] {
  const { ContainerSpec: oldContainer = {}, ...oldRest } = before.spec
  const { ContainerSpec: newContainer = {}, ...newRest } = after.spec
  const image = (text: string | undefined) => (text ?? '').replace(/@sha256:([0-9a-f]{8})[0-9a-f]+$/, '@sha256:$1…')
  const changes = [...differing(oldContainer, newContainer), ...differing(oldRest, newRest)].map((name) =>
    name === 'Image' ? `Image ${image(oldContainer.Image)} → ${image(newContainer.Image)}` : name,
  )
  if (!specsEqual(before.endpoint?.spec, after.endpoint?.spec)) changes.push('EndpointSpec')
  const more = changes.length - MAX_CHANGES
  return more > 0 ? [...changes.slice(0, MAX_CHANGES), `${more} more`] : changes
}

function differing(before: object, after: object): readonly string[] {
  const [old, next] = [new Map(Object.entries(before)), new Map(Object.entries(after))]
  const names = new Set([...old.keys(), ...next.keys()])
  return [...names].filter((name) => !specsEqual(old.get(name), next.get(name)))
}

export function placementText(view: StoreView, task: Task): string {
  const { placement } = task
  if (!placement) return ''
  const { nodes, fit, refused, there } = placement
  const others = nodes - fit
  const considered = `${countText(nodes, 'node')} considered`
  const left = others === 0 ? 'none refused' : `${others} refused (${refused ?? ''})`
  const chosen = `it had ${there === 0 ? 'no task' : countText(there, 'task')} of the service`
  return `placed on ${nodeName(view, task.nodeId)}: ${considered}, ${left}; ${fit > 1 ? chosen : 'it was the only choice'}`
}

export function successorOf(view: StoreView, task: Task): Task | undefined {
  const slot = task.slot > 0 ? view.tasksOfSlot(task.serviceId, task.slot) : view.tasksOfNode(task.nodeId)
  // Earlier ones belong to updates that have failed.
  return newest(slot.filter((one) => one.origin?.predecessorId === task.id))
}

export function whyStopped(view: StoreView, task: Task): string {
  const successor = successorOf(view, task)
  if (successor) {
    const kind = successor.origin?.kind
    return `task ${successor.id} takes over${kind === 'update' ? ' (update)' : kind === 'move' ? ' (rebalancing)' : ''}`
  }
  const service = view.get('service', task.serviceId)
  if (!service) return 'its service was removed'
  const original = task.origin?.isAfterLostNode && view.get('task', task.origin.predecessorId ?? '')
  if (original && isRunning(original)) return `task ${original.id} has returned with its node`
  if (task.desiredState === 'remove') return whyRemoved(view, service, task)
  const node = view.get('node', task.nodeId)
  if (task.nodeId !== '' && !node) return `node ${task.nodeId} was removed`
  if (node?.status.state === 'down') return `node ${nodeName(view, task.nodeId)} is down`
  if (node?.spec.Availability === 'drain') return `node ${nodeName(view, task.nodeId)} is drained`
  const run = service.runs?.history.find(({ iteration }) => iteration === (task.jobIteration ?? 0))
  if (run?.outcome === 'timed out' || run?.outcome === 'stopped')
    return `run ${run.number} ${run.outcome}: ${run.reason}`
  return 'its slot has another task or is not restarted'
}

export function whyLeaving(view: StoreView, { leaving, nodeId }: Task): string {
  return withNodeName(view, leaving?.detail ?? '', nodeId)
}

/** Stored texts have the node's id, because its host name can change. */
function withNodeName(view: StoreView, text: string, nodeId: string): string {
  return nodeId === '' ? text : text.replace(nodeId, () => nodeName(view, nodeId))
}

function whyRemoved(view: StoreView, service: Service, task: Task): string {
  const iteration = service.jobStatus?.iteration ?? 0
  if (task.jobIteration !== undefined && task.jobIteration !== iteration) return 'the job started a new run'
  const isKept = (one: Task): boolean => one.desiredState !== 'remove' && (task.slot > 0 || one.nodeId === task.nodeId)
  if (view.tasksOfSlot(task.serviceId, task.slot).some(isKept)) return 'another task runs this replica'
  return task.slot > 0 ? 'the service was scaled down' : 'the service does not run on that node any more'
}

/**
 * The task's error, prefixed with its cause; empty if it has neither. A health check's output needs no redaction here, because a restricted
 * caller's view has removed it.
 */
export function errorOf({ status }: Task): string {
  return withCause(status.error, status.cause, 'with-output')
}

/** Names the task whose log is worth reading: the last one that has had a container and has failed, or whose health check fails. */
export function lastFailure(tasks: readonly Task[], shownName: (task: Task) => string): Pick<WhyJson, 'FailedTask'> {
  const [last] = tasks
    .filter(({ status }) => status.container && (status.state === 'failed' || status.cause))
    .sort((a, b) => compareText(b.status.timestamp, a.status.timestamp))
  return last && !isSuperseded(last, tasks) ? { FailedTask: { ID: last.id, Name: shownName(last) } } : {}
}
