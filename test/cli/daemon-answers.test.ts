// What the client makes of the bytes that a daemon, or another server, sends.

import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { ApiClient } from '../../src/cli/docker/client.ts'
import { errorMessage } from '../../src/lib/errors.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'

const folder = mkdtempSync(join(tmpdir(), 'answers-'))
const host = `unix://${join(folder, 'sock')}`
const daemon = { answer: (_: Socket): unknown => undefined }
const server = createServer((socket) => socket.on('error', () => {}).once('data', () => daemon.answer(socket))).listen(
  join(folder, 'sock'),
)
await once(server, 'listening')
t.teardown(() => {
  server.close()
  rmSync(folder, { recursive: true })
})

/** Returns the body of the answer, or the message of the error. */
function read(answer: (socket: Socket) => unknown): Promise<string> {
  const clock = new SystemClock()
  const client = new ApiClient({ host, tls: undefined, contextName: '' }, { apiVersion: '1.41', note: () => {}, clock })
  daemon.answer = answer
  return client.text('GET', '/nodes').catch(errorMessage)
}

const OK = 'HTTP/1.1 200 OK\r\nConnection: close\r\n'
const CHUNKED = `${OK}Transfer-Encoding: chunked\r\n\r\n`

t.test('a large answer keeps the characters that are split between its pieces', async (t) => {
  const large = 'ü'.repeat(500_000)
  t.ok((await read((socket) => socket.end(`${OK}Content-Length: 1000000\r\n\r\n${large}`))) === large)
})

t.test('an answer that lacks its end is an error', async (t) => {
  for (const cut of [`${OK}Content-Length: 5\r\n\r\n[]`, `${CHUNKED}5\r\n[]`, `${CHUNKED}2\r\n[]\r\n`]) {
    t.equal(await read((socket) => socket.end(cut)), 'the connection to the daemon ended within an answer')
  }
})

t.test('a server that speaks no HTTP is not waited for', async (t) => {
  t.match(await read((socket) => socket.write('SSH-2.0\r\n')), /does not speak HTTP, it says: "SSH-2.0"/)
})
