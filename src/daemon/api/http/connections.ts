// The API's unix and tcp sockets, and the open connections on them.

import { constants } from 'node:crypto'
import { once } from 'node:events'
import { chmod, chown, unlink } from 'node:fs/promises'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { createServer as createTlsServer, TLSSocket, type TlsOptions } from 'node:tls'
import type { Identity } from '../../../api/rbac/caller.ts'
import { CodedError, errorCode } from '../../../lib/errors.ts'
import { refuseRaw } from './raw-request.ts'

/** Provides the TLS options for each new connection and checks its client. The options and the check can change while swarmd listens. */
export interface ConnectionGuard {
  /**
   * Returns the TLS options for the next connection: the same object as before if nothing has changed, or undefined if the connection must
   * be closed.
   */
  credentials(): TlsOptions | undefined
  /**
   * Resolves with the client's identity. Rejects if the client may not use the API; the client receives the error's message. The audit log
   * takes `rule` and `user` from the error's details.
   */
  admit(socket: TLSSocket): Promise<Identity>
}

/**
 * `clusterView`: clients of this socket see the containers of all nodes.
 * `identity`: the identity of all clients of the unix socket; by default the machine itself.
 * `groupId`: the group that may use the unix socket besides root (mode 0660).
 */
export type ListenAddress = { readonly clusterView?: boolean } & (
  | { readonly kind: 'unix'; readonly path: string; readonly identity?: Identity; readonly groupId?: number }
  | { readonly kind: 'tcp'; readonly host: string; readonly port: number; readonly tls?: TlsOptions | ConnectionGuard }
)

/** The identity of a client on a TCP port that asks for no certificate. */
export const ANONYMOUS: Identity = { kind: 'machine', name: 'anonymous' }

const DEFAULT_TCP_PORT = 2375
/** Size of a socket's buffer. Whole files pass through these sockets, and Node's default of 16 KiB would lead to many small writes. */
const AHEAD_BYTES = 256 * 1024

/**
 * Parses a value of `-H`: unix:///path, tcp://host[:port], or a bare path.
 * @throws {CodedError} INVALID_PARAMETER
 */
export function parseListenAddress(text: string): ListenAddress {
  if (text.startsWith('unix://') && text.length > 'unix://'.length)
    return { kind: 'unix', path: text.slice('unix://'.length) }
  if (text.startsWith('/')) return { kind: 'unix', path: text }
  const tcp = /^tcp:\/\/(\[[0-9a-fA-F:]+\]|[^:/[\]]*)(?::(\d{1,5}))?\/?$/.exec(text)
  const port = Number(tcp?.[2] ?? DEFAULT_TCP_PORT)
  if (tcp === null || port > 65_535) {
    throw new CodedError(
      'INVALID_PARAMETER',
      `invalid address to listen on: ${JSON.stringify(text)} (use unix:///path/to/socket or tcp://address:port)`,
    )
  }
  return { kind: 'tcp', host: (tcp[1] ?? '').replace(/^\[|\]$/g, '') || '127.0.0.1', port }
}

type Accept = (socket: Socket, address: ListenAddress, identity: Identity) => void

type Refused = (socket: Socket, error: unknown) => void

export class Listeners {
  readonly #accept: Accept
  readonly #refused: Refused
  readonly #servers: { readonly server: Server; readonly address: ListenAddress }[] = []
  readonly #sockets = new Set<Socket>()

  /** @param refused called for each client that a guard has refused */
  constructor(accept: Accept, refused: Refused = () => {}) {
    this.#accept = accept
    this.#refused = refused
  }

  /**
   * @returns the port of a TCP address, which the system chooses if the address has port 0; undefined for a unix socket
   * @throws {CodedError} ADDRESS_IN_USE
   */
  async listen(address: ListenAddress): Promise<number | undefined> {
    const accept = (socket: Socket, identity = unguardedIdentity(socket, address)) => {
      // Handlers learn of a lost client from 'close'. Without this listener, an error would stop the process.
      socket.on('error', () => {})
      this.#accept(socket, address, identity)
    }
    const options = { allowHalfOpen: true, highWaterMark: AHEAD_BYTES }
    const tls = address.kind === 'tcp' ? address.tls : undefined
    const server =
      tls === undefined
        ? createServer(options, accept)
        : 'admit' in tls
          ? guardedServer(options, tls, accept, this.#refused)
          : createTlsServer({ ...options, ...withoutRenegotiation(tls) }, accept)
    // Every socket is tracked from the start, because `close` must also end those that are refused or never finish their handshake.
    server.on('connection', (socket: Socket) => {
      this.#sockets.add(socket)
      socket.on('close', () => this.#sockets.delete(socket))
    })
    // A failed TLS handshake is ignored, because it affects only that client.
    server.on('tlsClientError', () => {})
    if (address.kind === 'unix') {
      await removeStaleSocket(address.path)
      server.listen(address.path)
    } else server.listen(address.port, address.host)
    try {
      await once(server, 'listening')
    } catch (error) {
      if (errorCode(error) === 'EADDRINUSE') throw inUse(addressText(address))
      throw error
    }
    this.#servers.push({ server, address })
    if (address.kind === 'unix') {
      if (address.groupId !== undefined) await chown(address.path, 0, address.groupId)
      await chmod(address.path, 0o660)
    }
    const bound = server.address()
    return typeof bound === 'object' && bound !== null ? bound.port : undefined
  }

  /** Stops listening on one unix socket. Its open connections stay until their clients close them. */
  stop(path: string): void {
    const at = this.#servers.findIndex(({ address }) => address.kind === 'unix' && address.path === path)
    if (at >= 0) this.#servers.splice(at, 1)[0]?.server.close()
  }

  async close(): Promise<void> {
    const closing = this.#servers.splice(0).map(async ({ server }) => {
      const closed = once(server, 'close')
      server.close()
      await closed
    })
    for (const socket of this.#sockets) socket.destroy()
    await Promise.all(closing)
  }
}

/** The identity of a client on a socket without a ConnectionGuard. A TLS certificate supplies only its name, and no role. */
function unguardedIdentity(socket: Socket, address: ListenAddress): Identity {
  if (address.kind === 'unix') return address.identity ?? { kind: 'machine', name: 'local' }
  const name: unknown = socket instanceof TLSSocket && socket.authorized && socket.getPeerCertificate().subject?.CN
  return typeof name === 'string' ? { kind: 'machine', name } : ANONYMOUS
}

function guardedServer(
  options: TlsOptions,
  guard: ConnectionGuard,
  accept: (socket: Socket, identity: Identity) => void,
  refused: Refused,
): Server {
  const server = createTlsServer({ ...options, requestCert: true, rejectUnauthorized: false }, (socket) => {
    socket.on('error', () => {})
    guard.admit(socket).then(
      (identity) => accept(socket, identity),
      (error: unknown) => {
        refused(socket, error)
        // HTTP clients read a response only after they have sent a request, so the refusal waits for the request.
        socket.once('data', () => refuseRaw(socket, error))
      },
    )
  })
  let current: TlsOptions | undefined
  // This listener must run before the server's own, which starts the TLS handshake.
  server.prependListener('connection', (socket: Socket) => {
    const credentials = guard.credentials()
    if (credentials && credentials !== current) server.setSecureContext(withoutRenegotiation(credentials))
    current = credentials
    if (!credentials) socket.destroy()
  })
  return server
}

/** A client is identified once, after its handshake. With TLS 1.2, it could show another certificate in a second handshake. */
function withoutRenegotiation(options: TlsOptions): TlsOptions {
  return { ...options, secureOptions: (options.secureOptions ?? 0) | constants.SSL_OP_NO_RENEGOTIATION }
}

export function addressText(address: ListenAddress): string {
  return address.kind === 'unix' ? `unix://${address.path}` : `tcp://${address.host}:${address.port}`
}

function inUse(address: string): CodedError {
  return new CodedError('ADDRESS_IN_USE', `cannot listen on ${address}: another process serves it`)
}

/** Removes the socket file that a killed swarmd has left. @throws {CodedError} ADDRESS_IN_USE if a process still listens on it */
async function removeStaleSocket(path: string): Promise<void> {
  const probe = connect({ path })
  try {
    await once(probe, 'connect')
  } catch (error) {
    if (errorCode(error) === 'ECONNREFUSED') await unlink(path)
    return
  } finally {
    probe.destroy()
  }
  throw inUse(`unix://${path}`)
}
