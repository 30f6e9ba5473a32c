// Serves /var/run/docker.sock on a node that has given this path to swarmd (packaging/docker-socket.sh): each connection goes to swarmd,
// or to the engine while swarmd is down.

import { once } from 'node:events'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { errorCode } from '../../lib/errors.ts'

const EXEC_REQUEST = /^(POST|GET) \S*\/exec\/(\w+)\/(?:start|json)\b/
const REMEMBERED_EXECS = 10_000

/** Either side may finish sending and still receive, as `docker run -i` needs. */
export function socketForwarder(swarmd: string, engine: string): Server {
  // After swarmd has cut an exec's stream, the engine would tell its client the exit code 0.
  const execsOfSwarmd = new Set<string>()
  const forward = async (client: Socket, first: Buffer): Promise<void> => {
    const [, method, execId = ''] = EXEC_REQUEST.exec(first.toString('latin1', 0, 200)) ?? []
    const { path, socket: target } =
      (await firstThatAccepts(execsOfSwarmd.has(execId) ? [swarmd] : [swarmd, engine])) ?? {}
    if (!target || client.destroyed) return void [client, target].map((socket) => socket?.destroy())
    if (method === 'POST' && path === swarmd) execsOfSwarmd.add(execId)
    if (execsOfSwarmd.size > REMEMBERED_EXECS) execsOfSwarmd.delete(execsOfSwarmd.values().next().value!)
    target.write(first)
    for (const [from, to] of [[client, target] as const, [target, client] as const]) {
      from.pipe(to)
      // What `from` has sent before its end must still arrive, such as a refusal that came before the request's body.
      from.on('close', () => to.destroySoon())
    }
  }
  return createServer({ allowHalfOpen: true }, (client) => {
    const close = (): void => void client.destroy()
    client.on('error', () => {}).once('end', close)
    client.once('data', (first: Buffer) => void forward(client.off('end', close).pause(), first))
  })
}

/** Skips a socket only if nothing listens on it. Otherwise a busy server would lose some clients to the next socket. */
async function firstThatAccepts(
  paths: readonly string[],
): Promise<{ readonly path: string; readonly socket: Socket } | undefined> {
  for (const path of paths) {
    const socket = connect({ path, allowHalfOpen: true })
    try {
      await once(socket, 'connect')
      return { path, socket: socket.on('error', () => {}) }
    } catch (error) {
      if (errorCode(error) !== 'ENOENT' && errorCode(error) !== 'ECONNREFUSED') return undefined
    }
  }
  return undefined
}
