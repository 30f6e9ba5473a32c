// `swarmctl port-forward` listens on this machine's loopback address, and passes each connection through the daemon to a task of a service.
// Each has its own connection to the daemon, so the failure of one never affects another.

import { once } from 'node:events'
import { type AddressInfo, createServer, type Server, Socket } from 'node:net'
import { pipeline } from 'node:stream/promises'
import { LIMITS } from '../../api/limits.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import type { Command, Context } from '../command.ts'
import type { ApiClient } from '../docker/client.ts'
import { CliError } from '../line/cli-error.ts'
import type { Flags } from '../line/flags.ts'

const LOOPBACK = '127.0.0.1'
const LISTENERS_MAX = 20
const PORT_MAX = 65_535

async function portForward(context: Context, _flags: Flags, operands: readonly string[]): Promise<void> {
  const [service = '', ports = ''] = operands
  const { local, remote } = parsePorts(ports)
  const client = await context.client()
  const path = `/swarmd/services/${encodeURIComponent(service)}/forward`
  await client.text('GET', path)
  const signal = context.interrupted()
  const warn = (text: string): void => void context.stderr.write(`${text}\n`)
  const open = new Set<Socket>()
  const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => {
    open.add(socket.on('error', () => {}).once('close', () => open.delete(socket)))
    forward(client, path, remote, socket).catch((error: unknown) => {
      if (!signal.aborted) warn(errorMessage(error))
      socket.destroy()
    })
  })
  server.maxConnections = LIMITS.forwardedConnections
  server.on('drop', () => warn(`refused a connection: ${LIMITS.forwardedConnections} are open, which is the limit`))
  await listen(server, local, remote)
  server.on('error', (error) => warn(errorMessage(error)))
  context.stdout.write(`Forwarding ${LOOPBACK}:${(server.address() as AddressInfo).port} to ${service}:${remote}\n`)
  if (!signal.aborted) await once(signal, 'abort')
  server.close()
  for (const socket of open) socket.destroy()
}

function parsePorts(text: string): { readonly local: number; readonly remote: number } {
  const [, first, second] = /^(?:(\d{1,5}):)?(\d{1,5})$/.exec(text) ?? []
  const [local, remote] = [Number(first ?? second), Number(second)]
  if (local <= PORT_MAX && remote >= 1 && remote <= PORT_MAX) return { local, remote }
  throw new CliError(
    `invalid port ${JSON.stringify(text)}: write REMOTE or LOCAL:REMOTE with TCP ports up to ${PORT_MAX}, such as 15432:5432`,
  )
}

async function listen(server: Server, local: number, remote: number): Promise<void> {
  try {
    await once(server.listen(local, LOOPBACK), 'listening')
  } catch (error) {
    const why = errorCode(error) === 'EADDRINUSE' ? 'the port is in use' : errorMessage(error)
    throw new CliError(
      `cannot listen on ${LOOPBACK}:${local} (${why}): choose another local port with LOCAL:${remote}, or any free one with 0:${remote}`,
    )
  }
}

/** @throws {CliError} if the connection cannot be opened. An open one may break without a message: many clients end theirs with a reset. */
async function forward(client: ApiClient, path: string, port: number, local: Socket): Promise<void> {
  const closed = new AbortController()
  const giveUp = (): void => closed.abort()
  local.once('close', giveUp)
  const remote = await client
    .hijack('POST', path, { query: { port: String(port) }, lasts: 'endless', signal: closed.signal })
    .catch((error: unknown) => {
      if (!closed.signal.aborted) throw error
    })
  local.off('close', giveUp)
  if (!remote) return
  remote.allowHalfOpen = true
  if (remote instanceof Socket) remote.setNoDelay()
  // Two pipelines and TLS add more listeners than Node allows without a warning.
  for (const side of [local, remote]) side.setMaxListeners(LISTENERS_MAX)
  await Promise.allSettled([pipeline(local, remote), pipeline(remote, local)])
}

export const portForwardCommand: Command = {
  name: 'port-forward',
  usage: 'SERVICE [LOCAL:]REMOTE',
  summary: 'Forward a local port to a task of a service',
  examples: `  swarmctl port-forward shop_db 5432          # listens on 127.0.0.1:5432
  swarmctl port-forward shop_db 15432:5432
  swarmctl port-forward shop_web 0:80         # any free local port`,
  flags: [],
  operands: { min: 2, max: 2 },
  completeOperand: 'service',
  run: portForward,
}
