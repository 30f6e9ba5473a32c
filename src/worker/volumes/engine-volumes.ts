// Executes the leader's commands about volumes on a real Docker Engine. It builds the parts that do the work, and shares them with users'
// archives and with backups, so that all three take the same locks.

import { statfs } from 'node:fs/promises'
import { dirname } from 'node:path'
import { dataMounts } from '../../api/mounts/data-mounts.ts'
import { isFolder } from '../../api/mounts/stored-folders.ts'
import type { Task } from '../../api/objects.ts'
import { guardedVolumes, isHeldElsewhere } from '../../api/tasks/restart-exclusions.ts'
import type { CarryCommand } from '../../api/volumes/carry.ts'
import { type Command, EMPTIED_SUFFIX, type Inventory, type MeasuredData } from '../../api/volumes/commands.ts'
import { arrivalId, type FoundFolder } from '../../api/volumes/folder-moves.ts'
import { KEPT_LABEL } from '../../api/volumes/labels.ts'
import { firstLineage, granted, type Lineage } from '../../api/volumes/lineage.ts'
import type { RequiredVolume } from '../../api/volumes/record.ts'
import { Scope, untilAborted } from '../../lib/async/scope.ts'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Random } from '../../lib/random.ts'
import { type Clock, formatTime } from '../../lib/time/clock.ts'
import type { EngineClient } from '../docker/engine-client.ts'
import { FolderCarrier } from './folder-carrier.ts'
import { checkFolders, measureData } from './folder-checks.ts'
import { type Absence, lineageAfter, type NodeVolumes, type Receiver, type Sender } from './node-volumes.ts'
import { PauseGate } from './pause-gate.ts'
import type { PauseGuard } from './pause-guard.ts'
import { RemovedVolumes } from './removed-volumes.ts'
import { RepositoryVolumes } from './repository-volumes.ts'
import { rsyncVersion } from './rsync.ts'
import { VolumeArchives } from './volume-archives.ts'
import { VolumeCatalog } from './volume-catalog.ts'
import { VolumeContainers } from './volume-containers.ts'
import { VolumeDisk } from './volume-disk.ts'
import { VolumeFreezer } from './volume-freezer.ts'
import { VolumeLocks } from './volume-locks.ts'
import { VolumeMarks } from './volume-marks.ts'
import { VolumeReport } from './volume-report.ts'
import { WriterPauses } from './writer-pauses.ts'

export interface EngineVolumesOptions {
  readonly engine: EngineClient
  /** a directory for small files that have to be written even when the disk is full */
  readonly runDirectory: string
  /** called when `removed` has a new description, and when a folder was replaced or renamed */
  readonly onRemoval?: () => void
  /** resumes paused containers if swarmd dies during a copy; undefined: they stay paused until swarmd starts again */
  readonly pauseGuard?: PauseGuard
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
}

export class EngineVolumes implements NodeVolumes {
  readonly pauseGate: PauseGate
  readonly removed: RemovedVolumes
  readonly archives: VolumeArchives
  readonly forRepository: RepositoryVolumes
  readonly #options: EngineVolumesOptions
  readonly #containers: VolumeContainers
  readonly #catalog: VolumeCatalog
  readonly #report: VolumeReport
  readonly #scope = new Scope()
  readonly #locks = new VolumeLocks()
  readonly #disk: VolumeDisk
  readonly #pauses: WriterPauses
  readonly #freezer: VolumeFreezer
  readonly #carrier: FolderCarrier
  #rsync = ''

  constructor(options: EngineVolumesOptions) {
    this.#options = options
    this.pauseGate = new PauseGate(options.clock)
    const containers = new VolumeContainers(options)
    const parts = { ...options, containers, marks: new VolumeMarks(options.random, options.clock) }
    this.#containers = containers
    this.#catalog = new VolumeCatalog({ ...parts, root: async () => (await this.#disk.open()).volumes })
    this.#report = new VolumeReport(parts)
    this.removed = new RemovedVolumes(
      (name) => this.#catalog.identify(name),
      () => options.onRemoval?.(),
    )
    const shared = { ...options, containers, catalog: this.#catalog, locks: this.#locks, scope: this.#scope }
    const disk = new VolumeDisk({
      ...shared,
      localCopiesIn: (root, hasReflinks) => this.#freezer.localCopiesIn(root, hasReflinks),
    })
    const pauses = new WriterPauses({ ...shared, gate: this.pauseGate })
    const freezer = new VolumeFreezer({ ...shared, disk, pauses })
    this.#disk = disk
    this.#pauses = pauses
    this.#freezer = freezer
    this.#carrier = new FolderCarrier({ ...shared, disk })
    this.archives = new VolumeArchives({ ...shared, disk, pauses, freezer })
    this.forRepository = new RepositoryVolumes({ ...shared, disk, pauses, freezer })
  }

  /** Resumes the containers that a killed swarmd has left paused, and runs until `signal` aborts. */
  async run(signal: AbortSignal): Promise<void> {
    await this.#pauses.resumeLeftovers()
    await untilAborted(signal)
    await this.#scope.close()
    await this.#locks.settled()
    this.#options.engine.close()
  }

  async problem(): Promise<string> {
    try {
      await this.#disk.open()
      this.#rsync ||= await rsyncVersion()
      return ''
    } catch (error) {
      return errorMessage(error)
    }
  }

  absence(volume: RequiredVolume): Promise<Absence | undefined> {
    return this.#catalog.absence(volume)
  }

  async beginWriting(task: Task): Promise<void> {
    for (const { name } of dataMounts(task)) this.removed.reused(name)
    for (const { name } of dataMounts(task).filter(({ writes, storage }) => writes && storage === 'plain'))
      await this.#catalog.update(name, (lineage) => granted(lineage, task, this.#now()))
  }

  async hasCopies(task: Task): Promise<boolean> {
    for (const { name } of guardedVolumes(task)) {
      const lineage = await this.#catalog.update(name, (own) => own)
      if (isHeldElsewhere(lineage, task)) return true
    }
    return false
  }

  async list(command: Command<'list'>): Promise<Inventory> {
    const { maxSizeAgeMs } = command
    const { signal } = this.#scope
    const found = await this.#locks.catalog(async () =>
      this.#report.withLineages(await this.#catalog.list(signal), command),
    )
    const volumes = await this.#report.withSizes(found, maxSizeAgeMs, signal)
    if (maxSizeAgeMs === 0) this.#rsync = '' // a user is asking, and may just have installed another rsync
    const problem = await this.problem()
    const disk = await this.#disk.opened
    this.#disk.trimLocalCopies((localCopies) => localCopies.trim(found.map(({ name }) => name)))
    const space = disk && (await statfs(disk.scratch))
    const downloads = (await disk?.folders.downloads())?.filter(({ id }) => !this.#carrier.isWriting(id)) ?? []
    return {
      volumes,
      copies: disk ? [...(await disk.copies.list()), ...downloads] : [],
      problem,
      rsync: this.#rsync,
      hasReflinks: disk?.hasReflinks ?? false,
      comparesBlocks: true,
      freeBytes: space ? space.bavail * space.bsize : 0,
    }
  }

  async checkFolders(command: Command<'check-folders'>): Promise<readonly FoundFolder[]> {
    const found = await checkFolders(command, dirname((await this.#disk.open()).volumes), this.#options.clock)
    for (const folder of command.folders) await this.#containers.requireOnlyTasks(folder)
    return found
  }

  hook(command: Command<'hook'>, signal: AbortSignal): Promise<void> {
    return this.#freezer.hook(command, signal)
  }

  measure({ volumes }: Command<'measure'>): Promise<readonly MeasuredData[]> {
    return Promise.all(
      volumes.map(async (one) => measureData(await this.#catalog.directoryOf(one), this.#options.clock)),
    )
  }

  freeze(...given: Parameters<NodeVolumes['freeze']>): Promise<number> {
    return this.#freezer.freeze(...given)
  }

  send(command: Command<'send'>, receiver: Receiver, signal: AbortSignal): Promise<void> {
    return this.#freezer.send(command, receiver, signal)
  }

  receive(command: Command<'receive'>, sender: Sender, signal: AbortSignal): Promise<void> {
    return this.#disk.withCopies(command.volume.id, async (copies) => {
      const place = command.folder && (await (await this.#disk.open()).folders.receiving(command))
      await copies.receive(command, sender, signal, place)
    })
  }

  seal(command: Command<'seal'>): Promise<boolean> {
    return this.#disk.withCopies(command.id, async (copies) => {
      const { folders } = await this.#disk.open()
      if (await folders.has(command.id)) return folders.seal(command.id).then(() => false)
      await copies.seal(command)
      const last = await copies.lastBeforeEmpty(command.id)
      if (!last) return false
      const name = `${last.name.slice(0, 220)}${EMPTIED_SUFFIX}`
      return this.#locks.catalog(async () => {
        if (await this.#catalog.hasData(name)) return false
        // The volume has become empty, and this is its last copy with files. The kept volume must get a lineage of its own. With the old
        // one it would be an ancestor of the volume, and would count as redundant as soon as the volume has files again.
        const lineage = firstLineage(last.name, this.#options.random.id())
        await this.#catalog.install(name, lineage, last.files, { [KEPT_LABEL]: last.name }, name)
        return true
      })
    })
  }

  install(command: Command<'install'>): Promise<Lineage | undefined> {
    const { volume, generation, labels, keepAs } = command
    return this.#disk.withCopies(volume.id, async (copies) => {
      if (isFolder(volume.name)) {
        await this.#containers.requireUnwritten([volume.name])
        await (await this.#disk.open()).folders.install(volume.id, keepAs)
        return void this.#options.onRemoval?.()
      }
      const lineage = lineageAfter(command, await copies.lineageOf(volume.id, generation), this.#now())
      const files = copies.filesOf(volume.id, generation)
      await this.#locks.catalog(() => this.#catalog.install(volume.name, lineage, files, labels, keepAs))
      return this.#catalog.update(volume.name, (stored) => stored)
    })
  }

  choose(command: Command<'choose'>): Promise<void> {
    return this.#locks.catalog(() => this.#catalog.choose(command))
  }

  rename({ volume, keepAs }: Command<'rename'>): Promise<void> {
    const { name, stamp } = volume
    if (!isFolder(name)) return this.#locks.catalog(() => this.#catalog.rename(volume, keepAs))
    const id = arrivalId(name, stamp)
    return this.#disk.withCopies(id, async () => {
      const { folders } = await this.#disk.open()
      // Without the download, an `install` of the abandoned move that arrives late changes nothing.
      if (stamp !== '' && !(await folders.isInstalled(id))) return folders.drop(id)
      await this.#containers.requireUnwritten([name])
      await folders.setAside(name, keepAs)
      this.#options.onRemoval?.()
    })
  }

  async remove({ name }: Command<'remove'>): Promise<void> {
    await this.#locks.catalog(() => this.#catalog.remove(name))
    this.#disk.trimLocalCopies((localCopies) => localCopies.drop(name))
  }

  drop(command: Command<'drop'>): Promise<void> {
    return this.#disk.withCopies(command.id, async (copies) => {
      await (await this.#disk.open()).folders.drop(command.id)
      await copies.drop(command)
    })
  }

  carry(command: CarryCommand, signal: AbortSignal): Promise<unknown> {
    return this.#carrier.apply(command, signal)
  }

  #now(): string {
    return formatTime(this.#options.clock.wallMs())
  }
}
