// swarmd's command line. Flags that dockerd has too keep dockerd's names; all are optional.

import { join } from 'node:path'
import yargs from 'yargs'
import type { GenericResource } from '../api/spec.ts'
import { CodedError } from '../lib/errors.ts'
import { daemonFlags } from '../lib/go-text/daemon-flags.ts'
import type { LogFormat, LogLevel } from '../lib/log.ts'
import { addressText, type ListenAddress, parseListenAddress } from './api/http/connections.ts'
import { parsePressure, parseReserve } from './disk/disk-flags.ts'
import type { PressureLimit } from './disk/disk-level.ts'
import type { EngineAddress } from './engine/engine.ts'
import { DOCKER_SOCKET } from './engine-behind.ts'
import { type ApiTls, apiTls } from './tls-flags.ts'

export interface DaemonOptions {
  readonly hosts: readonly ListenAddress[]
  /** whether and how the TCP addresses in `hosts` use TLS */
  readonly tls: ApiTls
  /** `unix:///path` of the local Docker Engine */
  readonly engine: string
  /** folder for durable state: identity, Raft log, the worker's assignments */
  readonly dataRoot: string
  /** folder for state that is not needed after a reboot: sockets, and the secrets of running tasks */
  readonly execRoot: string
  readonly pidfile: string
  readonly defaultAdvertiseAddress: string
  readonly logLevel: LogLevel
  readonly logFormat: LogFormat
  /** where metrics are served; undefined if they are not */
  readonly metricsAddress: { readonly host: string; readonly port: number } | undefined
  /** disk space that a manager reserves; 0: none */
  readonly diskReserveBytes: number
  /** the free space below which a node reports disk pressure; undefined: never */
  readonly diskPressure: PressureLimit | undefined
  readonly engineLabels: Readonly<Record<string, string>>
  readonly genericResources: readonly GenericResource[]
  /** name of the group that may use the unix socket, if the machine has such a group */
  readonly group: string
}

const DEFAULT_HOST = 'unix:///run/swarmd/swarmd.sock'
/** With TLS and without the flag --host, the API is also served at this address, as by dockerd. */
const DEFAULT_TLS_HOST = 'tcp://localhost:2376'
const DEFAULT_ENGINE = `unix://${DOCKER_SOCKET}`

const LOG_LEVELS = ['debug', 'info', 'warn', 'error', 'fatal'] as const

const LOG_FORMATS = ['json', 'text'] as const

const FLAGS = {
  host: {
    alias: 'H',
    type: 'string',
    array: true,
    nargs: 1,
    defaultDescription: DEFAULT_HOST,
    describe: 'Serve the API on this socket (repeatable)',
  },
  tls: { type: 'boolean', describe: 'Use TLS; implied by --tlsverify' },
  tlscacert: {
    type: 'string',
    describe: 'Trust certs signed only by this CA',
    defaultDescription: '~/.docker/ca.pem, or the CA of the cluster',
  },
  tlscert: {
    type: 'string',
    describe: 'Path to TLS certificate file',
    defaultDescription: '~/.docker/cert.pem, or one of the cluster',
  },
  tlskey: {
    type: 'string',
    describe: 'Path to TLS key file',
    defaultDescription: '~/.docker/key.pem, or one of the cluster',
  },
  tlsverify: { type: 'boolean', describe: 'Use TLS and verify the remote' },
  engine: { type: 'string', default: DEFAULT_ENGINE, describe: 'Socket of the local Docker Engine' },
  'data-root': { type: 'string', default: '/var/lib/swarmd', describe: 'Directory of durable state' },
  'exec-root': { type: 'string', default: '/run/swarmd', describe: 'Directory of runtime state' },
  pidfile: {
    alias: 'p',
    type: 'string',
    describe: 'Path of the file with the process id (default: swarmd.pid in exec-root)',
  },
  'swarm-default-advertise-addr': {
    type: 'string',
    default: '',
    describe: 'Default address or interface for the swarm’s advertised address',
  },
  'log-level': {
    alias: 'l',
    type: 'string',
    choices: LOG_LEVELS,
    default: 'info',
    describe: 'Minimum level of logged messages',
  },
  'log-format': {
    type: 'string',
    choices: LOG_FORMATS,
    default: 'json',
    describe: 'Log format',
  },
  'metrics-addr': {
    type: 'string',
    default: '',
    describe: 'Serve metrics, /healthz and /readyz on this address and port (default: off)',
  },
  'disk-reserve': {
    type: 'string',
    default: '64m',
    describe:
      'On a manager: disk space reserved for the cluster’s state; with less than that free beside it, new objects are refused (0: off)',
  },
  'disk-pressure': {
    type: 'string',
    default: '5%',
    describe: 'Free disk space below which the node gets no new tasks (N%, at most 5 GiB; a size; off)',
  },
  debug: { alias: 'D', type: 'boolean', default: false, describe: 'Log at level debug' },
  label: {
    type: 'string',
    array: true,
    nargs: 1,
    default: [] as string[],
    describe: 'Engine label of this node, key=value (repeatable)',
  },
  'node-generic-resource': {
    type: 'string',
    array: true,
    nargs: 1,
    default: [] as string[],
    describe: 'Generic resource that this node offers, such as gpu=2 (repeatable)',
  },
  group: {
    alias: 'G',
    type: 'string',
    default: 'docker',
    describe: 'Group with access to the unix socket, if it exists',
  },
} as const

function invalid(flag: string, value: string, expected: string): CodedError {
  return new CodedError('INVALID_FLAG', `invalid value "${value}" for flag --${flag}: ${expected}`)
}

function parseLabels(values: readonly string[]): Record<string, string> {
  const labels: Record<string, string> = {}
  for (const value of values) {
    const at = value.indexOf('=')
    if (at <= 0) throw invalid('label', value, 'expected key=value')
    labels[value.slice(0, at)] = value.slice(at + 1)
  }
  return labels
}

/** Parses --node-generic-resource: `gpu=3` is a quantity; `gpu=UUID1` is one named resource, and the flag is repeated for each resource. */
function parseGenericResources(values: readonly string[]): readonly GenericResource[] {
  return values
    .flatMap((value) => value.split(','))
    .map((value): GenericResource => {
      const [kind = '', amount = ''] = value.split('=')
      if (!kind || !amount) throw invalid('node-generic-resource', value, 'expected kind=number or kind=name')
      return /^\d+$/.test(amount)
        ? { DiscreteResourceSpec: { Kind: kind, Value: Number(amount) } }
        : { NamedResourceSpec: { Kind: kind, Value: amount } }
    })
}

/**
 * Parses --engine: unix:///path, a bare path, or tcp://host:port.
 * @throws {CodedError} INVALID_FLAG
 */
export function parseEngineAddress(text: string): Exclude<EngineAddress, { kind: 'dialed' }> {
  try {
    const address = parseListenAddress(text)
    return address.kind === 'unix'
      ? { kind: 'unix', path: address.path }
      : { kind: 'tcp', host: address.host, port: address.port }
  } catch {
    throw invalid('engine', text, 'expected unix:///path or tcp://address:port')
  }
}

/**
 * Parses --metrics-addr like dockerd: host:port, [IPv6]:port, or :port for all addresses.
 * @throws {CodedError} INVALID_FLAG
 */
function parseMetricsAddress(text: string): DaemonOptions['metricsAddress'] {
  if (text === '') return undefined
  const [, six, plain = '', digits] = /^(?:\[([0-9a-fA-F:]+)\]|([^:[\]/]*)):(\d{1,5})$/.exec(text) ?? []
  if (digits === undefined || Number(digits) > 65_535) throw invalid('metrics-addr', text, 'expected address:port')
  return { host: six ?? (plain || '0.0.0.0'), port: Number(digits) }
}

/**
 * @throws {CodedError} INVALID_FLAG with a message for the user
 */
export async function parseOptions(argv: readonly string[], version: string): Promise<DaemonOptions> {
  const { values, operands, helpWanted } = daemonFlags(argv, { ...FLAGS, version: { type: 'boolean', alias: 'v' } })
  const words = [...values].flatMap(([name, texts]) => texts.map((text) => `--${name}=${text}`))
  const extra = operands.find((word) => word !== 'help')
  if (extra !== undefined && !helpWanted) throw new CodedError('INVALID_FLAG', `unexpected argument "${extra}"`)
  const parser = yargs(helpWanted ? ['--help'] : [...words, ...operands])
    .scriptName('swarmd')
    .usage('$0 [options]\n\nRuns this machine’s part of a swarm next to its Docker Engine.')
    .parserConfiguration({
      'parse-numbers': false,
      'parse-positional-numbers': false,
      'duplicate-arguments-array': true,
    })
    .options(FLAGS)
    .epilogue(
      'swarmd-net keeps overlay networks, names and published ports working while swarmd is stopped.\n"swarmd-net remove" removes them from a machine that will not run swarmd again.',
    )
    .strict()
    .version(version)
    .help()
    .exitProcess(true)
    .fail((message, error) => {
      throw error ?? new CodedError('INVALID_FLAG', message)
    })
  const flags = await parser.parse()
  const execRoot = flags['exec-root']
  const reserve = parseReserve(flags['disk-reserve'])
  if (reserve === undefined) {
    throw invalid('disk-reserve', flags['disk-reserve'], 'expected a size of at least 16m, such as 64m, or 0')
  }
  const pressure = parsePressure(flags['disk-pressure'])
  if (!pressure) throw invalid('disk-pressure', flags['disk-pressure'], 'expected N%, a size such as 2g, or off')
  const tls = apiTls(flags, process.env)
  return {
    hosts: hostsOf(flags.host, tls, execRoot),
    tls,
    engine: flags.engine,
    dataRoot: flags['data-root'],
    execRoot,
    pidfile: flags.pidfile ?? join(execRoot, 'swarmd.pid'),
    defaultAdvertiseAddress: flags['swarm-default-advertise-addr'],
    logLevel: flags.debug ? 'debug' : (flags['log-level'] as LogLevel),
    logFormat: flags['log-format'] as LogFormat,
    metricsAddress: parseMetricsAddress(flags['metrics-addr']),
    diskReserveBytes: reserve,
    diskPressure: pressure.kind === 'limit' ? pressure.limit : undefined,
    engineLabels: parseLabels(flags.label),
    genericResources: parseGenericResources(flags['node-generic-resource']),
    group: flags.group,
  }
}

/**
 * Returns the addresses at which the API is served. If clients need certificates from the cluster's CA, a unix socket
 * is always one of them: users create the first certificate through the API, and over TCP they would already need one.
 */
function hostsOf(given: readonly string[] | undefined, tls: ApiTls, execRoot: string): readonly ListenAddress[] {
  if (!given) return [DEFAULT_HOST, ...(tls.kind === 'off' ? [] : [DEFAULT_TLS_HOST])].map(parseListenAddress)
  // The systemd unit names the unix socket, and SWARMD_OPTS may name it again.
  const hosts = [...new Map(given.map(parseListenAddress).map((host) => [addressText(host), host])).values()]
  if (tls.kind !== 'cluster' || hosts.some(({ kind }) => kind === 'unix')) return hosts
  return [...hosts, { kind: 'unix', path: join(execRoot, 'swarmd.sock') }]
}
