// Finds the node that has each slot's data in a running Swarm. Docker knows only where tasks have run. swarmd also has volume records,
// which stay correct while no task runs.

import type { NodeJson, ServiceJson, TaskJson } from '../../../../api/responses/docker-json.ts'
import type { VolumeJson } from '../../../../api/volumes/json.ts'
import { listedReference } from '../../../../api/volumes/references.ts'
import { groupBy } from '../../../../lib/collections/group-by.ts'
import { shellText } from '../../../../lib/text/shell-text.ts'
import { parseTime } from '../../../../lib/time/clock.ts'
import { CliError } from '../../../line/cli-error.ts'
import { PROGRAM } from '../../../line/program.ts'
import { hasVolumePerSlot, hostsOf, isReplicated, localData, type Places, replicasOf } from './places.ts'

export interface PlaceSources {
  readonly services: readonly ServiceJson[]
  readonly tasks: readonly TaskJson[]
  readonly nodes: readonly NodeJson[]
  /** the daemon's volume records; undefined if it keeps none */
  readonly records: readonly VolumeJson[] | undefined
  /** names of the volumes on the daemon's own node */
  readonly ownVolumes: ReadonlySet<string>
}

export interface FoundPlaces {
  readonly places: Places
  readonly notes: readonly string[]
}

/** What is known about one slot. */
interface Slot {
  readonly slot: number
  /** whether the Swarm still wants a task in this slot */
  readonly isWanted: boolean
  /** the host that has the slot's data; '' if unknown */
  readonly host: string
  readonly record: VolumeJson | undefined
  /** the hosts on which the slot's tasks have run, the most recent host first */
  readonly history: readonly string[]
}

const STARTED = new Set(['starting', 'running', 'complete', 'shutdown', 'failed', 'remove', 'orphaned'])

/** @throws {CliError} if a volume of the services is moving or has diverged, because it is then not on a single node */
export function findPlaces(sources: PlaceSources): FoundPlaces {
  const hosts = hostNames(sources.nodes)
  const tasks = groupBy(sources.tasks, ({ ServiceID = '' }) => ServiceID)
  const records = groupBy(sources.records ?? [], ({ Name }) => Name)
  const places = new Map<string, ReadonlyMap<number, string>>()
  const notes: string[] = []
  for (const service of sources.services) {
    const { ID, Spec } = service
    const name = Spec.Name ?? ''
    if (!isReplicated(Spec) || localData(name, Spec, 1).length === 0) continue
    const slots = currentSlots(service, slotsOf(service, tasks.get(ID) ?? [], hosts, sources.records ?? []))
    const sameName = [...new Set([1, ...slots.map(({ slot }) => slot)])]
      .flatMap((slot) => localData(name, Spec, slot))
      .flatMap((mount) => records.get(mount.name) ?? [])
    requireSettled(sameName)
    const known = slots.filter(({ host }) => host !== '')
    const keepsNumbers = hasVolumePerSlot(name, Spec)
    const found = new Map(known.map(({ slot, host }, at) => [keepsNumbers ? slot : at + 1, host]))
    const own = found.size > 0 ? found : onlyNode(service, sources)
    if (own.size > 0) places.set(name, own)
    notes.push(...placeWarnings(service, slots, hostsOf(own)).map((text) => `service ${name}: ${text}`))
    if (sources.records && keepsNumbers && hostsOf(own).length > 1) {
      notes.push(
        `service ${name}: Docker's Swarm cannot return each replica to its own volume. Before you go back to it, bring these volumes to one node ("${PROGRAM} volume move") and save the file again`,
      )
    }
  }
  return { places, notes: [...nodesWithData(places), ...notes, ...sources.services.flatMap(anonymousVolumeNotes)] }
}

function anonymousVolumeNotes({ Spec }: ServiceJson): readonly string[] {
  return (Spec.TaskTemplate?.ContainerSpec?.Mounts ?? [])
    .filter(({ Type, Source, ReadOnly }) => Type === 'volume' && !Source && !ReadOnly)
    .map(
      ({ Target }) =>
        `service ${Spec.Name}: the volume at ${Target} has no name, so it is deleted with its task. Copy out what you need before you stop the service`,
    )
}

/**
 * Host names by node id. A name is left out if two ready nodes share it, because it then does not tell which machine has the data. A down
 * node with the same name as a ready one is harmless: a machine that has rejoined leaves such a node behind.
 */
function hostNames(nodes: readonly NodeJson[]): ReadonlyMap<string, string> {
  const byHost = groupBy(nodes, ({ Description }) => Description?.Hostname ?? '')
  return new Map(
    [...byHost]
      .filter(([, group]) => group.filter(({ Status }) => Status?.State === 'ready').length <= 1)
      .flatMap(([host, group]) => group.map(({ ID }) => [ID, host] as const)),
  )
}

function slotsOf(
  { Spec }: ServiceJson,
  tasks: readonly TaskJson[],
  hosts: ReadonlyMap<string, string>,
  records: readonly VolumeJson[],
): readonly Slot[] {
  const name = Spec.Name ?? ''
  const claimed = new Map<number, VolumeJson>()
  for (const record of records) {
    for (const text of record.Slots) {
      const slot = text.startsWith(`${name}.`) ? Number(text.slice(name.length + 1)) : 0
      if (!(slot > 0) || claimed.get(slot)?.State === 'missing') continue
      if (localData(name, Spec, slot).some((mount) => mount.name === record.Name)) claimed.set(slot, record)
    }
  }
  const bySlot = groupBy(tasks, ({ Slot = 0 }) => Slot)
  return [...new Set([...bySlot.keys(), ...claimed.keys()])].map((slot) => {
    const own = bySlot.get(slot) ?? []
    const history = own
      .filter(hasStarted)
      .toSorted((a, b) => parseTime(b.CreatedAt ?? '') - parseTime(a.CreatedAt ?? ''))
      .map(({ NodeID = '' }) => hosts.get(NodeID) ?? '')
    const record = claimed.get(slot)
    const recorded = record?.State === 'missing' ? '' : (hosts.get(record?.NodeID ?? '') ?? record?.Node)
    const isWanted = own.some(({ DesiredState }) => DesiredState === 'running' || DesiredState === 'ready')
    return { slot, isWanted, host: recorded ?? history[0] ?? '', record, history }
  })
}

/** Whether the task may have touched the data. It has not if it was rejected, or was stopped before it had a container. */
function hasStarted({ Status: { State, ContainerStatus } }: TaskJson): boolean {
  return State === 'running' || (STARTED.has(State) && Boolean(ContainerStatus?.ContainerID))
}

/** Omits the slots that scaling down has removed. With 0 replicas all slots are kept, because any of them may be used again. */
function currentSlots({ Spec }: ServiceJson, slots: readonly Slot[]): readonly Slot[] {
  return slots
    .toSorted((a, b) => Number(b.isWanted) - Number(a.isWanted) || a.slot - b.slot)
    .slice(0, replicasOf(Spec) || slots.length)
    .toSorted((a, b) => a.slot - b.slot)
}

function requireSettled(records: readonly VolumeJson[]): void {
  const split = records.find(({ DivergedFrom = [] }) => DivergedFrom.length > 0)
  if (split) {
    throw new CliError(
      `the volume ${split.Node}/${split.Name} has diverged from ${split.DivergedFrom?.join(', ')}, and the file can name only one place. Choose first: "${PROGRAM} volume check" shows how`,
    )
  }
  const moving = records.find(({ Move }) => Move)
  if (!moving) return
  const reference = listedReference(moving)
  throw new CliError(
    `the volume ${reference} is moving to node ${moving.Move?.Node}, so the file would name the wrong place. Wait until "${PROGRAM} volume ls" shows it there, or end the move with "${PROGRAM} volume move --stop ${shellText([reference])}"`,
  )
}

/** In a Swarm with one node, an existing volume must be on that node, so no task history is needed. */
function onlyNode({ Spec }: ServiceJson, { nodes, ownVolumes }: PlaceSources): ReadonlyMap<number, string> {
  const host = nodes.length === 1 ? nodes[0]?.Description?.Hostname : undefined
  const isThere = localData(Spec.Name ?? '', Spec, 1).some(({ name }) => ownVolumes.has(name))
  return new Map(host && isThere ? [[1, host]] : [])
}

/** Returns the reasons why the user should check the recorded hosts of a service before removing the old Swarm. */
function placeWarnings({ Spec }: ServiceJson, slots: readonly Slot[], hosts: readonly string[]): readonly string[] {
  const lost = slots.flatMap(({ record }) => {
    if (record?.State === 'missing') return [`the volume ${record.Name} was removed from node ${record.Node}`]
    if (record?.State !== 'unreachable') return []
    return [`the volume ${record.Name} is on node ${record.Node}, which is down. Its copies are not taken over`]
  })
  if (hosts.length === 0) {
    const fix = `write "${Spec.Name}.1: HOST" under "places" in the file`
    return [...lost, `no task tells which node has its data. If it has any, ${fix}`]
  }
  const guessed = slots.filter(({ record, host }) => !record && host !== '')
  const earlier = new Set(guessed.flatMap(({ history }) => history).filter((host) => host && !hosts.includes(host)))
  return [
    ...lost,
    ...(replicasOf(Spec) === 0 && guessed.length > 0
      ? [
          `scaling to 0 has deleted its last task, and an earlier one ran on ${hosts.join(', ')}. Check that the newest data is there, or correct "places" in the file`,
        ]
      : []),
    ...(earlier.size > 0
      ? [
          `it last ran on ${hosts.join(', ')}, and before on ${[...earlier].toSorted().join(', ')}. If the data that counts is there, correct "places" in the file`,
        ]
      : []),
  ]
}

function nodesWithData(places: Places): readonly string[] {
  const pairs = [...places].flatMap(([name, slots]) => hostsOf(slots).map((host) => ({ name, host })))
  return [...groupBy(pairs, ({ host }) => host)]
    .map(([host, group]) => ({ host, names: group.map(({ name }) => name).toSorted() }))
    .map(({ host, names }) => `node ${host} has data of ${names.join(', ')}`)
    .toSorted()
}
