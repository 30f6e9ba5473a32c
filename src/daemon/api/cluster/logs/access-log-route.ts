// `GET /swarmd/routes/logs?of=&status=&since=&tail=&follow=`: the access logs of all proxies. Past lines are sorted by time, and new lines
// follow as they arrive. The leader answers, because workers are connected to the leader.

import { StringDecoder } from 'node:string_decoder'
import {
  type AccessEntry,
  type AccessLogLine,
  type AccessQuery,
  MAX_TAIL,
  statusRangesOf,
} from '../../../../api/http/access-log.ts'
import { proxySettings } from '../../../../api/http/proxy-settings.ts'
import type { Task } from '../../../../api/objects.ts'
import { hostOf, numberOf, orElse } from '../../../../api/routes/route-values.ts'
import { PROXY } from '../../../../api/settings/proxy.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import { CodedError, errorCode, errorMessage } from '../../../../lib/errors.ts'
import { parseTime } from '../../../../lib/time/clock.ts'
import { proxyService } from '../../../../manager/http/proxy-service.ts'
import { routeTable } from '../../../../manager/http/route-table.ts'
import { wholeView } from '../../../../manager/rbac/scoped-view.ts'
import type { StoreView } from '../../../../manager/store/types.ts'
import { mayRun } from '../../../../manager/tasks/slots.ts'
import type { StateAccess, StreamAccess } from '../../cluster-access.ts'
import { parseUnixTime } from '../../engine/events-route.ts'
import { type Call, flagParameter, parameter, writeChunk } from '../../http/call.ts'
import type { ManagerState } from '../../node-state.ts'
import type { ServerContext } from '../../server-context.ts'
import { followService } from './logs-route.ts'
import { mergeLogs, type TimedLine } from './merge-logs.ts'
import { hasLogs } from './replica-logs.ts'
import { LEAD_LOST, type LogOutput, whileLeading } from './while-leading.ts'

type Reader = LogOutput & Pick<Call, 'rights'>

/** Options for merging the logs. The timeout is long, because a worker may search all its files before it sends the first line. */
const PACE = { timeoutMs: 30_000, openingMax: 16, liveFromUs: Infinity } as const
const MAX_LINE = 1024 * 1024

export async function streamAccessLog(
  server: ServerContext<StateAccess & StreamAccess>,
  call: Call,
  state: ManagerState,
): Promise<void> {
  const view = wholeView(state.view)
  const query = orElse(
    () => queryOf(call, state.view),
    (message) => {
      throw refusal(message)
    },
  )
  const proxy = proxyService(view)
  if (!proxy)
    throw new CodedError('NO_SUCH_OBJECT', 'no proxy runs, so there is no access log: see "swarmctl route ls"')
  if (!proxySettings(view.cluster()?.spec).logsAccess)
    throw refusal(`the proxies keep no access log: the cluster has the label ${PROXY.logsAccess.label}=off`)
  call.response.writeHead(200, { 'Content-Type': 'application/x-ndjson' }).flushHeaders()
  const send = (output: LogOutput) => relayRequests(server, { ...output, rights: call.rights }, state, proxy.id, query)
  if (!query.follow) await send({ response: call.response, signal: call.signal })
  else if (!(await whileLeading(server, call, send))) await writeChunk(call, encoded({ Problem: LEAD_LOST }))
  call.response.end()
}

async function relayRequests(
  server: ServerContext<StreamAccess>,
  call: Reader,
  state: ManagerState,
  proxyId: string,
  query: AccessQuery,
): Promise<void> {
  const view = wholeView(state.view)
  // Workers do not know which services a restricted caller may see. So unless the query names a service, they send all lines, and this
  // manager filters them and applies `tail`.
  const isFilteredHere = call.rights.stacks !== undefined && query.service === '' && query.tail !== 0
  const asked = isFilteredHere ? { ...query, tail: undefined } : query
  const logs = new Map<string, ProxyLog>()
  const logOf = (task: Task): ProxyLog => {
    const log = logs.get(task.id) ?? new ProxyLog(server, call, state.view, task, asked)
    logs.set(task.id, log)
    return log
  }
  const tasks = view.tasksOfService(proxyId).filter(hasLogs)
  const past = mergeLogs(
    tasks.map((task) => () => logOf(task).untilEmptyLine()),
    { clock: server.clock, ...PACE },
  )
  if (query.tail === undefined) for await (const chunk of past) await writeChunk(call, chunk)
  else await writeChunk(call, await lastLines(past, query.tail))

  const relay = async (some: readonly Task[]): Promise<void> => {
    await Promise.all(some.map((task) => logOf(task).passOnRest()))
  }
  await (query.follow ? followService(call, { ...state, view }, proxyId, tasks, relay) : relay(tasks))
}

/** @throws {ValueError} */
function queryOf(call: Call, view: StoreView): AccessQuery {
  const [of = '', status = '', tail = ''] = ['of', 'status', 'tail'].map((name) => parameter(call, name))
  const service = view.byName('service', of)?.httpRole === 'backend' ? of : ''
  const host = of === '' || service ? '' : hostOf(of)
  // A host without a route is accepted, because the log has requests for such hosts too. But a name without a dot is refused, because it is
  // more likely a mistyped service name.
  if (host && !host.includes('.') && !isRouted(view, host))
    throw new CodedError('NO_SUCH_OBJECT', `no route has the host or service ${host}`)
  return {
    host,
    service,
    statuses: status === '' ? [] : statusRangesOf(status),
    sinceMs: parseUnixTime(parameter(call, 'since'), 'since') ?? 0,
    tail: tail === '' || tail === 'all' ? undefined : numberOf('tail', tail, 0, MAX_TAIL),
    follow: flagParameter(call, 'follow'),
  }
}

function isRouted(view: StoreView, host: string): boolean {
  const entries = routeTable(wholeView(view)).get(host)?.entries ?? []
  return entries.some(({ service }) => view.get('service', service.id))
}

async function lastLines(chunks: AsyncIterable<Buffer>, count: number): Promise<string> {
  let last: readonly string[] = []
  for await (const chunk of chunks) last = [...last, ...chunk.toString().split(/(?<=\n)/)].slice(-count)
  return last.join('')
}

/** The access log stream of one proxy task. */
class ProxyLog {
  readonly #call: Reader
  readonly #view: StoreView
  readonly #task: Task
  readonly #node: string
  readonly #chunks: AsyncIterator<Uint8Array>
  readonly #decoder = new StringDecoder()
  #text = ''
  #isOver = false
  #problem: string | undefined

  constructor({ cluster }: ServerContext<StreamAccess>, call: Reader, view: StoreView, task: Task, query: AccessQuery) {
    this.#call = call
    this.#view = view
    this.#task = task
    this.#node = view.get('node', task.nodeId)?.description.Hostname ?? task.nodeId
    this.#chunks = (async function* () {
      yield* cluster.accessLog(task, query, call.signal)
    })()
  }

  async *untilEmptyLine(): AsyncIterable<readonly TimedLine[]> {
    try {
      while (!this.#isOver) {
        const lines = this.#text.split('\n')
        const empty = lines.indexOf('')
        const count = empty < 0 ? lines.length - 1 : empty
        const isAtEmptyLine = count < lines.length - 1
        this.#text = lines.slice(isAtEmptyLine ? count + 1 : count).join('\n')
        const shown = lines.slice(0, count).flatMap((line) => this.#timed(line) ?? [])
        if (shown.length > 0) yield shown
        if (isAtEmptyLine) return
        await this.#receive()
      }
    } catch (error) {
      this.#isOver = true
      await this.#chunks.return?.()
      // An unreachable node is reported only if its proxy may still run, because ended tasks stay in the task history for long.
      if (mayRun(this.#task) || errorCode(error) !== 'NODE_UNREACHABLE') this.#problem = errorMessage(error)
    }
  }

  async passOnRest(): Promise<void> {
    while (!this.#isOver)
      for await (const lines of this.untilEmptyLine())
        await writeChunk(this.#call, Buffer.concat(lines.map(({ bytes }) => bytes)))
    if (this.#problem)
      await writeChunk(
        this.#call,
        encoded({ Problem: `the requests of node ${this.#node} are missing: ${this.#problem}` }),
      )
  }

  async #receive(): Promise<void> {
    if (this.#text.length > MAX_LINE) throw new Error('the node sent a malformed log stream')
    const next = await this.#chunks.next()
    if (next.done) this.#isOver = true
    else this.#text += this.#decoder.write(Buffer.from(next.value))
  }

  /** Converts a line of the access log for the merge; undefined if the line is about a service that the caller may not see. */
  #timed(line: string): TimedLine | undefined {
    const entry = JSON.parse(line) as AccessEntry
    if (this.#call.rights.stacks && !this.#view.byName('service', entry.Service)) return undefined
    return { timeUs: parseTime(entry.Time) * 1e3, bytes: encoded({ ...entry, Node: this.#node }) }
  }
}

function encoded(line: AccessLogLine): Buffer {
  return Buffer.from(`${JSON.stringify(line)}\n`)
}
