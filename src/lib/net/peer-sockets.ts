// Plain TLS connections between any two nodes, also workers. The simulator implements the interface on virtual time.

import { once } from 'node:events'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { createServer } from 'node:tls'
import type { Clock } from '../time/clock.ts'
import { clientOf, connectTls, contextOptions, type TlsCredentials } from './tls.ts'

export interface PeerSockets {
  /**
   * Calls `accept` for connections from nodes of this cluster, until the returned function is called. Accepted connections stay open.
   * @throws {Error} EADDRINUSE
   */
  listen(port: number, accept: (socket: Duplex, nodeId: string) => void): Promise<() => void>
  /** @throws {CodedError} as `connectTls` */
  dial(address: string, nodeId: string, timeoutMs: number, signal: AbortSignal): Promise<Duplex>
}

const HANDSHAKE_MS = 5_000
const MAX_CONNECTIONS = 256

/** Implements PeerSockets with TLS over TCP. `host` is the address of this machine to listen on. */
export function tlsPeerSockets(host: string, credentials: () => TlsCredentials, clock: Clock): PeerSockets {
  return {
    listen: async (port, accept) => {
      const own = credentials()
      const server = createServer({
        ...contextOptions(own),
        requestCert: true,
        rejectUnauthorized: true,
        handshakeTimeout: HANDSHAKE_MS,
        allowHalfOpen: true,
        noDelay: true,
      })
      server.maxConnections = MAX_CONNECTIONS
      server.on('tlsClientError', (_error, socket: Socket) => socket.destroy())
      server.on('secureConnection', (socket) => {
        const client = clientOf(socket, own.clusterId)
        if (client.kind === 'node' && server.listening) accept(socket, client.identity.nodeId)
        else socket.destroy()
      })
      await once(server.listen({ host, port }), 'listening')
      server.on('error', () => {}) // the client notices a connection that could not be accepted
      return () => void server.close()
    },
    dial: async (address, nodeId, timeoutMs, signal) => {
      const trust = { kind: 'cluster', credentials: credentials(), nodeId, mayBeWorker: true } as const
      const { socket } = await connectTls({ address, trust, clock, timeoutMs, signal })
      socket.allowHalfOpen = true
      return socket
    },
  }
}
