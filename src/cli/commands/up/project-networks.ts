// Gives a project's networks, names and ports on a cluster the meaning that they have on one host.

import { ENCRYPTED_OPTION, MTU_OPTION, VXLAN_IDS_OPTION } from '../../../api/validation/object-checks.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import { cut } from '../../../lib/go-text/strconv.ts'
import { networksOf } from '../../compose/convert-objects.ts'
import type { ComposeModel, DependencyModel, NetworkModel, ServiceModel } from '../../compose/model.ts'
import { scopedName } from '../../compose/names.ts'
import { ComposeError, place } from '../../compose/node.ts'

const OVERLAY_OPTIONS = [ENCRYPTED_OPTION, MTU_OPTION, VXLAN_IDS_OPTION]
const DEFAULT_ADDRESS_OPTION = 'com.docker.network.bridge.host_binding_ipv4'

/** @throws {ComposeError} for a link that cannot resolve */
export function withProjectNetworks(stack: string, model: ComposeModel, warn: (text: string) => void): ComposeModel {
  const links = linkNames(model)
  const services = [...model.services].map(([key, service]): [string, ServiceModel] => [
    key,
    withLinksAwaited(withNames(stack, key, withPorts(key, service, model, warn), model, links.get(key) ?? [])),
  ])
  const networks = [...model.networks].map(([key, network]): [string, NetworkModel] => [
    key,
    clusterNetwork(network.name || scopedName(stack, key), network),
  ])
  return { ...model, services: new Map(services), networks: new Map(networks) }
}

/** A bridge ends at its node, so it becomes an overlay. The name of a cluster's network cannot have a dot. */
function clusterNetwork(fullName: string, network: NetworkModel): NetworkModel {
  const name = fullName.replaceAll('.', '-')
  if (network.driver && network.driver !== 'bridge') return { ...network, name }
  const options = [...(network.driver_opts ?? [])].filter(([option]) => OVERLAY_OPTIONS.includes(option))
  return { ...network, name, driver: 'overlay', driver_opts: new Map(options) }
}

/** Publishes no port that Compose would keep closed, and none on more addresses than Compose would. */
function withPorts(
  key: string,
  service: ServiceModel,
  model: ComposeModel,
  warn: (text: string) => void,
): ServiceModel {
  const { ports = [], network_mode: mode } = service
  if (ports.length === 0) return service
  const networks = [...networksOf(service).keys()].map((name) => model.networks.get(name))
  const isInternal = networks.length > 0 && networks.every((network) => network?.internal)
  if (isInternal || mode === 'host' || mode === 'none') {
    const reason = isInternal ? 'all its networks are internal' : `it has network_mode: ${mode}`
    warn(`${place(ports[0]!.at)}: ignoring the ports of service ${key}, as Compose does: ${reason}`)
    return { ...service, ports: [] }
  }
  const address = networks.map((network) => network?.driver_opts?.get(DEFAULT_ADDRESS_OPTION)).find(Boolean)
  return address ? { ...service, ports: ports.map((port) => ({ ...port, host_ip: port.host_ip || address })) } : service
}

/** Adds the names under which Compose's containers are known. */
function withNames(
  stack: string,
  key: string,
  service: ServiceModel,
  model: ComposeModel,
  links: readonly string[],
): ServiceModel {
  if (service.network_mode) return service
  const networks = [...networksOf(service)].map(([name, attachment]) => {
    const network = model.networks.get(name)
    // The names that the user has not written stay off shared networks, where a deployer may not take them.
    const container = service.container_name || (network?.external ? key : `${stack}-${key}-1`)
    const plain = [...(attachment?.aliases ?? []), container, ...links]
    const fullName = network?.name || scopedName(stack, name)
    // The name server appends only the network's name in the cluster.
    const dotted = fullName.includes('.') ? [key, ...plain].map((alias) => `${alias}.${fullName}`) : []
    const aliases = [...new Set([...plain, ...dotted])].filter((alias) => alias !== key)
    return [name, { at: service.at, ...attachment, aliases }] as const
  })
  return { ...service, networks: new Map(networks) }
}

/** The names that `links` give to each service. They become aliases, which all services see, so a name can mean only one service. */
function linkNames({ services }: ComposeModel): ReadonlyMap<string, readonly string[]> {
  const meanings = new Map([...services.keys()].map((key) => [key, key]))
  const names = new Map<string, readonly string[]>()
  for (const { links = [], keyAt, at } of services.values()) {
    for (const link of links) {
      const { before: target, after } = cut(link, ':')
      const [alias, where] = [after || target, keyAt.get('links') ?? at]
      if (!services.has(target))
        throw new ComposeError(
          where,
          `links: there is no service ${quote(target)}: correct the name, or enable its profile`,
        )
      const other = meanings.get(alias) ?? target
      if (other !== target)
        throw new ComposeError(
          where,
          `links: ${quote(alias)} would mean both ${other} and ${target}: give one of them another name`,
        )
      meanings.set(alias, target)
      names.set(target, [...(names.get(target) ?? []), alias])
    }
  }
  return names
}

/** In Compose, a link is also a dependency. */
function withLinksAwaited(service: ServiceModel): ServiceModel {
  const { links = [], depends_on: own = [], at } = service
  const linked = links.map(
    (link) => [cut(link, ':').before, { condition: 'service_started', required: true, at }] as const,
  )
  return linked.length === 0
    ? service
    : { ...service, depends_on: new Map<string, DependencyModel>([...linked, ...own]) }
}
