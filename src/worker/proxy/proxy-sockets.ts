// Talks to a proxy through the sockets that it opens in a folder among its task's files.

import { constants } from 'node:fs'
import { open } from 'node:fs/promises'
import { request } from 'node:http'
import { basename } from 'node:path'
import { CodedError } from '../../lib/errors.ts'
import { responseTo } from '../../lib/net/http-exchange.ts'

export interface Question {
  readonly method: string
  readonly host: string
  readonly path: string
  readonly body?: string
}

const O_PATH = 0o10000000
export const SOCKET_TIMEOUT_MS = 60_000
const MAX_ANSWER = 65_536

/**
 * Calls `use` with a path that leads to the socket. The container can write to the folder, and could plant a link to another socket of
 * the host, so the file is opened without following links. Its descriptor's path in /proc also avoids the length limit of socket paths.
 */
export async function withSocket<T>(socket: string, use: (path: string) => Promise<T>): Promise<T> {
  const file = await open(socket, O_PATH | constants.O_NOFOLLOW)
  try {
    if (!(await file.stat()).isSocket()) throw new CodedError('PROXY_REFUSED', `${basename(socket)} is not a socket`)
    return await use(`/proc/self/fd/${file.fd}`)
  } finally {
    await file.close()
  }
}

/** Sends an HTTP request. Of a long answer, only the end is kept. */
export function exchange(
  socket: string,
  { method, host, path, body }: Question,
  signal: AbortSignal,
): Promise<{ readonly status: number; readonly text: string }> {
  return withSocket(socket, async (socketPath) => {
    const headers = { host, 'content-type': 'application/json' }
    const sent = request({ socketPath, method, path, headers, signal, agent: false, timeout: SOCKET_TIMEOUT_MS })
    sent.on('timeout', () => sent.destroy(new Error('the proxy does not answer')))
    const answer = await responseTo(sent, body)
    let text = ''
    for await (const chunk of answer.setEncoding('utf8')) text = `${text}${chunk as string}`.slice(-MAX_ANSWER)
    return { status: answer.statusCode ?? 0, text: text.trim() }
  })
}
