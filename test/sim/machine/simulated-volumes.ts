// The volumes of a simulated machine. The data of a volume is the list of all writes to it. A container writes to all its writable volumes
// when it starts, while it runs, when it ends, and whenever one of them has been read without a pause, so that such a read is always outdated.

import { dataMounts } from '../../../src/api/mounts/data-mounts.ts'
import { isFolder } from '../../../src/api/mounts/stored-folders.ts'
import type { Task } from '../../../src/api/objects.ts'
import type { Labels } from '../../../src/api/spec.ts'
import type { CarryCommand, CheckedSides } from '../../../src/api/volumes/carry.ts'
import type { Command, Inventory, MeasuredData } from '../../../src/api/volumes/commands.ts'
import { arrivalId, type FoundFolder } from '../../../src/api/volumes/folder-moves.ts'
import { KEPT_LABEL } from '../../../src/api/volumes/labels.ts'
import {
  captured,
  changed,
  chosen,
  confirmed,
  covers,
  firstLineage,
  granted,
  isOlder,
  type Lineage,
  reusableGenerations,
  unpacked,
} from '../../../src/api/volumes/lineage.ts'
import { type RequiredVolume, stampsMatch } from '../../../src/api/volumes/record.ts'
import { isDownloadId } from '../../../src/api/volumes/restore.ts'
import { CodedError } from '../../../src/lib/errors.ts'
import type { Random } from '../../../src/lib/random.ts'
import { type Clock, formatTime, sleep } from '../../../src/lib/time/clock.ts'
import {
  type Absence,
  lineageAfter,
  type NodeVolumes,
  type Receiver,
  type Sender,
  volumeGone,
} from '../../../src/worker/volumes/node-volumes.ts'
import { PauseReaders } from '../../../src/worker/volumes/pause-readers.ts'
import { engineDown, type SimulatedEngine } from './simulated-engine.ts'
import type { SimulatedFolders } from './simulated-folders.ts'
import { SimulatedTaskCopies } from './simulated-task-copies.ts'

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
  lineage?: Lineage | undefined
  /** the number of writes at the lineage's `stillAt`, which stands for the times of the files */
  stillWrites?: number
}

interface Copy {
  readonly writes: Write[]
  readonly takenAt: string
  readonly lineage: Lineage | undefined
}

const TRANSFER_MS = 1_500

export class SimulatedVolumes implements NodeVolumes {
  readonly volumes = new Map<string, Stored>()
  readonly running = new Map<string, Task>()
  readonly taskCopies = new SimulatedTaskCopies(this)
  isDiskFull = false
  /** names of the volumes whose last changes take longer to send than any pause */
  readonly tooLarge = new Set<string>()
  /** called when a container with volumes starts, before its first write */
  onStart: (task: Task) => void = () => {}
  onWrite: (task: Task, write: Write) => void = () => {}
  /** whether the task's program writes now */
  isWriting: (task: Task) => boolean = () => true
  /** called when a copy or a download has become a folder */
  onFolder: (path: string) => void = () => {}
  /** called when a download has become a volume */
  onRestore: (downloadId: string) => void = () => {}
  readonly #copies = new Map<string, Map<number | 'incoming', Copy>>()
  /** by name of a frozen volume: the lineage of its copy */
  readonly #captured = new Map<string, Lineage | undefined>()
  /** the ids of the copies that have become folders, until they are dropped */
  readonly #installed = new Set<string>()
  /** The mount of a running container follows its directory. */
  readonly #movedTo = new Map<string, string>()
  readonly #freezes = new Set<readonly string[]>()
  /** by name of a frozen volume, if its containers go on before all is sent */
  readonly #readers = new Map<string, PauseReaders>()
  readonly #engine: SimulatedEngine
  readonly #clock: Clock
  readonly #random: Random
  readonly #folders: SimulatedFolders | undefined

  /** @param folders without them, bind mounts get no writes */
  constructor(engine: SimulatedEngine, clock: Clock, random: Random, folders?: SimulatedFolders) {
    this.#folders = folders
    this.#engine = engine
    this.#clock = clock
    this.#random = random
    engine.moveFiles = (from, { name, labels }) => {
      const old = this.volumes.get(from)
      if (!old || this.volumes.get(name)?.writes.length) return
      this.volumes.set(name, { stamp: this.volumes.get(name)?.stamp ?? random.id(), labels, writes: old.writes })
      this.volumes.set(from, { ...old, writes: [] })
      this.#movedTo.set(from, name)
    }
    engine.onState = (task, state) => {
      for (const { name, labels } of state === 'exited' ? [] : dataMounts(task).filter(({ isBind }) => !isBind)) {
        if (!this.volumes.has(name)) this.volumes.set(name, { stamp: random.id(), labels, writes: [] })
      }
      for (const { Source = '', BindOptions } of state === 'exited' ? [] : (task.spec.ContainerSpec?.Mounts ?? []))
        if (BindOptions?.CreateMountpoint && !folders?.at(Source)) folders?.set(Source, [])
      if (state === 'created' || dataMounts(task).length === 0) return
      if (state === 'running') {
        this.onStart(task)
        this.running.set(task.id, task)
      } else this.running.delete(task.id)
      this.#write(task)
    }
  }

  /** The writes in a volume or a folder; undefined if it is missing. */
  contentsOf(name: string): readonly Write[] | undefined {
    return this.#foldersFor(name)?.at(name) ?? this.volumes.get(name)?.writes
  }

  writersOf(name: string): readonly Task[] {
    return [...this.running.values()].filter((task) => writtenBy(task).includes(name))
  }

  disks(): readonly Disk[] {
    const found: Disk[] = []
    for (const [name, { labels, writes }] of this.volumes)
      found.push({ kind: labels[KEPT_LABEL] === undefined ? 'volume' : 'kept', name, writes })
    for (const [name, all] of this.#copies)
      for (const [key, { writes }] of all)
        if (key !== 'incoming' && !isDownloadId(name)) found.push({ kind: 'copy', name, writes })
    return found
  }

  /** Each running container that is not paused writes once. */
  work(): void {
    const frozen = [...this.#freezes].flat()
    for (const task of this.running.values())
      if (!writtenBy(task).some((name) => frozen.includes(name))) this.#write(task)
  }

  /** Creates a volume from a data folder, as `VolumeArchives.restore` does for a fill. */
  fill(name: string, labels: Labels): void {
    if (!this.#engine.up) throw engineDown()
    if (this.volumes.get(name)?.writes.length) throw new CodedError('CONFLICT', `the volume ${name} has data already`)
    const writes = [{ id: this.#random.id(), name, wallMs: this.#clock.wallMs() }]
    this.volumes.set(name, { stamp: this.#random.id(), labels, writes })
  }

  /** The worker itself writes to a volume, and creates it if it is missing. */
  append(name: string, labels: Labels, id: string): void {
    if (!this.volumes.has(name)) this.volumes.set(name, { stamp: this.#random.id(), labels, writes: [] })
    this.volumes.get(name)!.writes.push({ id, name, wallMs: this.#clock.wallMs() })
  }

  /** Reads the volumes for a backup, while their writers are paused. */
  async read(volumes: readonly RequiredVolume[], maxPauseMs: number, signal: AbortSignal): Promise<Write[][]> {
    if (!this.#engine.up) throw engineDown()
    const names = volumes.map(({ name }) => name)
    for (const volume of volumes) await this.#require(volume)
    if (names.some((name) => this.tooLarge.has(name) && this.writersOf(name).length > 0))
      throw new CodedError('PAUSE_TOO_LONG', 'the copy needs a longer pause than io.swarmctl.copy-max-pause allows')
    const contents = names.map((name) => [...(this.contentsOf(name) ?? [])])
    this.#freezes.add(names)
    await sleep(this.#clock, this.#random.float() * Math.min(TRANSFER_MS, maxPauseMs), signal)
    this.#freezes.delete(names)
    signal.throwIfAborted()
    if (names.some((name, at) => this.contentsOf(name)?.length !== contents[at]!.length))
      throw new CodedError('WRITERS_CHANGED', 'a container started or stopped during the copy')
    return contents
  }

  get isPaused(): boolean {
    return this.#freezes.size > 0
  }

  /** Includes downloads, and copies that are not whole. */
  copyIds(): readonly string[] {
    return [...this.#copies.keys()]
  }

  hasCopy(id: string, generation: number): boolean {
    return this.#whole(id).has(generation)
  }

  /** Stores a download as a complete copy. */
  addCopy(id: string, generation: number, writes: readonly Write[], lineage: Lineage | undefined): void {
    if (this.isDiskFull) throw new CodedError('VOLUME_DISK_FULL', 'not enough disk space')
    const copies = this.#copies.get(id) ?? new Map<number | 'incoming', Copy>()
    this.#copies.set(id, copies.set(generation, { writes: [...writes], takenAt: this.#now(), lineage }))
  }

  /** The machine gets a new disk. */
  erase(): void {
    this.volumes.clear()
    this.#copies.clear()
  }

  async problem(): Promise<string> {
    return ''
  }

  async absence({ name, stamp, reached }: RequiredVolume): Promise<Absence | undefined> {
    if (this.#foldersFor(name)) return this.contentsOf(name) ? undefined : 'removed'
    const [found, lineage] = [this.volumes.get(name), this.#update(name)]
    if (!found) return 'removed'
    if (!stampsMatch(found.stamp, stamp)) return 'other'
    return lineage && reached && isOlder(lineage, reached) ? 'older' : undefined
  }

  async beginWriting(task: Task): Promise<void> {
    for (const name of writtenBy(task)) this.#update(name, (lineage) => granted(lineage, task, this.#now()))
  }

  async hasCopies(task: Task): Promise<boolean> {
    return writtenBy(task).some((name) => this.#update(name)?.holders.some((nodeId) => nodeId !== task.nodeId))
  }

  async list({ history = '' }: Command<'list'>): Promise<Inventory> {
    if (!this.#engine.up) throw engineDown()
    const volumes = [...this.volumes].map(([name, { stamp, labels, writes }]) => {
      const lineage = this.#update(name, (own) =>
        this.writersOf(name).length > 0 ? confirmed(own, history, this.#now()) : own,
      )
      const isEmpty = writes.length === 0
      return { name, stamp, labels, storage: 'plain' as const, isEmpty, sizeBytes: Number(!isEmpty), lineage }
    })
    const copies = [...this.#copies.keys()].map((id) => {
      const whole = this.#whole(id)
      const details = [...whole.values()].map(({ takenAt, lineage }) => ({ takenAt, lineage }))
      return { id, generations: [...whole.keys()], details }
    })
    await sleep(this.#clock, this.#random.float() * 200)
    return { volumes, copies, problem: '', rsync: '3.2.7', hasReflinks: false, freeBytes: 1 }
  }

  async checkFolders({ folders: paths }: Command<'check-folders'>): Promise<readonly FoundFolder[]> {
    return paths.map((path) => {
      if (this.#folders?.isMountPoint(path)) throw new CodedError('FOLDER_FIXED', `${path} is a mount point`)
      const count = this.contentsOf(path)?.length
      return { path, kind: count === undefined ? 'missing' : count > 0 ? 'folder' : 'empty', diskBytes: 1, parents: [] }
    })
  }

  async hook({ name }: Command<'hook'>): Promise<void> {
    for (const task of this.writersOf(name)) this.#write(task)
  }

  async measure({ volumes }: Command<'measure'>): Promise<readonly MeasuredData[]> {
    for (const volume of volumes) await this.#require(volume)
    return volumes.map(() => ({ isFile: false, diskBytes: 1 }))
  }

  async freeze(
    { volumes, maxPauseMs, holders = [], history = '', keepsLineages }: Command<'hold'>,
    whileFrozen: () => Promise<unknown>,
    _signal?: AbortSignal,
    beforePause?: () => Promise<unknown>,
  ): Promise<number> {
    const names = volumes.map(({ name }) => name)
    for (const volume of volumes) await this.#require(volume)
    await beforePause?.()
    if (maxPauseMs === 0) for (const name of names) this.#requireUnwritten(name)
    for (const name of keepsLineages ? [] : names) this.#capture(name, { name, holders, history, stillAt: this.#now() })
    if (names.some((name) => this.tooLarge.has(name) && this.writersOf(name).length > 0)) {
      await sleep(this.#clock, maxPauseMs)
      throw new CodedError('PAUSE_TOO_LONG', 'the copy needs a longer pause than io.swarmctl.copy-max-pause allows')
    }
    const lengths = (): string => names.map((name) => this.contentsOf(name)?.length).join()
    const before = lengths()
    this.#freezes.add(names)
    const readers = maxPauseMs > 0 ? new PauseReaders(volumes.map(({ id }) => id)) : undefined
    for (const name of names) if (readers) this.#readers.set(name, readers)
    try {
      const released = whileFrozen()
      await Promise.race([released, ...(readers ? [readers.finished] : [])]).finally(() => this.#freezes.delete(names))
      if (lengths() !== before)
        throw new CodedError('WRITERS_CHANGED', 'a container started or stopped during the copy')
      if (readers) this.work()
      await released
    } finally {
      for (const name of names) if (this.#readers.get(name) === readers) this.#readers.delete(name)
    }
    return 1
  }

  async send({ volume }: Command<'send'>, { bytes, onChanges }: Receiver, signal: AbortSignal): Promise<void> {
    const lineage = [...this.#freezes].flat().includes(volume.name) ? this.#captured.get(volume.name) : undefined
    const onRead = this.#readers.get(volume.name)?.begin(volume.id)
    onChanges({ paths: undefined, untilMs: this.#clock.wallMs(), lineage })
    await sleep(this.#clock, this.#random.float() * TRANSFER_MS, signal)
    await this.#require(volume)
    signal.throwIfAborted()
    const read = JSON.stringify(this.contentsOf(volume.name))
    if (![...this.#freezes].flat().includes(volume.name))
      for (const task of this.writersOf(volume.name)) this.#write(task)
    if (onRead) {
      onRead()
      await sleep(this.#clock, (this.#random.float() * TRANSFER_MS) / 2, signal)
      signal.throwIfAborted()
    }
    bytes.write(read)
  }

  async receive({ volume, keep }: Command<'receive'>, sender: Sender, signal: AbortSignal): Promise<void> {
    const copies = this.#copies.get(volume.id) ?? new Map<number | 'incoming', Copy>()
    const lineages = new Map([...this.#whole(volume.id)].map(([generation, { lineage }]) => [generation, lineage]))
    for (const generation of reusableGenerations(lineages, keep)) copies.delete(generation)
    const torn = { writes: [{ id: 'torn', name: volume.name, wallMs: 0 }], takenAt: '', lineage: undefined }
    this.#copies.set(volume.id, copies.set('incoming', torn))
    const copied = [...this.#whole(volume.id).values()].flatMap((copy) => copy.lineage ?? [])
    const { untilMs, lineage } = await sender.changesSince(0, copied)
    let text = ''
    for await (const chunk of sender.bytes.iterator({ destroyOnReturn: false })) text += String(chunk)
    signal.throwIfAborted()
    if (this.isDiskFull) throw new CodedError('VOLUME_DISK_FULL', 'not enough disk space')
    copies.set('incoming', { writes: JSON.parse(text) as Write[], takenAt: formatTime(untilMs), lineage })
  }

  async seal({ id, generation }: Command<'seal'>): Promise<boolean> {
    if (this.#whole(id).has(generation)) throw new CodedError('VOLUME_FAILED', 'the directory exists')
    this.#copies.get(id)?.set(generation, this.#take(id, 'incoming'))
    return false // simulated programs delete nothing
  }

  async install(command: Command<'install'>): Promise<Lineage | undefined> {
    const {
      volume: { id, name, stamp },
      generation,
      labels,
      keepAs,
    } = command
    this.#requireUnwritten(name)
    const folders = this.#foldersFor(name)
    if (folders) return void (await this.#installFolder(folders, command))
    if (this.volumes.get(name)?.stamp === stamp) return this.#update(name)
    const copy = this.#take(id, generation)
    const lineage = lineageAfter(command, copy.lineage, this.#now())
    this.#vacate(name, keepAs)
    this.volumes.set(name, { stamp, labels, writes: copy.writes, lineage, stillWrites: copy.writes.length })
    if (isDownloadId(id)) this.onRestore(id)
    await sleep(this.#clock, this.#random.float() * TRANSFER_MS)
    return lineage
  }

  /** Follows FolderCarrier. */
  async carry(command: CarryCommand, signal: AbortSignal): Promise<unknown> {
    if (command.kind === 'find-sources') return []
    if (!this.#engine.up) throw engineDown()
    const { folder, volume, isToVolume } = command
    const [files, stored] = [this.contentsOf(folder), this.volumes.get(volume.name)]
    if (command.kind === 'check-carry') {
      const fixed = this.#folders?.isMountPoint(folder) ? `${folder} is a mount point` : ''
      const sides = { hasFolder: files !== undefined, hasVolume: !(await this.absence(volume)) }
      const replaces = Boolean((isToVolume ? stored?.writes : files)?.length)
      return {
        realPath: folder,
        ...sides,
        sizeBytes: 1,
        replaces,
        hasChanged: false,
        fixed,
        busy: '',
      } satisfies CheckedSides
    }
    if (isToVolume && !files && stored?.writes.length) return undefined
    const requireStill = (): void => {
      for (const name of [folder, volume.name]) this.#requireUnwritten(name)
    }
    requireStill()
    const source = (isToVolume ? files : stored?.writes) ?? []
    const writes = [...source]
    await sleep(this.#clock, this.#random.float() * 4 * TRANSFER_MS, signal)
    signal.throwIfAborted()
    requireStill()
    if (source.length !== writes.length) throw new CodedError('CONFLICT', 'the data has changed while it was copied')
    if (!isToVolume) {
      this.#folders?.rename(folder, command.keepAs)
      return this.#folders?.set(folder, writes)
    }
    const [former, branch] = [this.#update(volume.name), this.#random.id()]
    const stamp = volume.stamp || branch
    const lineage = unpacked(volume.name, {
      branch,
      stamp,
      replaces: former ? [former] : [],
      history: '',
      stillAt: this.#now(),
    })
    this.#vacate(volume.name, command.keepAs)
    this.volumes.set(volume.name, { stamp, labels: command.labels, writes, lineage, stillWrites: writes.length })
    return undefined
  }

  async choose({ volume, name, keepAs, replaces, history }: Command<'choose'>): Promise<void> {
    await this.#require(volume)
    const [stored, branch] = [this.volumes.get(volume.name)!, this.#random.id()]
    const stamp = volume.name === name ? stored.stamp : branch
    const lineage = {
      ...chosen(this.#update(volume.name)!, { branch, stamp, replaces, history, stillAt: this.#now() }),
      name,
    }
    const { [KEPT_LABEL]: _, ...labels } = stored.labels
    if (volume.name !== name) this.#vacate(name, keepAs)
    this.volumes.delete(volume.name)
    this.volumes.set(name, { stamp, labels, writes: stored.writes, lineage, stillWrites: stored.writes.length })
  }

  async rename({ volume, keepAs }: Command<'rename'>): Promise<void> {
    const { name, stamp } = volume
    const isDone = this.contentsOf(keepAs) || (stamp !== '' && !this.#installed.has(arrivalId(name, stamp)))
    if (this.#foldersFor(name) && isDone) return
    if (!(await this.absence(volume))) this.#vacate(volume.name, keepAs)
  }

  async remove({ name }: Command<'remove'>): Promise<void> {
    this.#requireUnwritten(name)
    if ([...this.running.values()].flatMap(dataMounts).some((mount) => mount.name === name))
      throw new CodedError('CONFLICT', `a container reads ${name}`)
    this.volumes.delete(name)
  }

  async drop({ id, coveredBy }: Command<'drop'>): Promise<void> {
    for (const [generation, { lineage }] of this.#whole(id))
      if (covers(coveredBy, lineage)) this.#copies.get(id)?.delete(generation)
    if (this.#whole(id).size > 0) return
    this.#copies.delete(id)
    this.#installed.delete(id)
  }

  async #installFolder(folders: SimulatedFolders, { volume, generation, keepAs }: Command<'install'>): Promise<void> {
    if (this.#installed.has(volume.id)) return
    const { writes } = this.#take(volume.id, generation)
    this.#installed.add(volume.id)
    folders.rename(volume.name, keepAs)
    folders.set(volume.name, writes)
    folders.onChange()
    this.onFolder(volume.name)
    await sleep(this.#clock, this.#random.float() * TRANSFER_MS)
  }

  #foldersFor(name: string): SimulatedFolders | undefined {
    return isFolder(name) ? this.#folders : undefined
  }

  async #require(volume: RequiredVolume): Promise<void> {
    const absence = await this.absence(volume)
    if (absence) throw volumeGone(volume.name, absence)
  }

  #whole(id: string): ReadonlyMap<number, Copy> {
    return new Map(
      [...(this.#copies.get(id) ?? [])].flatMap(([key, copy]) => (key === 'incoming' ? [] : [[key, copy] as const])),
    )
  }

  #take(id: string, key: number | 'incoming'): Copy {
    const copy = this.#copies.get(id)?.get(key)
    if (!copy) throw new CodedError('COPY_MISSING', 'the copy is no longer on the disk')
    this.#copies.get(id)?.delete(key)
    return copy
  }

  /** Changes a volume's lineage, and returns it. */
  #update(name: string, change: (lineage: Lineage) => Lineage = (lineage) => lineage): Lineage | undefined {
    const stored = this.volumes.get(name)
    if (stored) stored.lineage = change(stored.lineage ?? firstLineage(stored.labels[KEPT_LABEL] ?? name, stored.stamp))
    return stored?.lineage
  }

  #capture(name: string, given: Parameters<typeof captured>[1]): void {
    const [stored, lineage] = [this.volumes.get(name), this.#update(name)]
    const both = lineage && captured(lineage, given, this.writersOf(name).length > 0)
    this.#captured.set(name, both?.copy)
    if (stored && both) Object.assign(stored, { lineage: both.own, stillWrites: stored.writes.length })
  }

  #vacate(name: string, keepAs: string): void {
    this.#requireUnwritten(name)
    this.#foldersFor(name)?.rename(name, keepAs)
    const old = this.volumes.get(name)
    if (!old) return
    const isChanged = old.stillWrites !== undefined && old.stillWrites !== old.writes.length
    const [settled, stamp] = [this.#update(name, (own) => (isChanged ? changed(own) : own)), this.#random.id()]
    this.volumes.delete(name)
    let free = keepAs
    for (let number = 2; this.volumes.has(free); number++) free = `${keepAs}-${number}`
    this.volumes.set(free, { ...old, stamp, labels: { [KEPT_LABEL]: name }, lineage: settled && { ...settled, stamp } })
  }

  #now(): string {
    return formatTime(this.#clock.wallMs())
  }

  #requireUnwritten(name: string): void {
    if (!this.#engine.up) throw engineDown()
    if (this.writersOf(name).length > 0) throw new CodedError('CONFLICT', `a container writes to ${name}`)
  }

  #write(task: Task): void {
    if (!this.isWriting(task)) return
    const moment = { id: this.#random.id(), wallMs: this.#clock.wallMs() }
    for (const name of writtenBy(task)) {
      const write = { ...moment, name }
      this.volumes.get(this.#movedTo.get(name) ?? name)?.writes.push(write)
      this.#foldersFor(name)?.write(name, write)
      this.onWrite(task, write)
    }
  }
}

function writtenBy(task: Task): readonly string[] {
  return dataMounts(task).flatMap(({ name, writes }) => (writes ? [name] : []))
}
