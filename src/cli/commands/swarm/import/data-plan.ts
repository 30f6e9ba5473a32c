// Decides how the services of an import file find their data again. swarmd gets a claim for each slot's volume, and makes the task wait for
// that volume. Other clusters get placement constraints. Services for which neither works get a warning.

import { dataFolders } from '../../../../api/mounts/data-folders.ts'
import type { DataMount } from '../../../../api/mounts/data-mounts.ts'
import type { Labels, NodeSpec, ServiceSpec } from '../../../../api/spec.ts'
import { dependenciesOf } from '../../../../api/stacks/depends-on.ts'
import type { VolumeClaimJson, VolumeJson } from '../../../../api/volumes/json.ts'
import { labelledToStay } from '../../../../api/volumes/labels.ts'
import { groupBy } from '../../../../lib/collections/group-by.ts'
import { CliError } from '../../../line/cli-error.ts'
import { PROGRAM } from '../../../line/program.ts'
import {
  constraintsOf,
  hasVolumePerSlot,
  hostsOf,
  isReplicated,
  localData,
  namedHost,
  pinOf,
  replicasOf,
  type SlotPlaces,
  slotSpec,
  withPin,
} from './places.ts'
import type { SwarmFile } from './swarm-file.ts'

export interface DataTarget {
  /** the cluster's volume records; undefined on a Docker Engine */
  readonly records: readonly VolumeJson[] | undefined
  /** the existing services, by name */
  readonly services: ReadonlyMap<string, ServiceSpec>
  readonly hosts: ReadonlySet<string>
  readonly clusterLabels: Labels
  /** the host name and the volumes of the daemon's own node; a Docker Engine cannot list the volumes of other nodes */
  readonly own: { readonly host: string; readonly volumes: ReadonlySet<string> }
}

export type VolumeClaim = Required<VolumeClaimJson>

export interface DataPlan {
  /** the import file, with the constraints and node labels that keep services on the nodes with their data */
  readonly file: SwarmFile
  readonly claims: readonly VolumeClaim[]
  /** texts for the user that say how each service is kept with its data */
  readonly notes: readonly string[]
  /** warnings about services that may start without their data, or with the wrong data */
  readonly warnings: readonly string[]
  /** what a service waits for until more nodes have joined, by name of the service */
  readonly waiting: ReadonlyMap<string, string>
}

/** A service with local data. */
interface ImportedService {
  readonly name: string
  readonly spec: ServiceSpec
  readonly places: SlotPlaces
  readonly isNew: boolean
  /** whether at least one of the service's mounts keeps its tasks on the node that has the mount's data */
  readonly stays: boolean
}

type Data = Pick<DataMount, 'name' | 'storage'>

/** One volume or folder of one slot. */
interface Use {
  readonly service: ImportedService
  readonly slot: number
  readonly host: string
  readonly mount: Data
  /** the host on which the cluster already has a volume of this name for the slot */
  readonly recorded: string | undefined
}

/** @throws {CliError} if a new service is known to start on the wrong data */
export function planData(file: SwarmFile, target: DataTarget): DataPlan {
  const labels = { ...target.clusterLabels, ...file.swarm.Spec?.Labels }
  const dataOf = (name: string, spec: ServiceSpec, slot: number): readonly Data[] =>
    tyingData(name, spec, slot, { ...target, clusterLabels: labels })
  const writers = writersOf(file)
  const recorded = new Map(
    (target.records ?? []).flatMap(({ Name, Node, Slots }) => Slots.map((slot) => [`${slot} ${Name}`, Node] as const)),
  )
  const imported = [...file.services]
    .filter(([name, spec]) => !spec.Mode?.Global && !spec.Mode?.GlobalJob && localData(name, spec, 1).length > 0)
    .map(
      ([name, spec]): ImportedService => ({
        name,
        spec,
        places: placesOf(name, spec, file.places.get(name) ?? new Map(), writers),
        isNew: !target.services.has(name),
        // Tasks of jobs have no slots that a volume could be claimed for.
        stays: (isReplicated(spec) || !target.records) && dataOf(name, spec, 1).length > 0,
      }),
    )
  const placed = imported.filter((service) => service.stays && service.places.size > 0)
  const uses = placed.flatMap((service) =>
    [...service.places].flatMap(([slot, host]) =>
      dataOf(service.name, service.spec, slot)
        .filter(({ name }) => writers.get(name)?.has(host) ?? file.places.has(service.name))
        .map(
          (mount): Use => ({
            service,
            slot,
            host,
            mount,
            recorded: recorded.get(`${service.name}.${slot} ${mount.name}`),
          }),
        ),
    ),
  )
  const fresh = uses.filter(({ service }) => service.isNew)
  if (target.records) {
    refuse(
      differences(fresh),
      `If the cluster is right, correct "places" in the file. If the file is right, delete the other volume with "${PROGRAM} volume rm --force NODE/NAME"`,
    )
  } else {
    refuse(
      pinObstacles(placed, fresh, target),
      'Bring the data of each to one node and correct "places" in the file, or take the service out of the file. Without its entries under "places", a service starts on any node',
    )
  }
  const pinned = withPins(file, placed, target)
  const claimed = target.records ? placed.filter(({ isNew }) => isNew) : []
  return {
    file: pinned.file,
    claims: target.records ? claimsOf(fresh) : [],
    notes: [
      ...claimed.map(({ name, places }) => `${name}: starts only with its data on ${hostsOf(places).join(', ')}`),
      ...pinned.notes,
    ],
    warnings: [
      ...differences(uses).map((text) => `${text}. It stays where it is`),
      ...unsureData(imported),
      ...renamedVolumes(file, target),
    ],
    waiting: waitingOf(file, uses, target),
  }
}

/**
 * The volumes and folders that keep a task on their node. swarmd finds out by itself whether a folder without a label holds data. Docker
 * cannot, and a constraint for each such folder would also pin the services on shared storage.
 */
function tyingData(
  name: string,
  spec: ServiceSpec,
  slot: number,
  { records, clusterLabels }: DataTarget,
): readonly Data[] {
  const certain = localData(name, spec, slot).filter(
    ({ isBind, labels }) => labelledToStay(isBind, labels, spec.Labels, clusterLabels) ?? !isBind,
  )
  const folders = records ? dataFolders(slotSpec(name, spec, slot), clusterLabels) : []
  const possible = folders.filter(({ ties }) => ties === 'with-contents')
  return [...certain, ...possible.map(({ path }): Data => ({ name: path, storage: 'fixed' }))]
}

/** The hosts on which each volume was written, by its name. */
function writersOf({ services, places }: SwarmFile): ReadonlyMap<string, ReadonlySet<string>> {
  const writers = new Map<string, Set<string>>()
  for (const [name, spec] of services) {
    for (const [slot, host] of places.get(name) ?? []) {
      for (const mount of localData(name, spec, slot).filter(({ writes }) => writes))
        writers.set(mount.name, (writers.get(mount.name) ?? new Set<string>()).add(host))
    }
  }
  return writers
}

/**
 * The host of each slot of a service. If its own hosts are unknown, or it only reads its volumes, the service is placed on the host where
 * other services wrote these volumes, provided that there is exactly one such host.
 */
function placesOf(
  name: string,
  spec: ServiceSpec,
  own: SlotPlaces,
  writers: ReadonlyMap<string, ReadonlySet<string>>,
): SlotPlaces {
  const mounts = localData(name, spec, 1).filter(({ isBind }) => !isBind)
  const written = [...new Set(mounts.flatMap((mount) => [...(writers.get(mount.name) ?? [])]))]
  const follows = own.size === 0 || mounts.every(({ writes }) => !writes)
  if (!follows || written.length !== 1 || hasVolumePerSlot(name, spec)) return own
  return new Map(slotsOf(spec).map((slot) => [slot, written[0]!]))
}

/** The most slots that are listed for one service. This bounds the work for a number of replicas that the cluster will refuse anyway. */
const MOST_SLOTS = 100_000

/** The slot numbers of the new service. A service with 0 replicas counts as having slot 1, which it gets when it is scaled up. */
function slotsOf(spec: ServiceSpec): readonly number[] {
  return Array.from({ length: Math.min(replicasOf(spec) || 1, MOST_SLOTS) }, (_, at) => at + 1)
}

/** The hosts of those slots that will run a task. */
function firstPlaces({ name, spec, places }: ImportedService): SlotPlaces {
  if (replicasOf(spec) === 0 && hasVolumePerSlot(name, spec)) return places
  const first = [...places].filter(([slot]) => slot <= (replicasOf(spec) || 1))
  return first.length > 0 ? new Map(first) : places
}

/** The maximum number of slots in one request. */
const SLOTS_PER_CLAIM = 1_000

function claimsOf(uses: readonly Use[]): readonly VolumeClaim[] {
  const groups = groupBy(
    uses.entries(),
    ([at, { host, mount }]) => `${Math.floor(at / SLOTS_PER_CLAIM)} ${host}/${mount.name}`,
  )
  return [...groups.values()].map((group) => ({
    Name: group[0]![1].mount.name,
    Node: group[0]![1].host,
    Slots: group.map(([, { service, slot }]) => ({ Service: service.name, Slot: slot })),
  }))
}

function differences(uses: readonly Use[]): readonly string[] {
  return uses
    .filter(({ host, recorded = host }) => recorded !== host)
    .map(
      ({ service, slot, host, mount, recorded }) =>
        `${service.name}.${slot} has the volume ${recorded}/${mount.name} in this cluster, and the file says ${host}`,
    )
}

function pinObstacles(
  placed: readonly ImportedService[],
  fresh: readonly Use[],
  { own }: DataTarget,
): readonly string[] {
  const absent = fresh
    .filter(({ host, mount }) => host === own.host && mount.storage === 'plain' && !own.volumes.has(mount.name))
    .map(({ service, host, mount }) => `${service.name}: its volume ${mount.name} is not on node ${host}`)
  const impossible = placed.flatMap((service) => {
    const pin = pinOf(service.name, service.spec, firstPlaces(service))
    return service.isNew && pin.kind === 'impossible' ? [`${service.name}: ${pin.why}`] : []
  })
  return [...new Set(absent), ...impossible]
}

/**
 * Adds placement constraints that keep services on the nodes with their data. An existing service gets no new constraint, because its data
 * may have moved; it only keeps one that an earlier import has added.
 */
function withPins(
  file: SwarmFile,
  placed: readonly ImportedService[],
  target: DataTarget,
): Pick<DataPlan, 'file' | 'notes'> {
  const services = new Map(file.services)
  const nodes = new Map<string, NodeSpec>(file.nodes)
  const notes: string[] = []
  for (const service of placed) {
    const { name, spec } = service
    const places = firstPlaces(service)
    const pin = pinOf(name, spec, places)
    if (pin.kind !== 'constraint') continue
    const { nodeLabel, maxReplicas, constraint } = pin
    const existing = target.services.get(name)
    if (existing ? !constraintsOf(existing).includes(constraint) : target.records) continue
    services.set(name, withPin(spec, pin))
    if (nodeLabel) {
      for (const host of hostsOf(places)) {
        const node = nodes.get(host)
        nodes.set(host, { ...node, Labels: { ...node?.Labels, [nodeLabel]: 'true' } })
      }
    }
    const limit = maxReplicas ? ` and max_replicas_per_node ${maxReplicas}` : ''
    notes.push(
      `${name}: pinned to its data on ${hostsOf(places).join(', ')} by the constraint "${constraint}"${limit}. Add that to its stack file, or the next deployment may start it on another volume`,
    )
  }
  return { file: { ...file, services, nodes }, notes }
}

function refuse(obstacles: readonly string[], advice: string): void {
  if (obstacles.length === 0) return
  const lines = obstacles.map((text) => `  ${text}\n`).join('')
  throw new CliError(`services would start on empty or old data:\n${lines}${advice}.\nNothing was changed.`)
}

/** Warnings about new services that no claim or constraint keeps on the node with their data. */
function unsureData(imported: readonly ImportedService[]): readonly string[] {
  const loose = imported.filter(({ isNew, spec }) => isNew && namedHost(spec) === undefined)
  const gaps = imported.flatMap(({ name, spec, places, isNew, stays }) => {
    const empty = slotsOf(spec).filter((slot) => !places.has(slot))
    if (!isNew || !stays || places.size === 0 || empty.length === 0) return []
    const idle = [...places].filter(([slot]) => slot > replicasOf(spec))
    const rest = idle.map(([slot, host]) => `${name}.${slot} on ${host}`).join(', ')
    return [
      `${name} has no known data for ${empty.length === 1 ? `slot ${empty[0]}` : `${empty.length} slots`}, which may start on an empty or old volume${rest && `. No replica gets the data of ${rest}, because a new service numbers its slots from 1`}`,
    ]
  })
  return [
    ...named(
      loose.filter(({ stays, places }) => stays && places.size === 0).map(({ name }) => name),
      (names) =>
        `the file does not say which node has the data of ${names}, which may start on an empty or old volume. Write "SERVICE.1: HOST" under "places" in the file`,
    ),
    ...named(
      loose.filter(({ stays }) => !stays).map(({ name }) => name),
      (names) =>
        `${names} may start on another node than before, without the files there. Add a constraint in the file`,
    ),
    ...gaps,
  ]
}

/**
 * Warns about new services whose volume names contain the id of a service or node, because these ids change in the new cluster.
 * `.Task.Slot` counts too in a global service, where it is the node's id.
 */
function renamedVolumes({ services }: SwarmFile, target: DataTarget): readonly string[] {
  const isRenamed = ({ TaskTemplate, Mode }: ServiceSpec) =>
    (TaskTemplate?.ContainerSpec?.Mounts ?? []).some(
      ({ Source = '' }) =>
        /\{\{.*\.(Service|Node)\.ID\b/.test(Source) || (Mode?.Global && /\{\{.*\.Task\.Slot\b/.test(Source)),
    )
  return named(
    [...services].filter(([name, spec]) => !target.services.has(name) && isRenamed(spec)).map(([name]) => name),
    (names) => `${names} will start on empty volumes: their names contain the id of a service or node, which changes`,
  )
}

function named(names: readonly string[], text: (names: string) => string): readonly string[] {
  return names.length === 0 ? [] : [text(names.toSorted().join(', '))]
}

function waitingOf(file: SwarmFile, uses: readonly Use[], target: DataTarget): ReadonlyMap<string, string> {
  const absent = uses.filter(
    ({ service, slot, host, recorded = host }) =>
      recorded === host && !target.hosts.has(host) && slot <= replicasOf(service.spec),
  )
  const waiting = new Map(
    [...groupBy(absent, ({ service }) => service.name)].map(([name, group]) => [
      name,
      `its data on ${[...new Set(group.map(({ host }) => host))].toSorted().join(', ')}, not in this cluster yet`,
    ]),
  )
  // The loop also visits the entries that it adds, which covers chains of dependencies.
  for (const other of waiting.keys()) {
    for (const [name, { Labels }] of file.services) {
      const depends = dependenciesOf(Labels).some(({ service }) => service === other)
      if (depends && !waiting.has(name)) waiting.set(name, `the service ${other}`)
    }
  }
  return waiting
}
