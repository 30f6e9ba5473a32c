// Gets the cause of a task's failure and the last lines of its log, for `why`, `ps` and the commands that wait.

import { slotTask } from '../../../api/convergence/slot-task.ts'
import { isSuperseded } from '../../../api/convergence/superseded.ts'
import { causeLine, plainOutput } from '../../../api/observe/task-cause.ts'
import type { WhoamiJson } from '../../../api/rbac/user-json.ts'
import type { TaskJson } from '../../../api/responses/docker-json.ts'
import { maskedSecretIds } from '../../../api/stacks/project-files.ts'
import { errorCode } from '../../../lib/errors.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import type { Context } from '../../command.ts'
import { type ApiClient, DaemonError } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'
import { PROGRAM } from '../../line/program.ts'
import { frames } from '../../output/frames.ts'
import { LOG_QUOTE } from '../../output/log-quote.ts'
import { logExcerpt } from './log-excerpt.ts'

const LINES = 10
/** The error may stand above a stack trace of this length. */
const READ_LINES = 1_000
const LINE_CHARACTERS = 500
const MOST_BYTES = 1024 * 1024
/** Time limit for reading a log, because the task's node itself may have failed. */
const TIMEOUT_MS = 5_000
/** The most failed tasks that one report shows. A few are enough, because many services often fail for the same cause. */
export const MOST_TASKS = 3

export interface FailedTask {
  readonly id: string
  /** the name of the task's service or slot */
  readonly name: string
}

/**
 * Returns the failure cause and the last log lines of the first few tasks, safe to print on a terminal. A log is left out if the user may
 * not read it, or if reading it times out.
 * @param said the command's other output; a cause that appears in it is not repeated
 */
export async function lastLines(context: Context, tasks: readonly FailedTask[], said: string): Promise<string[]> {
  const reports = await Promise.all(tasks.slice(0, MOST_TASKS).map((task) => report(context, task, said)))
  return reports.flat()
}

/** The end of a task's log, safe to print on a terminal; empty if the user may not read it. */
export async function taskLog(context: Context, id: string): Promise<readonly string[]> {
  const { log, isWithheld, isLate } = await read(context, id)
  if (isWithheld) return [context.pasteable(`(The log ${withheldText(id)})`)]
  return isLate && log === ''
    ? [context.pasteable(`(The log did not arrive in time: ${logCommand(id)})`)]
    : linesOf(log)
}

function withheldText(id: string): string {
  return `may show its secrets: ${logCommand(id)}`
}

function logCommand(id: string): string {
  return `${PROGRAM} service logs --tail ${LINES} ${id}`
}

/** The task that failed last, or whose health check keeps failing. Tasks without a container are skipped: they have no log. */
export function lastFailed(tasks: readonly TaskJson[]): TaskJson | undefined {
  const last = tasks
    .filter(({ Status }) => Status.ContainerStatus?.ContainerID && (Status.State === 'failed' || Status.Cause))
    .sort((a, b) => compareText(b.Status.Timestamp ?? '', a.Status.Timestamp ?? ''))[0]
  return last && !isSuperseded(slotTask(last), tasks.map(slotTask)) ? last : undefined
}

async function report(context: Context, { id, name }: FailedTask, said: string): Promise<readonly string[]> {
  const { task, log, isWithheld } = await read(context, id)
  const cause = causeLine(task?.Status.Cause, 'with-output')
  const subject = `the ${task?.Status.State === 'starting' ? 'starting' : 'failed'} task of ${name} (${id.slice(0, 12)})`
  const lines = logExcerpt(linesOf(log), ({ length }) => length <= LINES)
  return [
    ...(said.includes(cause) ? [] : [`Cause of ${subject}: ${cause}`]),
    ...(lines.length === 0 ? [] : [`Last lines of ${subject}:`, ...lines.map((line) => LOG_QUOTE + line)]),
    ...(isWithheld ? [`The log of ${subject} ${withheldText(id)}`] : []),
  ]
}

interface Found {
  readonly task: TaskJson | undefined
  readonly log: string
  readonly isWithheld?: true
  readonly isLate?: boolean
}

async function read(context: Context, id: string): Promise<Found> {
  const client = await context.client()
  const path = `/tasks/${encodeURIComponent(id)}`
  const late = new AbortController()
  const { signal } = late
  const timer = context.clock.setTimer(TIMEOUT_MS, () => late.abort())
  const chunks: Buffer[] = []
  let task: TaskJson | undefined
  try {
    task = await client.json<TaskJson>('GET', path, { signal })
    const actions = await ownActions(client, signal)
    // The rights are checked first, because a refused request would be recorded in the audit log.
    if (!actions.includes('logs')) return { task, log: '' }
    const masked = actions.includes('deploy') ? '1' : undefined
    // Log lines end up in CI logs, so secrets in them must be masked. Users with a role below deployer may not ask for masking, because it
    // would reveal which words are secrets. These users therefore get no lines from a task that has secrets.
    if (!masked && maskedSecretIds(task.Spec?.ContainerSpec).length > 0) return { task, log: '', isWithheld: true }
    const query = { stdout: '1', stderr: '1', tail: String(READ_LINES), masked }
    const body = await client.stream('GET', `${path}/logs`, { query, signal })
    let bytes = 0
    for await (const part of task.Spec?.ContainerSpec?.TTY ? body : frames(body)) {
      const chunk = Buffer.isBuffer(part) ? part : (part as { readonly line: Buffer }).line
      chunks.push(chunk)
      bytes += chunk.length
      while (bytes > MOST_BYTES && chunks.length > 1) bytes -= chunks.shift()!.length
    }
  } catch (error) {
    if (!(error instanceof CliError) && errorCode(error) === undefined && !signal.aborted) throw error
  } finally {
    timer.cancel()
  }
  return { task, log: Buffer.concat(chunks).toString().trimEnd(), isLate: signal.aborted }
}

/** The actions that the user's role allows. A Docker Engine answers 404, and allows both actions that matter here. */
async function ownActions(client: ApiClient, signal: AbortSignal): Promise<WhoamiJson['Actions']> {
  try {
    return (await client.json<WhoamiJson>('GET', '/swarmd/whoami', { signal })).Actions
  } catch (error) {
    if (error instanceof DaemonError && error.status === 404) return ['logs', 'deploy']
    throw error
  }
}

function linesOf(log: string): readonly string[] {
  return log === '' ? [] : log.split(/\r?\n/).slice(-READ_LINES).map(shown)
}

function shown(line: string): string {
  const plain = plainOutput(line.slice(0, 2 * LINE_CHARACTERS).replaceAll('\t', '  '))
  return plain.length > LINE_CHARACTERS || line.length > 2 * LINE_CHARACTERS
    ? `${plain.slice(0, LINE_CHARACTERS)}…`
    : plain
}
