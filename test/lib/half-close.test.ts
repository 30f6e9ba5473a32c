// A client that ends its side after its request gets the answer, and the request of a client that has left still ends.

import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { type AddressInfo, connect, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import t, { type Test } from 'tap'
import { answerHalfClosedClients, type SilenceLimits } from '../../src/lib/net/half-close.ts'

const NEVER_MS = 3_600_000

interface Arrived {
  readonly client: Socket
  readonly request: IncomingMessage
  readonly response: ServerResponse
}

async function arrived(t: Test, kind: 'unix' | 'tcp', limits: Partial<SilenceLimits> = {}): Promise<Arrived> {
  const folder = mkdtempSync(join(tmpdir(), 'swarmd-half-'))
  const place = kind === 'unix' ? { path: join(folder, 'api.sock') } : { host: '127.0.0.1', port: 0 }
  const server = createServer()
  answerHalfClosedClients(server, { waitingMs: NEVER_MS, answeringMs: NEVER_MS, ...limits })
  await once(server.listen(place), 'listening')
  const client = connect(place.path ? { path: place.path } : { ...place, port: (server.address() as AddressInfo).port })
  t.teardown(() => {
    client.destroy()
    server.closeAllConnections()
    server.close()
    rmSync(folder, { recursive: true })
  })
  client.write('GET /events HTTP/1.1\r\nHost: docker\r\n\r\n')
  const [request, response] = (await once(server, 'request')) as [IncomingMessage, ServerResponse]
  return { client, request, response }
}

for (const kind of ['unix', 'tcp'] as const) {
  for (const when of ['before', 'during']) {
    t.test(`${kind}: a client that ends its side ${when} the answer gets all of it`, async (t) => {
      const { client, request, response } = await arrived(t, kind)
      response.setHeader('Content-Length', 2)
      if (when === 'during') response.flushHeaders()
      client.end()
      await once(request.socket, 'end')
      response.end('OK')
      t.match(await text(client), /^HTTP\/1.1 200 OK\r\n.*\r\n\r\nOK$/s)
    })
  }
}

t.test('unix: the request of a client that has left ends without any wait', async (t) => {
  const { client, response } = await arrived(t, 'unix')
  client.destroy()
  await once(response, 'close')
  t.equal(response.writableFinished, false)
})

t.test('tcp: a request without an answer ends after its limit', async (t) => {
  const { client } = await arrived(t, 'tcp', { waitingMs: 1 })
  t.equal(await text(client.end()), '')
})

t.test('tcp: a silent stream ends after its limit', async (t) => {
  const { client, response } = await arrived(t, 'tcp', { answeringMs: 1 })
  response.flushHeaders()
  t.match(await text(client.end()), /Transfer-Encoding: chunked\r\n\r\n$/)
})
