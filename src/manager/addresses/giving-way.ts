// Old tasks keep the virtual addresses that their service has given up (tasks/live-specs.ts), but only until another service asks for
// one. Docker frees them with the spec, and its clients move an address by writing two services one after the other.

import { isDeepStrictEqual } from 'node:util'
import type { Endpoint, Service, StoreObject, VirtualIp } from '../../api/objects.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { findOptional } from '../store/lookup.ts'
import type { StoreView } from '../store/types.ts'
import { addressOnly, requestedAddresses } from './static-addresses.ts'

/**
 * Returns the other services whose earlier specs hold an address that `specs` request, with that address released. Store them before
 * `specs`, in one transaction.
 */
export function givingWay(view: StoreView, specs: readonly ServiceSpec[]): readonly Service[] {
  const networks = specs.flatMap(({ Labels, TaskTemplate }) =>
    (TaskTemplate?.Networks ?? [])
      .flatMap(({ Target = '' }) => findOptional(view, 'network', Target) ?? [])
      .filter((network) => requestedAddresses(Labels, network).length > 0),
  )
  return [...new Set(networks.flatMap(({ id }) => view.servicesUsingNetwork(id)))].flatMap((service) => {
    if (specs.some(({ Name }) => Name === service.spec.Name)) return []
    const liveSpecs = service.liveSpecs?.map((live) => withoutTaken(view, live, specs))
    return isDeepStrictEqual(liveSpecs, service.liveSpecs) ? [] : { ...service, liveSpecs }
  })
}

/** `held` without the addresses that the `takers` ask for. */
export function withoutTaken<T extends Pick<Endpoint, 'virtualIps'>>(
  view: StoreView,
  held: T,
  takers: readonly ServiceSpec[],
): T {
  const isAskedFor = ({ networkId, address }: VirtualIp): boolean =>
    takers.some(({ Labels }) =>
      requestedAddresses(Labels, view.get('network', networkId)).includes(addressOnly(address)),
    )
  // The allocator assigns the addresses of both families on a network together.
  const networks = new Set(held.virtualIps.filter(isAskedFor).map(({ networkId }) => networkId))
  return { ...held, virtualIps: held.virtualIps.filter(({ networkId }) => !networks.has(networkId)) }
}

/** Whether `next` is a result of `givingWay`: a side effect of another service's update, not a user's change to this one. */
export function isGivingWay(view: StoreView, next: StoreObject): boolean {
  const stored = view.get('service', next.id)
  if (next.kind !== 'service' || !stored || next.liveSpecs === stored.liveSpecs) return false
  return isDeepStrictEqual({ ...next, liveSpecs: stored.liveSpecs }, stored)
}
