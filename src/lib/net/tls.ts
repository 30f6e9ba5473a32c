// TLS between nodes: version 1.3 only, with certificates of the cluster on both sides. Unless told otherwise, a client refuses a server that is
// not a manager of its cluster. A server accepts every client and checks its identity afterwards, so that it can refuse a request with a reason.

import { constants, type X509Certificate } from 'node:crypto'
import { createServer, type Server } from 'node:https'
import type { Duplex } from 'node:stream'
import { connect, createSecureContext, type SecureContext, type SecureContextOptions, type TLSSocket } from 'node:tls'
import { CodedError, errorCode, errorMessage } from '../errors.ts'
import { noteAcceptedConnection } from '../process/accept-first.ts'
import type { Clock } from '../time/clock.ts'
import type { Gate, LeaderOnly, PeerIdentity } from './connection.ts'
import { issuerOf, nodeIdentity } from './x509-node.ts'

/** A node's certificate and the roots that it trusts. Immutable: a renewal creates a new object. */
export interface TlsCredentials {
  readonly clusterId: string
  readonly certPem: string
  /** the private key, PKCS#8 in PEM */
  readonly keyPem: string
  /** all roots that may have signed a peer's certificate; more than one during a root rotation */
  readonly rootsPem: readonly string[]
}

/** Which servers a client accepts, and which certificate it shows. */
export type Trust =
  | {
      readonly kind: 'cluster'
      readonly credentials: TlsCredentials
      readonly nodeId?: string | undefined
      readonly mayBeWorker?: true
    }
  /** For a joining node, which does not have a certificate yet. */
  | { readonly kind: 'roots'; readonly rootsPem: readonly string[] }
  /**
   * Accepts any server. Only for reading a root certificate that is then compared with a digest, and for a request that has no secret and
   * whose answer is ignored.
   */
  | { readonly kind: 'unverified'; readonly credentials?: TlsCredentials }

export interface ConnectOptions {
  /** `host:port`, with IPv6 addresses in brackets */
  readonly address: string
  readonly trust: Trust
  readonly clock: Clock
  readonly timeoutMs: number
  readonly leaderOnly?: LeaderOnly | undefined
  /** an open connection to `address` to run TLS over; it is closed together with the TLS socket */
  readonly through?: Duplex | undefined
  readonly signal?: AbortSignal | undefined
}

export interface SecureSocket {
  readonly socket: TLSSocket
  /** the server's identity; undefined only if the trust is `unverified` */
  readonly peer: PeerIdentity | undefined
}

const TLS_VERSION = 'TLSv1.3'
const SERVER_NAME = 'swarm-manager'
/** A client that wants only the leader sends this server name (SNI), so that a follower can refuse it cheaply. */
export const LEADER_NAME = 'swarm-leader'
/**
 * The key exchanges that a client offers; `*` sends a key share in the first message. OpenSSL supports X25519MLKEM768 from 3.5 on. Node.js
 * 24's default list negotiates the same exchange, but doubles the client's cost of a handshake.
 */
const KEY_EXCHANGES = /^3\.[0-4]\./.test(process.versions.openssl) ? 'auto' : '*X25519MLKEM768:*X25519:P-256:P-384'
/**
 * If a connection is idle for this long, TCP tests whether the peer still answers. Node.js sends one probe a second and
 * gives up after ten, so a dead peer is detected after 40 seconds.
 */
export const TCP_KEEP_ALIVE_MS = 30_000

/**
 * Opens a TCP connection and completes the TLS handshake.
 * @throws {CodedError} CONNECTION_REFUSED (details.refused is true if nobody listens at the address, or if the connection was reset during
 *   the handshake), CONNECTION_TIMEOUT, CONNECTION_ABORTED, CONNECTION_UNTRUSTED
 */
export function connectTls(options: ConnectOptions): Promise<SecureSocket> {
  const { address, trust, clock, timeoutMs, leaderOnly, through, signal } = options
  return new Promise((resolve, reject) => {
    if (signal?.aborted) throw aborted(signal)
    const socket = connect({
      ...(through ? { socket: through } : splitAddress(address)),
      servername: leaderOnly ? LEADER_NAME : SERVER_NAME,
      minVersion: TLS_VERSION,
      secureContext: clientContext(trust),
      rejectUnauthorized: trust.kind !== 'unverified',
      // `checkServer` checks the names in the certificate, and gives each error its own code.
      checkServerIdentity: () => undefined,
    })
    // `getPeerCertificate` is stubbed, because Node.js would call it to convert the whole chain for `checkServerIdentity`. That conversion
    // is a fifth of the handshake's cost.
    Object.assign(socket, { getPeerCertificate: () => ({}) })
    socket.setNoDelay(true)
    socket.setKeepAlive(true, TCP_KEEP_ALIVE_MS)
    const settle = () => {
      timer.cancel()
      signal?.removeEventListener('abort', onAbort)
      socket.removeAllListeners()
    }
    const fail = (error: CodedError) => {
      settle()
      socket.on('error', () => {}) // later errors do not matter
      socket.destroy()
      reject(error)
    }
    const onAbort = () => fail(aborted(signal))
    const giveUp = () => fail(timedOut(address, socket.connecting))
    const waitInQueue = () => {
      const leftMs = (leaderOnly?.timeoutMs ?? 0) - timeoutMs
      if (socket.connecting || leftMs <= 0) giveUp()
      else timer = clock.setTimer(leftMs, giveUp)
    }
    let timer = clock.setTimer(timeoutMs, () => {
      // The timeout takes effect one turn of the event loop later, because a busy process runs its timers before it reads data that has
      // arrived.
      timer = clock.setTimer(0, waitInQueue)
    })
    signal?.addEventListener('abort', onAbort, { once: true })
    socket.once('error', (error) => fail(connectError(address, error)))
    socket.once('secureConnect', () => {
      try {
        const peer = trust.kind === 'unverified' ? undefined : checkServer(socket, address, trust)
        settle()
        resolve({ socket, peer })
      } catch (error) {
        fail(
          error instanceof CodedError
            ? error
            : new CodedError('CONNECTION_UNTRUSTED', errorMessage(error), { cause: error }),
        )
      }
    })
  })
}

/**
 * Splits `host:port` or `[ipv6]:port`.
 * @throws {CodedError} INVALID_ADDRESS
 */
export function splitAddress(address: string): { readonly host: string; readonly port: number } {
  const match = /^(?:\[([0-9a-fA-F:.%\w]+)\]|([^:\s[\]]+)):(\d{1,5})$/.exec(address)
  const port = Number(match?.[3])
  if (!match || port < 1 || port > 65_535)
    throw new CodedError('INVALID_ADDRESS', `invalid address "${address}": expected host:port`)
  return { host: match[1] ?? match[2]!, port }
}

function checkServer(
  socket: TLSSocket,
  address: string,
  trust: Exclude<Trust, { readonly kind: 'unverified' }>,
): PeerIdentity {
  const certificate = socket.getPeerX509Certificate()
  let identity: PeerIdentity
  try {
    if (!certificate) throw new CodedError('CERTIFICATE_INVALID', 'the server has no certificate')
    identity = nodeIdentity(certificate)
  } catch (error) {
    throw new CodedError('CONNECTION_UNTRUSTED', `${address}: ${errorMessage(error)}`, { cause: error })
  }
  if (trust.kind === 'cluster' && identity.clusterId !== trust.credentials.clusterId)
    throw new CodedError('CONNECTION_UNTRUSTED', `${address} belongs to another cluster`)
  if (identity.role !== 'manager' && !(trust.kind === 'cluster' && trust.mayBeWorker))
    throw new CodedError('CONNECTION_UNTRUSTED', `${address} is not a manager`)
  if (trust.kind === 'cluster' && trust.nodeId !== undefined && identity.nodeId !== trust.nodeId)
    throw new CodedError('CONNECTION_REFUSED', `${address} is node ${identity.nodeId}, not ${trust.nodeId}`, {
      retryable: true,
      details: { nodeId: identity.nodeId },
    })
  return identity
}

/** The error for a connection that has timed out. `unreachable` means that not even the TCP connection was established. */
export function timedOut(address: string, unreachable = false): CodedError {
  return new CodedError('CONNECTION_TIMEOUT', `${address} does not answer`, {
    retryable: true,
    details: { unreachable },
  })
}

export function aborted(signal: AbortSignal | undefined): CodedError {
  return new CodedError('CONNECTION_ABORTED', 'the connection attempt was aborted', { cause: signal?.reason })
}

/** Translates an error that occurred before the end of the TLS handshake. */
function connectError(address: string, error: Error): CodedError {
  const code = errorCode(error) ?? ''
  const unreachable = 'syscall' in error && (error.syscall === 'connect' || error.syscall === 'getaddrinfo')
  if (code === 'ECONNREFUSED' || code === 'ECONNRESET' || code === 'EPIPE')
    return new CodedError('CONNECTION_REFUSED', `${address} refuses connections`, {
      retryable: true,
      cause: error,
      details: { refused: true, unreachable },
    })
  if (code === 'ETIMEDOUT') return timedOut(address, unreachable)
  if (code !== 'EPROTO' && 'syscall' in error)
    return new CodedError('CONNECTION_REFUSED', `could not connect to ${address}: ${error.message}`, {
      retryable: true,
      cause: error,
      details: { refused: false, unreachable },
    })
  return new CodedError('CONNECTION_UNTRUSTED', `${address}: ${certificateError(code) ?? handshakeError(error)}`, {
    cause: error,
    details: { certificate: code },
  })
}

/** OpenSSL's message has the reason between the name of a function and the path of a source file. */
function handshakeError({ message }: Error): string {
  const reason = /:SSL routines:[^:]*:([^:]+)/.exec(message)?.[1]
  if (reason === undefined) return message
  const isPlain = reason === 'wrong version number' || reason === 'packet length too long'
  return isPlain
    ? 'it does not speak TLS, so this is not the cluster port of a node'
    : `the TLS handshake failed: ${reason}`
}

function certificateError(code: string): string | undefined {
  switch (code) {
    case 'CERT_HAS_EXPIRED':
      return 'its certificate has expired (do the clocks agree?)'
    case 'CERT_NOT_YET_VALID':
      return 'its certificate is not valid yet (do the clocks agree?)'
    case 'UNABLE_TO_VERIFY_LEAF_SIGNATURE':
    case 'UNABLE_TO_GET_ISSUER_CERT':
    case 'UNABLE_TO_GET_ISSUER_CERT_LOCALLY':
    case 'SELF_SIGNED_CERT_IN_CHAIN':
    case 'DEPTH_ZERO_SELF_SIGNED_CERT':
    case 'CERT_SIGNATURE_FAILURE':
      return "its certificate is not signed by the cluster's root"
    default:
      return undefined
  }
}

const contexts = new WeakMap<TlsCredentials, SecureContext>()

/**
 * Keeps the context of each `TlsCredentials` object for later connections: parsing keys and certificates is the slowest
 * part of connecting after the handshake itself.
 */
function clientContext(trust: Trust): SecureContext {
  const common = { minVersion: TLS_VERSION, ecdhCurve: KEY_EXCHANGES } as const
  if (trust.kind === 'roots') return createSecureContext({ ...common, ca: [...trust.rootsPem] })
  const { credentials } = trust
  // Without `ca`, Node.js would load all public roots.
  if (!credentials) return createSecureContext({ ...common, ca: [] })
  let context = contexts.get(credentials)
  if (!context) {
    context = createSecureContext({ ...common, ...contextOptions(credentials) })
    contexts.set(credentials, context)
  }
  return context
}

export function contextOptions(credentials: TlsCredentials): SecureContextOptions {
  return {
    minVersion: TLS_VERSION,
    cert: credentials.certPem,
    key: credentials.keyPem,
    ca: [...credentials.rootsPem],
    // Session tickets are disabled, because a resumed session would rely on an earlier check of the certificate, perhaps against other
    // roots.
    secureOptions: constants.SSL_OP_NO_TICKET,
  }
}

export interface TlsServer {
  readonly server: Server
  /** New connections use the new certificate and roots; open connections stay unchanged. */
  renew(credentials: TlsCredentials): void
}

/**
 * Creates an HTTPS server for the control port; the caller makes it listen. The server also accepts clients without a valid certificate, so
 * each client has to be checked with `clientOf`.
 * @param gate admits or refuses leader-only clients, before the server computes any key or signature
 */
export function createTlsServer(credentials: TlsCredentials, gate?: Gate): TlsServer {
  const server = createServer({
    ...contextOptions(credentials),
    SNICallback: (name, proceed) => {
      if (!gate || name !== LEADER_NAME) proceed(null)
      else gate((isAdmitted) => proceed(isAdmitted ? null : new Error('this manager is not the leader')))
    },
    requestCert: true,
    rejectUnauthorized: false,
    handshakeTimeout: 10_000,
    headersTimeout: 10_000,
    keepAliveTimeout: 60_000,
    maxHeaderSize: 64 * 1024,
    noDelay: true,
    keepAlive: true,
    keepAliveInitialDelay: TCP_KEEP_ALIVE_MS,
  })
  server.on('connection', noteAcceptedConnection)
  return { server, renew: (next) => server.setSecureContext(contextOptions(next)) }
}

export type Client =
  | { readonly kind: 'anonymous' }
  /** The reason `expired` is also used for a certificate that is not valid yet, which means that a clock is wrong. */
  | { readonly kind: 'untrusted'; readonly reason: 'expired' | 'untrusted'; readonly message: string }
  | { readonly kind: 'node'; readonly identity: PeerIdentity; readonly expiresMs: number }

/**
 * Identifies a client whose certificate is valid except for its dates; returns undefined for any other client. The signature has to be
 * checked here, because TLS reports only one error, which is that of the date. The TLS handshake has proven that the client has the private
 * key.
 */
export function expiredClientOf(
  socket: TLSSocket,
  { clusterId, rootsPem }: Pick<TlsCredentials, 'clusterId' | 'rootsPem'>,
): PeerIdentity | undefined {
  const certificate = socket.getPeerX509Certificate()
  if (!certificate) return undefined
  try {
    issuerOf(certificate.toString(), rootsPem)
    const identity = nodeIdentity(certificate)
    return identity.clusterId === clusterId ? identity : undefined
  } catch {
    return undefined
  }
}

/** Identifies the client of a connection to this server. */
export function clientOf(socket: TLSSocket, clusterId: string): Client {
  const certificate: X509Certificate | undefined = socket.getPeerX509Certificate()
  if (!certificate) return { kind: 'anonymous' }
  if (!socket.authorized) {
    // `authorizationError` is declared as an Error, but all versions of Node.js set it to a string.
    const code = String(socket.authorizationError)
    if (code === 'CERT_HAS_EXPIRED') return untrusted(`the certificate expired at ${certificate.validTo}`, 'expired')
    if (code === 'CERT_NOT_YET_VALID')
      return untrusted(`the certificate is valid only from ${certificate.validFrom}`, 'expired')
    return untrusted(`the certificate is not trusted by this cluster (${code})`)
  }
  try {
    const identity = nodeIdentity(certificate)
    if (identity.clusterId !== clusterId) return untrusted('the certificate belongs to another cluster')
    return { kind: 'node', identity, expiresMs: Date.parse(certificate.validTo) }
  } catch (error) {
    return untrusted(errorMessage(error))
  }
}

function untrusted(message: string, reason: 'expired' | 'untrusted' = 'untrusted'): Client {
  return { kind: 'untrusted', reason, message }
}
