// Runs one command line: finds the command, parses its flags, runs it and returns the exit code.

import { LOCAL_DOCKER } from '../api/rbac/local-docker.ts'
import { errorCode } from '../lib/errors.ts'
import { compareVersions } from '../lib/text/compare-versions.ts'
import { shellText } from '../lib/text/shell-text.ts'
import { shortMessage } from '../lib/text/short-message.ts'
import { suggestionList, suggestions } from '../lib/text/suggest.ts'
import { type Clock, SystemClock } from '../lib/time/clock.ts'
import { VERSION } from '../lib/version.ts'
import type { Command, Context } from './command.ts'
import { type Address, DOCKER_SOCKET, resolveAddress, SWARMD_SOCKET } from './docker/address.ts'
import { ApiClient, DaemonError } from './docker/client.ts'
import { configDirectory, type DockerConfig, readDockerConfig } from './docker/docker-config.ts'
import { commandHelp, groupHelp, manual, rootHelp, usageLine } from './help.ts'
import { CliError } from './line/cli-error.ts'
import { clusterWords } from './line/cluster-words.ts'
import { type Environment, Flags, globalFlags } from './line/flags.ts'
import { Interruption } from './line/interruption.ts'
import { FlagError, type Parsed, parse } from './line/parse.ts'
import { PROGRAM } from './line/program.ts'
import { type Invocation, pasteable, pasteableStream } from './pasteable.ts'
import { findCommand, groups, topCommands } from './registry.ts'

export interface Streams {
  readonly stdin: Context['stdin']
  readonly stdout: Context['stdout']
  readonly stderr: Context['stderr']
  /** see `Context.endWithReader`; set only if the output is a stream that its reader can close */
  readonly endWithReader?: Context['endWithReader']
  /** makes a terminal that is gone count as a closed pipe; see `Context.outliveSession` */
  readonly outliveTerminal?: () => void
  /** default: the machine's clock */
  readonly clock?: Clock
}

/** Is filled when the command begins. Earlier errors quote the command line, and must not be made pasteable. */
interface Begun {
  given?: Invocation
}

/** Docker's exit code for a wrong flag. */
const BAD_FLAG = 125

/**
 * The message for a stream that was cut off. It names both causes, because a manager also closes the streams of a user who loses a right.
 */
const STREAM_CUT = 'the connection to the daemon was lost, or your rights have changed'

/** Runs one command line and prints its errors. Throws only for a mistake in this program. */
export async function run(words: readonly string[], environment: Environment, streams: Streams): Promise<number> {
  const interruption = new Interruption(streams.clock ?? new SystemClock())
  const begun: Begun = {}
  try {
    await execute(words, environment, streams, interruption, begun)
    return interruption.exitCode(0)
  } catch (thrown) {
    const error = errorCode(thrown) === 'ECONNRESET' ? new CliError(STREAM_CUT) : thrown
    if (!(error instanceof CliError)) throw error
    if (error.message !== '') streams.stderr.write(`${errorText(error, begun)}\n`)
    return interruption.exitCode(error.exitCode)
  } finally {
    interruption.close()
  }
}

function errorText(error: CliError, { given }: Begun): string {
  const text = shortMessage(error.message)
  if (!given) return text
  // A daemon that refuses speaks of its own membership, but `cluster` also asks the daemons of other machines.
  const meansOwnDaemon = error instanceof DaemonError && given.name !== 'cluster'
  return pasteable(text, { ...given, meansOwnDaemon })
}

async function execute(
  words: readonly string[],
  environment: Environment,
  streams: Streams,
  interruption: Interruption,
  begun: Begun,
): Promise<void> {
  const globals = withUsage(
    () => parse(words, globalFlags, environment, { stopAtOperand: true }),
    PROGRAM,
    `${PROGRAM} [OPTIONS] COMMAND [ARG...]`,
  )
  const [first, ...rest] = globals.operands
  if (globals.helpWanted) return void streams.stdout.write(rootHelp())
  if (globals.flags.on('version')) return void streams.stdout.write(`${PROGRAM} version ${VERSION}\n`)
  if (first === undefined) return void streams.stderr.write(rootHelp())
  if (first === 'help') return await help(rest, globals.flags, streams)
  // Accepted and ignored, because the scripts of released packages call `__cache`.
  if (first === '__cache') return
  if (first === '__manual') return void streams.stdout.write(await manual())
  if (first === '__complete') {
    const { complete } = await import('./complete.ts')
    const contextOf = (flags: Flags) =>
      makeContext(PROGRAM, { globals: flags, name: first, flags }, environment, streams, interruption)
    return void streams.stdout.write(await complete(rest, contextOf))
  }
  const found = await find(first, rest, globals.flags)
  if (found.kind === 'group') return void streams[found.helpWanted ? 'stdout' : 'stderr'].write(found.help)
  const { command, path, commandWords } = found
  const commandPath = [PROGRAM, ...path].join(' ')
  const { flags, operands, helpWanted } = withUsage(
    () => parse(commandWords, command.flags, environment, { stopAtOperand: command.stopAtOperand ?? false }),
    commandPath,
    usageLine(commandPath, command),
  )
  if (helpWanted) return void streams.stdout.write(commandHelp(commandPath, command))
  checkOperands(operands, command, commandPath)
  if (command.helpWithoutFlags && flags.names().length === 0) {
    return void streams.stdout.write(commandHelp(commandPath, command))
  }
  const given = { globals: globals.flags, name: first, flags }
  const context = makeContext(commandPath, given, environment, streams, interruption)
  begun.given = given
  await checkVersions(command, flags, context)
  await command.run(context, flags, operands)
}

type Found =
  /** A group without a command. Its help is printed to stdout if the user asked for help, otherwise to stderr. */
  | { readonly kind: 'group'; readonly help: string; readonly helpWanted: boolean }
  | {
      readonly kind: 'command'
      readonly command: Command
      readonly path: readonly string[]
      readonly commandWords: readonly string[]
    }

/**
 * Finds the command or group that the words name.
 * @param ofGroup the flags between the names of a group and its command
 * @throws {CliError} if there is no such command; the message suggests similar names
 */
async function find(
  first: string,
  rest: readonly string[],
  globals: Flags,
  ofGroup = new Flags(new Map()),
): Promise<Found> {
  const words = [first, ...rest]
  const found = await findCommand(words)
  if (found.kind === 'command') return { ...found, commandWords: words.slice(found.path.length) }
  if (found.kind === 'nothing') {
    const hint = engineHint(first, rest, globals) ?? (await commandHint(first))
    throw new CliError(
      `${PROGRAM}: unknown command: ${PROGRAM} ${first}${hint}\n\nRun '${PROGRAM} --help' for more information`,
    )
  }
  const { group, commands } = found
  const [second] = rest
  const groupPath = `${PROGRAM} ${group.name}`
  const own = (await group.loadFlags?.()) ?? []
  if (second === undefined) return { kind: 'group', help: groupHelp(group, commands, own), helpWanted: false }
  if (second.startsWith('-')) {
    const { flags, operands, helpWanted } = withUsage(
      () => parse(rest, own, {}, { stopAtOperand: true }),
      groupPath,
      `${groupPath} COMMAND`,
    )
    const [name, ...others] = operands
    if (helpWanted || name === undefined) return { kind: 'group', help: groupHelp(group, commands, own), helpWanted }
    const passed = flags.names().flatMap((flag) => flags.list(flag).map((value) => `--${flag}=${value}`))
    if (passed.length > 0) return await find(first, [name, ...passed, ...others], globals, flags)
  }
  const advice = Object.entries((await group.loadAdvice?.()) ?? {}).find(([name]) => name === second)?.[1]
  const given = { globals, name: first, flags: ofGroup }
  if (advice) throw new CliError(`${groupPath} has no command ${second}: ${pasteable(advice, given)}`)
  const hint = engineHint(first, rest, globals) ?? commandsNear(second, commands)
  throw new CliError(
    `${PROGRAM}: unknown command: ${groupPath} ${second}${hint}\n\nUsage:  ${groupPath}\n\nRun '${groupPath} --help' for more information`,
  )
}

async function help(words: readonly string[], globals: Flags, streams: Streams): Promise<void> {
  const [first, ...rest] = words
  if (first === undefined) return void streams.stdout.write(rootHelp())
  const found = await find(first, rest, globals)
  streams.stdout.write(
    found.kind === 'group' ? found.help : commandHelp([PROGRAM, ...found.path].join(' '), found.command),
  )
}

/**
 * Commands of the docker CLI that concern a single Docker Engine. If a user types one that swarmctl lacks, the error
 * shows how to run it with `docker`.
 */
const ENGINE_COMMANDS = new Set(
  'attach build builder buildx commit container context cp diff events export history images import inspect kill load login logout manifest pause plugin port pull push rename restart rmi save search start stats stop system tag top trust unpause volume wait'.split(
    ' ',
  ),
)
/** Those ENGINE_COMMANDS that take the name of a container, which may run on any node. */
const CONTAINER_COMMANDS = new Set(
  'attach container cp diff export inspect kill pause port restart stats stop top wait'.split(' '),
)

function engineHint(first: string, rest: readonly string[], globals: Flags): string | undefined {
  if (!ENGINE_COMMANDS.has(first)) return undefined
  if (first === 'context')
    return `\n\nContexts of this machine are docker's:\n\t${['docker', first, ...rest].join(' ')}`
  if (first === 'login' || first === 'logout') {
    return `\n\n${PROGRAM} uses the logins of docker, or DOCKER_AUTH_CONFIG. This needs no daemon:\n\t${[LOCAL_DOCKER, first, ...rest].join(' ')}`
  }
  const local = globals.changed('host', 'context') ? [] : ['-H', `unix://${SWARMD_SOCKET}`]
  const line = shellText(['docker', ...local, ...clusterWords(globals), first, ...rest])
  const cluster = SWARMD_SOCKET.replace(/[^/]+$/, 'cluster.sock')
  const everywhere = CONTAINER_COMMANDS.has(first) ? `\nFor containers on all nodes, use unix://${cluster}.` : ''
  return `\n\nThis is a command of the Docker Engine. Run it through swarmd:\n\t${line}${everywhere}`
}

/**
 * Suggests commands and groups with a similar name. If there are none, suggests commands of groups with exactly this
 * name, such as `stack deploy` for `deploy`.
 */
async function commandHint(word: string): Promise<string> {
  const near = commandsNear(word, [...groups, ...topCommands])
  if (near !== '') return near
  const loaded = await Promise.all(groups.map(async (group) => ({ group, commands: await group.load() })))
  return suggestionList(
    loaded.flatMap(({ group, commands }) =>
      commands.filter(({ name }) => name === word).map(({ name }) => `${group.name} ${name}`),
    ),
  )
}

function commandsNear(word: string, known: readonly { readonly name: string }[]): string {
  const names = known.map(({ name }) => name)
  return suggestionList(suggestions(word, names))
}

/** Adds the usage line of the command to the error for a wrong flag. */
function withUsage(parser: () => Parsed, path: string, usage: string): Parsed {
  try {
    return parser()
  } catch (error) {
    if (!(error instanceof FlagError)) throw error
    throw new CliError(`${error.message}\n\nUsage:  ${usage}\n\nRun '${path} --help' for more information`, BAD_FLAG)
  }
}

function checkOperands(operands: readonly string[], command: Command, path: string): void {
  const { min, max } = command.operands
  if (operands.length >= min && (max === undefined || operands.length <= max)) return
  const plural = (count: number) => (count === 1 ? 'argument' : 'arguments')
  const needs =
    max === 0
      ? 'accepts no arguments'
      : max === undefined
        ? `requires at least ${min} ${plural(min)}`
        : min === max
          ? `requires ${min} ${plural(min)}`
          : min === 0
            ? `requires at most ${max} ${plural(max)}`
            : `requires at least ${min} and at most ${max} ${plural(max)}`
  const verb = max === undefined ? 'See' : 'Run'
  throw new CliError(
    `${PROGRAM}: '${path}' ${needs}\n\nUsage:  ${usageLine(path, command)}\n\n${verb} '${path} --help' for more information`,
  )
}

/** @throws {CliError} if a given flag needs a newer API than the daemon has */
async function checkVersions(command: Command, flags: Flags, context: Context): Promise<void> {
  const dated = command.flags.filter(({ name, since }) => since !== undefined && flags.changed(name))
  if (dated.length === 0) return
  const client = await context.client()
  const version = await client.version()
  const refused = dated.filter(({ since }) => compareVersions(version, since!) < 0)
  if (refused.length === 0) return
  throw new CliError(
    refused
      .map(
        ({ name, since }) =>
          `"--${name}" requires API version ${since}, but the Docker daemon API version is ${version}`,
      )
      .join('\n'),
  )
}

function makeContext(
  commandPath: string,
  given: Invocation,
  environment: Environment,
  streams: Streams,
  interruption: Interruption,
): Context {
  const { globals } = given
  const stderr = pasteableStream(streams.stderr, given)
  const warn = (text: string): void => void stderr.write(`${text}\n`)
  const config: DockerConfig = readDockerConfig(configDirectory(environment, globals.maybe('config')), warn)
  const address = resolveAddress(globals, environment, config)
  const as = globals.maybe('as')
  let client: ReturnType<Context['client']> | undefined
  let engine: ReturnType<Context['engine']> | undefined
  const connect = async (to: Address) => {
    // The timers of `clock` are for time limits, and do not keep the process alive. The timers of `waitClock` do.
    const clock = streams.clock ?? new SystemClock({ unref: true })
    const waitClock = streams.clock ?? new SystemClock()
    return new ApiClient(to, { apiVersion: environment.DOCKER_API_VERSION, as, note: warn, clock, waitClock })
  }
  return {
    // a getter, because Node opens standard input on the first access, which takes 5 ms
    get stdin() {
      return streams.stdin
    },
    stdout: streams.stdout,
    stderr,
    pasteable: (text) => pasteable(text, given),
    environment,
    config,
    globals,
    commandPath,
    contextName: address.contextName,
    clock: streams.clock ?? new SystemClock(),
    interrupted: () => interruption.signal(),
    endWithReader: (exitCode) => streams.endWithReader?.(exitCode),
    outliveSession: () => {
      interruption.outliveSession()
      streams.outliveTerminal?.()
    },
    client: () => {
      client ??= connect(address)
      return client
    },
    dial: async () => {
      if (as !== undefined)
        throw new CliError(`--as does not work with "${commandPath}", which passes requests on unread`)
      return (await import('./docker/dial.ts')).dial(address, streams.clock ?? new SystemClock())
    },
    engine: () => {
      engine ??= connect(resolveAddress(globals, environment, config, DOCKER_SOCKET))
      return engine
    },
  }
}
