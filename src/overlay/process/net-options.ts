// The command line of swarmd-net. swarmd or systemd starts this program; the only command that people need is `remove`.

import { CodedError } from '../../lib/errors.ts'
import { daemonFlags } from '../../lib/go-text/daemon-flags.ts'
import type { LogLevel } from '../../lib/log.ts'

export interface NetOptions {
  /** Directory of the saved state: the desired state, the engine's networks and the WireGuard keys. */
  readonly stateDirectory: string
  /** Directory of the control socket, through which swarmd sends its calls to this program. */
  readonly runDirectory: string
  /** Directory in which the Docker Engine looks for the sockets of its plugins. */
  readonly pluginDirectory: string
  readonly logLevel: LogLevel
  /** True: systemd keeps the sockets open and restarts this program. */
  readonly supervised: boolean
}

export type NetCommand =
  | { readonly kind: 'start'; readonly options: NetOptions }
  | { readonly kind: 'remove'; readonly options: NetOptions }
  | { readonly kind: 'help' }
  | { readonly kind: 'version' }
  /** The commands below are for processes that swarmd-net starts itself. */
  | { readonly kind: 'hold'; readonly options: NetOptions; readonly instance: number }
  | { readonly kind: 'serve'; readonly options: NetOptions; readonly instance: number }
  | { readonly kind: 'open'; readonly sockets: string }
  | { readonly kind: 'probe' }
  /** systemd starts this one (swarmd-docker.service). */
  | { readonly kind: 'forward'; readonly swarmd: string; readonly engine: string }

export const NET_HELP = `Usage: swarmd-net [COMMAND] [OPTIONS]

Runs this node's data plane: the Docker Engine's network driver "swarmctl", the name server of the containers, and the kernel's
links and rules for overlay networks, virtual addresses and published ports. swarmd controls it, and starts it, through
systemd if its unit is installed. It can be restarted at any time: the kernel forwards traffic without it.

Commands:
  start     Run (default)
  remove    Remove the data plane from this machine: network namespace, links, rules and state. Use it after swarmd was
            uninstalled; containers of the cluster lose their networks.

Options:
      --state-dir string    Directory of the saved state (default "/var/lib/swarmd/net")
      --run-dir string      Directory of the control socket (default "/run/swarmd/net")
      --plugin-dir string   Where the engine looks for plugins (default "/run/docker/plugins")
      --log-level string    Lowest level that is logged: debug, info, warn, error, fatal (default "info")
      --supervised          systemd keeps the sockets and restarts this program
      --help                Print usage
      --version             Print version information and quit
`

const LOG_LEVELS: readonly LogLevel[] = ['debug', 'info', 'warn', 'error', 'fatal']

const TEXT = { type: 'string' } as const
const SWITCH = { type: 'boolean' } as const
const FLAGS = {
  'state-dir': TEXT,
  'run-dir': TEXT,
  'plugin-dir': TEXT,
  'log-level': TEXT,
  supervised: SWITCH,
  version: SWITCH,
}

/** @throws {CodedError} INVALID_FLAG with a message for the user */
export function parseNetCommand(argv: readonly string[]): NetCommand {
  const { values, operands, helpWanted } = daemonFlags(argv, FLAGS)
  const text = (name: keyof typeof FLAGS): string | undefined => values.get(name)?.[0]
  if (helpWanted) return { kind: 'help' }
  if (text('version') === 'true') return { kind: 'version' }
  const logLevel = LOG_LEVELS.find((level) => level === (text('log-level') ?? 'info'))
  if (!logLevel)
    throw invalid(`invalid value "${text('log-level')}" for flag --log-level: expected ${LOG_LEVELS.join(', ')}`)
  const options: NetOptions = {
    stateDirectory: text('state-dir') ?? '/var/lib/swarmd/net',
    runDirectory: text('run-dir') ?? '/run/swarmd/net',
    pluginDirectory: text('plugin-dir') ?? '/run/docker/plugins',
    logLevel,
    supervised: text('supervised') === 'true',
  }
  const [command = 'start', argument = '', ...more] = operands
  if (command === 'forward') return { kind: command, swarmd: argument, engine: more[0] ?? '' }
  if (more.length > 0) throw invalid(`unexpected argument "${more[0]}"`)
  switch (command) {
    case 'start':
    case 'remove':
      if (argument) throw invalid(`unexpected argument "${argument}"`)
      return { kind: command, options }
    case 'hold':
    case 'serve':
      return { kind: command, options, instance: Number(argument) }
    case 'probe':
      return { kind: 'probe' }
    case 'open':
      return { kind: 'open', sockets: argument }
    default:
      throw invalid(`unknown command "${command}"`)
  }
}

/** Command-line arguments that pass the instance number and all options on to another process of swarmd-net. */
export function optionArguments(options: NetOptions, instance: number): readonly string[] {
  return [
    String(instance),
    `--state-dir=${options.stateDirectory}`,
    `--run-dir=${options.runDirectory}`,
    `--plugin-dir=${options.pluginDirectory}`,
    `--log-level=${options.logLevel}`,
    ...(options.supervised ? ['--supervised'] : []),
  ]
}

function invalid(message: string): CodedError {
  return new CodedError('INVALID_FLAG', message)
}
