// Removes unused images and long-stopped containers, if the cluster's settings ask for it. Removals never use force, so the engine refuses
// to remove an object that is in use again. Volumes are never removed.

import type { CleanUpSettings } from '../../api/settings/cluster-settings.ts'
import { CodedError, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, parseTime, sleep } from '../../lib/time/clock.ts'
import { SteadyTime } from '../../lib/time/steady-time.ts'
import { type EngineContainer, type EngineImage, planCleanUp, type UnusedSince } from './clean-up-plan.ts'
import { TASK_ID_LABEL } from './container-body.ts'
import { isEngineError, unlessGone, unlessRefused } from './docker-over.ts'
import type { EngineClient } from './engine-client.ts'

export interface CleanUpOptions {
  readonly engine: EngineClient
  /** images of this node's tasks, including ended tasks */
  readonly taskImages: () => readonly string[]
  readonly underPressure: () => boolean
  /** Stores on disk since when each image has been unused. Otherwise no image would get old enough on a node that restarts daily. */
  readonly memory: {
    read(): Promise<unknown>
    write(value: unknown): Promise<void>
  }
  readonly clock: Clock
  readonly log: Log
}

export interface CleanUpCounts {
  readonly containers: number
  readonly images: number
}

const OFF: CleanUpSettings = { afterMs: undefined, onPressure: false }
const MAX_EVERY_MS = 3_600_000
const MIN_EVERY_MS = 15_000
const PRESSURE_EVERY_MS = 60_000
const STOPPED: ReadonlySet<string> = new Set(['created', 'exited', 'dead'])

export class CleanUp {
  readonly #options: CleanUpOptions
  readonly #time: SteadyTime
  #settings: CleanUpSettings = OFF
  #keptImages: readonly string[] = []
  #unusedSince: UnusedSince | undefined
  #containers = 0
  #images = 0
  #wake = new AbortController()

  constructor(options: CleanUpOptions) {
    this.#options = options
    this.#time = new SteadyTime(options.clock)
  }

  /** how many containers and images were removed since the start of swarmd */
  get removed(): CleanUpCounts {
    return { containers: this.#containers, images: this.#images }
  }

  /** @param keptImages images of services and releases, which are never removed: this node may have the only copy */
  set(settings: CleanUpSettings = OFF, keptImages: readonly string[] = []): void {
    this.#keptImages = keptImages
    const { afterMs, onPressure } = this.#settings
    if (settings.afterMs === afterMs && settings.onPressure === onPressure) return
    this.#settings = settings
    this.#wake.abort()
  }

  /** Call this when disk pressure has begun or ended. */
  pressureChanged(): void {
    if (this.#settings.onPressure) this.#wake.abort()
  }

  /** Runs until `signal` aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#options
    while (!signal.aborted) {
      this.#wake = new AbortController()
      try {
        if (isOn(this.#settings)) await this.pass(signal)
      } catch (error) {
        if (!(error instanceof CodedError)) throw error
        log.debug({ reason: errorMessage(error) }, 'could not remove unused images and containers')
      }
      await sleep(clock, this.#everyMs(), signal, this.#wake.signal)
    }
  }

  /** Finds unused objects and removes those that are old enough. */
  async pass(signal: AbortSignal): Promise<void> {
    const { underPressure, clock, memory } = this.#options
    const before = this.#unusedSince ?? unusedSinceFrom(await memory.read())
    const images = await this.#listImages(signal)
    const kept = this.#keptImages
    const taskImages = await this.#idsOf([...this.#options.taskImages(), ...kept], signal)
    const containers = await this.#listContainers(signal)
    const plan = planCleanUp({
      images,
      containers,
      taskImages,
      unusedSince: before,
      settings: this.#time.provesAge(this.#settings.afterMs ?? 0)
        ? this.#settings
        : { ...this.#settings, afterMs: undefined },
      underPressure: underPressure(),
      nowMs: clock.wallMs(),
    })
    this.#unusedSince = plan.unusedSince
    const removed = { containers: 0, images: 0 }
    for (const id of plan.containers) {
      if (await this.#remove('container', id, signal)) removed.containers++
    }
    for (const { id, references } of plan.images) {
      if (signal.aborted) break
      // A new task or release may need the image by now.
      const added = this.#keptImages === kept ? [] : this.#keptImages.filter((image) => !kept.includes(image))
      if ((await this.#idsOf([...this.#options.taskImages(), ...added], signal)).has(id)) continue
      let isGone = true
      // Remove each name by itself: without force, the engine does not remove an image with several names by its id.
      for (const name of references.length > 0 ? references : [id]) {
        isGone = (await this.#remove('image', name, signal)) && isGone
      }
      if (isGone) removed.images++
    }
    this.#containers += removed.containers
    this.#images += removed.images
    if (removed.containers + removed.images > 0) {
      this.#options.log.info(removed, 'removed unused images and stopped containers')
    }
    await memory.write(Object.fromEntries(plan.unusedSince)).catch((error: unknown) => {
      this.#options.log.warn({ reason: errorMessage(error) }, 'could not store since when images are unused')
    })
  }

  #everyMs(): number {
    const { afterMs = MAX_EVERY_MS, onPressure } = this.#settings
    const everyMs = Math.max(MIN_EVERY_MS, Math.min(afterMs / 4, MAX_EVERY_MS))
    return onPressure && this.#options.underPressure() ? Math.min(everyMs, PRESSURE_EVERY_MS) : everyMs
  }

  async #listImages(signal: AbortSignal): Promise<readonly EngineImage[]> {
    const images = await this.#options.engine.docker(signal).listImages()
    return images.map(({ Id, RepoTags, RepoDigests }) => {
      const named = (list: readonly string[] | undefined) => (list ?? []).filter((name) => !name.includes('<none>'))
      const tags = named(RepoTags)
      return { id: Id, references: tags.length > 0 ? tags : named(RepoDigests) }
    })
  }

  async #listContainers(signal: AbortSignal): Promise<readonly EngineContainer[]> {
    const containers = await this.#options.engine.docker(signal).listContainers({ all: true })
    const found: EngineContainer[] = []
    for (const { Id, ImageID, State, Created, Labels } of containers) {
      const isTask = Labels?.[TASK_ID_LABEL] !== undefined
      const isStopped = STOPPED.has(State) && !isTask
      const stoppedAtMs = isStopped ? await this.#stoppedAt(Id, Created * 1000, signal) : undefined
      found.push({ id: Id, imageId: ImageID, isTask, stoppedAtMs })
    }
    return found
  }

  /** The wall time at which a container stopped; undefined if the container was removed or runs again. */
  async #stoppedAt(id: string, createdMs: number, signal: AbortSignal): Promise<number | undefined> {
    const found = await this.#options.engine.docker(signal).getContainer(id).inspect().catch(unlessGone)
    if (!found || !STOPPED.has(found.State.Status)) return undefined
    const finishedMs = parseTime(found.State.FinishedAt) // the year 1 if the container has never run
    return finishedMs > createdMs ? finishedMs : createdMs
  }

  async #idsOf(images: readonly string[], signal: AbortSignal): Promise<ReadonlySet<string>> {
    const ids = new Set<string>()
    for (const image of new Set(images)) {
      const found = await this.#options.engine.docker(signal).getImage(image).inspect().catch(unlessRefused)
      if (found) ids.add(found.Id)
    }
    return ids
  }

  /** @returns false if the engine refuses, because the object is in use again */
  async #remove(kind: 'image' | 'container', name: string, signal: AbortSignal): Promise<boolean> {
    const docker = this.#options.engine.docker(signal)
    try {
      await (kind === 'image' ? docker.getImage(name) : docker.getContainer(name)).remove()
      return true
    } catch (error) {
      if (isEngineError(error, 404)) return true
      if (!isEngineError(error)) throw error
      this.#options.log.debug(
        { [kind]: name, reason: errorMessage(error) },
        'could not remove an unused image or container',
      )
      return false
    }
  }
}

function isOn({ afterMs, onPressure }: CleanUpSettings): boolean {
  return afterMs !== undefined || onPressure
}

/** Reads the stored times. An unknown format is ignored: all images then count as unused from now on. */
function unusedSinceFrom(value: unknown): UnusedSince {
  if (typeof value !== 'object' || value === null) return new Map()
  return new Map(Object.entries(value).filter((entry): entry is [string, number] => typeof entry[1] === 'number'))
}
