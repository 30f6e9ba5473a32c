// GET /services/{id}/logs and /tasks/{id}/logs: one stream with the logs of all matching tasks, sorted by time. The leader answers, because workers are
// connected to the leader.

import type { LogOptions } from '../../../api/dispatcher.ts'
import { LEVELS } from '../../../api/feature-levels.ts'
import { encodeFrame, framesOf, STREAM, styleLine, timeOfLine } from '../../../api/logs/log-frames.ts'
import { GREP_HEADER } from '../../../api/logs/log-headers.ts'
import { compileGrep, LogSearch } from '../../../api/logs/log-search.ts'
import type { Task } from '../../../api/objects.ts'
import { compareTaskStates } from '../../../api/spec.ts'
import { refusal } from '../../../api/validation/refusal.ts'
import { sleep } from '../../../lib/clock.ts'
import { compareText } from '../../../lib/compare-text.ts'
import { CodedError, errorCode, errorMessage } from '../../../lib/errors.ts'
import { SecretMask } from '../../../lib/secret-mask.ts'
import { seesEnvironment } from '../../../manager/people/hidden-values.ts'
import { isScoped, wholeView } from '../../../manager/people/scoped-view.ts'
import type { StreamAccess } from '../access/stream-access.ts'
import { parseUnixTime } from '../engine/events-route.ts'
import { type Call, flagParameter, parameter, writeChunk } from '../http/call.ts'
import type { ManagerState } from '../node-state.ts'
import type { ServerContext } from '../server-context.ts'
import { type Log, mergeLogs, type TimedLine } from './merge-logs.ts'

/** Without `follow`, this many logs are being opened at a time. */
const OPENING_MAX = 16
/** Without `follow`, the logs of this many tasks are sorted together, because each may hold a connection and its buffer. */
const SORTED_TASKS_MAX = 500
const PATIENCE_MS = 5_000
/** A followed log does not end, so only its silence shows that its old lines are through. */
const FOLLOW_PATIENCE_MS = 1_000
/** A followed log is opened again after these errors, because its node may return. */
const NODE_LOST: ReadonlySet<string | undefined> = new Set(['NODE_UNREACHABLE', 'STREAM_TIMEOUT', 'STREAM_LOST'])
const REOPEN_MS = { first: 100, max: 5_000 }

export interface LogSource {
  /** the id of the service; undefined for the logs of one task */
  readonly serviceId: string | undefined
  readonly tasks: readonly Task[]
  readonly tty: boolean
}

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
  compileGrep(grep)
  const follow = flagParameter(call, 'follow')
  return { follow, tail: lines, since, until, stdout, stderr, details, ...(grep.pattern !== '' && { grep }) }
}

/** Only a task that has had a container can have logs. */
export function hasLogs(task: Task): boolean {
  return task.nodeId !== '' && task.status.container !== undefined
}

export async function streamLogs(
  call: Call,
  { cluster, clock }: Pick<ServerContext<StreamAccess>, 'cluster' | 'clock'>,
  state: ManagerState,
  source: LogSource,
): Promise<void> {
  const options = logOptions(call)
  const isMasked = flagParameter(call, 'masked')
  // A comparison with the plain log would tell which of its words are secrets.
  if (isMasked && !seesEnvironment(call.rights)) throw new CodedError('FORBIDDEN', 'masked logs need the role deployer')
  const multiplexed = !source.tty
  call.response.writeHead(200, {
    'Content-Type':
      multiplexed && call.version >= 42
        ? 'application/vnd.docker.multiplexed-stream'
        : 'application/vnd.docker.raw-stream',
    ...(options.grep && { [GREP_HEADER]: '1' }),
  })
  call.response.flushHeaders()
  endWhenHidden(call, state, source.serviceId ?? source.tasks[0]?.serviceId ?? '')
  const problems: string[] = []
  const followedId = options.follow ? source.serviceId : undefined
  const search = new LogSearch(clock)
  const read = (task: Task, asked: LogOptions): AsyncIterable<Uint8Array> => {
    const open = (plain: LogOptions) => cluster.taskLogs(task, plain, call.signal)
    const isOld = (wholeView(state.view).get('node', task.nodeId)?.olderLevel ?? Infinity) < LEVELS.keptLogs
    return isOld ? search.read(open, asked, call.signal) : open(asked)
  }
  const logOf = (task: Task): Log =>
    async function* () {
      const style = { multiplexed, mask: isMasked ? maskOf(state, task) : undefined }
      const open = (asked: LogOptions) => linesOf(call, read, task, asked, style)
      const isWanted = () => !call.signal.aborted && state.view.get('task', task.id) !== undefined
      const pause = (delayMs: number) => sleep(clock, delayMs, call.signal)
      try {
        yield* followedId === undefined ? open(options) : reopening(open, options, isWanted, pause)
      } catch (error) {
        if (!call.signal.aborted) problems.push(`task ${task.id} on node ${task.nodeId}: ${errorMessage(error)}`)
      }
    }
  const pace = options.follow
    ? { patienceMs: FOLLOW_PATIENCE_MS, openingMax: Infinity, liveFromUs: clock.wallMs() * 1000 }
    : { patienceMs: PATIENCE_MS, openingMax: OPENING_MAX, liveFromUs: Infinity }
  const relay = async (tasks: readonly Task[]) => {
    for await (const chunk of mergeLogs(tasks.map(logOf), { clock, ...pace })) await writeChunk(call, chunk)
  }
  const tasks = source.tasks.filter(hasLogs).sort((a, b) => compareText(a.meta.createdAt, b.meta.createdAt))
  if (followedId !== undefined) await followService(call, state, followedId, tasks, relay)
  else for (let at = 0; at < tasks.length; at += SORTED_TASKS_MAX) await relay(tasks.slice(at, at + SORTED_TASKS_MAX))
  if (problems.length > 0 && multiplexed && !call.signal.aborted) {
    const text = `Error grabbing logs: rpc error: code = Unknown desc = warning: incomplete log stream. some logs could not be retrieved for the following reasons: ${problems.join(', ')}\n`
    call.response.write(encodeFrame(STREAM.systemError, Buffer.from(text, 'utf8')))
  }
  call.response.end()
}

/** Continues a followed log when its node returns, after the last line that was read. */
async function* reopening(
  open: (options: LogOptions) => AsyncIterable<readonly TimedLine[]>,
  options: LogOptions,
  isWanted: () => boolean,
  pause: (delayMs: number) => Promise<void>,
): AsyncIterable<readonly TimedLine[]> {
  let reachedUs = 0
  for (let pauseMs = REOPEN_MS.first; ; pauseMs = Math.min(pauseMs * 2, REOPEN_MS.max)) {
    const sentUs = reachedUs
    const rest = sentUs === 0 ? options : { ...options, tail: undefined, since: String(Math.floor(sentUs / 1e6)) }
    try {
      for await (const lines of open(rest)) {
        for (const { timeUs } of lines) if (timeUs > reachedUs) reachedUs = timeUs
        yield lines.filter(({ timeUs }) => Number.isNaN(timeUs) || timeUs > sentUs)
      }
      return
    } catch (error) {
      if (!NODE_LOST.has(errorCode(error))) throw error
      await pause(pauseMs)
      if (!isWanted()) throw error
    }
  }
}

/** The managers store no value of a secret that has a driver. */
function maskOf({ view }: ManagerState, task: Task): SecretMask {
  const values = (task.spec.ContainerSpec?.Secrets ?? []).map(
    ({ SecretID = '' }) => wholeView(view).get('secret', SecretID)?.spec.Data ?? '',
  )
  return new SecretMask(values.map((data) => Buffer.from(data, 'base64').toString()))
}

/** An admin may move the service into a stack that the caller does not see. */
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
  call: Call,
  state: ManagerState,
  serviceId: string,
  tasks: readonly Task[],
  relay: (tasks: readonly Task[]) => Promise<void>,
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
        if (!hasLogs(next) || compareTaskStates(next.status.state, 'starting') < 0) continue
        known.add(next.id)
        start([next])
      }
    })
    call.signal.addEventListener('abort', finish, { once: true })
    start(tasks)
    if (call.signal.aborted) finish()
  })
}

async function* linesOf(
  call: Call,
  read: (task: Task, options: LogOptions) => AsyncIterable<Uint8Array>,
  task: Task,
  options: LogOptions,
  { multiplexed, mask }: { readonly multiplexed: boolean; readonly mask: SecretMask | undefined },
): AsyncIterable<readonly TimedLine[]> {
  const timestamps = flagParameter(call, 'timestamps')
  const details = options.details
    ? {
        'com.docker.swarm.node.id': task.nodeId,
        'com.docker.swarm.service.id': task.serviceId,
        'com.docker.swarm.task.id': task.id,
      }
    : undefined
  let hasDetails = false
  // The engine's details can contain environment variables (the log option `env`).
  const asked = seesEnvironment(call.rights) ? options : { ...options, details: false }
  for await (const frames of framesOf(read(task, asked))) {
    yield frames.flatMap(({ stream, payload }) => {
      if (stream === STREAM.details) {
        hasDetails = true
        return []
      }
      const styled = styleLine(payload, { timestamps, details, hasDetails })
      const line = mask ? Buffer.from(mask.apply(styled.toString())) : styled
      return [{ timeUs: timeOfLine(payload), bytes: multiplexed ? encodeFrame(stream, line) : line }]
    })
    if (call.signal.aborted) return
  }
}
