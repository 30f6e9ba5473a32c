// Reads the labels that change how managers and nodes treat a service.

import { SERVICE } from '../settings/services.ts'
import { settingValue, type ValueOf } from '../settings/setting.ts'
import type { Labels } from '../spec.ts'

export type PullPolicy = ValueOf<typeof SERVICE.pullPolicy>

/** How long the connections of a stopping task may continue. */
export function drainTimeMs(labels: Labels | undefined): number {
  return settingValue(SERVICE.drain, labels)
}

/** How long an update waits for a new task to run; undefined: no time limit. */
export function progressDeadlineMs(labels: Labels | undefined): number | undefined {
  return settingValue(SERVICE.progressDeadline, labels) || undefined
}

/** The longest delay between restarts of a task that keeps failing. A restart policy with a longer delay takes precedence. */
export function restartMaxDelayMs(labels: Labels | undefined): number {
  return settingValue(SERVICE.restartMaxDelay, labels)
}

/** Whether a failing health check only stops traffic to a task, instead of ending the task. */
export function checksReadiness(labels: Labels | undefined): boolean {
  return settingValue(SERVICE.healthCheck, labels) === 'readiness'
}

/** How long after its start a task that has never been healthy may fail its health check. */
export function firstStartMs(labels: Labels | undefined): number {
  return settingValue(SERVICE.firstStart, labels)
}

/** The name of the service whose tasks own the network namespace in which this service's tasks run; undefined if they have their own. */
export function networkOwnerName(labels: Labels | undefined): string | undefined {
  return settingValue(SERVICE.networkOf, labels)
}

/** The host name of the node that the service's tasks prefer; undefined if they spread. */
export function formerNodeName(labels: Labels | undefined): string | undefined {
  return settingValue(SERVICE.formerNode, labels)
}

export function pullPolicy(labels: Labels | undefined): PullPolicy {
  return settingValue(SERVICE.pullPolicy, labels)
}

export function hasClientAffinity(labels: Labels | undefined): boolean {
  return settingValue(SERVICE.affinity, labels) === 'client'
}

export function holdsInPlannedGap(labels: Labels | undefined): boolean {
  return settingValue(SERVICE.plannedGap, labels) === 'hold'
}

export function prefersLocal(
  labels: Labels | undefined,
  port: { readonly protocol: string; readonly published: number },
): boolean {
  const local = settingValue(SERVICE.preferLocal, labels)
  if (typeof local === 'boolean') return local
  return local.some(
    ({ published, protocol = port.protocol }) => published === port.published && protocol === port.protocol,
  )
}
