// Every manager writes its own backups, on the schedule in the cluster's settings. So the loss of one manager's disk does not matter.

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { type BackupSettings, backupSettings } from '../../api/settings/cluster-settings.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import { makeFolderDurably, writeFileDurably } from '../../lib/files/durable-file.ts'
import { namesIn } from '../../lib/files/names-in.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, formatTime, parseTime, sleep } from '../../lib/time/clock.ts'
import { sealedBackup } from '../../manager/backups/sealed-backup.ts'
import { isRehearsal } from '../../manager/store/is-rehearsal.ts'
import type { StoreEvent, StoreView } from '../../manager/store/types.ts'

export interface ScheduledBackupsOptions {
  readonly nodeId: string
  readonly view: StoreView
  readonly subscribe: (listener: (events: readonly StoreEvent[]) => void) => () => void
  /** Resolves when `view` shows every write that was acknowledged before the call. */
  readonly readIndex: () => Promise<void>
  /** called when `problem` has changed */
  readonly onProblem: () => void
  readonly clock: Clock
  readonly log: Log
}

/** Data about this manager's backups, for metrics. */
export interface BackupFacts {
  /** wall time of this manager's newest backup; undefined if it has none */
  readonly lastMs: number | undefined
  readonly failures: number
  readonly problem: string
}

const RETRY_MS = 60_000
/** How long a backup waits for a leader before it fails. An election takes less time. */
const LEADERLESS_MS = 30_000
const LEADERLESS_RETRY_MS = 1_000
/** A backup that takes longer than this is reported as a problem, because a network file system may hang instead of failing. */
const SLOW_MS = 300_000
/** The schedule is checked at least this often, because the wall clock may be changed during a long wait. */
const LOOK_AGAIN_MS = 3_600_000
/** If a backup's timestamp is more than this in the future, the clock was wrong when the backup was written, or is wrong now. */
const FUTURE_MS = 60_000

interface BackupFile {
  readonly name: string
  readonly wallMs: number
}

export class ScheduledBackups {
  readonly #options: ScheduledBackupsOptions
  #lastMs: number | undefined
  /** names of this process's last backups, in the order in which they were written, whatever their timestamps say */
  #written: readonly string[] = []
  #failures = 0
  #problem = ''
  #isWanted = false

  constructor(options: ScheduledBackupsOptions) {
    this.#options = options
  }

  /** Data about this manager's backups, for metrics; undefined if no backups are scheduled. */
  get facts(): BackupFacts | undefined {
    if (!this.#isWanted) return undefined
    return { lastMs: this.#lastMs, failures: this.#failures, problem: this.#problem }
  }

  /** Text for users: why this manager's next backup is overdue; '' if it is not. */
  get problem(): string {
    return this.#problem
  }

  async run(signal: AbortSignal): Promise<void> {
    const { view, subscribe, clock } = this.#options
    let woken = new AbortController()
    const unsubscribe = subscribe((events) => {
      if (events.some(({ objectKind }) => objectKind === 'cluster')) woken.abort()
    })
    try {
      while (!signal.aborted) {
        woken = new AbortController()
        const settings = isRehearsal(view) ? undefined : backupSettings(view.cluster()?.spec)
        this.#isWanted = settings !== undefined
        if (!settings) this.#tell('')
        const restMs = settings ? await this.#step(settings, signal) : LOOK_AGAIN_MS
        await sleep(clock, Math.min(restMs, LOOK_AGAIN_MS), signal, woken.signal)
      }
    } finally {
      unsubscribe()
    }
  }

  /** Writes a backup if one is due. @returns milliseconds until the next check */
  async #step(settings: BackupSettings, signal: AbortSignal): Promise<number> {
    const { clock, log } = this.#options
    const slow = clock.setTimer(SLOW_MS, () => this.#tell(`${settings.folder} does not answer`))
    try {
      const own = await this.#files(settings.folder)
      this.#lastMs = own.findLast(({ wallMs }) => wallMs <= clock.wallMs() + FUTURE_MS)?.wallMs
      const dueMs = (this.#lastMs ?? -Infinity) + settings.everyMs
      if (clock.wallMs() < dueMs) {
        this.#tell('')
        return dueMs - clock.wallMs()
      }
      await this.#write(settings, signal)
      return settings.everyMs
    } catch (error) {
      if (signal.aborted) return 0
      this.#failures++
      const fields = { code: errorCode(error), reason: errorMessage(error), folder: settings.folder }
      log.error(fields, 'could not write a scheduled backup, will retry')
      this.#tell(errorMessage(error))
      return Math.min(RETRY_MS, settings.everyMs)
    } finally {
      slow.cancel()
    }
  }

  async #write({ folder, keep, recipient }: BackupSettings, signal: AbortSignal): Promise<void> {
    const { nodeId, view, clock, log } = this.#options
    await this.#caughtUp(signal)
    if (signal.aborted) return
    const { index } = view
    const sealed = await sealedBackup(view, recipient, clock)
    if (signal.aborted) return
    await makeFolderDurably(folder, 0o700)
    const wallMs = Math.floor(clock.wallMs() / 1000) * 1000
    const name = fileName(wallMs, nodeId)
    const path = join(folder, name)
    await writeFileDurably(path, sealed, 0o600)
    this.#lastMs = wallMs
    log.info({ path, index, sizeBytes: sealed.length }, 'wrote a scheduled backup')
    this.#tell('')
    this.#written = [...this.#written.filter((one) => one !== name), name].slice(-keep)
    for (const old of surplus(await this.#files(folder), this.#written, keep, wallMs))
      await rm(join(folder, old.name), { force: true })
  }

  /** Resolves when `view` shows every acknowledged write, or when aborted. */
  async #caughtUp(signal: AbortSignal): Promise<void> {
    const { readIndex, clock } = this.#options
    const deadlineMs = clock.nowMs() + LEADERLESS_MS
    while (!signal.aborted) {
      try {
        await readIndex()
        return
      } catch (error) {
        const mayPass = error instanceof CodedError && error.retryable && clock.nowMs() < deadlineMs
        if (!mayPass) throw error
      }
      await sleep(clock, LEADERLESS_RETRY_MS, signal)
    }
  }

  /** This manager's backups, oldest first. Other managers may write to the same folder. */
  async #files(folder: string): Promise<readonly BackupFile[]> {
    const own = (await namesIn(folder)).flatMap((name) => {
      const wallMs = timeOf(name, this.#options.nodeId)
      return wallMs === undefined ? [] : [{ name, wallMs }]
    })
    return own.toSorted((a, b) => a.wallMs - b.wallMs)
  }

  #tell(problem: string): void {
    if (problem === this.#problem) return
    this.#problem = problem
    this.#options.onProblem()
  }
}

/**
 * Returns the backups to remove. Those written by this process count as the newest, whatever their timestamps say. A backup with a future
 * timestamp has an unknown age: it does not count toward `keep`, and stays until this process has written `keep` newer ones.
 * @param files oldest first
 */
function surplus(
  files: readonly BackupFile[],
  written: readonly string[],
  keep: number,
  wallMs: number,
): readonly BackupFile[] {
  const earlier = files.filter(({ name }) => !written.includes(name))
  const room = keep - (files.length - earlier.length)
  return room > 0 ? earlier.filter((file) => file.wallMs <= wallMs + FUTURE_MS).slice(0, -room) : earlier
}

/** The name of a backup's file, such as swarm-20261222T160000Z-NODE.age. */
function fileName(wallMs: number, nodeId: string): string {
  const timestamp = formatTime(wallMs).replace(/\.\d+/, '').replaceAll(/[-:]/g, '')
  return `swarm-${timestamp}-${nodeId}.age`
}

function timeOf(name: string, nodeId: string): number | undefined {
  const found = /^swarm-(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z-(\w+)\.age$/.exec(name)
  if (!found || found[7] !== nodeId) return undefined
  const [, year, month, day, hour, minute, second] = found
  const wallMs = parseTime(`${year}-${month}-${day}T${hour}:${minute}:${second}Z`)
  return Number.isNaN(wallMs) ? undefined : wallMs
}
