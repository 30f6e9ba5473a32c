// What `swarmctl run` does at a signal. A server on a socket stands in for the daemon.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Duplex } from 'node:stream'
import t, { type Test } from 'tap'

const MAIN = join(import.meta.dirname, '../../src/cli/main.js')

/** Sends SIGTERM to a client whose command runs, and resolves when that client has removed the job. */
async function interrupted(t: Test) {
  const folder = mkdtempSync(join(tmpdir(), 'one-off-'))
  const socket = join(folder, 'daemon.sock')
  let isRemoved = false
  const server = createServer((request, response) => {
    response.writeHead(isRemoved ? 404 : 200, { 'Api-Version': '1.43' })
    response.end(JSON.stringify({ ID: 'job', State: 'running', Reason: '' }))
    if (request.method !== 'DELETE') return
    isRemoved = true
    server.emit('removed')
  }).listen(socket)
  await once(server, 'listening')
  const env = { HOME: folder, DOCKER_HOST: `unix://${socket}` }
  const client = spawn(process.execPath, [MAIN, 'run', '-t', 'web', 'sh'], { env })
  const closed = once(client, 'close')
  let output = ''
  client.stdout.on('data', (chunk: Buffer) => (output += chunk.toString()))
  const [, container] = (await once(server, 'upgrade')) as [unknown, Duplex]
  t.teardown(() => {
    container.destroy()
    server.close()
    rmSync(folder, { recursive: true })
  })
  container.on('error', () => {}).write('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\nup\n')
  await once(client.stdout, 'data')
  client.kill('SIGTERM')
  await once(server, 'removed')
  return { client, container, result: closed.then(([code]) => [code as unknown, output]) }
}

t.test('what the command prints while it stops is shown', async (t) => {
  const { container, result } = await interrupted(t)
  container.end('bye\n')
  t.same(await result, [143, 'up\nbye\n'])
})

t.test('a second signal ends the wait for the command', async (t) => {
  const { client, container, result } = await interrupted(t)
  container.write('stopping\n')
  await Promise.race([once(client.stdout, 'data'), result])
  client.kill('SIGINT')
  t.same(await result, [143, 'up\nstopping\n'])
})
