// An engine that fails during a load, or a swarmd whose engine has died, answers at once and reads no further.

import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Readable } from 'node:stream'
import t from 'tap'
import { loadImage, NOT_LOADED } from '../../src/daemon/api/engine/image-store.ts'
import { Engine } from '../../src/daemon/engine/engine.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'

const server = createServer((request, response) => {
  if (request.method !== 'POST') return void response.end()
  request.once('data', () => {
    request.pause()
    response.writeHead(503).end('{"message":"the engine is away"}')
  })
})
server.keepAliveTimeout = 0
await once(server.listen(0, '127.0.0.1'), 'listening')
t.teardown(() => server.close().closeAllConnections())
const { port } = server.address() as AddressInfo
const engine = new Engine({ kind: 'tcp', host: '127.0.0.1', port }, new SystemClock())

t.test('an answer before the end of the archive ends the load', async (t) => {
  const chunk = Buffer.alloc(64 * 1024)
  const endless = new Readable({ read: () => void endless.push(chunk) })
  const closed = new Promise((resolve) => endless.once('close', resolve))
  await t.rejects(loadImage(engine, endless), {
    code: NOT_LOADED,
    message: "the node's engine could not load the image: the engine is away",
  })
  await closed
})

t.test('a broken archive is named as the cause', async (t) => {
  const broken = new Readable({ read: () => void broken.destroy(new Error('the export has failed')) })
  await t.rejects(loadImage(engine, broken), { message: 'the export has failed' })
})
