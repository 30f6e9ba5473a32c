// Pauses the containers that write to volumes, and sees to it that they run again. Each pause lists its containers in a file. Whoever
// finds that file resumes them: this process, the pause's guard, or the next swarmd. Without it, a crash would leave them paused for good.

import { join } from 'node:path'
import type { RequiredVolume } from '../../api/volumes/record.ts'
import type { Scope } from '../../lib/async/scope.ts'
import { namesIn } from '../../lib/files/names-in.ts'
import type { Log } from '../../lib/log.ts'
import type { Random } from '../../lib/random.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { newRunFile } from './new-run-file.ts'
import type { PauseGate } from './pause-gate.ts'
import { guardPause, type PauseGuard, resumeListed } from './pause-guard.ts'
import type { VolumeContainers } from './volume-containers.ts'

export interface WriterPausesOptions {
  readonly containers: VolumeContainers
  readonly gate: Pick<PauseGate, 'pause'>
  readonly runDirectory: string
  readonly pauseGuard?: PauseGuard
  /** runs the attempts to resume containers */
  readonly scope: Scope
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
}

type Work = (signal: AbortSignal) => Promise<unknown>

const PAUSED_PREFIX = 'paused-'

export class WriterPauses {
  readonly #options: WriterPausesOptions

  constructor(options: WriterPausesOptions) {
    this.#options = options
  }

  /** Begins to resume the containers that a killed swarmd has left paused. */
  async resumeLeftovers(): Promise<void> {
    const { runDirectory } = this.#options
    for (const name of await namesIn(runDirectory))
      if (name.startsWith(PAUSED_PREFIX)) this.#resume(join(runDirectory, name))
  }

  /** Runs `work` while the volumes' writers are paused, and returns the length of the pause in milliseconds. */
  whilePaused(volumes: readonly RequiredVolume[], maxPauseMs: number, work: Work): Promise<number> {
    const names = volumes.map(({ name }) => name)
    return this.#options.gate.pause(names, () => this.#whileStill(volumes, maxPauseMs, work))
  }

  /** Runs `work` without a pause. Fails if a container writes to one of the volumes. */
  whileUnwritten(volumes: readonly RequiredVolume[], work: Work): Promise<number> {
    return this.#whileStill(volumes, 0, work)
  }

  async #whileStill(volumes: readonly RequiredVolume[], maxPauseMs: number, work: Work): Promise<number> {
    const pausedFile = await newRunFile(this.#options, PAUSED_PREFIX)
    const names = volumes.map(({ name }) => name)
    const { pauseGuard, log } = this.#options
    const dismiss = pauseGuard && maxPauseMs > 0 ? guardPause(pauseGuard, pausedFile, maxPauseMs, log) : undefined
    try {
      return await this.#options.containers.whileStill(names, maxPauseMs, pausedFile, work)
    } finally {
      dismiss?.()
      this.#resume(pausedFile) // tries again if the engine did not answer when the pause ended
    }
  }

  #resume(pausedFile: string): void {
    this.#options.scope.spawn('resume', (signal) => resumeListed(this.#options, pausedFile, signal))
  }
}
