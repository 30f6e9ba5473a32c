// `swarmctl service logs` prints the log lines of all tasks of a service, each with its task and node.

import type { IncomingMessage } from 'node:http'
import { newestFirst } from '../../../api/convergence/slot-state.ts'
import { GREP_HEADER, KEPT_DETAILS, MISSING_HEADER } from '../../../api/logs/log-headers.ts'
import type { ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { standsForText } from '../../../api/services/external-host.ts'
import { errorCode } from '../../../lib/errors.ts'
import { cut } from '../../../lib/go-text/strconv.ts'
import { parseDuration } from '../../../lib/go-text/units.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import type { Context } from '../../command.ts'
import { type ApiClient, DaemonError, isDockerEngine, orUndefined } from '../../docker/client.ts'
import type { RequestOptions } from '../../docker/daemon-link.ts'
import { NameResolver } from '../../docker/names.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { frames, STDERR } from '../../output/frames.ts'

/**
 * Where to request the logs. `paths` are API paths, tried in order. If the store does not know the name that the user gave, there may be
 * two paths: one for a removed service, and one for a removed task.
 */
interface Target {
  /** says which outside host the service stands for */
  readonly outside?: string | undefined
  readonly paths: readonly string[]
  readonly tty: boolean
  readonly width: number
  /** the error message for the case that no node has kept logs under this name; set only if the store does not know the name */
  readonly unknown?: string
}

/**
 * The message for a log stream that broke off. A follower relays logs from the leader, and aborts them if the leader's stream ends early.
 */
const LOGS_CUT =
  'the connection to the daemon was lost, or your rights have changed, or the leader has changed: run the command again'

/** How `swarmctl compose logs` differs. */
export interface LogStyle {
  readonly prefixOf?: (slot: string, node: string) => string
  /** whether each replica has one log, that of its deployed version; a leader of 0.9.0 sends those of the tasks */
  readonly isByReplica?: true
  /** gets the standard error of the tasks */
  readonly stderr?: Context['stdout']
}

export async function logs(
  context: Context,
  flags: Flags,
  operands: readonly string[],
  style: LogStyle = {},
): Promise<void> {
  if (flags.on('ignore-case') && !flags.changed('grep')) throw new CliError('--ignore-case needs --grep')
  if (flags.on('earlier') && flags.on('no-kept')) throw new CliError('--earlier and --no-kept exclude each other')
  const client = await context.client()
  const target = await findTarget(client, operands[0]!)
  context.endWithReader(0)
  const { tty, width } = target
  if (target.outside && !style.prefixOf) context.stderr.write(`${target.outside}: only its earlier tasks have logs\n`)
  const raw = flags.on('raw')
  if (tty && !raw) throw new CliError('tty service logs only supported with --raw')
  if (target.unknown && flags.on('no-kept')) throw new CliError(target.unknown)
  const body = await openLogs(client, target, {
    query: {
      stdout: '1',
      stderr: '1',
      since: sinceSeconds(flags.text('since'), context.clock.wallMs()),
      until: sinceSeconds(flags.text('until'), context.clock.wallMs(), 'until'),
      grep: flags.text('grep') || undefined,
      ignorecase: flags.on('ignore-case') ? '1' : undefined,
      kept: flags.on('no-kept') ? undefined : '1',
      earlier: flags.on('earlier') ? '1' : undefined,
      replicas: style.isByReplica ? '1' : undefined,
      timestamps: flags.on('timestamps') ? '1' : undefined,
      follow: flags.on('follow') ? '1' : undefined,
      tail: flags.maybe('tail') ?? 'all',
      // The daemon sends the task and node of a line only as details. Without --raw, swarmctl prints both before each
      // line, so it needs the details.
      details: flags.on('details') || !raw ? '1' : undefined,
    },
    ...(flags.on('follow') ? { signal: context.interrupted(), lasts: 'endless' } : {}),
  })
  requireHonoured(body, flags)
  warnOfMissing(context, body)
  try {
    if (tty) {
      for await (const chunk of body) context.stdout.write(chunk as Buffer)
      return
    }
    const format = raw ? undefined : new LineFormat(client, flags, width, style.prefixOf)
    for await (const { stream, line } of frames(body)) {
      const out = stream === STDERR ? (style.stderr ?? context.stderr) : context.stdout
      out.write(format ? await format.apply(line) : line)
    }
  } catch (error) {
    if (flags.on('follow') && context.interrupted().aborted) return
    throw errorCode(error) === 'ECONNRESET' ? new CliError(LOGS_CUT) : error
  }
}

/** A Docker Engine would ignore --grep and --until, and send all lines. A proxy may replace its header `Server`. */
function requireHonoured(body: IncomingMessage, flags: Flags): void {
  const ignoresGrep = flags.text('grep') !== '' && body.headers[GREP_HEADER] === undefined
  const ignoresUntil = flags.text('until') !== '' && isDockerEngine(String(body.headers.server))
  if (!ignoresGrep && !ignoresUntil) return
  body.destroy()
  throw new CliError(`a Docker Engine does not know --${ignoresGrep ? 'grep' : 'until'} for the logs of services`)
}

export function warnOfMissing({ stderr }: Context, { headers }: IncomingMessage): void {
  const missing = headers[MISSING_HEADER]
  if (missing) stderr.write(`warning: kept logs are missing from ${decodeURIComponent(String(missing))}\n`)
}

async function openLogs(
  client: ApiClient,
  { paths, unknown }: Target,
  options: RequestOptions,
): Promise<IncomingMessage> {
  let missing = ''
  for (const path of paths) {
    try {
      return await client.stream('GET', path, options)
    } catch (error) {
      if (unknown === undefined || !(error instanceof DaemonError) || error.status !== 404) throw error
      missing = /; kept logs are missing .*/.exec(error.message)?.[0] ?? ''
    }
  }
  throw new CliError(`${unknown}${missing}`)
}

async function findTarget(client: ApiClient, target: string): Promise<Target> {
  const id = encodeURIComponent(target)
  const [ofService, ofTask] = [`/services/${id}/logs`, `/tasks/${id}/logs`]
  const service = await orUndefined(client.json<ServiceJson>('GET', `/services/${id}`))
  if (service) {
    const width = String(service.Spec.Mode?.Replicated?.Replicas ?? 0).length
    return {
      paths: [ofService],
      tty: service.Spec.TaskTemplate?.ContainerSpec?.TTY ?? false,
      width,
      outside: service.External && standsForText(service.Spec),
    }
  }
  const task = (await orUndefined(client.json<TaskJson>('GET', `/tasks/${id}`))) ?? (await taskOfSlot(client, target))
  if (typeof task === 'object') {
    const width = String(task.Slot ?? 0).length
    return { paths: [`/tasks/${task.ID}/logs`], tty: task.Spec?.ContainerSpec?.TTY ?? false, width }
  }
  const unknown = task
    ? `service ${task} has no task ${target}: \`${PROGRAM} service ps ${task}\` lists them`
    : `no such task or service: ${target}`
  return { paths: target.includes('.') ? [ofTask] : [ofService, ofTask], tty: false, width: 1, unknown }
}

/**
 * Finds a task by its service and slot ("web.2"), optionally followed by the beginning of the task's id ("web.2.k3f").
 * @returns the task; the service's name if the service has no such task; undefined if `target` has neither form, or there is no such
 *   service
 */
async function taskOfSlot(client: ApiClient, target: string): Promise<TaskJson | string | undefined> {
  const [, name, slot, id = ''] = /^(.+?)\.(\d+)(?:\.([a-z0-9]+))?$/.exec(target) ?? []
  if (name === undefined) return undefined
  const service = await orUndefined(client.json<ServiceJson>('GET', `/services/${encodeURIComponent(name)}`))
  if (!service) return undefined
  const tasks = await client.json<TaskJson[]>('GET', '/tasks', { filters: { service: { [service.ID]: true } } })
  return latestOfSlot(tasks, Number(slot), id) ?? name
}

/** The slot's running task, or else its newest task. Only tasks whose id begins with `id` are considered. */
export function latestOfSlot(tasks: readonly TaskJson[], slot: number, id = ''): TaskJson | undefined {
  const own = tasks.filter(({ Slot = 0, ID }) => Slot === slot && ID.startsWith(id)).toSorted(newestFirst)
  // Tasks that are still wanted come first, because a task on a lost node keeps the state `running` after it has been replaced.
  const running = own.filter(({ Status }) => Status.State === 'running')
  const isWanted = ({ DesiredState }: TaskJson): boolean => DesiredState === 'running' || DesiredState === 'complete'
  return running.find(isWanted) ?? own.find(isWanted) ?? running[0] ?? own[0]
}

/** Converts a time or an age ("42m") to Unix time: "1700000000.123". Unix time stays unchanged. @throws {CliError} */
export function sinceSeconds(text: string, nowMs: number, flag = 'since'): string | undefined {
  if (text === '') return undefined
  if (/^\d+(\.\d+)?$/.test(text)) return text
  try {
    return ((nowMs * 1e6 - parseDuration(text)) / 1e9).toFixed(9)
  } catch {
    // not a duration, so it must be a time
  }
  const local = /^\d{4}-\d\d-\d\d$/.test(text) ? `${text}T00:00:00` : text
  const ms = parseTime(local)
  if (Number.isNaN(ms))
    throw new CliError(`invalid value for "${flag}": failed to parse value as time or duration: "${text}"`)
  return (ms / 1000).toFixed(9)
}

interface LineSource {
  readonly node: string
  readonly service: string
  readonly task: string
  /** the service's name as the kept log records it; set only for a task that is no longer in the store */
  readonly keptName: string | undefined
  readonly keptSlot: string | undefined
}

export class LineFormat {
  readonly #client: ApiClient
  readonly #flags: Flags
  readonly #width: number
  readonly #names: NameResolver
  readonly #prefixes = new Map<string, Promise<string>>()

  readonly #prefixOf: LogStyle['prefixOf']

  constructor(client: ApiClient, flags: Flags, width: number, prefixOf?: LogStyle['prefixOf']) {
    this.#prefixOf = prefixOf
    this.#client = client
    this.#flags = flags
    this.#width = width
    this.#names = new NameResolver(client, !flags.on('no-resolve'))
  }

  /**
   * Converts "[time] details message" from the daemon to "[time] service.slot.task@node | [details] message". Parts in
   * brackets are optional.
   */
  async apply(line: Buffer): Promise<Buffer> {
    const [time, afterTime] = this.#flags.on('timestamps') ? splitAt(line) : [undefined, line]
    const [detailsText, message] = splitAt(afterTime)
    const details = parseDetails(detailsText)
    const take = (key: string, what: string) => {
      const value = details.get(key)
      if (value === undefined) throw new CliError(`missing ${what} id in details: ${detailsText}`)
      details.delete(key)
      return value
    }
    const node = take('com.docker.swarm.node.id', 'node')
    const service = take('com.docker.swarm.service.id', 'service')
    const task = take('com.docker.swarm.task.id', 'task')
    const [keptName, keptSlot] = [details.get(KEPT_DETAILS.serviceName), details.get(KEPT_DETAILS.slot)]
    for (const key of Object.values(KEPT_DETAILS)) details.delete(key)
    const rest = [...details]
      .map(([key, value]) => `${key}=${value}`)
      .sort()
      .join(',')
    const parts = [
      time === undefined ? '' : `${time} `,
      await this.#prefix({ node, service, task, keptName, keptSlot }),
    ]
    const head = [...(this.#prefixOf ? parts.toReversed() : parts), this.#flags.on('details') ? `${rest} ` : ''].join(
      '',
    )
    return Buffer.concat([Buffer.from(head), message])
  }

  #prefix(source: LineSource): Promise<string> {
    const key = `${source.node} ${source.service} ${source.task}`
    let known = this.#prefixes.get(key)
    if (!known) {
      known = this.#makePrefix(source)
      this.#prefixes.set(key, known)
    }
    return known
  }

  async #makePrefix({ node, service, task, keptName, keptSlot }: LineSource): Promise<string> {
    const [nodeName, serviceName, slot] = await Promise.all([
      this.#names.node(node),
      keptName !== undefined && !this.#flags.on('no-resolve') ? keptName : this.#names.service(service),
      keptSlot ?? this.#slotOf(task),
    ])
    if (this.#prefixOf) return this.#prefixOf(slot, nodeName)
    const id = this.#flags.on('no-trunc') ? task : task.slice(0, 12)
    const suffix = this.#flags.on('no-task-ids') ? '' : `.${id}`
    return `${serviceName}.${slot}${suffix}@${nodeName}${' '.repeat(Math.max(0, this.#width - slot.length))}    | `
  }

  /** The task's slot, or '?' if the task is gone: in a crash loop, a task may be deleted from the store before its lines arrive. */
  async #slotOf(taskId: string): Promise<string> {
    const task = await orUndefined(this.#client.json<TaskJson>('GET', `/tasks/${taskId}`))
    return task ? String(task.Slot ?? 0) : '?'
  }
}

function splitAt(line: Buffer): [string, Buffer] {
  const at = line.indexOf(0x20)
  if (at < 0) throw new CliError(`invalid context in log message: ${line.toString()}`)
  return [line.subarray(0, at).toString(), line.subarray(at + 1)]
}

/** Reads "a=1,b=2"; keys and values are URL-encoded. */
function parseDetails(text: string): Map<string, string> {
  return new Map(
    text.split(',').map((pair) => {
      const { before, after } = cut(pair, '=')
      return [decodeURIComponent(before), decodeURIComponent(after)]
    }),
  )
}
