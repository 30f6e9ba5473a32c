// Allocates published ports in ingress mode: each combination of port number and protocol belongs to one service. These
// functions only decide; if another service gets a port first, the store refuses the change.

import { hasIngressMode } from '../../api/object-facts.ts'
import type { Service } from '../../api/objects.ts'
import type { PortConfig } from '../../api/spec.ts'
import type { StoreView } from '../store/types.ts'

/** The range from which a service gets a published port if it asks for no specific one. */
export const DYNAMIC_FIRST = 30_000
export const DYNAMIC_LAST = 32_767

export type PortAllocation =
  | { readonly kind: 'allocated'; readonly ports: readonly PortConfig[] }
  | { readonly kind: 'refused'; readonly code: 'PORT_CONFLICT' | 'PORTS_EXHAUSTED'; readonly message: string }

function protocolOf(port: PortConfig): NonNullable<PortConfig['Protocol']> {
  return port.Protocol ?? 'tcp'
}

export function portKeyOf(port: PortConfig): string {
  return `${protocolOf(port)}/${port.PublishedPort ?? 0}`
}

/**
 * Gives a published port number to each ingress port of the service that has none. Numbers that were allocated before
 * stay.
 * @param taken ports (`tcp/30000`) of other services in unanswered proposals
 */
export function allocatePorts(view: StoreView, service: Service, taken: ReadonlySet<string>): PortAllocation {
  const ports: PortConfig[] = []
  const own = new Set<string>()
  const before = [...(service.liveSpecs ?? []), service.endpoint]
    .flatMap((one) => one?.ports ?? [])
    .filter(hasIngressMode)
  const isFree = (port: PortConfig): boolean => {
    const owner = view.servicePublishing(protocolOf(port), port.PublishedPort ?? 0)
    const key = portKeyOf(port)
    return (!owner || owner.id === service.id) && !taken.has(key) && !own.has(key)
  }
  const isUnused = (port: PortConfig): boolean =>
    isFree(port) &&
    view.servicesWithPort(protocolOf(port), port.PublishedPort ?? 0).every(({ id }) => id === service.id)
  const wanted = service.spec.EndpointSpec?.Ports ?? []
  // Handle explicitly requested ports first, so that automatic allocation does not take their numbers.
  for (const port of wanted.filter((one) => hasIngressMode(one) && one.PublishedPort)) {
    if (!isFree(port)) return conflict(view, port)
    own.add(portKeyOf(port))
  }
  for (const port of wanted) {
    if (!hasIngressMode(port) || port.PublishedPort) {
      ports.push(port)
      continue
    }
    const number = previousNumber(before.filter(isFree), port) ?? nextFree(port, isUnused)
    if (number === undefined) return exhausted(protocolOf(port))
    const given = { ...port, PublishedPort: number }
    own.add(portKeyOf(given))
    ports.push(given)
  }
  return { kind: 'allocated', ports }
}

function previousNumber(before: readonly PortConfig[], port: PortConfig): number | undefined {
  const match = before.find(
    (one) =>
      (one.Name ?? '') === (port.Name ?? '') &&
      protocolOf(one) === protocolOf(port) &&
      one.TargetPort === port.TargetPort &&
      (one.PublishedPort ?? 0) >= DYNAMIC_FIRST &&
      (one.PublishedPort ?? 0) <= DYNAMIC_LAST,
  )
  return match?.PublishedPort
}

function nextFree(port: PortConfig, isFree: (port: PortConfig) => boolean): number | undefined {
  for (let number = DYNAMIC_FIRST; number <= DYNAMIC_LAST; number++) {
    if (isFree({ ...port, PublishedPort: number })) return number
  }
  return undefined
}

function conflict(view: StoreView, port: PortConfig): PortAllocation {
  const owner = view.servicePublishing(protocolOf(port), port.PublishedPort ?? 0)
  const message = owner
    ? portInUseText(port, owner, 'an ingress port')
    : `port '${port.PublishedPort}' is already in use by another service as an ingress port`
  return { kind: 'refused', code: 'PORT_CONFLICT', message }
}

function exhausted(protocol: string): PortAllocation {
  const message = `no free ${protocol} port left between ${DYNAMIC_FIRST} and ${DYNAMIC_LAST}`
  return { kind: 'refused', code: 'PORTS_EXHAUSTED', message }
}

export function portInUseText(port: PortConfig, owner: Service, as: string): string {
  return `port '${port.PublishedPort}' is already in use by service '${owner.spec.Name ?? ''}'${owner.id && ` (${owner.id})`} as ${as}`
}
