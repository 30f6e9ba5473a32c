// Serves one WebSocket of the page: reads its request, sends the data, and reports how the stream has ended.

import type { WebSocket } from 'ws'
import type { PageRequest } from '../../api/page/protocol.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { ConnectionError } from '../docker/connection-error.ts'
import { CliError } from '../line/cli-error.ts'
import type { ActionRunner } from './action-runner.ts'
import type { Connection } from './connection.ts'
import { readablePath } from './guards.ts'
import { PageSocket, parsePageRequest } from './page-socket.ts'
import { runTerminal } from './terminal.ts'

export interface StreamSources {
  readonly connection: Connection
  readonly actions: ActionRunner
  readonly clock: Clock
}

export const NOT_READABLE = 'the page may not read this part of the API'

/** After this much silence, the overview stream counts as broken. A working manager sends a line at least every 10 s. */
const OVERVIEW_SILENCE_MS = 15_000

/** Never rejects. */
export async function serveStream(opened: WebSocket, sources: StreamSources): Promise<void> {
  const socket = new PageSocket(opened)
  try {
    const message = await socket.receive()
    if (message !== undefined) await serve(parsePageRequest(message), socket, sources)
  } catch (error) {
    socket.end({ exitCode: 1, error: problemText(error) })
  }
}

/** The text that the page shows for an error. A daemon's error message only loses its prefix. */
export function problemText(error: unknown): string {
  const code = errorCode(error instanceof ConnectionError ? error.cause : error)
  if (code === 'ECONNRESET' || code === 'EPIPE')
    return 'the manager has gone or lost its cluster, or your rights have changed'
  return errorMessage(error).replace(/^Error response from daemon: /, '')
}

async function serve(request: PageRequest, socket: PageSocket, sources: StreamSources): Promise<void> {
  const { connection, actions, clock } = sources
  switch (request.kind) {
    case 'get':
      return socket.end({ exitCode: await relay(request.path, socket, sources) })
    case 'act':
      return await actions.serve(request.act, socket, clock)
    case 'dismiss':
      actions.failures.dismiss(request.id)
      return socket.end({ exitCode: 0 })
    case 'terminal':
      return socket.end({ exitCode: await connection.use((client) => runTerminal(request, socket, client, clock)) })
  }
}

async function relay(target: string, socket: PageSocket, { connection, clock }: StreamSources): Promise<number> {
  const path = readablePath(target.replace(/^\/?(api\/)?/, ''))
  if (path === undefined) throw new CliError(NOT_READABLE)
  await connection.use(async (client) => {
    const answer = await client.stream('GET', path, { signal: socket.closed, lasts: 'endless' })
    const own = Object.entries(answer.headers).filter(([name]) => name.startsWith('x-swarmd-'))
    socket.start({ headers: Object.fromEntries(own.map(([name, value]) => [name, String(value)])) })
    // A frozen manager or a dead link does not close the connection, so without a timeout the page would look live.
    const giveUp = (): void => void answer.destroy(new ConnectionError('the manager does not answer any more'))
    const watch = () => (path.startsWith('/swarmd/overview') ? clock.setTimer(OVERVIEW_SILENCE_MS, giveUp) : undefined)
    let silence = watch()
    try {
      for await (const chunk of answer) {
        silence?.cancel()
        await socket.send(chunk as Buffer)
        silence = watch()
      }
    } finally {
      silence?.cancel()
    }
  })
  return 0
}
