// The engine's named volumes and their directories: finds, stamps, renames and replaces them. The engine cannot rename a volume, so the
// data directory is moved into a new volume. Every change can be repeated after a crash, and none deletes data.

import { existsSync } from 'node:fs'
import { mkdir, rename, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { Labels } from '../../api/spec.ts'
import { KEPT_LABEL } from '../../api/volumes/labels.ts'
import { storageOf } from '../../api/volumes/mounts.ts'
import type { FoundVolume } from '../../api/volumes/orders.ts'
import { type RequiredVolume, stampsMatch, type VolumeStorage } from '../../api/volumes/record.ts'
import { writeFileDurably } from '../../lib/durable-file.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Random } from '../../lib/random.ts'
import { type EngineClient, isEngineError } from '../docker/engine-client.ts'
import { isEmpty, moveTree, syncDisk, textIn } from './directories.ts'
import { volumeGone } from './node-volumes.ts'
import type { VolumeContainers } from './volume-containers.ts'

interface EngineVolume {
  readonly Name: string
  readonly Driver: string
  readonly Mountpoint: string
  readonly Scope: string
  readonly Labels: Labels | null
  readonly Options: Labels | null
}

/** `directory` is empty if swarmd cannot read the volume's files. */
export type CatalogVolume = Omit<FoundVolume, 'sizeBytes'> & { readonly directory: string }

const ANONYMOUS = /^[0-9a-f]{64}$/

export class VolumeCatalog {
  readonly #engine: EngineClient
  readonly #containers: VolumeContainers
  readonly #random: Random

  constructor(engine: EngineClient, containers: VolumeContainers, random: Random) {
    this.#engine = engine
    this.#containers = containers
    this.#random = random
  }

  /** @param signal ends the wait for the engine, which asks every plugin and waits 15 s for a silent one */
  async list(signal: AbortSignal): Promise<readonly CatalogVolume[]> {
    const { Volumes } = await this.#engine.json<{ Volumes: readonly EngineVolume[] | null }>({
      method: 'GET',
      path: '/volumes',
      signal,
    })
    const found: CatalogVolume[] = []
    for (const volume of (Volumes ?? []).filter(({ Name }) => !ANONYMOUS.test(Name))) {
      const directory = isReadable(volume) ? volume.Mountpoint : ''
      found.push({
        name: volume.Name,
        storage: storageIn(volume),
        labels: volume.Labels ?? {},
        directory,
        stamp: directory && (await this.#stamp(volume)),
        isEmpty: directory !== '' && (await isEmpty(directory)),
      })
    }
    return found
  }

  async has(wanted: RequiredVolume): Promise<boolean> {
    return (await this.#matching(wanted)) !== undefined
  }

  /** @throws {CodedError} VOLUME_MISSING; CONFLICT if the volume is no plain directory */
  async directoryOf(wanted: RequiredVolume): Promise<string> {
    const volume = await this.#matching(wanted)
    if (!volume) throw volumeGone(wanted.name)
    return plain(volume).Mountpoint
  }

  async rename(wanted: RequiredVolume, keepAs: string): Promise<void> {
    const volume = await this.#matching(wanted)
    if (volume) await this.#vacate(volume, keepAs)
  }

  /**
   * Makes the directory `files` the volume's data. Succeeds too if an earlier call has done so.
   * @returns whether the volume had other data, which is now in the volume `keepAs`
   * @throws {CodedError} COPY_MISSING
   */
  async install({ name, stamp }: RequiredVolume, files: string, labels: Labels, keepAs: string): Promise<boolean> {
    const old = await this.#find(name)
    if (!existsSync(files)) {
      if (!old || (await textIn(stampFile(old))) !== stamp)
        throw new CodedError('COPY_MISSING', 'the copy is no longer on the disk')
      await syncDisk(old.Mountpoint)
      return false
    }
    const isKept = old !== undefined && (await this.#vacate(old, keepAs))
    const volume = await this.#create(name, labels)
    await writeFileDurably(stampFile(volume), stamp, 0o600)
    await moveTree(files, volume.Mountpoint)
    await syncDisk(volume.Mountpoint)
    return isKept
  }

  async remove(name: string): Promise<void> {
    await this.#containers.requireUnwritten([name])
    await this.#containers.removeEndedTasks(name)
    await this.#delete(name, [404])
  }

  /** @returns whether the volume had data */
  async #vacate(volume: EngineVolume, keepAs: string): Promise<boolean> {
    const { Name, Mountpoint } = plain(volume)
    await this.#containers.requireUnwritten([Name])
    const hasData = !(await isEmpty(Mountpoint))
    for (let number = 1; !(await isEmpty(Mountpoint)); number++) {
      const kept = await this.#create(number === 1 ? keepAs : `${keepAs}-${number}`, {
        ...volume.Labels,
        [KEPT_LABEL]: Name,
      })
      if (await isEmpty(kept.Mountpoint)) await rename(Mountpoint, kept.Mountpoint)
    }
    await mkdir(Mountpoint, { recursive: true })
    await rm(stampFile(volume), { force: true })
    await syncDisk(Mountpoint)
    // The empty volume stays while ended containers refer to it. Their logs are worth more than a tidy list.
    await this.#delete(Name, [404, 409])
    return hasData
  }

  /** Returns an empty text if the stamp cannot be written, for example on a full disk. */
  async #stamp(volume: EngineVolume): Promise<string> {
    const known = await textIn(stampFile(volume))
    if (known) return known
    const stamp = this.#random.id()
    return writeFileDurably(stampFile(volume), stamp, 0o600).then(
      () => stamp,
      () => '',
    )
  }

  async #matching({ name, stamp }: RequiredVolume): Promise<EngineVolume | undefined> {
    const volume = await this.#find(name)
    if (!volume || !isReadable(volume)) return volume
    return stampsMatch(stamp, (await textIn(stampFile(volume))) || 'none') ? volume : undefined
  }

  async #find(name: string): Promise<EngineVolume | undefined> {
    try {
      return await this.#engine.json({ method: 'GET', path: `/volumes/${encodeURIComponent(name)}` })
    } catch (error) {
      if (isEngineError(error, 404)) return undefined
      throw error
    }
  }

  async #create(Name: string, Labels: Labels): Promise<EngineVolume> {
    return plain(await this.#engine.json({ method: 'POST', path: '/volumes/create', body: { Name, Labels } }))
  }

  async #delete(name: string, tolerated: readonly number[]): Promise<void> {
    try {
      await this.#engine.json({ method: 'DELETE', path: `/volumes/${encodeURIComponent(name)}` })
    } catch (error) {
      if (!tolerated.some((status) => isEngineError(error, status))) throw error
    }
  }
}

function storageIn({ Driver, Options, Scope }: EngineVolume): VolumeStorage {
  return storageOf({ Name: Driver, Options: Options ?? {} }, Scope)
}

function isReadable(volume: EngineVolume): boolean {
  return storageIn(volume) === 'plain' && existsSync(dirname(volume.Mountpoint))
}

function plain(volume: EngineVolume): EngineVolume {
  if (isReadable(volume)) return volume
  throw new CodedError('CONFLICT', `the volume ${volume.Name} is not a plain directory of this machine`)
}

/** The stamp lies beside the data, where containers do not see it and the engine deletes it with the volume. */
function stampFile({ Mountpoint }: EngineVolume): string {
  return join(dirname(Mountpoint), 'swarmd-stamp')
}
