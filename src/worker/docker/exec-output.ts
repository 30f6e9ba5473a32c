// Starts an exec and reads its output. If the engine cannot write the output to its client, it sets the exit code to 126,
// whatever the command does. So a separate relay process holds the connection to the engine. The relay outlives swarmd, and
// discards the output once swarmd is gone.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import type { Readable } from 'node:stream'
import { CodedError } from '../../lib/errors.ts'
import type { EngineClient } from './engine-client.ts'

/**
 * The relay's shell script. The first `cat` passes the output on, and ends when swarmd no longer reads it. The second then discards the
 * rest. Either one ends when the engine closes the connection.
 */
const RELAY = 'cat; exec cat >/dev/null'
const BODY = '{"Tty":false}'
const END_OF_HEAD = '\r\n\r\n'

/**
 * Starts the exec, and yields its output as frames (see log-frames.ts). The output ends when the command ends, the connection breaks or
 * `signal` aborts.
 * @throws {CodedError} ENGINE_ERROR if the engine refuses the start; ENGINE_UNAVAILABLE
 */
export async function* execOutput(
  engine: EngineClient,
  execId: string,
  signal: AbortSignal,
): AsyncIterable<Uint8Array> {
  const answer = await send(engine, execId)
  const end = (): void => void answer.destroy()
  signal.addEventListener('abort', end, { once: true })
  try {
    if (!signal.aborted) yield* bodyOf(answer)
  } catch (error) {
    if (!signal.aborted) throw error
  } finally {
    signal.removeEventListener('abort', end)
    end()
  }
}

async function send(engine: EngineClient, execId: string): Promise<Readable> {
  const head = [
    `POST /v${await engine.apiVersion()}/exec/${execId}/start HTTP/1.1`,
    'Host: docker',
    'Connection: close',
    'Content-Type: application/json',
    `Content-Length: ${BODY.length}`,
  ]
  const socket = await engine.socket()
  try {
    const relay = spawn('sh', ['-c', RELAY], { stdio: [socket, 'pipe', 'ignore'], detached: true })
    await once(relay, 'spawn')
    relay.unref()
    // Without a listener, Node.js would discard unread output when the process exits.
    relay.stdout.on('readable', () => {})
    await new Promise((resolve) => socket.write(`${head.join('\r\n')}${END_OF_HEAD}${BODY}`, resolve))
    return relay.stdout
  } finally {
    socket.destroy()
  }
}

async function* bodyOf(answer: AsyncIterable<Buffer>): AsyncIterable<Uint8Array> {
  let head: Buffer | undefined = Buffer.alloc(0)
  for await (const chunk of answer) {
    if (!head) {
      yield chunk
      continue
    }
    head = Buffer.concat([head, chunk])
    const at = head.indexOf(END_OF_HEAD)
    if (at < 0) continue
    const status = Number(head.toString('latin1', 9, 12))
    const rest = head.subarray(at + END_OF_HEAD.length)
    if (status !== 200)
      throw new CodedError('ENGINE_ERROR', `the engine answers ${status} ${rest.toString().trim()}`, {
        details: { status },
      })
    head = undefined
    yield rest
  }
}
