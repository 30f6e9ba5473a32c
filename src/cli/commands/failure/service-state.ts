// Reads from all tasks of a service whether clients reach it, and which task shows what is wrong. Pure.

import { slotCondition } from '../../../api/convergence/slot-condition.ts'
import { hasEnded, isDone, isLive, mayExit, newestFirst, type Slot } from '../../../api/convergence/slot-state.ts'
import { serves, slotTask } from '../../../api/convergence/slot-task.ts'
import { unsaidWait } from '../../../api/convergence/waiting-text.ts'
import { isForWriter, type TaskWait } from '../../../api/observe/task-wait.ts'
import type { NodeJson, ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { specsEqual } from '../../../api/specs/spec-equality.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'

export type Availability =
  | { readonly kind: 'up'; readonly replicas: number }
  /** Tasks run, but not yet for longer than those that crashed before them. */
  | { readonly kind: 'restarting' }
  | { readonly kind: 'down' }
  /** A job, finished work, or a service without replicas. */
  | { readonly kind: 'no-server' }

export interface ServiceState {
  readonly service: ServiceJson
  /** the newest first */
  readonly tasks: readonly TaskJson[]
  readonly availability: Availability
  /** the newest task that shows why a replica does not serve now */
  readonly troubled: TaskJson | undefined
}

export function serviceState(
  service: ServiceJson,
  all: readonly TaskJson[],
  nodes: readonly NodeJson[],
  nowMs: number,
): ServiceState {
  const down = new Set(nodes.filter(({ Status }) => Status?.State === 'down').map(({ ID }) => ID))
  const isNodeDown = (id = ''): boolean => down.has(id)
  const tasks = all.filter(({ DesiredState }) => DesiredState !== 'remove').sort(newestFirst)
  const slots = [...groupBy(tasks, ({ Slot, NodeID }) => Slot || NodeID).values()].map((own) => {
    const slot = slotCondition(own.map(slotTask), { nowMs, isNodeDown })
    const isReached = own.some((task) => getsTraffic(task) && !isNodeDown(task.NodeID))
    const isUnproven = isOnTrial(slot, nowMs)
    const [newest, before] = own as [TaskJson, TaskJson?]
    const isRetry = before && hasEnded(before) && specsEqual(before.Spec ?? {}, newest.Spec ?? {})
    const telling = isRetry && (isUnproven || !getsTraffic(newest)) ? [newest, before] : [newest]
    return { slot, isReached, isUnproven, troubled: telling.find((task) => isInTrouble(service, task)) }
  })
  const [troubled] = slots.flatMap((one) => one.troubled ?? []).sort(newestFirst)
  const state = (availability: Availability): ServiceState => ({ service, tasks, availability, troubled })
  const { JobStatus, Spec, UpdateStatus } = service
  // A server whose new version exits with 0 looks like finished work, but pauses its update.
  const isFinished =
    UpdateStatus?.State !== 'paused' && slots.length > 0 && slots.every(({ slot }) => isDone(Spec, slot))
  if (JobStatus || Spec.Mode?.Replicated?.Replicas === 0 || isFinished) return state({ kind: 'no-server' })
  const replicas = slots.filter(({ isReached, isUnproven }) => isReached && !isUnproven).length
  if (replicas > 0) return state({ kind: 'up', replicas })
  return state({ kind: slots.some(({ isReached }) => isReached) ? 'restarting' : 'down' })
}

/** What a new task of the service waits for, if no error says so. */
export function waitOf({ tasks }: ServiceState): TaskWait | undefined {
  return tasks.flatMap((task) => unsaidWait(task) ?? []).find(({ For }) => For !== 'turn')
}

/** Whether nothing has failed, and a new task only waits until an old one has finished. A rollback would wait for that one too. */
export function awaitsOldTask(state: ServiceState): boolean {
  const wait = state.troubled ? undefined : waitOf(state)
  return wait?.For === 'stop' || ((isForWriter(wait) || wait?.For === 'volume-move') && wait?.Until !== undefined)
}

/** Whether the service is without a task only because its old one finishes its work, and no client is known to miss it. */
export function onlyFinishes(state: ServiceState): boolean {
  const { Spec } = state.service
  const hasClients = Boolean(Spec.EndpointSpec?.Ports?.length) || state.tasks.some(({ Status }) => Status.Listening)
  const wait = waitOf(state)
  return !hasClients && awaitsOldTask(state) && wait?.For === 'stop' && wait.IsWorker === true
}

export function hasLog({ Status }: TaskJson): boolean {
  return Boolean(Status.ContainerStatus?.ContainerID) && Status.State !== 'rejected'
}

function getsTraffic(task: TaskJson): boolean {
  const { ClosedPorts, EarlyTraffic = false } = task.Status
  return !ClosedPorts && (serves(slotTask(task)) || (EarlyTraffic && isLive(task)))
}

function isOnTrial(slot: Slot, nowMs: number): boolean {
  if (slot.serving !== slot.task || (slot.ended && !specsEqual(slot.ended.spec, slot.task.spec))) return false
  return slot.kind === 'failing' || (slot.kind === 'serving' && slot.provenAtMs > nowMs)
}

function isInTrouble({ Spec, UpdateWaitsFor }: ServiceJson, task: TaskJson): boolean {
  const { State, Cause, Wait, ClosedPorts, Listening, AwaitsCheck } = task.Status
  if (hasEnded(task)) return State !== 'complete' || !mayExit(Spec)
  if (!isLive(task)) return false
  // Every program needs a moment to open its first port.
  if (ClosedPorts && (UpdateWaitsFor === 'port' || Listening?.Ports.length)) return true
  return Wait?.For === 'node' || Cause?.OtherServer?.IsAwaited || (Cause?.HealthCheck !== undefined && !AwaitsCheck)
}
