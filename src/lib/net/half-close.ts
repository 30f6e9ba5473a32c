// Makes an HTTP server answer a client that has ended its side of the connection after its request, as `nc` and `socat` do at the end of
// their input. By default, Node closes such a connection without an answer.

import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { Socket } from 'node:net'
import type { Duplex } from 'node:stream'

/**
 * How long a half-closed connection may be silent. A limit is needed, because a client that has left looks the same over TCP and ssh, and
 * its request must end.
 */
export interface SilenceLimits {
  /** if the client ended its side before the answer began */
  readonly waitingMs: number
  /** if it ended its side during the answer */
  readonly answeringMs: number
}

export function answerHalfClosedClients(server: Server, limits: SilenceLimits): void {
  // Node has no option for this, only a property without a type.
  Object.assign(server, { httpAllowHalfOpen: true })
  const lastResponses = new WeakMap<Duplex, ServerResponse>()
  server.on('request', ({ socket }: IncomingMessage, response: ServerResponse) => {
    lastResponses.set(socket, response)
    response.once('close', () => {
      if (lastResponses.get(socket) === response) lastResponses.delete(socket)
    })
  })
  server.on('connection', (connection: Duplex) => {
    connection.once('end', () => {
      const response = lastResponses.get(connection)
      if (!response || !connection.writable) return
      if (connection instanceof Socket) {
        // On a unix socket, even an empty write fails if the client has left. Its request then ends at once.
        connection.write('')
        const isAnswering = response.headersSent && !response.writableEnded
        connection.setTimeout(isAnswering ? limits.answeringMs : limits.waitingMs)
      } else {
        // A stream within this process, such as a tunnel, ends its side only when its client has left.
        connection.end()
      }
    })
  })
}
