// Decides who answers on a port or under an alias that old tasks of one service still have (live-specs.ts), and that another service wants.
// The old tasks keep it while they serve and no task of the other service serves with it. Pure.

import { ownPorts } from '../../api/object-facts.ts'
import type { Service } from '../../api/objects.ts'
import type { PortConfig, ServiceSpec } from '../../api/spec.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import type { StoreView } from '../store/types.ts'
import { liveSpecOf } from './live-specs.ts'
import { getsTraffic } from './serving.ts'

/** What a service must leave out of its records, or must share with another service's containers in host mode. */
export type Concession =
  | { readonly kind: 'port' | 'shared-port'; readonly protocol: string; readonly published: number }
  | { readonly kind: 'alias'; readonly networkId: string; readonly alias: string }

interface Version {
  readonly spec: ServiceSpec
  readonly ports: readonly PortConfig[]
}

interface Rival {
  readonly service: Service
  readonly isWanted: boolean
  readonly rank: number
}

type Entry = readonly [serviceId: string, concession: Concession]

/** The lowest rank wins: who serves comes first, and then who has it in the current spec. */
export function rankOf({ isWanted, serves }: { readonly isWanted: boolean; readonly serves: boolean }): number {
  return (serves ? 0 : 2) + (isWanted ? 0 : 1)
}

/**
 * @param changing the services that have `liveSpecs`
 * @returns the concessions by the id of the service that makes them
 */
export function concessions(view: StoreView, changing: Iterable<Service>): ReadonlyMap<string, readonly Concession[]> {
  const byService = new Map<string, readonly Concession[]>()
  for (const service of changing)
    for (const [id, one] of [...ofPorts(view, service), ...ofAliases(view, service)])
      byService.set(id, [...(byService.get(id) ?? []), one])
  return byService
}

/** A node can forward a port to only one service. */
function ofPorts(view: StoreView, { liveSpecs = [] }: Service): readonly Entry[] {
  return liveSpecs
    .flatMap(({ ports }) => ports)
    .flatMap(({ Protocol: protocol = 'tcp', PublishedPort: published = 0 }): readonly Entry[] => {
      const services = view.servicesWithPort(protocol, published)
      if (services.length < 2) return []
      const isIt = (port: PortConfig): boolean =>
        (port.Protocol ?? 'tcp') === protocol && port.PublishedPort === published
      const [winner, ...losers] = ranked(view, services, ({ ports }) => ports.some(isIt))
      const entries = losers.map(({ service }): Entry => [service.id, { kind: 'port', protocol, published }])
      // A container in host mode cannot start while the node holds the port's socket.
      const isNeededOnHosts = losers.some(({ service }) =>
        currentOf(service).ports.some((port) => isIt(port) && port.PublishMode === 'host'),
      )
      return isNeededOnHosts
        ? [...entries, [winner!.service.id, { kind: 'shared-port', protocol, published }]]
        : entries
    })
}

/** Services can share an alias, so old tasks never lose one. Each stack has its own short names, which do not move to another stack. */
function ofAliases(view: StoreView, service: Service): readonly Entry[] {
  const stackOf = ({ spec }: Service): string | undefined => spec.Labels?.[STACK_LABEL]
  const attachments = (service.liveSpecs ?? []).flatMap(({ spec }) => spec.TaskTemplate?.Networks ?? [])
  return attachments.flatMap(({ Target: networkId = '', Aliases = [] }) =>
    Aliases.flatMap((alias): readonly Entry[] => {
      const has = ({ spec }: Version): boolean =>
        spec.TaskTemplate?.Networks?.some((one) => one.Target === networkId && one.Aliases?.includes(alias)) ?? false
      if (has(currentOf(service))) return []
      const neighbours = view.servicesUsingNetwork(networkId).filter((other) => stackOf(other) === stackOf(service))
      const [winner, ...losers] = ranked(view, neighbours, has)
      if (winner?.service.id !== service.id) return []
      return losers.flatMap((one) => (one.isWanted ? [[one.service.id, { kind: 'alias', networkId, alias }]] : []))
    }),
  )
}

/** The services of which any version has the port or alias, the winner first. */
function ranked(view: StoreView, services: readonly Service[], has: (version: Version) => boolean): readonly Rival[] {
  return services
    .flatMap((service) => {
      const current = currentOf(service)
      const isWanted = has(current)
      if (!isWanted && !service.liveSpecs?.some(has)) return []
      const isServed = view
        .tasksOfService(service.id)
        .some((task) => getsTraffic(task) && has(liveSpecOf(service, task) ?? current))
      return { service, isWanted, rank: rankOf({ isWanted, serves: isServed }) }
    })
    .sort((a, b) => a.rank - b.rank || compareText(a.service.id, b.service.id))
}

function currentOf(service: Service): Version {
  return { spec: service.spec, ports: ownPorts(service) }
}
