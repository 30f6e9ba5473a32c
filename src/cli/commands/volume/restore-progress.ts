// Polls data that the cluster puts into volumes, and shows a line for each. That work goes on without the client.

import type { TransferJson } from '../../../api/volumes/json.ts'
import { sleep } from '../../../lib/time/clock.ts'
import { NO_PROGRESS_MS, NoProgressTimer, noProgressText } from '../../../lib/time/no-progress.ts'
import type { Context } from '../../command.ts'
import { RetryingReader } from '../../docker/retrying-reader.ts'
import { CliError } from '../../line/cli-error.ts'
import { ProgressDisplay } from '../../output/progress-display.ts'
import { transferText } from './transfers.ts'

export interface VolumeProgress {
  readonly name: string
  /** undefined leaves the volume's line as it is */
  readonly status: string | undefined
  readonly transfer?: TransferJson | undefined
}

export interface Reading<T> {
  readonly volumes: readonly VolumeProgress[]
  /** Each is printed once. A terminal cuts a progress line to its width, so a command needs a line of its own. */
  readonly messages?: readonly string[]
  /** set at the end */
  readonly result?: T | undefined
}

export interface Followed<T> {
  /** such as "the restore" */
  readonly title: string
  /** what the user can do when the command gives up */
  readonly advice: string
  readonly isQuiet?: boolean
  /** how long nothing may change */
  readonly stallMs?: number
  read(): Promise<Reading<T>>
}

const POLL_MS = 300
/** An election and a restart of the daemon must not end the wait. */
const UNREACHABLE_MS = 60_000

/**
 * @returns undefined if the user has interrupted the wait
 * @throws {CliError}
 */
export async function followProgress<T>(context: Context, followed: Followed<T>): Promise<T | undefined> {
  const { title, advice, isQuiet, stallMs = NO_PROGRESS_MS } = followed
  const { clock } = context
  const reader = new RetryingReader(clock, UNREACHABLE_MS)
  const display = isQuiet ? undefined : new ProgressDisplay(context.stdout, context.pasteable)
  const interrupted = context.interrupted()
  const noProgress = new NoProgressTimer()
  const told = new Set<string>()
  for (; !interrupted.aborted; await sleep(clock, POLL_MS, interrupted)) {
    const reading = await reader.read(() => followed.read())
    if (!reading) continue
    const { volumes, messages = [], result } = reading
    for (const { name, status, transfer } of volumes)
      if (status)
        display?.update({ id: name, action: transfer?.Bytes ? `${status}: ${transferText(transfer)}` : status })
    for (const message of messages) {
      if (!told.has(message)) display?.message(message)
      told.add(message)
    }
    if (result !== undefined) return result
    const progress = volumes.map(({ status, transfer }) => `${status} ${transfer?.Bytes}`).join()
    if (noProgress.lastedMs(progress, clock.nowMs()) >= stallMs)
      throw new CliError(`${title} has not ended, but ${noProgressText(stallMs)}\n${advice}`)
  }
  return undefined
}
