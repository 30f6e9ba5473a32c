// Views of the store as it would be after changes that are not proposed yet, for checking those changes in advance.

import { ingressPorts, subnetsOf } from '../../api/object-facts.ts'
import type { Config, Network, Secret, Service, StoreObject } from '../../api/objects.ts'
import { CidrTree } from '../../lib/ip/cidr-tree.ts'
import { findOptional } from './lookup.ts'
import type { StoreView } from './types.ts'

export type StackObject = Network | Secret | Config

/** A view in which these services hold no ports, routes or addresses. They can still be found by name and id. */
export function withoutClaimsOf(view: StoreView, services: readonly Service[]): StoreView {
  if (services.length === 0) return view
  const ids = new Set(services.map(({ id }) => id))
  const stays = ({ id }: StoreObject): boolean => !ids.has(id)
  return overridden(view, {
    list: (kind) => (kind === 'service' ? view.list(kind).filter(stays) : view.list(kind)),
    servicesUsingNetwork: (id) => view.servicesUsingNetwork(id).filter(stays),
    servicesWithPort: (protocol, port) => view.servicesWithPort(protocol, port).filter(stays),
    servicePublishing: (protocol, port) => {
      const owner = view.servicePublishing(protocol, port)
      return owner && stays(owner) ? owner : undefined
    },
  })
}

/** A view in which earlier specs hold no addresses, because they give way to a request (addresses/giving-way.ts). */
export function withoutOldClaims(view: StoreView): StoreView {
  const current = (service: Service): Service => (service.liveSpecs ? { ...service, liveSpecs: undefined } : service)
  return overridden(view, { servicesUsingNetwork: (id) => view.servicesUsingNetwork(id).map(current) })
}

/** Services that hold other ports, routes and addresses than the store says, or that do not exist yet. */
export class AssumedServices {
  readonly #view: StoreView
  readonly #byName = new Map<string | undefined, Service>()
  readonly #byPort = new Map<string, Set<Service>>()
  readonly #publishers = new Map<string, Set<Service>>()

  constructor(view: StoreView) {
    this.#view = view
  }

  assume(service: Service): void {
    const add = (index: Map<string, Set<Service>>, key: string) =>
      index.set(key, (index.get(key) ?? new Set()).add(service))
    this.#byName.set(service.spec.Name, service)
    for (const { Protocol = 'tcp', PublishedPort } of service.spec.EndpointSpec?.Ports ?? [])
      add(this.#byPort, `${Protocol}/${PublishedPort}`)
    for (const { protocol, port } of ingressPorts(service)) add(this.#publishers, `${protocol}/${port}`)
  }

  /** A view with the claims of all services but the named one. A search by name or id still finds the stored services. */
  viewFor(name: string): StoreView {
    const view = this.#view
    const merged = (stored: readonly Service[], assumed: Iterable<Service> = []): readonly Service[] =>
      [...stored.filter(({ spec }) => !this.#byName.has(spec.Name)), ...assumed].filter(
        ({ spec }) => spec.Name !== name,
      )
    const usersOf = (networkId: string): readonly Service[] =>
      [...this.#byName.values()].filter(({ spec }) =>
        spec.TaskTemplate?.Networks?.some(({ Target = '' }) => findOptional(view, 'network', Target)?.id === networkId),
      )
    return overridden(view, {
      list: (kind) =>
        kind === 'service' ? (merged(view.list('service'), this.#byName.values()) as never) : view.list(kind),
      servicesUsingNetwork: (id) => merged(view.servicesUsingNetwork(id), usersOf(id)),
      servicesWithPort: (protocol, port) =>
        merged(view.servicesWithPort(protocol, port), this.#byPort.get(`${protocol}/${port}`)),
      servicePublishing: (protocol, port) => {
        const owner = view.servicePublishing(protocol, port)
        return merged(owner ? [owner] : [], this.#publishers.get(`${protocol}/${port}`))[0]
      },
    })
  }
}

/** Returns a view of the store, and a function `add` that makes a new object appear in that view. Lists end with the added objects. */
export function withNewObjects(view: StoreView): { readonly view: StoreView; add(object: StackObject): void } {
  const added = new Map<string, StoreObject>()
  const byName = new Map<string, StoreObject>()
  const byVni = new Map<number | undefined, Network>()
  const subnets = new CidrTree<string>()
  const ofKind = <T>(kind: string, object: StoreObject | undefined) =>
    object?.kind === kind ? (object as T) : undefined
  return {
    view: overridden(view, {
      get: (kind, id) => view.get(kind, id) ?? ofKind(kind, added.get(id)),
      byName: (kind, name) => view.byName(kind, name) ?? ofKind(kind, byName.get(`${kind}/${name.toLowerCase()}`)),
      list: (kind) => [...view.list(kind), ...[...added.values()].flatMap((one) => ofKind<never>(kind, one) ?? [])],
      networkWithVni: (vni) => view.networkWithVni(vni) ?? byVni.get(vni),
      subnets: () => ({
        overlapping: (cidr) => [...view.subnets().overlapping(cidr), ...subnets.overlapping(cidr)],
        firstFree: (pool, prefix, others = []) => view.subnets().firstFree(pool, prefix, [...others, subnets]),
      }),
    }),
    add: (object) => {
      added.set(object.id, object)
      byName.set(`${object.kind}/${object.spec.Name?.toLowerCase()}`, object)
      if (object.kind !== 'network') return
      byVni.set(object.allocated?.vni, object)
      for (const cidr of subnetsOf(object)) subnets.add(cidr, object.id)
    },
  }
}

function overridden(view: StoreView, methods: Partial<StoreView>): StoreView {
  return new Proxy(view, {
    get: (target, key): unknown => {
      const member: unknown = Reflect.get(Object.hasOwn(methods, key) ? methods : target, key)
      // Bind methods to the real view, because they read its private fields.
      return typeof member === 'function' ? member.bind(target) : member
    },
  })
}
