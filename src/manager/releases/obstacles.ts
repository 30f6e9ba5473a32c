// Finds what a release needs from the services that it removes: their ports, routes, addresses, data and reserved resources.

import { overlaps } from '../../api/mounts/bind-sources.ts'
import { writtenVolumes } from '../../api/mounts/data-mounts.ts'
import { writtenPlaces } from '../../api/mounts/written-places.ts'
import { staticAddresses } from '../../api/networks/static-addresses.ts'
import { heldVirtualIps, occupiesNode, ownPorts } from '../../api/object-facts.ts'
import type { Node, Service, Task } from '../../api/objects.ts'
import { routeUrl } from '../../api/routes/route.ts'
import type { PortConfig, ServiceSpec } from '../../api/spec.ts'
import { routeClaim, routeReader } from '../http/service-routes.ts'
import { NodeInfo } from '../placement/node-info.ts'
import { isUpToDate } from '../specs/up-to-date.ts'
import { findOptional } from '../store/lookup.ts'
import type { StoreView } from '../store/types.ts'
import { nodeSuitsTask } from '../tasks/constraint.ts'
import { isJob } from '../tasks/service-settings.ts'
import { isDown, isLive } from '../tasks/slots.ts'

interface Claim {
  readonly kind: 'port' | 'route' | 'address' | 'volume' | 'mount' | 'network'
  /** Its name in messages, such as "80/tcp". */
  readonly name: string
}

export interface Obstacle extends Claim {
  /** The name of the service that has it now and is to be removed. `neededBy` is the name of the service that needs it. */
  readonly holder: string
  readonly neededBy: string
}

/** @param specs the specs of the services that the release creates or updates */
export function obstaclesOf(
  view: StoreView,
  leaving: readonly Service[],
  specs: readonly ServiceSpec[],
): readonly Obstacle[] {
  const holders = new Map<string, string[]>()
  for (const service of leaving)
    for (const key of heldBy(view, service)) holders.set(key, [...(holders.get(key) ?? []), service.spec.Name ?? ''])
  if (leaving.length === 0) return []
  return specs.flatMap((spec) => {
    const neededBy = spec.Name ?? ''
    // What the service already holds is no obstacle, even if a service that is to be removed holds it too: both can share it until then.
    const current = view.byName('service', neededBy)
    const shared = heldBy(view, current)
    const claims = [...claimsOf(view, spec)].flatMap(([key, claim]) =>
      shared.has(key) ? [] : (holders.get(key) ?? []).map((holder) => ({ ...claim, holder, neededBy })),
    )
    const mounts = placesOf(spec).flatMap((name) => {
      const writes = (service: Service): boolean => placesOf(service.spec).some((other) => overlaps(name, other))
      const writers = current && writes(current) ? [] : leaving.filter(writes)
      return writers.map((one): Obstacle => ({ kind: 'mount', name, holder: one.spec.Name ?? '', neededBy }))
    })
    return [...claims, ...mounts]
  })
}

/** Empty for a job, which runs alongside the service whose folder it mounts and does not replace it. */
function placesOf(spec: ServiceSpec): readonly string[] {
  const { Name = '', Labels = {}, TaskTemplate = {} } = spec
  const slot = { spec: TaskTemplate, serviceId: '', serviceName: Name, serviceLabels: Labels, slot: 1 }
  return isJob(spec) ? [] : writtenPlaces(slot)
}

/** The services in `leaving` whose reservations keep a waiting task of `others` from getting a node. */
export function holdersOfResources(
  view: StoreView,
  leaving: readonly Service[],
  others: readonly Service[],
): readonly Service[] {
  const reserving = leaving
    .flatMap(({ id }) => view.tasksOfService(id))
    .filter((task) => occupiesNode(task) && reserves(task))
  if (reserving.length === 0) return []
  const nodes = view.list('node').filter((node) => !isDown(node) && (node.spec.Availability ?? 'active') === 'active')
  const roomsWithout = (gone: ReadonlySet<Task>): readonly NodeInfo[] =>
    nodes.map((node) => {
      const info = new NodeInfo(node)
      for (const task of view.tasksOfNode(node.id)) if (occupiesNode(task) && !gone.has(task)) info.put(task)
      return info
    })
  const [now, without] = [roomsWithout(new Set()), roomsWithout(new Set(reserving))]

  const freedFor = (task: Task): Node | undefined => {
    const { spec, nodeId } = task
    const { NanoCPUs = 0, MemoryBytes = 0, GenericResources } = spec.Resources?.Reservations ?? {}
    const fits = (info: NodeInfo): boolean =>
      (nodeId === '' ? nodeSuitsTask(info.node, task) : info.node.id === nodeId) &&
      (NanoCPUs === 0 || NanoCPUs <= info.freeNanoCpus) &&
      (MemoryBytes === 0 || MemoryBytes <= info.freeMemoryBytes) &&
      info.freeGenericResources().choose(GenericResources ?? []) !== undefined
    return now.some(fits) ? undefined : without.find(fits)?.node
  }
  const needed = new Set(
    others.flatMap(({ id }) => {
      const waiting = view
        .tasksOfService(id)
        .filter((task) => isLive(task) && task.status.state === 'pending' && isUpToDate(view, task))
      // Check one task per node id: the replicas of a service are alike, while each task of a global service has its own node.
      return [...new Map(waiting.map((task) => [task.nodeId, task])).values()].map((task) => freedFor(task)?.id)
    }),
  )
  const ids = new Set(reserving.filter(({ nodeId }) => needed.has(nodeId)).map(({ serviceId }) => serviceId))
  return leaving.filter(({ id }) => ids.has(id))
}

function reserves({ spec }: Task): boolean {
  const { NanoCPUs, MemoryBytes, GenericResources } = spec.Resources?.Reservations ?? {}
  return Boolean(NanoCPUs || MemoryBytes || GenericResources?.length)
}

/** The keys of all that the service holds: what its spec claims, and the ports and addresses that the allocator has chosen for it. */
function heldBy(view: StoreView, service: Service | undefined): ReadonlySet<string> {
  if (!service) return new Set()
  return new Set([
    ...claimsOf(view, service.spec).keys(),
    ...ownPorts(service).map((port) => `port ${portOf(port)}`),
    ...heldVirtualIps(service).map(({ networkId, address }) => `address ${networkId} ${address.split('/')[0]}`),
  ])
}

function claimsOf(view: StoreView, spec: ServiceSpec): ReadonlyMap<string, Claim> {
  const claims = new Map<string, Claim>()
  const add = (kind: Claim['kind'], name: string, key = name) => claims.set(`${kind} ${key}`, { kind, name })
  for (const port of spec.EndpointSpec?.Ports ?? []) if (port.PublishedPort) add('port', portOf(port))
  for (const route of routeReader(view)(spec).routes) {
    const key = routeClaim(route)
    if (key !== undefined) add('route', routeUrl(route), key)
  }
  for (const { network, addresses } of staticAddresses(spec.Labels))
    for (const address of addresses) add('address', address, `${findOptional(view, 'network', network)?.id} ${address}`)
  for (const volume of writtenVolumes(spec)) add('volume', volume)
  // No spec names the ports that a task opens in the host's network.
  const isHost = ({ Target = '' }): boolean => (findOptional(view, 'network', Target)?.spec.Name ?? Target) === 'host'
  if (!isJob(spec) && spec.TaskTemplate?.Networks?.some(isHost)) add('network', 'host')
  return claims
}

function portOf({ PublishedPort, Protocol = 'tcp' }: PortConfig): string {
  return `${PublishedPort}/${Protocol}`
}
