// A lock that is released when its process ends, even after a crash. The lock is an abstract unix socket, so it needs no disk space. Its
// name is unique within a network namespace.

import { once } from 'node:events'
import { connect, createServer, type Server } from 'node:net'
import { errorCode } from '../errors.ts'

/** Time limit for the holder of the lock to send its name. */
const ANSWER_MS = 1_000

export class SocketLock {
  readonly #server: Server

  private constructor(server: Server) {
    this.#server = server
  }

  /**
   * Takes the lock.
   * @param path path of the socket, with a leading zero byte if it is abstract
   * @param holder the name that `holderOf` returns to other processes
   * @returns undefined if another process has the lock
   */
  static async take(path: string, holder = ''): Promise<SocketLock | undefined> {
    const server = createServer((socket) => {
      socket.on('error', () => {})
      socket.end(holder, () => socket.destroy()) // a client that stays connected must not use up a file descriptor
    })
    try {
      server.listen({ path })
      await once(server, 'listening')
    } catch (error) {
      if (errorCode(error) === 'EADDRINUSE') return undefined
      throw error
    }
    server.unref()
    return new SocketLock(server)
  }

  release(): void {
    this.#server.close()
  }
}

/** Error codes that mean that nobody holds the lock, or that its holder ended before it answered. */
const GONE: ReadonlySet<string> = new Set(['ECONNREFUSED', 'ECONNRESET', 'EPIPE'])

/** Returns the name of the lock's holder; undefined if nobody has the lock; '' if the holder does not send its name. */
export async function holderOf(path: string): Promise<string | undefined> {
  const socket = connect({ path })
  const chunks: Buffer[] = []
  socket.setTimeout(ANSWER_MS, () => socket.destroy())
  socket.on('data', (chunk: Buffer) => chunks.push(chunk))
  try {
    await once(socket, 'connect')
    if (!socket.closed) await once(socket, 'close')
  } catch (error) {
    if (GONE.has(errorCode(error) ?? '')) return undefined
    if (errorCode(error) === 'EAGAIN') return '' // too many processes are connecting to the holder
    throw error
  }
  return Buffer.concat(chunks).toString()
}
