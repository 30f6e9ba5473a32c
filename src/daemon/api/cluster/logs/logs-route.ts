// GET /services/{id}/logs and /tasks/{id}/logs: one stream with the logs of all matching tasks, sorted by time. The leader answers, because workers are
// connected to the leader.

import { encodeFrame, STREAM } from '../../../../api/logs/log-frames.ts'
import { GREP_HEADER, MISSING_HEADER } from '../../../../api/logs/log-headers.ts'
import type { LogOptions } from '../../../../api/logs/log-options.ts'
import { compileGrep } from '../../../../api/logs/log-search.ts'
import { type Task, taskName } from '../../../../api/objects.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import { backoffMs } from '../../../../lib/async/backoff.ts'
import { CodedError, errorCode, errorMessage } from '../../../../lib/errors.ts'
import { compareText } from '../../../../lib/text/compare-text.ts'
import { sleep } from '../../../../lib/time/clock.ts'
import { isScoped, wholeView } from '../../../../manager/rbac/scoped-view.ts'
import type { StateAccess, StreamAccess } from '../../cluster-access.ts'
import { parseUnixTime } from '../../engine/events-route.ts'
import { breakOff, type Call, flagParameter, parameter, writeChunk } from '../../http/call.ts'
import type { ManagerState } from '../../node-state.ts'
import type { ServerContext } from '../../server-context.ts'
import { nodeName } from './kept-log-streams.ts'
import { LogLines } from './log-lines.ts'
import { type LogPlan, planLogs } from './log-plan.ts'
import type { LogSource } from './log-source.ts'
import { type Log, mergeLogs, type TimedLine } from './merge-logs.ts'
import { hasLogs, hasStarted } from './replica-logs.ts'
import { LEAD_LOST, type LogOutput, whileLeading } from './while-leading.ts'

type Server = Pick<ServerContext<StateAccess & StreamAccess>, 'cluster' | 'clock'>

interface Reading {
  readonly source: LogSource
  readonly options: LogOptions
  readonly lines: LogLines
  readonly plan: LogPlan
}

interface LogProblem {
  readonly text: string
  /** whether some of the log's lines were read before the problem occurred */
  readonly hadBegun: boolean
}

/** Delay before a response is aborted. It gives the client time to read the last lines, because clients discard unread data on an abort. */
const LAST_READ_MS = 500
/** Without `follow`, at most this many logs are opened at a time. */
const OPENING_MAX = 16
/** Without `follow`, at most this many tasks' logs are merged at a time, because each may hold a connection and its buffer. */
const SORTED_TASKS_MAX = 500
const TIMEOUT_MS = 5_000
/** A followed log never ends, so the merge takes a silence of this length to mean that all earlier lines have arrived. */
const FOLLOW_TIMEOUT_MS = 1_000
/** A followed log is opened again after these errors, because its node or its engine may return. */
const TRANSIENT: ReadonlySet<string | undefined> = new Set([
  'NODE_UNREACHABLE',
  'STREAM_TIMEOUT',
  'STREAM_LOST',
  'ENGINE_UNAVAILABLE',
])
const REOPEN_MS = { first: 100, max: 5_000 }
const NAMED_NODES_MAX = 5

function logOptions(call: Call): LogOptions {
  const stdout = flagParameter(call, 'stdout')
  const stderr = flagParameter(call, 'stderr')
  if (!stdout && !stderr) throw refusal("must specify at least one of 'stdout' or 'stderr'")
  const since = parameter(call, 'since')
  const until = parameter(call, 'until')
  parseUnixTime(since, 'since')
  parseUnixTime(until, 'until')
  const tail = parameter(call, 'tail')
  const lines = tail === '' || tail === 'all' ? undefined : Number(tail)
  if (lines !== undefined && !Number.isSafeInteger(lines)) {
    throw refusal('tail value must be a positive integer or "all"')
  }
  if (lines !== undefined && lines < 0) throw refusal('negative tail values not supported')
  const details = flagParameter(call, 'details')
  const grep = { pattern: parameter(call, 'grep'), ignoreCase: flagParameter(call, 'ignorecase') }
  const follow = flagParameter(call, 'follow')
  return { follow, tail: lines, since, until, stdout, stderr, details, ...(grep.pattern !== '' && { grep }) }
}

export async function streamLogs(call: Call, server: Server, state: ManagerState, source: LogSource): Promise<void> {
  const options = logOptions(call)
  if (options.grep) await compileGrep(options.grep)
  const lines = new LogLines(call, state.view, !source.tty)
  const request = { server, nodes: wholeView(state.view).list('node'), stacks: call.rights.stacks, signal: call.signal }
  const plan = await planLogs({ ...request, options: lines.asked(options) }, source)
  const { kept } = plan
  try {
    if (source.notFound && kept.streams.length === 0) throw notFound(source.notFound, kept.missing)
    call.response.writeHead(200, {
      'Content-Type':
        !source.tty && call.version >= 42
          ? 'application/vnd.docker.multiplexed-stream'
          : 'application/vnd.docker.raw-stream',
      ...(options.grep && { [GREP_HEADER]: '1' }),
      ...(kept.missing.length > 0 && { [MISSING_HEADER]: encodeURIComponent(missingText(kept.missing)) }),
    })
    call.response.flushHeaders()
    endWhenHidden(call, state, source.serviceId ?? source.tasks[0]?.serviceId ?? '')
    const problems: LogProblem[] = []
    const send = async (output: LogOutput): Promise<void> => {
      problems.push(...(await relayLogs(output, server, state, { source, options, lines, plan })))
    }
    if (!options.follow) await send(call)
    else if (!(await whileLeading(server, call, send))) problems.push({ text: LEAD_LOST, hadBegun: false })
    await finish(call, server, source, problems)
  } finally {
    await kept.close()
  }
}

/**
 * Ends the response. As in Docker, a last frame lists the logs that are incomplete. If a log broke off, the response is also aborted,
 * because many clients ignore that frame. A log that is missing entirely causes no abort, because dashboards must still show a service with
 * a task on a lost node. A TTY log has no frames, so there every problem causes an abort.
 */
async function finish(
  call: Call,
  { clock }: Server,
  { tty }: LogSource,
  problems: readonly LogProblem[],
): Promise<void> {
  if (problems.length > 0 && !tty && !call.signal.aborted) {
    const text = `Error grabbing logs: rpc error: code = Unknown desc = warning: incomplete log stream. some logs could not be retrieved for the following reasons: ${problems.map((one) => one.text).join(', ')}\n`
    call.response.write(encodeFrame(STREAM.systemError, Buffer.from(text, 'utf8')))
  }
  if (!problems.some(({ hadBegun }) => tty || hadBegun)) return void call.response.end()
  await sleep(clock, LAST_READ_MS, call.signal)
  breakOff(call.response)
}

function missingText(missing: readonly string[]): string {
  const more = missing.length > NAMED_NODES_MAX ? [`${missing.length - NAMED_NODES_MAX} more nodes`] : []
  return [...missing.slice(0, NAMED_NODES_MAX).map((text) => text.slice(0, 150)), ...more].join('; ')
}

function notFound(error: CodedError, missing: readonly string[]): CodedError {
  if (missing.length === 0) return error
  return new CodedError(error.code, `${error.message}; kept logs are missing from ${missingText(missing)}`)
}

/** Merges the logs of all tasks into the response. Returns the reasons why some logs are incomplete. */
async function relayLogs(
  output: LogOutput,
  { cluster, clock }: Server,
  state: ManagerState,
  { source, options, lines, plan }: Reading,
): Promise<readonly LogProblem[]> {
  const problems: LogProblem[] = []
  const noted = (what: string, nodeId: string, open: Log): Log =>
    async function* () {
      let hadBegun = false
      try {
        for await (const some of open()) {
          hadBegun ||= some.length > 0
          yield some
        }
      } catch (error) {
        if (output.signal.aborted) return
        const node = wholeView(state.view).get('node', nodeId)
        const name = `node ${node ? nodeName(node) : nodeId}`
        const text = `${what} on ${name}: ${errorMessage(error).replace(`node ${nodeId}`, () => name)}`
        problems.push({ text, hadBegun })
      }
    }
  const followedId = options.follow ? source.serviceId : undefined
  const logOf = (task: Task): Log => {
    const open = (asked: LogOptions) => lines.ofTask(task, cluster.taskLogs(task, asked, output.signal))
    const isWanted = () => !output.signal.aborted && state.view.get('task', task.id) !== undefined
    const pause = (delayMs: number) => sleep(clock, delayMs, output.signal)
    const asked = { ...lines.asked(options), tail: plan.tailOf(task) }
    return noted(`task ${taskName(task)}`, task.nodeId, () =>
      followedId === undefined ? open(asked) : reopening(open, asked, isWanted, pause),
    )
  }
  const pace = options.follow
    ? { timeoutMs: FOLLOW_TIMEOUT_MS, openingMax: Infinity, liveFromUs: clock.wallMs() * 1000 }
    : { timeoutMs: TIMEOUT_MS, openingMax: OPENING_MAX, liveFromUs: Infinity }
  // The kept logs are the oldest, so they are merged with the first batch of tasks.
  const unsent = plan.kept.streams.map((stream) => noted('kept logs', stream.nodeId, () => lines.ofKept(stream)))
  const relay = async (tasks: readonly Task[]) => {
    const logs = [...unsent.splice(0), ...tasks.map(logOf)]
    for await (const chunk of mergeLogs(logs, { clock, ...pace })) await writeChunk(output, chunk)
  }
  // The tasks are read again: one may have started while the nodes were asked for kept logs, and no later event would announce it.
  const { replicas } = source
  const isToCome = (task: Task): boolean => !replicas || (replicas.isToCome(task) && hasStarted(task))
  const newer = followedId === undefined ? [] : state.view.tasksOfService(followedId).filter(isToCome)
  const now = [...new Map([...plan.tasks, ...newer].map((task) => [task.id, task])).values()]
  const tasks = now.filter(hasLogs).sort((a, b) => compareText(a.meta.createdAt, b.meta.createdAt))
  if (followedId !== undefined) await followService(output, state, followedId, tasks, relay, isToCome)
  else
    for (let at = 0; at === 0 || at < tasks.length; at += SORTED_TASKS_MAX)
      await relay(tasks.slice(at, at + SORTED_TASKS_MAX))
  return problems
}

/** Continues a followed log when its node returns, after the last line that was read. */
async function* reopening(
  open: (options: LogOptions) => AsyncIterable<readonly TimedLine[]>,
  options: LogOptions,
  isWanted: () => boolean,
  pause: (delayMs: number) => Promise<void>,
): AsyncIterable<readonly TimedLine[]> {
  let reachedUs = 0
  for (let retries = 0; ; retries++) {
    const sentUs = reachedUs
    const rest = sentUs === 0 ? options : { ...options, tail: undefined, since: String(Math.floor(sentUs / 1e6)) }
    try {
      for await (const lines of open(rest)) {
        for (const { timeUs } of lines) if (timeUs > reachedUs) reachedUs = timeUs
        yield lines.filter(({ timeUs }) => Number.isNaN(timeUs) || timeUs > sentUs)
      }
      return
    } catch (error) {
      if (!TRANSIENT.has(errorCode(error))) throw error
      await pause(backoffMs(REOPEN_MS, retries))
      if (!isWanted()) throw error
    }
  }
}

/** Aborts the response when the caller may no longer see the service, for example because an admin has moved it to another stack. */
function endWhenHidden({ response }: Call, { view, subscribe }: ManagerState, serviceId: string): void {
  if (!isScoped(view) || response.destroyed) return
  const stop = subscribe((events) => {
    if (events.some((event) => event.id === serviceId && event.new) && !view.get('service', serviceId))
      response.destroy()
  })
  response.once('close', stop)
}

/**
 * Sends the logs of all tasks of a service, including tasks that start later. Ends when the client disconnects, or when the service is
 * removed and its last task has ended.
 */
export function followService(
  output: LogOutput,
  state: ManagerState,
  serviceId: string,
  tasks: readonly Task[],
  relay: (tasks: readonly Task[]) => Promise<void>,
  isToCome: (task: Task) => boolean = () => true,
): Promise<void> {
  const known = new Set(tasks.map(({ id }) => id))
  return new Promise((resolve) => {
    let running = 0
    const finish = () => {
      stop()
      resolve()
    }
    const settle = () => {
      if (running === 0 && state.view.get('service', serviceId) === undefined) finish()
    }
    const start = (more: readonly Task[]) => {
      running++
      relay(more).then(() => {
        running--
        settle()
      }, finish)
    }
    const stop = state.subscribe((events) => {
      for (const { new: next, id, objectKind } of events) {
        if (objectKind === 'service' && id === serviceId) settle()
        if (next?.kind !== 'task' || next.serviceId !== serviceId || known.has(next.id)) continue
        if (!hasStarted(next) || !isToCome(next)) continue
        known.add(next.id)
        start([next])
      }
    })
    output.signal.addEventListener('abort', finish, { once: true })
    start(tasks)
    if (output.signal.aborted) finish()
  })
}
