// Prints the output of a job's run, and follows the run to its end.

import type { Writable } from 'node:stream'
import type { JobJson, RunJson, RunLogJson } from '../../api/cron/json.ts'
import { poll } from '../../lib/async/poll.ts'
import { errorMessage } from '../../lib/errors.ts'
import type { Timer } from '../../lib/time/clock.ts'
import { NO_PROGRESS_MS, NoProgressTimer, noProgressText } from '../../lib/time/no-progress.ts'
import type { Context } from '../command.ts'
import { DaemonError } from '../docker/client.ts'
import { RetryingReader } from '../docker/retrying-reader.ts'
import { CliError } from '../line/cli-error.ts'
import { PROGRAM } from '../line/program.ts'
import { frames, STDERR } from '../output/frames.ts'
import { warnOfMissing } from './service/logs.ts'

const POLL_MS = 250
/** After the run has ended, a log is closed if it is silent for this long, because the task's node may be gone. */
const LAST_OUTPUT_MS = 15_000
/** At most this many logs are followed at once. The others are read one after the other when the run has ended. */
const MAX_FOLLOWED = 100

export function jobPath(job: string): string {
  return `/swarmd/jobs/${encodeURIComponent(job)}`
}

export async function readJob(context: Context, job: string): Promise<JobJson> {
  return (await context.client()).json<JobJson>('GET', jobPath(job))
}

/** Prints what the tasks have written so far. */
export async function printOutput(context: Context, logs: readonly RunLogJson[]): Promise<void> {
  for (const log of logs) await new TaskOutput(context, log).print(false)
}

/** Prints the kept logs of a run whose tasks are no longer in the store. @returns whether these logs had any line */
export async function printKeptOutput(context: Context, jobId: string, iteration: number): Promise<boolean> {
  const query = { stdout: '1', stderr: '1', iteration: String(iteration) }
  const body = await (await context.client()).stream('GET', `/services/${jobId}/logs`, { query })
  warnOfMissing(context, body)
  let hasLines = false
  for await (const { stream, line } of frames(body)) {
    const out = stream === STDERR ? context.stderr : context.stdout
    out.write(line)
    hasLines = true
  }
  return hasLines
}

/**
 * Prints the run's output until it ends. An election interrupts the logs, but no line is lost or repeated.
 * @throws {CliError} after Ctrl-C, or if no task can start
 */
export async function followRun(context: Context, job: string, number: number): Promise<RunJson> {
  const outputs = new Map<string, TaskOutput>()
  try {
    const run = await endOfRun(context, job, number, (log) => {
      const output = outputs.get(log.TaskID) ?? new TaskOutput(context, log)
      outputs.set(log.TaskID, output)
      if (outputs.size <= MAX_FOLLOWED) output.follow()
    })
    for (const output of outputs.values()) await output.finish()
    return run
  } finally {
    for (const output of outputs.values()) output.close()
  }
}

async function endOfRun(
  context: Context,
  job: string,
  number: number,
  onLog: (log: RunLogJson) => void,
): Promise<RunJson> {
  const interrupted = context.interrupted()
  const reader = new RetryingReader(context.clock)
  const noProgress = new NoProgressTimer()
  const goesOn = `run ${number} goes on: \`${PROGRAM} job history ${job}\` shows how it ends`
  let told = ''
  const ended = await poll(context.clock, { everyMs: POLL_MS, signal: interrupted }, async () => {
    const { Runs } = (await reader.read(() => readJob(context, job))) ?? {}
    if (!Runs) return undefined
    const run = Runs.find((one) => one.Number === number)
    if (!run) throw new CliError(`run ${number} has left the history of ${job}`)
    for (const log of run.Logs ?? []) onLog(log)
    if (run.State !== 'running') return run
    const { Reason: obstacle = '' } = run
    if (obstacle !== '' && obstacle !== told) context.stderr.write(`run ${number} waits: ${obstacle}\n`)
    told = obstacle
    // The time limit applies only while a task cannot start, which would make this command wait for ever. A running job may take any time.
    if (noProgress.lastedMs(`${obstacle} ${run.Logs?.length}`, reader.nowMs()) >= NO_PROGRESS_MS && obstacle !== '')
      throw new CliError(`${noProgressText(NO_PROGRESS_MS)}: ${obstacle}\n${goesOn}`)
    return undefined
  })
  if (ended) return ended
  throw new CliError(goesOn, 130)
}

/** The log of one task. If the stream breaks, the log can be read again, and only new output is printed. */
class TaskOutput {
  readonly #context: Context
  readonly #log: RunLogJson
  readonly #closed = new AbortController()
  #printedBytes = 0
  #reading: Promise<void> | undefined
  #failure: unknown

  constructor(context: Context, log: RunLogJson) {
    this.#context = context
    this.#log = log
  }

  /** Begins to follow the log. Does nothing if the log is already being followed, or has been read to its end. */
  follow(): void {
    this.#reading ??= this.print(true).catch((error: unknown) => {
      const isRefused = error instanceof DaemonError && error.status < 500
      if (isRefused || this.#closed.signal.aborted) this.#failure = error
      else this.#reading = undefined
    })
  }

  /** Prints the rest of the log. A log that cannot be read causes only a warning, because the run's result decides the exit code. */
  async finish(): Promise<void> {
    const { clock, stderr } = this.#context
    const watch = (seenBytes: number): Timer =>
      clock.setTimer(LAST_OUTPUT_MS, () => {
        if (this.#printedBytes === seenBytes) this.close()
        else timer = watch(this.#printedBytes)
      })
    let timer = watch(this.#printedBytes)
    await this.#reading
    if (!this.#reading)
      await this.print(false).catch((error: unknown) => {
        this.#failure = error
      })
    timer.cancel()
    if (this.#failure === undefined) return
    const why = this.#closed.signal.aborted ? 'it has not ended' : errorMessage(this.#failure)
    stderr.write(`could not read all output of task ${this.#log.TaskID}: ${why}\n`)
  }

  close(): void {
    this.#closed.abort()
  }

  async print(follows: boolean): Promise<void> {
    const { TaskID, Place, TTY } = this.#log
    const { stdout, stderr } = this.#context
    const body = await (await this.#context.client()).stream('GET', `/tasks/${TaskID}/logs`, {
      query: { stdout: '1', stderr: '1', follow: follows ? '1' : undefined },
      signal: this.#closed.signal,
      ...(follows && { lasts: 'endless' }),
    })
    let readBytes = 0
    const write = (out: Writable, bytes: Buffer, prefix: string): void => {
      const fresh = bytes.subarray(Math.max(0, this.#printedBytes - readBytes))
      readBytes += bytes.length
      this.#printedBytes += fresh.length
      if (fresh.length > 0) out.write(Buffer.concat([Buffer.from(prefix), fresh]))
    }
    if (TTY) for await (const chunk of body) write(stdout, chunk as Buffer, '')
    else
      for await (const { stream, line } of frames(body))
        write(stream === STDERR ? stderr : stdout, line, Place && `${Place} | `)
  }
}
