// Unix sockets that end with their test.

import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import type { Server, Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Test } from 'tap'

export type Teardown = Pick<Test, 'teardown'>

/** @returns the path of the server's socket */
export async function listen(test: Teardown, server: Server): Promise<string> {
  const path = join(socketFolder(test), 'server.sock')
  const sockets = new Set<Socket>()
  server.on('connection', (socket) => sockets.add(socket))
  await once(server.listen(path), 'listening')
  test.teardown(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  return path
}

/** The path of `t.testdir()` can be too long for a socket. */
export function socketFolder(test: Teardown): string {
  const folder = mkdtempSync(join(tmpdir(), 'swarmd-api-'))
  test.teardown(() => rmSync(folder, { recursive: true }))
  return folder
}
