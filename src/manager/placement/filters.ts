// The filters that a node has to pass to get a task, with the order and the error texts of Docker Swarm.

import { sendsEncrypted } from '../../api/networks/cluster-encryption.ts'
import { isNodeLocal } from '../../api/networks/node-local-network.ts'
import { isEncrypted } from '../../api/object-facts.ts'
import type { Task } from '../../api/objects.ts'
import { lacksEngine } from '../../api/observe/engine-outage.ts'
import type { MountSpec, NodeDescription } from '../../api/spec.ts'
import { countText } from '../../lib/text/count-text.ts'
import { MAX_INGRESS_NODE_NUMBER } from '../addresses/node-number.ts'
import type { StoreView } from '../store/types.ts'
import { runsArchitecture } from '../tasks/architecture.ts'
import { nodeMeets, taskConstraints, unmetConstraint } from '../tasks/constraint.ts'
import { isReadyAndActive } from '../tasks/slots.ts'
import { bindSourceFilter } from './bind-source-filter.ts'
import { composeFolderFilter } from './compose-folder-filter.ts'
import { copyFilters } from './copy-filters.ts'
import { diskPressureFilter, isHomeOf } from './disk-pressure-filter.ts'
import { encryptionWait } from './encryption-wait.ts'
import type { Filter, SharedFilter } from './filter.ts'
import { hostPortsOf, type NodeInfo, type Room } from './node-info.ts'
import { ownerFilter } from './owner-filter.ts'
import { readFolderFilter, sharedBindFilter } from './shared-binds.ts'
import { startsAfterOthers } from './slot-room.ts'
import { writtenFilesFilter } from './written-files-filter.ts'

type RoomOn = (info: NodeInfo) => Room

function onNodes(what: string): Pick<Filter, 'what' | 'explain'> {
  return { what, explain: (nodes) => `${what} on ${countText(nodes, 'node')}` }
}

export const ready: SharedFilter = {
  asks: null,
  check: ({ node }) => isReadyAndActive(node) && !lacksEngine(node.description),
  explain: (nodes) => `${countText(nodes, 'node')} not available for new tasks`,
  what: 'not available for new tasks',
  detail: ({ node: { status, spec, description } }) => {
    if (status.state !== 'ready') return `it is ${status.state}${status.message ? `: ${status.message}` : ''}`
    return lacksEngine(description) ? 'its Docker Engine does not answer' : `its availability is ${spec.Availability}`
  },
  dependsOnTasks: false,
}

export const diskPressure: SharedFilter = { ...diskPressureFilter(() => false), asks: null }

function cpus(nanoCpus: number): number {
  return Math.round(nanoCpus / 1e6) / 1e3
}

function mebibytes(bytes: number): number {
  return Math.round(bytes / 2 ** 20)
}

function resources(task: Task, roomOn: RoomOn): SharedFilter | undefined {
  const { NanoCPUs = 0, MemoryBytes = 0, GenericResources } = task.spec.Resources?.Reservations ?? {}
  const generic = GenericResources ?? []
  if (NanoCPUs === 0 && MemoryBytes === 0 && generic.length === 0) return undefined
  const fits = (room: Room): boolean =>
    (NanoCPUs === 0 || NanoCPUs <= room.freeNanoCpus) &&
    (MemoryBytes === 0 || MemoryBytes <= room.freeMemoryBytes) &&
    (generic.length === 0 || room.freeGenericResources().choose(generic) !== undefined)
  const lacking = (room: Room): string =>
    [
      ...(NanoCPUs > room.freeNanoCpus
        ? [`${cpus(NanoCPUs)} CPUs wanted, ${cpus(room.freeNanoCpus)} not reserved`]
        : []),
      ...(MemoryBytes > room.freeMemoryBytes
        ? [`${mebibytes(MemoryBytes)} MiB wanted, ${mebibytes(room.freeMemoryBytes)} not reserved`]
        : []),
      ...(generic.length > 0 && room.freeGenericResources().choose(generic) === undefined
        ? ['not enough generic resources']
        : []),
    ].join('; ')
  return {
    check: (info) => fits(roomOn(info)),
    asks: [NanoCPUs, MemoryBytes, generic],
    ...onNodes('insufficient resources'),
    detail: (info) => lacking(roomOn(info)),
    dependsOnTasks: true,
  }
}

function volumeDriver(mount: MountSpec): string | undefined {
  const name = mount.Type === 'volume' ? mount.VolumeOptions?.DriverConfig?.Name : undefined
  return name && name !== 'local' ? name : undefined
}

/** Whether the node has the plugin. Some engines do not report their plugins, so a node that reports no plugin of this type passes. */
function hasPlugin(description: NodeDescription, type: string, name: string): boolean {
  const plugins = (description.Engine?.Plugins ?? []).filter((plugin) => plugin.Type === type)
  return plugins.length === 0 || plugins.some((plugin) => plugin.Name === name || plugin.Name === `${name}:latest`)
}

function plugins(task: Task): SharedFilter | undefined {
  const volumes = (task.spec.ContainerSpec?.Mounts ?? []).flatMap((mount) => volumeDriver(mount) ?? [])
  const logDriver = task.spec.LogDriver?.Name
  const log = logDriver && logDriver !== 'none' ? logDriver : undefined
  if (volumes.length === 0 && !log) return undefined
  return {
    check: ({ node }) =>
      volumes.every((name) => hasPlugin(node.description, 'Volume', name)) &&
      (!log || hasPlugin(node.description, 'Log', log)),
    asks: [volumes, log],
    ...onNodes('missing plugin'),
    detail: ({ node }) =>
      [
        ...volumes
          .filter((name) => !hasPlugin(node.description, 'Volume', name))
          .map((name) => `volume driver ${name}`),
        ...(log && !hasPlugin(node.description, 'Log', log) ? [`log driver ${log}`] : []),
      ].join(', '),
    dependsOnTasks: false,
  }
}

function constraints(task: Task): SharedFilter | undefined {
  const wanted = taskConstraints(task)
  if (wanted.length === 0) return undefined
  return {
    check: ({ node }) => nodeMeets(node, wanted),
    asks: wanted,
    ...onNodes('scheduling constraints not satisfied'),
    detail: ({ node }) => unmetConstraint(node, wanted) ?? '',
    dependsOnTasks: false,
  }
}

export function platform(task: Task): SharedFilter | undefined {
  const wanted = task.spec.Placement?.Platforms ?? []
  if (wanted.length === 0) return undefined
  return {
    check: ({ node }) => {
      const actual = node.description.Platform
      return (
        actual !== undefined &&
        wanted.some(
          (one) =>
            (!one.Architecture || runsArchitecture(actual.Architecture ?? '', one.Architecture)) &&
            (!one.OS || one.OS === actual.OS),
        )
      )
    },
    asks: wanted,
    ...onNodes('unsupported platform'),
    detail: ({ node }) => {
      const { OS = '?', Architecture = '?' } = node.description.Platform ?? {}
      const names = wanted.map((one) => `${one.OS || 'any'}/${one.Architecture || 'any'}`)
      return `the node is ${OS}/${Architecture}, the image is for ${names.join(', ')}`
    },
    dependsOnTasks: false,
  }
}

function hostPorts(task: Task, roomOn: RoomOn): SharedFilter | undefined {
  const ports = hostPortsOf(task)
  if (ports.length === 0) return undefined
  return {
    check: (info) => !ports.some((port) => roomOn(info).usesHostPort(port)),
    asks: ports,
    ...onNodes('host-mode port already in use'),
    detail: (info) => ports.filter((port) => roomOn(info).usesHostPort(port)).join(', '),
    dependsOnTasks: true,
  }
}

function maxReplicas(task: Task, roomOn: RoomOn): SharedFilter | undefined {
  const limit = task.spec.Placement?.MaxReplicas ?? 0
  if (limit === 0) return undefined
  return {
    check: (info) => roomOn(info).replicasOf(task.serviceId) < limit,
    asks: limit,
    isOfService: true,
    explain: () => 'max replicas per node limit exceed',
    what: 'max replicas per node limit exceed',
    detail: (info) => `it has ${roomOn(info).replicasOf(task.serviceId)} of at most ${limit}`,
    dependsOnTasks: true,
  }
}

/** Refuses nodes whose host cannot run overlay networks. */
function networks(task: Task): SharedFilter | undefined {
  if (task.attachments.length === 0) return undefined
  const reason = ({ node }: NodeInfo): string =>
    node.dataPath?.problems.find(({ code }) => code === 'DATA_PLANE_UNAVAILABLE')?.message ?? ''
  return {
    check: (info) => reason(info) === '',
    asks: null,
    ...onNodes('overlay networks not available'),
    reason,
    dependsOnTasks: false,
  }
}

function ingress({ endpoint, httpRole }: Task): SharedFilter | undefined {
  if (!httpRole && !endpoint?.ports.some(({ PublishMode }) => PublishMode !== 'host')) return undefined
  return {
    check: ({ node }) => node.number <= MAX_INGRESS_NODE_NUMBER,
    asks: null,
    ...onNodes('ingress network not available'),
    detail: () => `it has joined when the cluster had ${MAX_INGRESS_NODE_NUMBER} nodes or more`,
    dependsOnTasks: false,
  }
}

/** Whether the network's packets go through WireGuard, by its own option or by the cluster's setting. */
export function usesWireguard(view: StoreView, networkId: string): boolean {
  const network = view.get('network', networkId)
  if (!network || isNodeLocal(network)) return false
  return isEncrypted(network) || sendsEncrypted(view.cluster()?.encryption)
}

function encryption(task: Task, isEncrypted: (networkId: string) => boolean): SharedFilter | undefined {
  if (!task.attachments.some(({ networkId }) => isEncrypted(networkId))) return undefined
  // A node is refused only if it has no encryption keys. If it has keys, an encryption problem that it reports is temporary.
  const reason = ({ node }: NodeInfo): string =>
    node.dataPath?.encryptionKeys.length === 0 ? node.dataPath.encryptionProblem : ''
  return {
    check: (info) => reason(info) === '',
    asks: null,
    ...onNodes('encrypted networks not available'),
    reason,
    dependsOnTasks: false,
  }
}

/**
 * The filters for a task, adjusted for its slot: the slot's current node passes despite disk pressure, and resources that the task can take
 * over from earlier tasks of the slot count as free.
 */
export function filtersOfSlot(view: StoreView, task: Task): readonly Filter[] {
  const isNext = startsAfterOthers(view, task)
  const roomOn: RoomOn = (info) => info.roomFor(task, isNext)
  const filters = sharedFilters(view, task, roomOn)
  // A job waits for its data even on nodes that its constraints exclude, so that reason comes first.
  const forData = [composeFolderFilter(view, task), sharedBindFilter(view, task), readFolderFilter(view, task)]
  const all = [...forData.filter((filter) => filter !== undefined), ...filters]
  return withHome(all, (nodeId) => isHomeOf(view, task, nodeId)).concat(ownerFilter(view, task))
}

/** `filtersFor`, with all that the store says about the task's networks and stack. */
export function sharedFilters(view: StoreView, task: Task, roomOn?: RoomOn): readonly SharedFilter[] {
  return [...filtersFor(task, (networkId) => usesWireguard(view, networkId), roomOn), ...copyFilters(view, task)]
}

export function withHome(filters: readonly Filter[], isHome: (nodeId: string) => boolean): readonly Filter[] {
  return filters.map((filter) => (filter === diskPressure ? diskPressureFilter(isHome) : filter))
}

export function filtersFor(
  task: Task,
  isEncrypted: (networkId: string) => boolean = () => false,
  roomOn: RoomOn = (info) => info,
): readonly SharedFilter[] {
  const optional = [
    resources(task, roomOn),
    plugins(task),
    constraints(task),
    platform(task),
    hostPorts(task, roomOn),
    maxReplicas(task, roomOn),
    networks(task),
    ingress(task),
    encryption(task, isEncrypted),
    bindSourceFilter(task),
    writtenFilesFilter(task),
  ]
  return [ready, diskPressure, encryptionWait, ...optional.filter((filter) => filter !== undefined)]
}

export function passes(filters: readonly Filter[], info: NodeInfo): boolean {
  return filters.every((filter) => filter.check(info))
}

export function firstRefusing(filters: readonly Filter[], info: NodeInfo): Filter | undefined {
  return filters.find((filter) => !filter.check(info))
}

/** Counts each node under the first filter that refuses it. The counts are stored with the placed task, to explain its placement later. */
export class Tally {
  /** the number of nodes that each filter has refused, by the filter's `what` */
  #refused = new Map<string, number>()
  nodes = 0
  fit = 0

  copy(): Tally {
    const copy = Object.assign(new Tally(), { nodes: this.nodes, fit: this.fit })
    copy.#refused = new Map(this.#refused)
    return copy
  }

  /** @param refusing the first filter that refuses the nodes; undefined if they pass all filters */
  add(refusing: Filter | undefined, nodes = 1): void {
    this.nodes += nodes
    if (refusing) this.#refused.set(refusing.what, this.refusedBy(refusing) + nodes)
    else this.fit += nodes
  }

  refusedBy({ what }: Filter): number {
    return this.#refused.get(what) ?? 0
  }

  /**
   * Lists how many nodes each filter has refused, the most frequent reason first.
   * @param said returns a suffix for a filter's text: the cause that a refused node has reported
   */
  explain(filters: readonly Filter[], said: (filter: Filter) => string = () => ''): Explanation {
    const reasons = filters
      .filter((one) => this.refusedBy(one) > 0)
      .sort((a, b) => this.refusedBy(b) - this.refusedBy(a))
    return {
      text: reasons.map((filter) => `${filter.explain(this.refusedBy(filter))}${said(filter)}`).join('; '),
      dependsOnTasks: reasons.some((filter) => filter.dependsOnTasks),
    }
  }
}

/**
 * Returns why the node is refused, according to the first filter that refuses it; undefined if the node passes all
 * filters.
 */
export function refusalOf(
  filters: readonly Filter[],
  info: NodeInfo,
): { readonly reason: string; readonly detail: string } | undefined {
  const refusing = firstRefusing(filters, info)
  return refusing && { reason: refusing.what, detail: (refusing.detail ?? refusing.reason)?.(info) ?? '' }
}

export interface Explanation {
  /** Docker Swarm's text, with the most frequent reason first; empty if there are no nodes */
  readonly text: string
  readonly dependsOnTasks: boolean
}

export function explain(filters: readonly Filter[], nodes: Iterable<NodeInfo>): Explanation {
  const all = [...nodes]
  const tally = new Tally()
  for (const info of all) tally.add(firstRefusing(filters, info))
  return tally.explain(filters, (filter) => firstReportedCause(filters, filter, all))
}

/** The cause reported by the first node that `filter` refuses, as a suffix for an explanation. */
export function firstReportedCause(filters: readonly Filter[], filter: Filter, nodes: Iterable<NodeInfo>): string {
  if (filter.reason)
    for (const info of nodes) if (firstRefusing(filters, info) === filter) return `: ${filter.reason(info)}`
  return ''
}
