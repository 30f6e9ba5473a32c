// Selects the daemon that a command talks to. The first of these that is set decides: -H, --context, DOCKER_HOST,
// DOCKER_CONTEXT, the current context. Otherwise, the daemon is swarmd on this machine. The default is never the Docker
// Engine's socket, because the engine has a Swarm of its own, and a command for one cluster must not change the other.

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Duplex } from 'node:stream'
import { LIMITS } from '../../api/limits.ts'
import { isApiAddress } from '../../api/rbac/api-address.ts'
import { errorMessage } from '../../lib/errors.ts'
import { IS_WINDOWS } from '../../lib/files/local-path.ts'
import { CliError } from '../line/cli-error.ts'
import type { Environment, Flags } from '../line/flags.ts'
import { damageInPem, readText } from '../line/text-file.ts'
import { currentContext } from './current-context.ts'
import { CLUSTER_KEY, contextFile, contextTlsFolder, type DockerConfig, MANAGERS_KEY } from './docker-config.ts'
import { parseSshUrl } from './ssh-url.ts'

export const SWARMD_SOCKET = '/run/swarmd/swarmd.sock'
/** A manager's socket that shows the containers of all nodes. */
export const CLUSTER_SOCKET = '/run/swarmd/cluster.sock'
export const DOCKER_SOCKET = '/var/run/docker.sock'

/** Settings for TLS. The certificates and the key are PEM texts, not paths. */
export interface TlsFiles {
  readonly ca: string | undefined
  readonly cert: string | undefined
  readonly key: string | undefined
  readonly verify: boolean
}

export interface Address {
  /** `unix:///run/swarmd/swarmd.sock` or `tcp://host:port`. */
  readonly host: string
  /** The other managers of a context, which are tried after `host`. */
  readonly others?: readonly string[]
  /** If set, only a manager of this cluster gets requests. */
  readonly clusterId?: string
  /** The TLS settings; undefined for a connection without TLS. */
  readonly tls: TlsFiles | undefined
  readonly contextName: string
  /** Opens a connection to an ssh address in another way than docker does. */
  readonly connect?: () => Duplex
}

/**
 * @param unnamed the socket to use if the user selects no daemon
 * @throws {CliError} for contradictory flags, an unknown context or a certificate that cannot be read
 */
export function resolveAddress(
  flags: Flags,
  environment: Environment,
  config: DockerConfig,
  unnamed: string = SWARMD_SOCKET,
): Address {
  // A suggested command has the user's -H, and an alias may add the same again.
  const hosts = [...new Set(flags.list('host'))]
  const named = flags.maybe('context')
  if (named !== undefined && hosts.length > 0) {
    throw new CliError('conflicting options: either specify --host or --context, not both')
  }
  if (hosts.length > 1) throw new CliError('Specify only one -H')
  const contextName = chooseContext(named, hosts, environment, config)
  if (contextName !== 'default') return fromContext(contextName, config)
  const host = hosts[0] || environment.DOCKER_HOST || `unix://${unnamed}`
  return address(host, tlsFromFlags(flags, environment, config), contextName)
}

/** Drops the TLS settings unless the address is TCP: local sockets need no TLS, and ssh encrypts by itself. */
function address(text: string, tls: TlsFiles | undefined, contextName: string): Address {
  const host = normalizeHost(text, tls !== undefined)
  return { host, tls: host.startsWith('tcp://') ? tls : undefined, contextName }
}

function chooseContext(
  flag: string | undefined,
  hosts: readonly string[],
  environment: Environment,
  config: DockerConfig,
): string {
  if (flag) return flag
  if (hosts.length > 0 || environment.DOCKER_HOST) return 'default'
  return environment.DOCKER_CONTEXT || currentContext(config)
}

/**
 * Adds the parts of an address that the user may leave out: `tcp://`, the host (localhost) and the port (2375, or 2376
 * with TLS).
 */
export function normalizeHost(host: string, tls: boolean): string {
  const text = host.trim()
  const [, scheme = 'tcp', rest = ''] = /^(?:([a-z+]+):\/\/)?(.*)$/.exec(text) ?? []
  if (scheme === 'unix') return `unix://${rest || DOCKER_SOCKET}`
  if (scheme === 'npipe' && IS_WINDOWS) return `npipe://${rest || '//./pipe/docker_engine'}`
  if (scheme === 'ssh') {
    parseSshUrl(text)
    return text
  }
  if (scheme === 'tcp' || scheme === 'http' || scheme === 'https') {
    const [, name = '', port, path = ''] = /^(\[[^\]]*\]|[^:/]*)(?::(\d*))?(\/.*)?$/.exec(rest) ?? []
    if (rest !== '' && name === '' && !port) throw new CliError(`invalid bind address format: ${text}`)
    return `tcp://${name || 'localhost'}:${port || (tls ? '2376' : '2375')}${path}`
  }
  throw new CliError(`invalid bind address format: ${text}`)
}

/** The path of a Unix socket or of a named pipe of Windows; undefined for other addresses. */
export function socketPathOf(host: string): string | undefined {
  if (host.startsWith('npipe://')) return host.slice('npipe://'.length).replaceAll('/', '\\')
  return host.startsWith('unix://') ? host.slice('unix://'.length) : undefined
}

function tlsFromFlags(flags: Flags, environment: Environment, config: DockerConfig): TlsFiles | undefined {
  const verify = flags.changed('tlsverify') ? flags.on('tlsverify') : Boolean(environment.DOCKER_TLS_VERIFY)
  const wanted = flags.on('tls') || flags.changed('tlsverify') || verify || Boolean(environment.DOCKER_TLS)
  if (!wanted) return undefined
  const folder = environment.DOCKER_CERT_PATH || config.directory
  const file = (flag: string, name: string, required: boolean) => {
    const given = flags.maybe(flag)?.replace(/^(['"])(.*)\1$/, '$2')
    const path = given ?? join(folder, name)
    if (given === undefined && !required && !existsSync(path)) return undefined
    return readPem(path)
  }
  return {
    ca: verify || flags.changed('tlscacert') ? file('tlscacert', 'ca.pem', verify) : undefined,
    cert: file('tlscert', 'cert.pem', false),
    key: file('tlskey', 'key.pem', false),
    verify,
  }
}

function readPem(path: string): string {
  try {
    return readText(path, damageInPem)
  } catch (error) {
    throw new CliError(`unable to resolve docker endpoint: ${errorMessage(error)}`)
  }
}

function fromContext(name: string, config: DockerConfig): Address {
  const file = contextFile(config.directory, name)
  if (!existsSync(file)) {
    throw new CliError(
      `Failed to initialize: unable to resolve docker endpoint: context "${name}": context not found: open ${file}: no such file or directory`,
    )
  }
  const meta = JSON.parse(readFileSync(file, 'utf8')) as {
    Metadata?: Readonly<Record<string, unknown>>
    Endpoints?: { docker?: { Host?: string; SkipTLSVerify?: boolean } }
  }
  const endpoint = meta.Endpoints?.docker
  const folder = contextTlsFolder(config.directory, name)
  const read = (file: string) => (existsSync(join(folder, file)) ? readPem(join(folder, file)) : undefined)
  const isUnverified = endpoint?.SkipTLSVerify === true
  const tls =
    existsSync(folder) || isUnverified
      ? { ca: read('ca.pem'), cert: read('cert.pem'), key: read('key.pem'), verify: !isUnverified }
      : undefined
  const first = address(endpoint?.Host || `unix://${SWARMD_SOCKET}`, tls, name)
  const { [MANAGERS_KEY]: listed, [CLUSTER_KEY]: clusterId } = meta.Metadata ?? {}
  // If the host is not among the listed managers, `docker context update` has changed it, and the context may now mean another cluster.
  if (!Array.isArray(listed) || !listed.includes(first.host)) return { ...first, others: [] }
  return { ...first, others: otherManagers(first.host, listed), ...(typeof clusterId === 'string' && { clusterId }) }
}

function otherManagers(host: string, listed: readonly unknown[]): readonly string[] {
  const isLike = host.startsWith('ssh://') ? (one: string): boolean => one.startsWith('ssh://') : isApiAddress
  const isOther = (one: unknown): one is string => typeof one === 'string' && one !== host && isLike(one)
  return listed.filter(isOther).slice(0, LIMITS.contextAddresses)
}
