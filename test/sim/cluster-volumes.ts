// Volumes in the simulated cluster: what users do with them, and the checks of their data. Each simulated slot has its own volumes, so a
// name has one history of writes.

import type { Service, Task, Volume } from '../../src/api/objects.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { COPIES_LABEL, COPY_EVERY_LABEL, VOLUMES_LABEL, WAIT_LABEL } from '../../src/api/volumes/labels.ts'
import { dataMounts } from '../../src/api/volumes/mounts.ts'
import { parseTime } from '../../src/lib/clock.ts'
import type { SeededRandom } from '../../src/lib/random.ts'
import { createService } from '../../src/manager/control/services.ts'
import { copyVolume, moveVolume, recoverVolume, stopMove } from '../../src/manager/control/volumes.ts'
import type { StoreEvent, StoreView } from '../../src/manager/store/types.ts'
import type { SimMachine } from './cluster-machine.ts'
import type { Operation } from './cluster-operator.ts'
import { ClusterViolation } from './cluster-violation.ts'
import type { Write } from './simulated-volumes.ts'

/** the largest difference between the machines' clocks, with their drift */
const CLOCKS_DIFFER_MS = 8_000

/** @param calm excludes operations that stop tasks */
export function drawVolumeOperation(view: StoreView, random: SeededRandom, calm: boolean): Operation {
  const pick = <T>(items: readonly T[]): T | undefined => items[random.below(items.length)]
  const used = view.list('volume').filter(({ slots }) => slots.some(({ serviceId }) => view.get('service', serviceId)))
  const volume = pick(used)
  const scope = { kind: 'other' } as const
  if (!volume || (used.length < 4 && random.float() < 0.3)) {
    const spec = statefulSpec(random)
    return { text: `create ${spec.Name}`, scope, perform: (context) => createService(context, spec, '') }
  }
  const { id, spec, copies } = volume
  const node = pick(view.list('node'))!.id
  const kind = calm ? 0 : random.float()
  if (kind < 0.15)
    return { text: `copy ${spec.Name} to ${node}`, scope, perform: (context) => copyVolume(context, id, node) }
  if (kind < 0.25) return { text: `stop the move of ${spec.Name}`, scope, perform: (context) => stopMove(context, id) }
  if (kind < 0.35) {
    return {
      text: `recover ${spec.Name}`,
      scope,
      perform: (context) => recoverVolume(context, id, copies[0]?.nodeId ?? node),
    }
  }
  return { text: `move ${spec.Name} to ${node}`, scope, perform: (context) => moveVolume(context, id, node) }
}

function statefulSpec(random: SeededRandom): ServiceSpec {
  const Name = `db${random.id().slice(0, 6)}`
  const Labels = { [COPIES_LABEL]: `${random.below(3)}`, [COPY_EVERY_LABEL]: `${10 + random.below(30)}s` }
  const Mounts = ['data', 'log'].slice(0, 1 + random.below(2)).map((part) => {
    return {
      Type: 'volume' as const,
      Source: `${Name}-{{.Task.Slot}}-${part}`,
      Target: `/${part}`,
      VolumeOptions: { Labels },
    }
  })
  return {
    Name,
    Labels: { [VOLUMES_LABEL]: 'stay', [WAIT_LABEL]: `${random.below(8)}s` },
    TaskTemplate: { ContainerSpec: { Image: `${random.float() < 0.3 ? 'stubborn' : 'good'}:0`, Mounts } },
    Mode: { Replicated: { Replicas: 1 + random.below(2) } },
  }
}

export class VolumeWatch {
  readonly #mark: (branch: string) => void
  readonly #machines: readonly SimMachine[]
  /** by name: the data that the next task has to find. The list is the one on the disk, so it grows with each write. */
  readonly #valid = new Map<string, readonly Write[]>()
  /** by name: the index at which a copy replaced the volume. A lost node may still run tasks from before, on data that no longer counts. */
  readonly #replacedAt = new Map<string, number>()
  readonly #assignedAt = new Map<string, number>()
  /** by the id of a recovery: its last write, which is the same in all volumes of a slot */
  readonly #lastWrites = new Map<string, string | undefined>()

  constructor(machines: readonly SimMachine[], mark: (branch: string) => void) {
    this.#mark = mark
    this.#machines = machines
  }

  started(machine: SimMachine, task: Task): void {
    for (const { name } of dataMounts(task)) {
      if (this.#isLeftOver(task, name)) continue
      const { writes } = machine.volumes.volumes.get(name)!
      if (idsOf(writes) !== idsOf(this.#valid.get(name) ?? writes)) {
        throw new ClusterViolation('volumes', `${task.id} starts on ${machine.host} without the data of ${name}`)
      }
      this.#valid.set(name, writes)
      const rival = this.#machines.find(
        (other) => other !== machine && other.volumes.writersOf(name).some((one) => !this.#isLeftOver(one, name)),
      )
      if (rival) throw new ClusterViolation('volumes', `${machine.host} and ${rival.host} both write to ${name}`)
    }
  }

  observe({ index, old, new: next }: StoreEvent): void {
    if (next?.kind === 'task' && next.nodeId && !this.#assignedAt.has(next.id)) this.#assignedAt.set(next.id, index)
    if (old?.kind !== 'volume' || next?.kind !== 'volume' || old.nodeId === next.nodeId || !old.move) return
    if (old.move.cause === 'failover' || old.move.cause === 'recovery') this.#recovered(next, index)
    else this.#mark('move')
  }

  #recovered({ spec: { Name }, stamp, recovery }: Volume, index: number): void {
    const copy = this.#machines
      .map(({ volumes }) => volumes.volumes.get(Name))
      .find((one) => one?.stamp === stamp)?.writes
    const takenMs = parseTime(recovery?.takenAt ?? '') - CLOCKS_DIFFER_MS
    const promised = (this.#valid.get(Name) ?? []).filter(({ wallMs }) => wallMs < takenMs)
    const isWhole =
      copy && !copy.some(({ id }) => id === 'torn') && promised.every(({ id }) => copy.some((one) => one.id === id))
    if (!isWhole) throw new ClusterViolation('volumes', `the copy of ${Name} lacks writes from before its time`)
    const last = copy.at(-1)?.id
    if (this.#lastWrites.has(stamp) && this.#lastWrites.get(stamp) !== last) {
      throw new ClusterViolation('volumes', `the copy of ${Name} is from another moment than its partner's`)
    }
    this.#lastWrites.set(stamp, last)
    this.#valid.set(Name, copy)
    this.#replacedAt.set(Name, index)
    this.#mark('recovery')
  }

  #isLeftOver(task: Task, name: string): boolean {
    return (this.#assignedAt.get(task.id) ?? Infinity) < (this.#replacedAt.get(name) ?? 0)
  }
}

function idsOf(writes: readonly Write[]): string {
  return writes.map(({ id }) => id).join()
}

/** Whether a slot of the service has a good reason to wait: its volume is gone, or on a node that takes no tasks. */
export function waitsForVolume(view: StoreView, { spec }: Service): boolean {
  const isActive = (nodeId: string): boolean => view.get('node', nodeId)?.spec.Availability === 'active'
  const isAnyActive = view
    .list('node')
    .some(({ id, description }) => description.Hostname !== undefined && isActive(id))
  return view.volumesOfService(spec.Name ?? '').some(({ nodeId, presence }) => {
    const isDrained = view.get('node', nodeId)?.spec.Availability === 'drain'
    return presence === 'missing' || (isDrained ? !isAnyActive : !isActive(nodeId))
  })
}

export function volumeComplaints(view: StoreView): readonly string[] {
  return view
    .list('volume')
    .flatMap(({ spec, move, leftBehind, copyRequests }) => [
      ...(move ? [`${spec.Name} is still ${move.phase}`] : []),
      ...(leftBehind.length > 0 ? [`an old ${spec.Name} is not renamed`] : []),
      ...(copyRequests.length > 0 ? [`a copy of ${spec.Name} is not made`] : []),
    ])
}
