// Stands between swarmctl and its daemon, so that a test can act just before a release is stored, or before the client learns of it.

import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'

export interface HeldSocket {
  readonly isHolding: () => boolean
  /** Passes on what it holds, unless the connection has ended meanwhile. */
  readonly letGo: () => void
  readonly close: () => void
}

/** Listens at `path`, and holds one part of the first exchange that stores a release. */
export async function heldSocket(path: string, daemonPath: string, part: 'request' | 'answer'): Promise<HeldSocket> {
  let held: Socket | undefined
  const server = createServer((client) => {
    const daemon = connect(daemonPath)
    let isAsked = false
    const relay = (from: Socket, to: Socket, isDue: () => boolean): void => {
      from.on('data', (chunk: Buffer) => {
        isAsked ||= /^POST \S+\/releases /.test(chunk.toString('latin1'))
        if (!held && isAsked && isDue()) {
          held = to
          to.cork()
        }
        to.write(chunk)
      })
      from.on('error', () => {})
      from.on('close', () => (to.writableCorked > 0 ? to.destroy() : to.end()))
    }
    relay(client, daemon, () => part === 'request')
    relay(daemon, client, () => part === 'answer')
  })
  await once(server.listen(path), 'listening')
  server.unref()
  return { isHolding: () => held !== undefined, letGo: () => held?.uncork(), close: () => server.close() }
}
