// Prints the logs of a stack's tasks as they arrive. Each task has its own request, because the log of a service silently drops a task
// whose node was briefly unreachable.

import type { TaskJson } from '../../../../api/responses/docker-json.ts'
import { isTerminal } from '../../../../api/spec.ts'
import type { Scope } from '../../../../lib/async/scope.ts'
import { parseTime, sleep } from '../../../../lib/time/clock.ts'
import type { Context } from '../../../command.ts'
import type { ApiClient } from '../../../docker/client.ts'
import { orUndefined } from '../../../docker/client.ts'
import { Flags } from '../../../line/flags.ts'
import { frames, STDERR } from '../../../output/frames.ts'
import { LineFormat } from '../../service/logs.ts'
import { problemOf, type WatchOutput } from './watch-output.ts'

export interface StackLogsOptions {
  readonly context: Context
  readonly client: ApiClient
  readonly scope: Scope
  readonly output: WatchOutput
  /** the time from which lines are printed, in RFC 3339 and by the daemon's clock */
  readonly since: string
}

const RECONNECT_MS = 1_000
const NEWLINE = 0x0a
const LONGEST_LINE_BYTES = 64 * 1024

export class StackLogs {
  readonly #options: StackLogsOptions
  readonly #format: LineFormat
  /** ids of tasks whose log is open, or has been printed to its end */
  readonly #followed = new Set<string>()
  /** the time of the newest printed line, by the task's id */
  readonly #newest = new Map<string, bigint>()
  #lastProblem = ''

  constructor(options: StackLogsOptions) {
    this.#options = options
    this.#format = new LineFormat(options.client, new Flags(new Map([['no-task-ids', ['true']]])), 1)
  }

  /** Starts to print the task's log, unless it is already printed. Call this regularly for each task that has had a container. */
  follow(task: TaskJson): void {
    const { scope, context, output, since } = this.#options
    const hasEnded = isTerminal(task.Status.State ?? 'new')
    if (this.#followed.has(task.ID) || (hasEnded && parseTime(task.Status.Timestamp ?? '') < parseTime(since))) return
    this.#followed.add(task.ID)
    scope.spawn('logs', async (signal) => {
      try {
        await this.#print(task, signal)
      } catch (error) {
        if (signal.aborted) return
        const problem = problemOf(error)
        if (!hasEnded && problem !== this.#lastProblem) output.warn(`cannot read logs, will try again: ${problem}`)
        this.#lastProblem = problem
      }
      if (hasEnded) return
      await sleep(context.clock, RECONNECT_MS, signal)
      this.#followed.delete(task.ID)
    })
  }

  async #print({ ID: id, Spec }: TaskJson, signal: AbortSignal): Promise<void> {
    const { client, context } = this.#options
    const newest = this.#newest.get(id) ?? nanosecondsOf(this.#options.since)
    const since = String(newest + 1n).replace(/\d{9}$/, '.$&')
    const query = { stdout: '1', stderr: '1', follow: '1', details: '1', timestamps: '1', since }
    const body = await orUndefined(client.stream('GET', `/tasks/${id}/logs`, { query, signal, lasts: 'endless' }))
    if (!body) return
    for await (const { stream, line } of Spec?.ContainerSpec?.TTY ? rawLines(body) : frames(body)) {
      const space = line.indexOf(' ')
      const time = nanosecondsOf(line.toString('latin1', 0, space))
      if (time > newest) this.#newest.set(id, time)
      // Formatting fails if the task is no longer in the store, because its name is then unknown.
      const text = await this.#format.apply(line.subarray(space + 1)).catch(() => line)
      const out = stream === STDERR ? context.stderr : context.stdout
      out.write(text.at(-1) === NEWLINE ? text : Buffer.concat([text, Buffer.of(NEWLINE)]))
    }
  }
}

/** Splits the log of a task with a TTY into lines. Unlike other logs, it is not divided into frames. */
async function* rawLines(
  body: AsyncIterable<unknown>,
): AsyncGenerator<{ readonly stream: number; readonly line: Buffer }> {
  let rest: Buffer = Buffer.alloc(0)
  for await (const chunk of body) {
    rest = Buffer.concat([rest, chunk as Buffer])
    for (;;) {
      const end = rest.indexOf(NEWLINE) + 1 || (rest.length > LONGEST_LINE_BYTES ? rest.length : 0)
      if (end === 0) break
      yield { stream: 1, line: rest.subarray(0, end) }
      rest = rest.subarray(end)
    }
  }
}

/** Parses an RFC 3339 time into nanoseconds since 1970; 0 if the text is not a time. */
function nanosecondsOf(time: string): bigint {
  const [, seconds = '', fraction = '', zone = ''] = /^([\d-]+T[\d:]+)(?:\.(\d{1,9}))?(Z|[+-][\d:]+)$/.exec(time) ?? []
  const ms = parseTime(`${seconds}${zone}`)
  return Number.isNaN(ms) ? 0n : BigInt(ms) * 1_000_000n + BigInt(fraction.padEnd(9, '0'))
}
