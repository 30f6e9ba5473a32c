// The engine's named volumes and their directories: finds, renames and replaces them. The engine cannot rename a volume, so the
// data directory is moved into a new volume. Every change can be repeated after a crash, and none deletes data.

import { existsSync } from 'node:fs'
import { mkdir, rename } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import type Docker from 'dockerode'
import type { AnonymousVolume } from '../../api/messages/backup-commands.ts'
import { storageOf } from '../../api/mounts/data-mounts.ts'
import { isFolder } from '../../api/mounts/stored-folders.ts'
import type { RemovedVolume } from '../../api/nodes/removed-volume.ts'
import type { Labels } from '../../api/spec.ts'
import type { Command, FoundVolume } from '../../api/volumes/commands.ts'
import { KEPT_LABEL } from '../../api/volumes/labels.ts'
import { chosen, isOlder, type Lineage } from '../../api/volumes/lineage.ts'
import { isAnonymousName } from '../../api/volumes/project-names.ts'
import { type RequiredVolume, stampsMatch, type VolumeStorage } from '../../api/volumes/record.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Random } from '../../lib/random.ts'
import { type Clock, formatTime } from '../../lib/time/clock.ts'
import { tryWithin } from '../../lib/time/time-limit.ts'
import { TASK_ID_LABEL } from '../docker/container-body.ts'
import { isEngineError, unlessGone } from '../docker/docker-over.ts'
import type { EngineClient } from '../docker/engine-client.ts'
import { isEmpty, moveTree, syncDisk } from './directories.ts'
import { existingFolder } from './host-folders.ts'
import { type Absence, volumeGone } from './node-volumes.ts'
import type { VolumeContainers } from './volume-containers.ts'
import type { MarkedVolume, VolumeMarks } from './volume-marks.ts'

/** The time limit for finding a volume's last write. That takes minutes with millions of files, and other changes of volumes wait. */
const LAST_WRITE_WITHIN_MS = 3_000

interface EngineVolume {
  readonly Name: string
  readonly Driver: string
  readonly Mountpoint: string
  readonly Scope: string
  readonly Labels: Labels | null
  readonly Options: Labels | null
}

/** A volume of the engine. Its `directory` is empty if swarmd cannot read the volume's files. */
export type CatalogVolume = Omit<FoundVolume, 'sizeBytes'> & { readonly directory: string }

export interface CatalogOptions {
  readonly engine: EngineClient
  readonly containers: VolumeContainers
  readonly marks: VolumeMarks
  /** the directory in which the engine has its volumes */
  readonly root: () => Promise<string>
  readonly clock: Clock
  readonly random: Random
}

export class VolumeCatalog {
  readonly #options: CatalogOptions
  readonly #engine: EngineClient
  readonly #containers: VolumeContainers
  readonly #marks: VolumeMarks

  constructor(options: CatalogOptions) {
    this.#options = options
    this.#engine = options.engine
    this.#containers = options.containers
    this.#marks = options.marks
  }

  /** @param signal aborts the request, which can take long: the engine asks every volume plugin, and waits 15 s for a silent one */
  async list(signal: AbortSignal): Promise<readonly CatalogVolume[]> {
    const { Volumes }: { Volumes: readonly EngineVolume[] | null } = await this.#engine.docker(signal).listVolumes()
    const found: CatalogVolume[] = []
    for (const listed of (Volumes ?? []).filter(({ Name }) => !isAnonymousName(Name))) {
      if (lacksDirectory(listed)) continue
      const volume = listed.Labels?.[KEPT_LABEL] === undefined ? listed : await this.#protect(listed)
      const directory = isReadable(volume) ? volume.Mountpoint : ''
      const lineage = directory ? await this.#marks.read(marked(volume)) : undefined
      found.push({
        name: volume.Name,
        storage: storageIn(volume),
        labels: volume.Labels ?? {},
        directory,
        stamp: lineage?.stamp ?? '',
        lineage,
        isEmpty: directory !== '' && (await isEmpty(directory)),
      })
    }
    return found
  }

  /** The anonymous volumes that have data and that a running task can write to. */
  async anonymous(signal: AbortSignal): Promise<readonly AnonymousVolume[]> {
    const found: AnonymousVolume[] = []
    for (const { Labels, Mounts } of await this.#engine.docker(signal).listContainers()) {
      const taskId = Labels?.[TASK_ID_LABEL]
      if (!taskId) continue
      for (const { Name = '', Destination: path, RW } of Mounts) {
        const volume = RW && isAnonymousName(Name) ? await this.#find(Name) : undefined
        if (volume && isReadable(volume) && !(await isEmpty(volume.Mountpoint))) found.push({ taskId, path })
      }
    }
    return found
  }

  async absence(wanted: RequiredVolume): Promise<Absence | undefined> {
    const found = await this.#lookUp(wanted)
    return typeof found === 'string' ? found : undefined
  }

  /** What identifies the volume's data after its removal; undefined if there is no such volume. */
  async identify(Name: string): Promise<RemovedVolume | undefined> {
    const volume = await this.#find(Name)
    const lineage = volume && isReadable(volume) ? await this.#marks.read(marked(volume)) : undefined
    return volume && { Name, Stamp: lineage?.stamp ?? '', Line: lineage?.line ?? '' }
  }

  /** @throws {CodedError} CONFLICT if the volume is no plain directory */
  async hasData(name: string): Promise<boolean> {
    const volume = await this.#find(name)
    return volume !== undefined && !(await isEmpty(plain(volume).Mountpoint))
  }

  /** Changes the lineage of a volume, if it is a plain directory. */
  async update(name: string, change: (lineage: Lineage) => Lineage): Promise<Lineage | undefined> {
    const volume = await this.#find(name)
    return volume && isReadable(volume) ? this.#marks.update(marked(volume), change) : undefined
  }

  /** @throws {CodedError} VOLUME_MISSING; CONFLICT if the volume is no plain directory */
  async directoryOf(wanted: RequiredVolume): Promise<string> {
    if (isFolder(wanted.name)) return existingFolder(wanted.name, dirname(await this.#options.root()))
    return plain(await this.#require(wanted)).Mountpoint
  }

  async rename(wanted: RequiredVolume, keepAs: string): Promise<void> {
    const volume = await this.#find(wanted.name)
    if (!volume || !(await this.#hasStamp(volume, wanted.stamp))) return
    await this.#containers.requireUnwritten([plain(volume).Name])
    // A task may have run here without a leader. The time serves only a hint, so a failure to find it must not stop the renaming.
    const lineage = await this.#marks.read(marked(volume))
    if (lineage?.grants)
      await tryWithin(this.#options.clock, LAST_WRITE_WITHIN_MS, (signal) =>
        this.#marks.noteLastWrite(marked(volume), lineage, signal),
      )
    await this.#vacate(volume, keepAs)
  }

  /**
   * Makes the directory `files` the data of the volume `name`. Succeeds too if an earlier call has done so.
   * @returns the volume that has the former data, which is `keepAs` unless that name was taken; empty if there was none
   * @throws {CodedError} COPY_MISSING
   */
  async install(name: string, lineage: Lineage, files: string, labels: Labels, keepAs: string): Promise<string> {
    const old = await this.#find(name)
    if (!existsSync(files)) {
      if (!old || (await this.#marks.stampOf(old.Mountpoint)) !== lineage.stamp)
        throw new CodedError('COPY_MISSING', 'the copy is no longer on the disk')
      await syncDisk(old.Mountpoint)
      return ''
    }
    const keptAs = old ? await this.#vacate(old, keepAs) : ''
    const { Mountpoint } = await this.#create(name, labels)
    await this.#marks.write(Mountpoint, lineage)
    await moveTree(files, Mountpoint)
    await syncDisk(Mountpoint)
    return keptAs
  }

  /** @throws {CodedError} VOLUME_MISSING; CONFLICT */
  async choose({ volume: wanted, name, keepAs, replaces, history }: Command<'choose'>): Promise<void> {
    const volume = await this.#require(wanted)
    const { Name, Mountpoint } = plain(volume)
    const branch = this.#options.random.id()
    const choice = (parent: Lineage, stamp: string): Lineage => ({
      ...chosen(parent, { branch, stamp, replaces, history, stillAt: this.#now() }),
      name,
    })
    const parent = await this.#marks.update(marked(volume), (own) => (Name === name ? choice(own, own.stamp) : own))
    if (!parent) throw new CodedError('CONFLICT', `could not write beside the volume ${Name}: its disk may be full`)
    if (Name === name) return
    await this.#containers.requireUnwritten([Name])
    const { [KEPT_LABEL]: _, ...labels } = volume.Labels ?? {}
    await this.install(name, choice(parent, branch), Mountpoint, labels, keepAs)
    await this.#leave(volume)
  }

  async remove(name: string): Promise<void> {
    await this.#containers.requireUnwritten([name])
    await this.#containers.removeEndedTasks(name)
    await this.#delete(name, [404])
  }

  /** Moves the volume's data into a new volume `keepAs`, and removes the old one. @returns the new name; empty if it had no data */
  async #vacate(volume: EngineVolume, keepAs: string, labels: Labels = { [KEPT_LABEL]: volume.Name }): Promise<string> {
    const { Name, Mountpoint } = plain(volume)
    await this.#containers.requireUnwritten([Name])
    const hasData = !(await isEmpty(Mountpoint))
    const lineage = hasData ? await this.#marks.settle(marked(volume), this.#now()) : undefined
    let keptAs = ''
    for (let number = 1; !(await isEmpty(Mountpoint)); number++) {
      const kept = await this.#create(number === 1 ? keepAs : `${keepAs}-${number}`, { ...volume.Labels, ...labels })
      if (!(await isEmpty(kept.Mountpoint))) continue
      if (lineage) await this.#marks.write(kept.Mountpoint, { ...lineage, stamp: this.#options.random.id() })
      await rename(Mountpoint, kept.Mountpoint)
      keptAs ||= kept.Name
    }
    await this.#leave(volume)
    return keptAs
  }

  /**
   * Protects a kept volume (one that preserves replaced data) from `volume prune`, if an older swarmd has created it without the options
   * that `#create` sets. The data moves to an interim volume and back, so that it is in some kept volume at every step.
   */
  async #protect(volume: EngineVolume): Promise<EngineVolume> {
    const { Name, Mountpoint } = volume
    if (isProtected(volume) || !isReadable(volume) || (await isEmpty(Mountpoint))) return volume
    const interim = `${Name.slice(0, 250)}.new`
    if ((await this.#containers.isMounted(Name)) || (await this.#find(interim))) return volume
    await this.#vacate(volume, interim, {})
    await this.#vacate((await this.#find(interim))!, Name, {})
    return (await this.#find(Name))!
  }

  /** Removes a volume whose directory has been moved away. */
  async #leave({ Name, Mountpoint }: EngineVolume): Promise<void> {
    await mkdir(Mountpoint, { recursive: true })
    await this.#marks.clear(Mountpoint)
    await syncDisk(Mountpoint)
    // 409 is tolerated: the empty volume stays while ended containers refer to it, because removing them would lose their logs.
    await this.#delete(Name, [404, 409])
  }

  #now(): string {
    return formatTime(this.#options.clock.wallMs())
  }

  async #require(wanted: RequiredVolume): Promise<EngineVolume> {
    const found = await this.#lookUp(wanted)
    if (typeof found === 'string') throw volumeGone(wanted.name, found)
    return found
  }

  async #lookUp({ name, stamp, reached }: RequiredVolume): Promise<EngineVolume | Absence> {
    const volume = await this.#find(name)
    if (!volume) return 'removed'
    if (lacksDirectory(volume)) return 'directory'
    if (!(await this.#hasStamp(volume, stamp))) return 'other'
    if (!reached || !isReadable(volume)) return volume
    const lineage = await this.#marks.read(marked(volume))
    return lineage && isOlder(lineage, reached) ? 'older' : volume
  }

  async #hasStamp(volume: EngineVolume, stamp: string): Promise<boolean> {
    return !isReadable(volume) || stampsMatch(stamp, (await this.#marks.stampOf(volume.Mountpoint)) || 'none')
  }

  async #find(name: string): Promise<EngineVolume | undefined> {
    return isFolder(name) ? undefined : this.#volume(name).inspect().catch(unlessGone)
  }

  #volume(name: string): Docker.Volume {
    return this.#engine.docker().getVolume(encodeURIComponent(name))
  }

  /**
   * Creates a volume. A kept volume (one that preserves replaced data) gets harmless driver options, a bind mount of its own directory,
   * because the engine's `volume prune` skips volumes with options.
   */
  async #create(Name: string, Labels: Labels): Promise<EngineVolume> {
    const isKept = Labels[KEPT_LABEL] !== undefined
    const DriverOpts = isKept
      ? { type: 'none', o: 'bind', device: join(await this.#options.root(), Name, '_data') }
      : {}
    await this.#engine.docker().createVolume({ Name, Labels, DriverOpts })
    return plain(await this.#volume(Name).inspect())
  }

  async #delete(name: string, tolerated: readonly number[]): Promise<void> {
    try {
      await this.#volume(name).remove()
    } catch (error) {
      if (!tolerated.some((status) => isEngineError(error, status))) throw error
    }
  }
}

function storageIn(volume: EngineVolume): VolumeStorage {
  const { Driver, Options, Scope } = volume
  return isProtected(volume) ? 'plain' : storageOf({ Name: Driver, Options: Options ?? {} }, Scope)
}

function isProtected({ Name, Labels, Options }: EngineVolume): boolean {
  return Labels?.[KEPT_LABEL] !== undefined && basename(dirname(Options?.device ?? '')) === Name
}

function isReadable(volume: EngineVolume): boolean {
  return storageIn(volume) === 'plain' && existsSync(dirname(volume.Mountpoint))
}

/** Whether the engine lists a volume whose data is gone. Its stamp and lineage stay, so that it counts again if the directory returns. */
function lacksDirectory(volume: EngineVolume): boolean {
  return isReadable(volume) && !existsSync(volume.Mountpoint)
}

function plain(volume: EngineVolume): EngineVolume {
  if (isReadable(volume)) return volume
  throw new CodedError('CONFLICT', `the volume ${volume.Name} is not a plain directory of this machine`)
}

function marked({ Name, Labels, Mountpoint }: EngineVolume): MarkedVolume {
  const keptFrom = Labels?.[KEPT_LABEL]
  return { name: keptFrom ?? Name, directory: Mountpoint, isKept: keptFrom !== undefined }
}
