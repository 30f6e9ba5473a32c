// Old tasks keep the ports and addresses that their service has given up (tasks/live-specs.ts), but only until another service asks for
// them by number. Docker frees them with the spec, and its clients move a port by writing two services one after the other.

import { isDeepStrictEqual } from 'node:util'
import type { Endpoint, Service, StoreObject, VirtualIp } from '../../api/objects.ts'
import type { PortConfig, ServiceSpec } from '../../api/spec.ts'
import { findOptional } from '../store/lookup.ts'
import type { StoreView } from '../store/types.ts'
import { portKeyOf } from './ports.ts'
import { addressOnly, requestedAddresses } from './static-addresses.ts'

/** The other services whose earlier specs hold something that `specs` ask for, without it. Store them before `specs`, in one transaction. */
export function givingWay(view: StoreView, specs: readonly ServiceSpec[]): readonly Service[] {
  const ports = specs.flatMap(({ EndpointSpec }) => EndpointSpec?.Ports ?? []).filter((port) => port.PublishedPort)
  const networks = specs.flatMap(({ Labels, TaskTemplate }) =>
    (TaskTemplate?.Networks ?? [])
      .flatMap(({ Target = '' }) => findOptional(view, 'network', Target) ?? [])
      .filter((network) => requestedAddresses(Labels, network).length > 0),
  )
  const holders = new Set([
    ...ports.flatMap(({ Protocol = 'tcp', PublishedPort = 0 }) => view.servicesWithPort(Protocol, PublishedPort)),
    ...networks.flatMap(({ id }) => view.servicesUsingNetwork(id)),
  ])
  // Services may share a port in host mode, each on its own nodes.
  const isTaken = (held: PortConfig): boolean =>
    ports.some((port) => portKeyOf(port) === portKeyOf(held) && [port, held].some((one) => one.PublishMode !== 'host'))
  return [...holders].flatMap((service) => {
    if (specs.some(({ Name }) => Name === service.spec.Name)) return []
    const liveSpecs = service.liveSpecs?.map((live) => withoutTaken(view, live, isTaken, specs))
    return isDeepStrictEqual(liveSpecs, service.liveSpecs) ? [] : { ...service, liveSpecs }
  })
}

/** `held` without the ports that are taken, and without the addresses that the `takers` ask for. */
export function withoutTaken<T extends Pick<Endpoint, 'ports' | 'virtualIps'>>(
  view: StoreView,
  held: T,
  isTaken: (port: PortConfig) => boolean,
  takers: readonly ServiceSpec[],
): T {
  const isAskedFor = ({ networkId, address }: VirtualIp): boolean =>
    takers.some(({ Labels }) =>
      requestedAddresses(Labels, view.get('network', networkId)).includes(addressOnly(address)),
    )
  // The allocator assigns the addresses of both families on a network together.
  const networks = new Set(held.virtualIps.filter(isAskedFor).map(({ networkId }) => networkId))
  return {
    ...held,
    ports: held.ports.filter((port) => !isTaken(port)),
    virtualIps: held.virtualIps.filter(({ networkId }) => !networks.has(networkId)),
  }
}

/** Whether `next` is a result of `givingWay`. That follows from the taker's write, and is no change that a user makes to this service. */
export function isGivingWay(view: StoreView, next: StoreObject): boolean {
  const stored = view.get('service', next.id)
  if (next.kind !== 'service' || !stored || next.liveSpecs === stored.liveSpecs) return false
  return isDeepStrictEqual({ ...next, liveSpecs: stored.liveSpecs }, stored)
}
