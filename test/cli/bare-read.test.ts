// A short command reads from a local socket without node:http, and must get from any answer what node:http gets.

import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { swarmctlProgram } from '../../lab/lab-host.ts'
import { run } from '../../lab/run.ts'
import { ApiClient } from '../../src/cli/docker/client.ts'
import { SystemClock } from '../../src/lib/clock.ts'
import { errorMessage } from '../../src/lib/errors.ts'

const folder = mkdtempSync(join(tmpdir(), 'bare-'))
const host = `unix://${join(folder, 'sock')}`
const daemon = { requests: [] as string[], answer: (_: Socket): unknown => undefined }
const server = createServer((socket) =>
  socket
    .on('error', () => {})
    .once('data', (request) => {
      daemon.requests.push(String(request))
      daemon.answer(socket)
    }),
).listen(join(folder, 'sock'))
await once(server, 'listening')
t.teardown(() => {
  server.close()
  rmSync(folder, { recursive: true })
})

/** @param signal makes the client use node:http */
async function read(signal?: AbortSignal): Promise<unknown> {
  const clock = new SystemClock()
  const client = new ApiClient({ host, tls: undefined, contextName: '' }, { apiVersion: '1.41', note: () => {}, clock })
  daemon.requests = []
  const options = { query: { name: 'a b' }, headers: { 'X-Asked': 'yes' }, ...(signal && { signal }) }
  return client
    .answer('GET', '/nodes', options)
    .then(({ headers, ...rest }) => ({ ...rest, headers: { ...headers } }), errorMessage)
}

const OK = 'HTTP/1.1 200 OK\r\nConnection: close\r\n'
const CHUNKED = `${OK}Transfer-Encoding: chunked\r\n\r\n`
const LARGE = 'ü'.repeat(500_000)
const USUAL = {
  'with a length': `${OK}X-Name:  a: b \r\nContent-Length: 4\r\n\r\nfür`,
  large: `${OK}Content-Length: 1000000\r\n\r\n${LARGE}`,
  chunks: `${CHUNKED}A\r\n0\r\n\r\n56789\r\n2\r\nü\r\n0\r\n\r\n`,
  'a refusal': 'HTTP/1.1 404 Not Found\r\nConnection: close\r\nContent-Length: 0\r\n\r\n',
  'less than its length': `${OK}Content-Length: 5\r\n\r\n[]`,
  'half a chunk': `${CHUNKED}5\r\n[]`,
  'no last chunk': `${CHUNKED}2\r\n[]\r\n`,
}
const UNUSUAL = {
  nothing: '',
  'half a head': OK,
  'no length': `${OK}\r\n[]`,
  'a header twice': `${OK}X: 1\r\nX: 2\r\nContent-Length: 0\r\n\r\n`,
  'an interim answer': `HTTP/1.1 100 Continue\r\n\r\n${OK}Content-Length: 0\r\n\r\n`,
  'a chunk with an extension': `${CHUNKED}2;x=1\r\n[]\r\n0\r\n\r\n`,
  'a trailer': `${CHUNKED}0\r\nX: 1\r\n\r\n`,
  'a chunk that is too long': `${CHUNKED}1\r\n[]\r\n0\r\n\r\n`,
}

t.test('a usual answer takes one request, and any other is asked for again through node:http', async (t) => {
  for (const [name, answer] of Object.entries({ ...USUAL, ...UNUSUAL })) {
    daemon.answer = (socket) => socket.end(answer)
    const expected = await read(new AbortController().signal)
    const [request = ''] = daemon.requests
    t.same(await read(), expected, name)
    t.same(daemon.requests, [request.replace('keep-alive', 'close'), ...(name in USUAL ? [] : [request])], name)
  }
})

t.test('a server that speaks no HTTP is not waited for', async (t) => {
  daemon.answer = (socket) => socket.write('SSH-2.0\r\n')
  t.match(await read(), /does not speak HTTP, it says: "SSH-2.0"/)
})

t.test("`node ls` loads none of Node's streams, and prints no warning about how it does that", async (t) => {
  daemon.answer = (socket) => socket.end(`${OK}Content-Length: 2\r\n\r\n[]`)
  const list = (...flags: readonly string[]) =>
    run([process.execPath, ...flags, swarmctlProgram, 'node', 'ls'], { env: { DOCKER_HOST: host, HOME: folder } })
  const tell = `process.on('exit', () => console.error(process.moduleLoadList.filter((name) => / (stream|net|http)$/.test(name))))`
  t.match(await list(`--import=data:text/javascript,${tell}`), { code: 0, stdout: /^ID +HOSTNAME/, stderr: /^\[\]\n$/ })
  t.match(await list('--pending-deprecation'), { code: 0, stdout: /^ID +HOSTNAME/, stderr: /^$/ })
})
