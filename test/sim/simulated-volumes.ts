// The volumes of a simulated machine. The data of a volume is the list of all writes to it. A container writes to all its writable volumes
// when it starts, while it runs, when it ends, and whenever one of them has been read without a pause, so that such a read is always outdated.

import type { Task } from '../../src/api/objects.ts'
import type { Labels } from '../../src/api/spec.ts'
import { KEPT_LABEL } from '../../src/api/volumes/labels.ts'
import { dataMounts } from '../../src/api/volumes/mounts.ts'
import type { Inventory, Order } from '../../src/api/volumes/orders.ts'
import { type RequiredVolume, stampsMatch } from '../../src/api/volumes/record.ts'
import { type Clock, sleep } from '../../src/lib/clock.ts'
import { CodedError } from '../../src/lib/errors.ts'
import type { Random } from '../../src/lib/random.ts'
import { engineDown, type SimulatedEngine } from '../../src/worker/simulated-engine.ts'
import { type NodeVolumes, type Receiver, type Sender, volumeGone } from '../../src/worker/volumes/node-volumes.ts'

export interface Write {
  /** the same in all volumes that the container wrote to at that moment */
  readonly id: string
  /** the name under which the container had the volume */
  readonly name: string
  readonly wallMs: number
}

/** A volume, a kept volume or a whole copy. Checkers recognise it by its list of writes, which stays the same object when it is renamed. */
export interface Disk {
  readonly kind: 'volume' | 'kept' | 'copy'
  /** for a copy: the id under which the node has it */
  readonly name: string
  readonly writes: readonly Write[]
}

interface Stored {
  readonly stamp: string
  readonly labels: Labels
  readonly writes: Write[]
}

const TRANSFER_MS = 1_500

export class SimulatedVolumes implements NodeVolumes {
  readonly volumes = new Map<string, Stored>()
  readonly running = new Map<string, Task>()
  isDiskFull = false
  /** The machine's swarmd has not been upgraded: it has feature level 5. */
  isOld = false
  /** names of the volumes whose last changes take longer to send than any pause */
  readonly tooLarge = new Set<string>()
  /** called when a container with volumes starts, before its first write */
  onStart: (task: Task) => void = () => {}
  readonly #copies = new Map<string, Map<number | 'incoming', Write[]>>()
  readonly #holds = new Set<readonly string[]>()
  readonly #engine: SimulatedEngine
  readonly #clock: Clock
  readonly #random: Random

  constructor(engine: SimulatedEngine, clock: Clock, random: Random) {
    this.#engine = engine
    this.#clock = clock
    this.#random = random
    engine.onState = (task, state) => {
      for (const { name, labels } of state === 'exited' ? [] : dataMounts(task)) {
        if (!this.volumes.has(name)) this.volumes.set(name, { stamp: random.id(), labels, writes: [] })
      }
      if (state === 'created' || dataMounts(task).length === 0) return
      if (state === 'running') {
        this.onStart(task)
        this.running.set(task.id, task)
      } else this.running.delete(task.id)
      this.#write(task)
    }
  }

  writersOf(name: string): readonly Task[] {
    return [...this.running.values()].filter((task) => writtenBy(task).includes(name))
  }

  disks(): readonly Disk[] {
    const found: Disk[] = []
    for (const [name, { labels, writes }] of this.volumes)
      found.push({ kind: labels[KEPT_LABEL] === undefined ? 'volume' : 'kept', name, writes })
    for (const [name, all] of this.#copies)
      for (const [key, writes] of all) if (key !== 'incoming') found.push({ kind: 'copy', name, writes })
    return found
  }

  /** Each running container that is not paused writes once. */
  work(): void {
    const held = [...this.#holds].flat()
    for (const task of this.running.values())
      if (!writtenBy(task).some((name) => held.includes(name))) this.#write(task)
  }

  /** The machine gets a new disk. */
  erase(): void {
    this.volumes.clear()
    this.#copies.clear()
  }

  async problem(): Promise<string> {
    return ''
  }

  async has({ name, stamp }: RequiredVolume): Promise<boolean> {
    const found = this.volumes.get(name)
    return found !== undefined && stampsMatch(found.stamp, stamp)
  }

  async list(): Promise<Inventory> {
    if (!this.#engine.up) throw engineDown()
    const volumes = [...this.volumes].map(([name, { stamp, labels, writes }]) => {
      return { name, stamp, labels, storage: 'plain' as const, isEmpty: writes.length === 0, sizeBytes: 1 }
    })
    const copies = [...this.#copies].map(([id, all]) => ({
      id,
      generations: [...all.keys()].filter((key) => key !== 'incoming'),
    }))
    await sleep(this.#clock, this.#random.float() * 200)
    return { volumes, copies, problem: '', rsync: '3.2.7', hasReflinks: false, freeBytes: 1 }
  }

  async hook({ name }: Order<'hook'>): Promise<void> {
    for (const task of this.writersOf(name)) this.#write(task)
  }

  async hold({ volumes, maxPauseMs }: Order<'hold'>, whileHeld: () => Promise<unknown>): Promise<number> {
    const names = volumes.map(({ name }) => name)
    if (maxPauseMs === 0) for (const name of names) this.#requireUnwritten(name)
    if (names.some((name) => this.tooLarge.has(name) && this.writersOf(name).length > 0)) {
      await sleep(this.#clock, maxPauseMs)
      throw new CodedError('PAUSE_TOO_LONG', 'the copy needs a longer pause than io.swarmctl.copy-max-pause allows')
    }
    const lengths = (): string => names.map((name) => this.volumes.get(name)?.writes.length).join()
    const before = lengths()
    this.#holds.add(names)
    await whileHeld().finally(() => this.#holds.delete(names))
    if (lengths() !== before) throw new CodedError('WRITERS_CHANGED', 'a container started or stopped during the copy')
    return 1
  }

  async send({ volume }: Order<'send'>, { bytes, onChanges }: Receiver, signal: AbortSignal): Promise<void> {
    onChanges({ paths: undefined, untilMs: 0 })
    await sleep(this.#clock, this.#random.float() * TRANSFER_MS, signal)
    if (!(await this.has(volume))) throw volumeGone(volume.name)
    signal.throwIfAborted()
    bytes.write(JSON.stringify(this.volumes.get(volume.name)?.writes))
    if (![...this.#holds].flat().includes(volume.name))
      for (const task of this.writersOf(volume.name)) this.#write(task)
  }

  async receive({ volume, keep }: Order<'receive'>, sender: Sender, signal: AbortSignal): Promise<void> {
    const copies = this.#copies.get(volume.id) ?? new Map<number | 'incoming', Write[]>()
    for (const key of copies.keys()) if (key !== 'incoming' && key < keep) copies.delete(key)
    this.#copies.set(volume.id, copies.set('incoming', [{ id: 'torn', name: volume.name, wallMs: 0 }]))
    await sender.changesSince(0)
    let text = ''
    for await (const chunk of sender.bytes.iterator({ destroyOnReturn: false })) text += String(chunk)
    signal.throwIfAborted()
    if (this.isDiskFull) throw new CodedError('VOLUME_DISK_FULL', 'not enough disk space')
    copies.set('incoming', JSON.parse(text) as Write[])
  }

  async seal({ id, generation }: Order<'seal'>): Promise<void> {
    this.#copies.get(id)?.set(generation, this.#take(id, 'incoming'))
  }

  async install({ volume: { id, name, stamp }, generation, labels, keepAs }: Order<'install'>): Promise<void> {
    this.#requireUnwritten(name)
    if (this.volumes.get(name)?.stamp === stamp) return
    const writes = this.#take(id, generation)
    this.#vacate(name, keepAs)
    this.volumes.set(name, { stamp, labels, writes })
    await sleep(this.#clock, this.#random.float() * TRANSFER_MS)
  }

  async rename({ volume, keepAs }: Order<'rename'>): Promise<void> {
    if (await this.has(volume)) this.#vacate(volume.name, keepAs)
  }

  async remove({ name }: Order<'remove'>): Promise<void> {
    this.#requireUnwritten(name)
    if ([...this.running.values()].flatMap(dataMounts).some((mount) => mount.name === name))
      throw new CodedError('CONFLICT', `a container reads ${name}`)
    this.volumes.delete(name)
  }

  async drop({ id }: Order<'drop'>): Promise<void> {
    this.#copies.delete(id)
  }

  #take(id: string, key: number | 'incoming'): Write[] {
    const writes = this.#copies.get(id)?.get(key)
    if (!writes) throw new CodedError('COPY_MISSING', 'the copy is no longer on the disk')
    this.#copies.get(id)?.delete(key)
    return writes
  }

  #vacate(name: string, keepAs: string): void {
    this.#requireUnwritten(name)
    const old = this.volumes.get(name)
    this.volumes.delete(name)
    if (old) this.volumes.set(keepAs, { ...old, stamp: this.#random.id(), labels: { [KEPT_LABEL]: name } })
  }

  #requireUnwritten(name: string): void {
    if (!this.#engine.up) throw engineDown()
    if (this.writersOf(name).length > 0) throw new CodedError('CONFLICT', `a container writes to ${name}`)
  }

  #write(task: Task): void {
    const write = { id: this.#random.id(), wallMs: this.#clock.wallMs() }
    for (const name of writtenBy(task)) this.volumes.get(name)?.writes.push({ ...write, name })
  }
}

function writtenBy(task: Task): readonly string[] {
  return dataMounts(task).flatMap(({ name, writes }) => (writes ? [name] : []))
}
