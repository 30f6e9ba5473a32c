// Decides whether `compose start` waits for a service that it did not have to start.

import { progressTracker } from '../../../api/convergence/progress.ts'
import { hasEnded, isLive, isServingOrDone, newestFirst } from '../../../api/convergence/slot-state.ts'
import type { NodeJson, ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'

/**
 * Whether a replica is meant to run, and does not. One in a crash loop counts even while it runs for a moment.
 * @param all the tasks of any services
 */
export function hasMissingReplica(
  service: ServiceJson,
  all: readonly TaskJson[],
  nodes: readonly NodeJson[],
  wallMs: number,
): boolean {
  const tasks = all.filter(({ ServiceID }) => ServiceID === service.ID).toSorted(newestFirst)
  // The tracker ignores nodes that are down, and would miss a replica that has ended there for good.
  if (tasks[0] && hasEnded(tasks[0]) && !tasks.some(isLive)) return false
  const activeNodes = new Set(nodes.filter(({ Status }) => Status?.State !== 'down').map(({ ID }) => ID))
  const slots = progressTracker(service)?.next({ service, tasks, activeNodes, rollback: false, wallMs }).slots ?? []
  if (slots.length < (service.Spec.Mode?.Replicated?.Replicas ?? 0)) return true
  return slots.some((slot) => {
    if (slot.kind === 'complete' || slot.kind === 'given-up') return false
    return slot.serving ? slot.kind === 'failing' : !isServingOrDone(service.Spec, slot)
  })
}
