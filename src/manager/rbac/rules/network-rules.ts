// Which networks a deployer's service may join, which DNS names it may have on networks that it shares with other stacks, and which ports
// it may publish.

import { isNodeLocal } from '../../../api/networks/node-local-network.ts'
import { addressesOfPort } from '../../../api/networks/publish-addresses.ts'
import { placeOfPort } from '../../../api/networks/publish-on.ts'
import { staticAddresses } from '../../../api/networks/static-addresses.ts'
import { ownPorts, specsInUse } from '../../../api/object-facts.ts'
import type { Network, Service, Task } from '../../../api/objects.ts'
import type { NetworkAttachmentConfig, PortConfig, ServiceSpec } from '../../../api/spec.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { DYNAMIC_FIRST, DYNAMIC_LAST, portKeyOf } from '../../addresses/ports.ts'
import { findOptional } from '../../store/lookup.ts'
import { allowsPorts } from '../exceptions.ts'
import { ANY, type Fields, only } from './check-fields.ts'
import { namePattern, ownsName, stackIn } from './stack-names.ts'
import type { Scope, Violation } from './violation.ts'

export const ATTACHMENT: Fields<NetworkAttachmentConfig> = {
  Target: targetViolations,
  Aliases: ANY,
  Addresses: only('network-option', 'chooses the addresses of its tasks'),
  DriverOpts: only('network-option', 'gives options to a network driver'),
}

/** Checks whether the service may join the network `target`. An unknown network passes, because the API refuses it later. */
function targetViolations(target: string, scope: Scope): readonly Violation[] {
  const network = scope.view.get('network', target)
  if (!network)
    return ['host', 'bridge'].includes(target) ? [{ rule: 'network', does: `is on its node's network ${target}` }] : []
  const { Name = '', Ingress } = network.spec
  if (Ingress) return [{ rule: 'network', does: 'is on the ingress network' }]
  if (isOwn(network, scope) || scope.exceptions.networks.includes(Name)) return []
  return [
    { rule: 'network', does: `is on the network ${Name}, which reaches beyond its stack`, flag: `--network ${Name}` },
  ]
}

function isOwn(network: Network, { stack }: Scope): boolean {
  return stackIn(network.spec) === stack && !isNodeLocal(network)
}

/** Whether the service is in the stack, or on a network that the stack is allowed to join. */
export function isNeighbour({ spec }: Pick<Service, 'spec'>, { view, stack, exceptions }: Scope): boolean {
  const isShared = ({ Target = '' }: NetworkAttachmentConfig): boolean =>
    exceptions.networks.includes(view.get('network', Target)?.spec.Name ?? '')
  return stackIn(spec) === stack || attachmentsOf(spec).some(isShared)
}

export function sharedNetworkViolations(spec: ServiceSpec, scope: Scope): readonly Violation[] {
  const { view } = scope
  return [...groupBy(attachmentsOf(spec), ({ Target = '' }) => Target)].flatMap(([id, attachments]) => {
    const network = view.get('network', id)
    if (!network) return []
    const others = view.servicesUsingNetwork(network.id).filter((service) => stackIn(service.spec) !== scope.stack)
    if (others.length === 0 && isOwn(network, scope)) return []
    const where = `on the shared network ${network.spec.Name}`
    const taken = namesKnownTo(others, network, scope)
    const Aliases = attachments.flatMap((attachment) => attachment.Aliases ?? [])
    const names = namesOn(spec, { Aliases }).flatMap((name): readonly Violation[] => {
      const problem = nameProblem(name, spec, taken, scope)
      const advice = isShortName(name, spec)
        ? 'Rename the service in the stack file'
        : `Use another name that begins with ${scope.stack}_`
      return problem ? [{ rule: 'alias', does: `has the name ${name} ${where}, ${problem}`, advice }] : []
    })
    const addresses = staticAddresses(spec.Labels)
      .filter((one) => findOptional(view, 'network', one.network)?.id === network.id)
      .map((one): Violation => ({ rule: 'alias', does: `takes the address ${one.addresses.join(', ')} ${where}` }))
    return [...names, ...addresses]
  })
}

/**
 * Why the service may not have this DNS name on a shared network; undefined if it may. Only the stack's own names are allowed: any other
 * could shadow a name on the Internet, or one that another stack will need.
 */
function nameProblem(name: string, spec: ServiceSpec, taken: ReadonlySet<string>, scope: Scope): string | undefined {
  const pattern = namePattern(name, spec)
  const isOwnName =
    pattern && !name.replace(/\{\{.*?\}\}/g, '').includes('.') && ownsName(scope, pattern.prefix, !pattern.isFixed)
  if (!isOwnName && !isShortName(name, spec))
    return `where only its name in the stack file and names that begin with ${scope.stack}_ are its own`
  return taken.has(name.toLowerCase()) ? 'where it means a service of another stack' : undefined
}

/** Whether the name is the service's name in its stack file, which stack files add as an alias on every network. */
export function isShortName(name: string, spec: ServiceSpec): boolean {
  return spec.Name === `${stackIn(spec)}_${name}`
}

/**
 * The names of other stacks that the `clients` of a shared network can resolve. A client resolves names on all its networks, so a name on
 * the shared network can also shadow a name on its other networks.
 */
export function namesKnownTo(
  clients: readonly Service[],
  shared: Network,
  { view, stack }: Pick<Scope, 'view' | 'stack'>,
): ReadonlySet<string> {
  const stacksOn = new Map<string, Set<string | undefined>>()
  for (const { spec } of clients)
    for (const { Target = '' } of attachmentsOf(spec))
      stacksOn.set(Target, (stacksOn.get(Target) ?? new Set()).add(stackIn(spec)))
  const names = new Set(view.tasksUsingNetwork(shared.id).flatMap(containerNames))
  for (const [id, stacks] of stacksOn) {
    for (const service of view.servicesUsingNetwork(id)) {
      const { spec } = service
      if (stackIn(spec) === stack) continue
      // A service's short name is safe on a network where all clients belong to that service's stack, because the name server prefers the
      // client's own stack.
      const isSafe = (name: string): boolean =>
        id !== shared.id && stacks.size === 1 && stacks.has(stackIn(spec)) && isShortName(name, spec)
      const Aliases = specsInUse(service)
        .flatMap(attachmentsOf)
        .flatMap((one) => (one.Target === id && one.Aliases) || [])
      for (const name of namesOn(spec, { Aliases })) if (!isSafe(name)) names.add(name)
    }
  }
  return new Set([...names].map((name) => name.toLowerCase()))
}

/** The names of a container of `docker run --network`. */
function containerNames({ spec, attachments }: Task): readonly string[] {
  const name = spec.NetworkAttachmentSpec?.ContainerID
  return name === undefined ? [] : [name, ...attachments.flatMap(({ aliases }) => aliases)]
}

export function namesOn(
  { Name, TaskTemplate }: ServiceSpec,
  { Aliases = [] }: NetworkAttachmentConfig,
): readonly string[] {
  return [...new Set([Name, TaskTemplate?.ContainerSpec?.Hostname, ...Aliases])].flatMap((name) => name || [])
}

function attachmentsOf({ TaskTemplate }: ServiceSpec): readonly NetworkAttachmentConfig[] {
  return TaskTemplate?.Networks ?? []
}

export function portViolations({ EndpointSpec, Labels }: ServiceSpec, scope: Scope): readonly Violation[] {
  // A published port is opened on the nodes, so it needs an exception. Its mode, addresses and node are in `detail`, so that changing them is
  // a new violation: a deployer cannot widen a port that an admin has published only on 127.0.0.1.
  return (EndpointSpec?.Ports ?? []).flatMap((port) =>
    numberViolations(port, scope).map((violation) => ({
      ...violation,
      detail: [port.PublishMode ?? 'ingress', addressesOfPort(Labels, port), placeOfPort(Labels, port) ?? ''],
    })),
  )
}

function numberViolations(port: PortConfig, { view, stack, exceptions }: Scope): readonly Violation[] {
  const { Protocol = 'tcp', PublishedPort, TargetPort } = port
  const [first, last] = PublishedPort ? [PublishedPort, PublishedPort] : [DYNAMIC_FIRST, DYNAMIC_LAST]
  const numbers = `${PublishedPort || `${first}-${last}`}${Protocol === 'tcp' ? '' : `/${Protocol}`}`
  const does = PublishedPort ? `publishes the port ${numbers}` : `publishes its port ${TargetPort} on any free port`
  const owners = PublishedPort ? view.servicesWithPort(Protocol, PublishedPort) : []
  const wantsIt = (service: Service): boolean => ownPorts(service).some((own) => portKeyOf(own) === portKeyOf(port))
  if (owners.some((service) => stackIn(service.spec) !== stack && wantsIt(service)))
    return [{ rule: 'port', does: `${does}, which is in use outside its stack` }]
  if (allowsPorts(exceptions, { protocol: Protocol, first, last })) return []
  return [{ rule: 'port', does, flag: `--port ${numbers}` }]
}
