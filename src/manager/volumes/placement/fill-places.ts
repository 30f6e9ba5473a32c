// Decides on which node each new volume of a stack is filled from a data folder. The tasks follow their data, so the node must suit every
// service that mounts the volume, and all volumes of those services must be on it. Pure.

import { bindSources } from '../../../api/mounts/bind-sources.ts'
import { type DataMount, dataMounts } from '../../../api/mounts/data-mounts.ts'
import type { Node, Service, Task } from '../../../api/objects.ts'
import { networkOwnerName } from '../../../api/services/service-labels.ts'
import { SUBPATH_ENGINE } from '../../../api/stacks/project-files.ts'
import type { PathContentsJson, VolumeFillJson } from '../../../api/volumes/json.ts'
import { labelledToStay, VOLUMES_LABEL } from '../../../api/volumes/labels.ts'
import { CodedError } from '../../../lib/errors.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { newTask } from '../../orchestrator/new-task.ts'
import { nodeInfoOf } from '../../placement/cluster-map.ts'
import { filtersFor, refusalOf } from '../../placement/filters.ts'
import { asAssigned, rankNodes } from '../../scheduler/rank-nodes.ts'
import type { StoreView } from '../../store/types.ts'
import { isGlobal, replicas, serviceKind } from '../../tasks/service-settings.ts'
import { staysTogether } from '../../tasks/shared-volumes.ts'
import { unheardText } from '../advice/wait-texts.ts'
import { nodeObstacle } from '../moves/targets.ts'
import { unheardNodes } from '../records/history.ts'
import { nodeName } from '../records/volume-texts.ts'

/** A replica with its volumes. */
export interface User {
  readonly service: Service
  readonly task: Task
  readonly mounts: readonly (Pick<DataMount, 'name' | 'writes'> & Partial<DataMount>)[]
}

/** Where the services' other data lies. The store knows bind sources only of services that exist. */
export interface PlaceHints {
  readonly contents: readonly PathContentsJson[]
  /** see `VolumeFillsRequest.Nodes` */
  readonly nodes: Readonly<Record<string, string>>
  /** a further reason why a node cannot take the volume; empty if there is none */
  readonly obstacle?: (node: Node) => string
}

/**
 * The volumes among `names` that no node has, each with the node to fill it on. A volume that was filled, but never claimed or used, is
 * listed too, with `IsFilled`: the client was interrupted between the two steps.
 * @param services the services that are about to be deployed
 * @throws {CodedError} CONFLICT if the tasks would not get the data
 */
export function fillPlaces(
  view: StoreView,
  services: readonly Service[],
  names: readonly string[],
  hints: PlaceHints = { contents: [], nodes: {} },
): readonly VolumeFillJson[] {
  const users = services.map((service) => userOf(service, 1))
  const chosen = new Map<string, string>()
  const fills: VolumeFillJson[] = []
  for (const name of [...new Set(names)].sort(compareText)) {
    const own = users.filter((user) => mountOf(user, name))
    const [known, ...others] = view.volumesNamed(name)
    if (known && (others.length > 0 || known.slots.length > 0 || known.usedAt !== '' || known.lineage?.grants)) continue
    if (own.length === 0) continue
    if (!known) requireFollowers(view, own, name)
    const nodeId = known?.nodeId ?? chooseNode(view, groupOf(users, own), name, chosen, hints)
    chosen.set(name, nodeId)
    const place = { NodeID: nodeId, Node: nodeName(view, nodeId) }
    const claiming = claimants(own, (user) => mountOf(user, name)!.writes)
    const Slots = claiming.map(({ task }) => ({ Service: task.serviceName, Slot: 1 }))
    fills.push({ Name: name, ...place, IsFilled: known !== undefined, Slots })
  }
  return fills
}

export function userOf(service: Service, slot: number): User {
  const request = { id: service.id, slot, nodeId: '', desiredState: 'running', origin: { kind: 'replica' } } as const
  const task = newTask(service, undefined, request, 0)
  return { service, task, mounts: dataMounts(task).filter(({ isBind }) => !isBind) }
}

function mountOf({ mounts }: User, name: string): User['mounts'][number] | undefined {
  return mounts.find((mount) => mount.name === name)
}

/** Refuses a fill if a task could start on an empty volume elsewhere, or if a node may have the volume already. */
function requireFollowers(view: StoreView, users: readonly User[], name: string): void {
  const [silent] = unheardNodes(view)
  if (silent) throw refusal(name, unheardText(view, silent.id, name))
  for (const user of users) {
    const { spec } = user.service
    if (isGlobal(spec))
      throw refusal(name, `the global service ${spec.Name} has a volume on each node: mount the folder as files`)
    if (labelledToStay(false, mountOf(user, name)!.labels ?? {}, spec.Labels, view.cluster()?.spec.Labels) === false)
      throw refusal(name, `${spec.Name} does not follow its volumes: give it the label ${VOLUMES_LABEL}=stay`)
  }
}

/** The given users, and all that share a volume or a network namespace with one of them, also through others. */
export function groupOf(all: readonly User[], first: readonly User[]): readonly User[] {
  const group = new Set(first)
  const joins = (a: User, b: User): boolean =>
    networkOwnerName(a.task.serviceLabels) === b.task.serviceName && a.task.slot === b.task.slot
  const shares = (a: User, b: User): boolean =>
    a.mounts.some(({ name }) => mountOf(b, name)) || joins(a, b) || joins(b, a)
  for (const user of group)
    for (const other of all) if (!isGlobal(other.service.spec) && shares(user, other)) group.add(other)
  return [...group]
}

/** @param chosen the nodes of the fills so far, by the volume's name */
export function chooseNode(
  view: StoreView,
  group: readonly User[],
  name: string,
  chosen: ReadonlyMap<string, string>,
  { contents, nodes: former, obstacle: further }: PlaceHints,
): string {
  const homes = group.flatMap(({ task, mounts }) =>
    mounts.flatMap((mount) => {
      const claimed = view.volumesOfSlot(task.serviceName, task.slot).find(({ spec }) => spec.Name === mount.name)
      return chosen.get(mount.name) ?? (claimed ?? view.volumesNamed(mount.name)[0])?.nodeId ?? []
    }),
  )
  const load = (id: string): number =>
    view.volumesOfNode(id).length + [...chosen.values()].filter((other) => other === id).length
  const paths = group.flatMap(({ task }) => bindSources(task).map(({ path }) => path))
  const sizesOn = (id: string): readonly (number | undefined)[] =>
    paths.map((path) => contents.find(({ NodeID, Path }) => NodeID === id && Path === path)?.SizeBytes)
  const first = [
    (id: string): number => sizesOn(id).filter((size) => size === undefined).length,
    (id: string): number => sizesOn(id).filter((size) => size === 0).length,
    (id: string): number => group.filter(({ task }) => former[task.serviceName] !== nodeName(view, id)).length,
  ]
  const nodes = rankNodes(view, { task: group[0]?.task, first, amongEquals: [load] }).filter(
    ({ id }) => homes.length === 0 || homes.includes(id),
  )
  const obstacleOn = (one: Node): string => obstacle(view, group, one) || (further?.(one) ?? '')
  const node = nodes.find((one) => obstacleOn(one) === '')
  if (node) return node.id
  const reasons = nodes.slice(0, 3).map((one) => `${nodeName(view, one.id)}: ${obstacleOn(one)}`)
  const which = homes.length === 0 ? 'no node' : 'no node that has the other volumes of its services'
  throw refusal(name, [`${which} can take it`, ...reasons.sort(compareText)].join('; '))
}

function obstacle(view: StoreView, group: readonly User[], node: Node): string {
  if (nodeObstacle(node)) return nodeObstacle(node)
  const info = nodeInfoOf(node, view)
  const engine = node.description.Engine?.EngineVersion ?? ''
  for (const { task, service } of group) {
    const part = task.spec.ContainerSpec?.Mounts?.find(({ VolumeOptions }) => VolumeOptions?.Subpath)
    if (part && Number.parseInt(engine, 10) < SUBPATH_ENGINE)
      return `${part.Target} of ${task.serviceName} is a part of a volume, which needs Docker Engine ${SUBPATH_ENGINE} and not ${engine} (upgrade it, or mount the whole folder)`
    // The deployment replaces the tasks of an existing service, so the room that they take is no obstacle.
    const isNew = !view.byName('service', task.serviceName)
    const filters = filtersFor(task).filter(({ dependsOnTasks }) => isNew || !dependsOnTasks)
    const isTogether = isNew && staysTogether(view, service.spec)
    // The first replica then stands for all.
    if (isTogether && task.slot > 1) continue
    const last = isTogether ? Math.max(replicas(service.spec), 1) : task.slot
    for (let slot = task.slot; slot <= last; slot++) {
      const refused = refusalOf(filters, info)
      if (refused) return `${task.serviceName} cannot run there (${refused.detail || refused.reason})`
      if (isNew) info.put(asAssigned({ ...task, id: `${task.id}.${slot}`, slot }, node.id))
    }
  }
  return ''
}

/** The users that claim a new volume: the lasting replicas that write to it. Readers follow a writer, so they claim it only if there is none. */
export function claimants<T extends Pick<User, 'service'>>(
  users: readonly T[],
  writes: (user: T) => boolean,
): readonly T[] {
  const lasting = users.filter(({ service }) => serviceKind(service.spec) === 'replicated')
  const writers = lasting.filter(writes)
  return writers.length > 0 ? writers : lasting
}

function refusal(name: string, why: string): CodedError {
  return new CodedError('CONFLICT', `cannot fill the volume ${name}: ${why}`)
}
