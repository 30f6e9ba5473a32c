// Connects to the daemon of an address, for raw streams and for HTTP requests.

import { once } from 'node:events'
import { Agent, type AgentOptions } from 'node:http'
import { type RequestOptions, Agent as TlsAgent } from 'node:https'
import { connect } from 'node:net'
import type { Duplex } from 'node:stream'
import { type ConnectionOptions, connect as connectTls } from 'node:tls'
import { CommandConnection } from '../../lib/net/command-connection.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { type Address, socketPathOf, type TlsFiles } from './address.ts'
import { connectionError } from './connection-error.ts'
import { firstAnswer } from './first-answer.ts'
import { quotedLogin, sshArguments } from './ssh-arguments.ts'
import { SharedLogin } from './ssh-command.ts'
import { parseSshUrl } from './ssh-url.ts'

/**
 * Limit for parallel ssh connections: each one is a local process and a remote login, and ssh servers refuse many
 * logins at once (MaxStartups).
 */
const MAX_SSH_CONNECTIONS = 4

/** Socket options that let either side finish sending and still receive. */
const HALF_OPEN = { allowHalfOpen: true }

function isSsh(address: Address): boolean {
  return address.host.startsWith('ssh://')
}

/**
 * Opens a connection without sending anything. An ssh connection is returned before ssh has connected; if ssh fails,
 * the stream fails with COMMAND_FAILED.
 * @throws {ConnectionError}
 */
export function dial(address: Address, clock: Clock): Promise<Duplex> {
  const { others = [] } = address
  if (others.length === 0) return dialOne(address)
  return firstAnswer([address, ...others.map((host) => ({ ...address, host }))], dialOne, clock)
}

async function dialOne(address: Address, signal?: AbortSignal): Promise<Duplex> {
  if (isSsh(address)) return sshConnection(address)
  const path = socketPathOf(address.host)
  const target = path === undefined ? tcpTarget(address) : { path }
  const socket = address.tls
    ? connectTls({ ...target, ...tlsOptions(address.tls), ...HALF_OPEN })
    : connect({ ...target, ...HALF_OPEN })
  signal?.addEventListener('abort', () => socket.destroy())
  try {
    await once(socket, address.tls ? 'secureConnect' : 'connect')
    return socket
  } catch (error) {
    throw connectionError(address.host, error)
  }
}

/** The options of an HTTP request that select the daemon. */
export type RequestTarget = Pick<RequestOptions, 'agent' | 'host' | 'port' | 'protocol' | 'servername' | 'socketPath'>

/** The request options for a daemon that is reached over TCP or ssh. */
export function requestTarget(address: Address): RequestTarget {
  if (address.tls) {
    const agent = new TlsAgent({ keepAlive: true, ...tlsOptions(address.tls) })
    return { ...tcpTarget(address), protocol: 'https:', agent }
  }
  // Only TLS needs a server name. An empty one saves 15 ms, because Node.js does not check whether it is an IPv6
  // address.
  const servername = ''
  if (isSsh(address)) {
    // This name is never resolved. It is only sent to the daemon in the Host header.
    const host = 'docker.example.com'
    return { host, servername, agent: new SshAgent(address, { keepAlive: true, maxSockets: MAX_SSH_CONNECTIONS }) }
  }
  return { ...tcpTarget(address), servername }
}

function tcpTarget(address: Address): { readonly host: string; readonly port: number } {
  const url = new URL(address.host.replace(/^tcp:/, 'http:'))
  return { host: url.hostname.replace(/^\[|\]$/g, ''), port: Number(url.port || 80) }
}

function tlsOptions({ verify, ca, cert, key }: TlsFiles): ConnectionOptions {
  return { rejectUnauthorized: verify, ...(ca && { ca }), ...(cert && { cert }), ...(key && { key }) }
}

class SshAgent extends Agent {
  readonly #address: Address

  constructor(address: Address, options: AgentOptions) {
    super(options)
    this.#address = address
  }

  override createConnection(): Duplex {
    return sshConnection(this.#address)
  }
}

function sshConnection(address: Address): Duplex {
  if (address.connect) return address.connect()
  const advice =
    'make sure the URL is valid, and swarmctl is installed on the remote host ("ufw limit ssh" refuses the sixth login within 30 s; ControlMaster and ControlPersist avoid that)'
  const target = parseSshUrl(address.host)
  const open = (options: readonly string[]): CommandConnection =>
    new CommandConnection('ssh', sshArguments(target, options), advice, ['ssh', ...sshArguments(target)].join(' '))
  const shared = SharedLogin.of(quotedLogin(target))
  // Prefer the user's own ssh connection sharing: it outlasts this command, so the next command starts sooner.
  return shared && !shared.isSharedByUser ? shared.connect(open) : open([])
}
