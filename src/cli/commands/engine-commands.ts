// Without a leader, `logs` and `exec` fail even for a container of the node that is asked. Its Docker Engine still answers, so the errors
// of these commands, and `status`, print the docker commands for that node's containers.

import type { NodeStatusJson, NodeTaskJson } from '../../api/observe/own-restarts.ts'
import type { WhoamiJson } from '../../api/rbac/user-json.ts'
import type { InfoJson } from '../../api/responses/docker-json.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { compareNatural } from '../../lib/go-text/natural-order.ts'
import { printable } from '../../lib/text/escape-units.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import { tryWithin } from '../../lib/time/time-limit.ts'
import type { Context } from '../command.ts'
import { CLUSTER_SOCKET, resolveAddress, SWARMD_SOCKET } from '../docker/address.ts'
import { type ApiClient, DaemonError } from '../docker/client.ts'
import { CliError } from '../line/cli-error.ts'
import type { Flags } from '../line/flags.ts'

/** The container of a task that the node was to run. */
export interface OwnContainer {
  readonly name: string
  readonly id: string
  readonly task: NodeTaskJson
  readonly service: string
  readonly stack: string
  readonly isRunning: boolean
}

/** What the user has asked for, in the engine's terms. */
export interface EngineRequest {
  readonly isMeant: (container: OwnContainer) => boolean
  /** the words after `docker`; undefined if the command cannot work for this container */
  readonly wordsFor: (container: OwnContainer) => readonly string[] | undefined
}

interface ListedContainer {
  readonly Id: string
  readonly Names?: readonly string[]
  readonly State?: string
  readonly Labels?: Readonly<Record<string, string>> | null
}

/** The time limit of a request that serves only advice. The node's engine may hang. */
const ADVICE_WITHIN_MS = 2_000

/** The HTTP status of the errors "no leader" and "not a manager". */
const UNAVAILABLE = 503
const COMMANDS_MAX = 10
const LIST = ['ps', '--all']

/** undefined if the node does not tell, or the caller is no admin. It is part of the report, so it has no time limit. */
export async function ownStatus(context: Context): Promise<NodeStatusJson | undefined> {
  const client = await context.client()
  if (!(await isAdmin(client))) return undefined
  return await client.json<NodeStatusJson>('GET', '/swarmd/node-status').catch(() => undefined)
}

/** Runs `work`. If the daemon refuses it and has no leader, the error also has the engine's commands for the same request. */
export async function orEngineCommands(
  context: Context,
  work: () => Promise<void>,
  request: () => EngineRequest | Promise<EngineRequest>,
): Promise<void> {
  try {
    await work()
  } catch (error) {
    if (!(error instanceof DaemonError) || error.status !== UNAVAILABLE) throw error
    const asked = await context.client()
    if (!(await tryWithin(context.clock, ADVICE_WITHIN_MS, (signal) => isAdmin(asked, signal)))) throw error
    const containers = await ownContainers(context, (client, signal) =>
      client.json<NodeStatusJson>('GET', '/swarmd/node-status', { signal }),
    )
    if (!containers) throw error
    const { isMeant, wordsFor } = await request()
    const meant = containers.filter(isMeant).map(wordsFor)
    const commands = meant.filter((words) => words !== undefined)
    const advice =
      commands.length > 0
        ? commandsText(context, 'This node has no leader, but its Docker Engine still answers', commands)
        : commandsText(
            context,
            `This node has no leader, and ${meant.length > 0 ? 'that container does not run' : 'it has no such container'}. Its Docker Engine lists its containers`,
            [LIST],
          )
    throw new CliError(`${error.message}\n\n${advice}`, error.exitCode)
  }
}

/** The end of `status` on a node without a leader, with one container as the example; empty on other nodes. */
export async function engineCommandsText(context: Context, own: NodeStatusJson | undefined): Promise<string> {
  if (own?.NoLeaderSince === undefined) return ''
  const containers = (await ownContainers(context, () => Promise.resolve(own))) ?? []
  const example = containers.find(({ isRunning }) => isRunning) ?? containers[0]
  if (!example) return ''
  const exec = example.isRunning ? [['exec', '-it', example.name, 'sh']] : []
  const commands = [LIST, ['logs', example.name], ...exec]
  return `\n${commandsText(context, 'Its Docker Engine still answers, for example', commands)}\n`
}

/** Whether the name is that of the container's service, slot or task, or of the container itself. */
export function isNamed(target: string): EngineRequest['isMeant'] {
  return ({ name, id, task, service }) =>
    [name, task.Name, service].includes(target) ||
    (target.length >= 4 && [id, task.ID].some((one) => one.startsWith(target)))
}

export function logsWords(flags: Flags): EngineRequest['wordsFor'] {
  const options = [...switches(flags, 'details', 'follow', 'timestamps'), ...values(flags, 'since', 'until', 'tail')]
  return ({ name }) => ['logs', ...options, name]
}

/** The command and the values of variables may hold passwords, and errors end up in logs. So the words have placeholders for them. */
export function execWords({ environment }: Context, flags: Flags): EngineRequest['wordsFor'] {
  const variables = flags.list('env').flatMap((pair) => {
    const [name = ''] = pair.split('=')
    // docker takes the value of a bare name from the environment too.
    const isBare = [name, `${name}=${environment[name]}`].includes(pair)
    return ['--env', isBare ? name : `${name}=VALUE`]
  })
  const options = [
    ...switches(flags, 'detach', 'interactive', 'tty', 'privileged'),
    ...values(flags, 'user', 'workdir'),
    ...variables,
  ]
  return ({ name, isRunning }) => (isRunning ? ['exec', ...options, name, 'COMMAND'] : undefined)
}

function switches(flags: Flags, ...names: readonly string[]): readonly string[] {
  return names.filter((name) => flags.on(name)).map((name) => `--${name}`)
}

function values(flags: Flags, ...names: readonly string[]): readonly string[] {
  return names.filter((name) => flags.text(name) !== '').map((name) => `--${name}=${flags.text(name)}`)
}

/** Only an admin may ask for the node's status. For anyone else, the audit log would show a refused request that they have not made. */
async function isAdmin(client: ApiClient, signal?: AbortSignal): Promise<boolean> {
  const who = await client.json<WhoamiJson>('GET', '/swarmd/whoami', signal && { signal }).catch(() => undefined)
  return who?.Role === 'admin'
}

/** The node's view of its cluster, for advice; undefined if it does not answer in time. */
export async function swarmInfo({ clock }: Context, client: ApiClient): Promise<InfoJson['Swarm']> {
  const info = await tryWithin(clock, ADVICE_WITHIN_MS, (signal) => client.json<InfoJson>('GET', '/info', { signal }))
  return info?.Swarm
}

/** undefined if the node has a leader, or if its engine does not answer in time. */
async function ownContainers(
  context: Context,
  status: (client: ApiClient, signal: AbortSignal) => Promise<NodeStatusJson>,
): Promise<readonly OwnContainer[] | undefined> {
  const client = await context.client()
  return await tryWithin(context.clock, ADVICE_WITHIN_MS, async (signal) => {
    // Both requests go out together, because a manager without a leader holds each request of a user for a second.
    const listing = client
      .json<readonly ListedContainer[]>('GET', '/containers/json', { query: { all: '1' }, signal })
      .catch(() => undefined)
    const own = await status(client, signal)
    const listed = own.NoLeaderSince === undefined ? undefined : await listing
    return listed && containersOf(own, listed)
  })
}

function containersOf(own: NodeStatusJson, listed: readonly ListedContainer[]): readonly OwnContainer[] {
  return own.Tasks.toSorted((a, b) => compareNatural(a.Name, b.Name)).flatMap((task) => {
    // The containers of a task's hooks have its labels, but longer names.
    const isOwn = (name: string): boolean => name.endsWith(`.${task.ID}`)
    const found = listed.find(({ Names }) => Names?.some(isOwn))
    if (!found) return []
    const name = found.Names?.find(isOwn)?.slice(1) ?? ''
    const service = found.Labels?.['com.docker.swarm.service.name'] ?? ''
    const stack = found.Labels?.[STACK_LABEL] ?? ''
    return { name, id: found.Id, task, service, stack, isRunning: found.State === 'running' }
  })
}

/**
 * swarmd passes these commands on to its engine. They name its socket, which this user can open, whereas a plain `docker` may be set to
 * another machine.
 */
function commandsText(context: Context, head: string, commands: readonly (readonly string[])[]): string {
  const { host } = resolveAddress(context.globals, context.environment, context.config)
  const isHere = host.startsWith('unix://')
  const socket = isHere && host !== `unix://${CLUSTER_SOCKET}` ? host : `unix://${SWARMD_SOCKET}`
  const shown = commands.length > COMMANDS_MAX ? [...commands.slice(0, COMMANDS_MAX - 1), LIST] : commands
  const lines = shown.map((words) => `  ${printable(shellText(['docker', '-H', socket, ...words]))}`)
  return [`${head}${isHere ? '' : ' (run this on the node)'}:`, ...lines].join('\n')
}
