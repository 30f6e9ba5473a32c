// The port on which a manager accepts all connections from other nodes: WebSockets (Raft, sessions, node streams) and HTTPS requests
// (certificates, forwarded API requests). The TLS certificate identifies the other node, and each path requires a role. When a node loses a
// role, its connections that require the role are closed.

import type { IncomingMessage, ServerResponse } from 'node:http'
import { isIP, type Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import type { TLSSocket } from 'node:tls'
import { CodedError, errorCode, errorMessage } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import type { Connection, Gate, PeerIdentity } from '../lib/net/connection.ts'
import {
  type Client,
  clientOf,
  createTlsServer,
  expiredClientOf,
  type TlsCredentials,
  type TlsServer,
} from '../lib/net/tls.ts'
import { type Refusal, refusalBody, refuseUpgrade, WsAcceptor } from '../lib/net/ws-connection.ts'
import type { Clock } from '../lib/time/clock.ts'
import type { Access } from '../manager/ca/authorize.ts'

export type ConnectionHandler = (connection: Connection) => void

/** A client's identity. `expired` is set if the client's certificate has expired; only routes with access `anyone` accept such a client. */
export type RequestClient = PeerIdentity & { readonly expired?: true }

/** `client` is undefined if the client has no certificate; only routes with access `anyone` accept such a client. */
export interface RequestHandler {
  request(message: IncomingMessage, response: ServerResponse, client: RequestClient | undefined): void | Promise<void>
  /** Serves requests with the header `Upgrade`. If a handler lacks this method, they are refused. */
  upgrade?(
    message: IncomingMessage,
    socket: Duplex,
    head: Buffer,
    client: PeerIdentity | undefined,
  ): void | Promise<void>
}

export interface ControlPortOptions {
  readonly credentials: TlsCredentials
  /** Checks in the store whether a node with a verified certificate has this access. Returns undefined if it has. */
  readonly authorize: (identity: PeerIdentity, access: Access) => Refusal | undefined
  /** decides whether to accept a worker that wants to connect only to the leader; undefined: all are accepted */
  readonly gate?: Gate
  readonly clock: Clock
  readonly log: Log
}

/** WebSocket close code for a node that no longer has the access that its connection requires; equal to SESSION_CLOSE.removed. */
const CLOSE_FORBIDDEN = 4003

/**
 * Length of the listen queue. It is large, because all workers connect at once after an election. The kernel lowers it to
 * `net.core.somaxconn`.
 */
const BACKLOG = 65_535

const bindFailures: Readonly<Record<string, string>> = {
  EADDRINUSE:
    'bind: address already in use: another process has this port; choose another address or port to listen on',
  EADDRNOTAVAIL: 'bind: cannot assign requested address: no interface of this machine has it',
  EACCES: 'bind: permission denied',
}

interface Route {
  readonly access: Access | 'anyone'
  readonly handler: RequestHandler
}

/**
 * The open connections of one node, each with the access that its path requires: `connections` are WebSockets, `sockets` carry HTTP
 * requests.
 */
interface Live {
  readonly connections: Map<Connection, Access>
  readonly sockets: Map<TLSSocket, Access>
}

export class ControlPort {
  readonly #server: TlsServer
  readonly #authorize: ControlPortOptions['authorize']
  readonly #clock: Clock
  readonly #log: Log
  readonly #acceptor: WsAcceptor
  readonly #connections = new Map<string, { readonly access: Access; readonly handler: ConnectionHandler }>()
  readonly #requests = new Map<string, Route>()
  /** All open sockets, from the moment they connect, because `close` must also end those that have not finished their TLS handshake. */
  readonly #sockets = new Set<Socket>()
  readonly #live = new Map<string, Live>()
  readonly #clients = new WeakMap<TLSSocket, Client>()
  #credentials: TlsCredentials

  constructor(options: ControlPortOptions) {
    this.#authorize = options.authorize
    this.#clock = options.clock
    this.#log = options.log
    this.#acceptor = new WsAcceptor()
    this.#credentials = options.credentials
    this.#server = createTlsServer(options.credentials, options.gate)
    const { server } = this.#server
    server.on('connection', (socket: Socket) => {
      this.#sockets.add(socket)
      socket.once('close', () => this.#sockets.delete(socket))
    })
    server.on('secureConnection', (socket) => this.#onSocket(socket))
    server.on('tlsClientError', (error, socket) => {
      this.#log.debug({ remoteAddress: socket.remoteAddress, reason: error.message }, 'TLS handshake failed')
    })
    server.on('request', (message, response) => this.#onRequest(message, response))
    // Node types the socket as a Duplex, but an HTTPS server passes a TLSSocket.
    server.on('upgrade', (message, socket, head) => this.#onUpgrade(message, socket as TLSSocket, head))
  }

  /** Serves WebSocket connections to exactly this path. @returns a function that refuses new connections; open ones stay */
  onConnection(path: string, access: Access, handler: ConnectionHandler): () => void {
    this.#connections.set(path, { access, handler })
    return () => {
      if (this.#connections.get(path)?.handler === handler) this.#connections.delete(path)
    }
  }

  /** Serves HTTP requests whose path begins with `prefix`; the longest prefix wins. */
  onRequest(prefix: string, access: Access | 'anyone', handler: RequestHandler): void {
    this.#requests.set(prefix, { access, handler })
  }

  /**
   * Opens the port.
   * @param address port 0 picks a free port
   * @returns the address with the port that is used
   * @throws {CodedError} LISTEN_FAILED
   */
  listen(address: { readonly host: string; readonly port: number }): Promise<{ host: string; port: number }> {
    const { server } = this.#server
    return new Promise((resolve, reject) => {
      const onError = (error: Error) => {
        const why = bindFailures[errorCode(error) ?? ''] ?? error.message
        const shown = isIP(address.host) === 6 ? `[${address.host}]` : address.host
        reject(new CodedError('LISTEN_FAILED', `listen tcp ${shown}:${address.port}: ${why}`, { cause: error }))
      }
      server.once('error', onError)
      server.listen({ host: address.host, port: address.port, backlog: BACKLOG }, () => {
        server.off('error', onError)
        server.on('error', (error) => this.#log.error({ reason: errorMessage(error) }, 'control port failed'))
        const bound = server.address()
        if (bound === null || typeof bound === 'string') throw new Error('the control port has no TCP address')
        resolve({ host: bound.address, port: bound.port })
      })
    })
  }

  /** Uses these credentials for new connections; open ones stay. */
  renew(credentials: TlsCredentials): void {
    this.#credentials = credentials
    this.#server.renew(credentials)
  }

  /**
   * Checks open connections again, and closes those that a node may no longer have. Call this with a node's id when the
   * node has changed in the store, and without an id when this manager's store has become current.
   */
  recheck(nodeId?: string): void {
    for (const id of nodeId === undefined ? [...this.#live.keys()] : [nodeId]) {
      const live = this.#live.get(id)
      if (!live) continue
      for (const [connection, access] of live.connections) {
        const refusal = connection.peer && this.#authorize(connection.peer, access)
        if (refusal) connection.close(CLOSE_FORBIDDEN, refusal.message)
      }
      for (const [socket, access] of live.sockets) {
        const client = this.#clients.get(socket)
        if (client?.kind === 'node' && this.#authorize(client.identity, access)) socket.destroy()
      }
    }
  }

  async close(): Promise<void> {
    const closed = new Promise<void>((resolve) => this.#server.server.close(() => resolve()))
    for (const socket of this.#sockets) socket.destroy()
    await closed
  }

  #onSocket(socket: TLSSocket): void {
    const client = clientOf(socket, this.#credentials.clusterId)
    this.#clients.set(socket, client)
    socket.once('close', () => {
      if (client.kind === 'node') this.#forget(client.identity.nodeId, (live) => live.sockets.delete(socket))
    })
  }

  #liveOf(nodeId: string): Live {
    let live = this.#live.get(nodeId)
    if (!live) {
      live = { connections: new Map(), sockets: new Map() }
      this.#live.set(nodeId, live)
    }
    return live
  }

  #forget(nodeId: string, remove: (live: Live) => void): void {
    const live = this.#live.get(nodeId)
    if (!live) return
    remove(live)
    if (live.connections.size === 0 && live.sockets.size === 0) this.#live.delete(nodeId)
  }

  #admit(
    socket: TLSSocket,
    access: Access | 'anyone',
  ): { readonly identity: RequestClient | undefined } | { readonly refusal: Refusal } {
    const client = this.#clients.get(socket) ?? clientOf(socket, this.#credentials.clusterId)
    switch (client.kind) {
      case 'anonymous':
        if (access === 'anyone') return { identity: undefined }
        return { refusal: unauthorized('anonymous', 'a certificate of the cluster is necessary') }
      case 'untrusted':
        // Without a valid certificate, only two kinds of clients are accepted: joining nodes, which have none, and nodes that renew an
        // expired one. All others are refused with the reason.
        return this.#admitExpired(socket, access, client) ?? { refusal: unauthorized(client.reason, client.message) }
      case 'node': {
        if (client.expiresMs <= this.#clock.wallMs()) {
          if (access === 'anyone') return { identity: { ...client.identity, expired: true } }
          return { refusal: unauthorized('expired', 'the certificate has expired') }
        }
        const refusal = access === 'anyone' ? undefined : this.#authorize(client.identity, access)
        return refusal ? { refusal } : { identity: client.identity }
      }
    }
  }

  /** Accepts an expired certificate for access `anyone`, so that a node that was off for a long time can still renew its certificate. */
  #admitExpired(
    socket: TLSSocket,
    access: Access | 'anyone',
    { reason }: Extract<Client, { kind: 'untrusted' }>,
  ): { readonly identity: RequestClient } | undefined {
    if (access !== 'anyone' || reason !== 'expired') return undefined
    const identity = expiredClientOf(socket, this.#credentials)
    return identity && { identity: { ...identity, expired: true } }
  }

  #onRequest(message: IncomingMessage, response: ServerResponse): void {
    const route = this.#route(message)
    const socket = message.socket as TLSSocket
    if (!route) {
      this.#answerRefusal(message, response, notServed(message))
      return
    }
    const admitted = this.#admit(socket, route.access)
    if ('refusal' in admitted) {
      this.#answerRefusal(message, response, admitted.refusal)
      return
    }
    this.#use(socket, admitted.identity, route.access)
    void this.#run(
      message,
      () => route.handler.request(message, response, admitted.identity),
      () => {
        if (response.headersSent) socket.destroy()
        else response.writeHead(500).end()
      },
    )
  }

  #onUpgrade(message: IncomingMessage, socket: TLSSocket, head: Buffer): void {
    const connection = this.#connections.get(pathOf(message))
    const route = connection ? undefined : this.#route(message)
    const access = connection?.access ?? (route?.handler.upgrade ? route.access : undefined)
    const admitted = access ? this.#admit(socket, access) : { refusal: notServed(message) }
    if ('refusal' in admitted) {
      this.#logRefusal(message, admitted.refusal)
      refuseUpgrade(socket, admitted.refusal)
      return
    }
    const { identity } = admitted
    if (connection && identity) this.#accept(message, socket, head, identity, connection)
    else if (route) {
      this.#use(socket, identity, route.access)
      void this.#run(
        message,
        () => route.handler.upgrade?.(message, socket, head, identity),
        () => socket.destroy(),
      )
    }
  }

  #accept(
    message: IncomingMessage,
    socket: TLSSocket,
    head: Buffer,
    identity: PeerIdentity,
    { access, handler }: { readonly access: Access; readonly handler: ConnectionHandler },
  ): void {
    this.#acceptor.accept(message, socket, head, identity, (connection) => {
      const { nodeId } = identity
      this.#liveOf(nodeId).connections.set(connection, access)
      socket.once('close', () => this.#forget(nodeId, (live) => live.connections.delete(connection)))
      handler(connection)
    })
  }

  #use(socket: TLSSocket, identity: PeerIdentity | undefined, access: Access | 'anyone'): void {
    if (identity && access !== 'anyone') this.#liveOf(identity.nodeId).sockets.set(socket, access)
  }

  async #run(message: IncomingMessage, work: () => void | Promise<void>, fail: () => void): Promise<void> {
    try {
      await work()
    } catch (error) {
      this.#log.error({ path: pathOf(message), reason: errorMessage(error) }, 'control port: request failed')
      fail()
    }
  }

  #route(message: IncomingMessage): Route | undefined {
    const path = pathOf(message)
    let found: string | undefined
    for (const prefix of this.#requests.keys())
      if (path.startsWith(prefix) && prefix.length > (found?.length ?? -1)) found = prefix
    return found === undefined ? undefined : this.#requests.get(found)
  }

  #answerRefusal(message: IncomingMessage, response: ServerResponse, refusal: Refusal): void {
    this.#logRefusal(message, refusal)
    // The rest of the request's body is not read, so the connection must close.
    response.writeHead(refusal.status, { 'content-type': 'application/json', connection: 'close' })
    response.end(refusalBody(refusal))
  }

  #logRefusal(message: IncomingMessage, { reason, message: text }: Refusal): void {
    const fields = { path: pathOf(message), remoteAddress: message.socket.remoteAddress, reason, text }
    this.#log.debug(fields, 'control port: request refused')
  }
}

function pathOf(message: IncomingMessage): string {
  const url = message.url ?? ''
  const query = url.indexOf('?')
  return query < 0 ? url : url.slice(0, query)
}

function unauthorized(reason: string, message: string): Refusal {
  return { status: 401, reason, message, retryable: false }
}

function notServed(message: IncomingMessage): Refusal {
  return { status: 404, reason: 'no-path', message: `nothing is served at ${pathOf(message)}`, retryable: true }
}
