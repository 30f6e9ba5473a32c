// Decides whether a new task must wait for the allocator. Tasks of a service without networks and ports need no allocation and start as
// PENDING, which saves a write for each task.

import type { Service } from '../../api/objects.ts'

/** The allocator's name, used as the `source` of a service's problem. */
export const ALLOCATOR = 'allocator'
export const PENDING_MESSAGE = 'pending task scheduling'

/** Whether the allocator has anything to allocate or release for the service. */
export function awaitsAllocator({ spec, endpoint, problem, httpRole }: Service): boolean {
  const networks = [...(spec.TaskTemplate?.Networks ?? []), ...(spec.Networks ?? [])]
  if (httpRole || networks.length > 0 || (spec.EndpointSpec?.Ports ?? []).length > 0) return true
  // The spec needs nothing now, but the allocator may still have to release the ports and addresses of the previous spec, or to clear a
  // problem that it has reported on the service.
  const has = endpoint && (endpoint.ports.length > 0 || endpoint.virtualIps.length > 0)
  return has || problem?.source === ALLOCATOR
}
