// Lets the services of one release take ports, routes and addresses from each other. A service that takes something is written after the
// one that gives it up. Services that take from each other in a circle, as in a swap, are written in one transaction.

import { ingressPorts } from '../../api/object-facts.ts'
import type { Release, Service } from '../../api/objects.ts'
import type { ReleaseStep } from '../../api/releases/records.ts'
import type { PortConfig, ServiceSpec } from '../../api/spec.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { strongComponents } from '../../lib/collections/strong-components.ts'
import { withoutTaken } from '../addresses/giving-way.ts'
import { DYNAMIC_FIRST, DYNAMIC_LAST, portKeyOf } from '../addresses/ports.ts'
import { addressesThatStay, addressOnly, requestedAddresses } from '../addresses/static-addresses.ts'
import { AssumedServices } from '../store/assumed-view.ts'
import { findOptional } from '../store/lookup.ts'
import type { StoreView } from '../store/types.ts'
import { revisionsIn } from './history.ts'
import { type Obstacle, obstaclesOf } from './obstacles.ts'

/** All methods identify services by name. */
export class HandOver {
  readonly #view: StoreView
  readonly #specs: ReadonlyMap<string, ServiceSpec>
  readonly #byTaker: ReadonlyMap<string, readonly Obstacle[]>
  readonly #byGiver: ReadonlyMap<string, readonly Obstacle[]>
  readonly #circles: ReadonlyMap<string, readonly string[]>

  /** @param specs the specs that the release has yet to write */
  constructor(view: StoreView, specs: readonly ServiceSpec[]) {
    this.#view = view
    this.#specs = new Map(specs.map((spec) => [spec.Name ?? '', spec]))
    const services = [...this.#specs.keys()].flatMap((name) => view.byName('service', name) ?? [])
    const obstacles = obstaclesOf(view, services, specs)
    const taken = obstacles.filter(({ kind }) => kind === 'port' || kind === 'route' || kind === 'address')
    this.#byTaker = groupBy(taken, ({ neededBy }) => neededBy)
    this.#byGiver = groupBy(taken, ({ holder }) => holder)
    this.#circles = strongComponents(this.#byTaker.keys(), (name) => this.giversTo(name))
  }

  giversTo(taker: string): readonly string[] {
    return [...new Set(this.#byTaker.get(taker)?.map(({ holder }) => holder))]
  }

  /** The services that must be written together with this one, including it. */
  circleOf(name: string): readonly string[] {
    return this.#circles.get(name) ?? [name]
  }

  /** The view in which to check the service's write. The others of its circle have their new specs there. */
  viewFor(name: string, view: StoreView): StoreView {
    const others = this.circleOf(name).filter((other) => other !== name)
    if (others.length === 0) return view
    const services = new AssumedServices(view)
    for (const other of others)
      services.assume({ ...this.giving(view.byName('service', other)!), spec: this.#specs.get(other)! })
    return services.viewFor(name)
  }

  /**
   * The service without the addresses that other services take, and without the ports that services in its circle take. The allocator then
   * assigns what the new spec needs. A service outside the circle waits until the allocator has released the port.
   */
  giving(service: Service): Service {
    const { endpoint, spec } = service
    const takers = this.#byGiver.get(spec.Name ?? '')?.map(({ neededBy }) => this.#specs.get(neededBy)!)
    if (!takers || !endpoint) return service
    const circle = this.circleOf(spec.Name ?? '').filter((name) => name !== spec.Name)
    const taken = new Set(circle.flatMap((name) => portsOf(this.#specs.get(name)!)).map(portKeyOf))
    const ports = endpoint.ports.filter((port) => !taken.has(portKeyOf(port)))
    const liveSpecs = service.liveSpecs?.map((live) => withoutTaken(this.#view, live, takers))
    return {
      ...service,
      endpoint: { ...withoutTaken(this.#view, endpoint, takers), ports },
      ...(liveSpecs && { liveSpecs }),
    }
  }
}

/** The hand-over between those of the release's steps that still wait. */
export function handOverIn(view: StoreView, release: Release, steps: readonly ReleaseStep[]): HandOver {
  const revisions = revisionsIn(view, release)
  const waiting = steps.filter(({ state }) => state === 'waiting')
  return new HandOver(
    view,
    waiting.flatMap(({ service }) => revisions.get(service)?.spec ?? []),
  )
}

/** Whether a service whose step is done has given up a port of `spec`, and the allocator has yet to release it. */
export function awaitsPort(view: StoreView, steps: readonly ReleaseStep[], spec: ServiceSpec | undefined): boolean {
  return portsOf(spec ?? {}).some(({ Protocol = 'tcp', PublishedPort = 0 }) => {
    const holder = view.servicePublishing(Protocol, PublishedPort)
    if (!holder || !steps.some(({ service, state }) => service === holder.spec.Name && state === 'done')) return false
    const kept = ingressPorts(afterWrite(view, holder, holder.spec))
    return !holder.problem && !kept.some(({ protocol, port }) => protocol === Protocol && port === PublishedPort)
  })
}

/** The service with `spec`, and with only those of its allocated ports and addresses that it keeps under that spec. */
export function afterWrite(view: StoreView, service: Service, spec: ServiceSpec): Service {
  const { endpoint } = service
  if (!endpoint) return { ...service, spec }
  const targetOf = ({ Name, Protocol = 'tcp', TargetPort }: PortConfig): string => `${Name} ${Protocol} ${TargetPort}`
  const unnumbered = new Set(portsOf(spec).flatMap((port) => (port.PublishedPort ? [] : targetOf(port))))
  const ports = endpoint.ports.filter((port) => isDynamic(port) && unnumbered.has(targetOf(port)))
  const networks = new Set(
    spec.TaskTemplate?.Networks?.map(({ Target = '' }) => findOptional(view, 'network', Target)?.id),
  )
  const virtualIps = endpoint.virtualIps.filter(({ networkId, address }) => {
    if (!networks.has(networkId) || spec.EndpointSpec?.Mode === 'dnsrr') return false
    const askedBy = ({ Labels }: ServiceSpec) => requestedAddresses(Labels, view.get('network', networkId))
    if (askedBy(service.spec).includes(addressOnly(address))) return askedBy(spec).includes(addressOnly(address))
    return addressesThatStay([address], askedBy(spec)).length > 0
  })
  return { ...service, spec, endpoint: { ...endpoint, ports, virtualIps }, liveSpecs: undefined }
}

function isDynamic({ PublishedPort = 0 }: PortConfig): boolean {
  return PublishedPort >= DYNAMIC_FIRST && PublishedPort <= DYNAMIC_LAST
}

function portsOf({ EndpointSpec }: ServiceSpec): readonly PortConfig[] {
  return EndpointSpec?.Ports ?? []
}
