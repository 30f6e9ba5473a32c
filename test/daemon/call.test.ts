// A call's signal is made at its first use, and still knows what the client has done before.

import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { type AddressInfo, connect, type Socket } from 'node:net'
import t, { type Test } from 'tap'
import type { AuthorizedRequest } from '../../src/daemon/api/http/authorized-request.ts'
import { Call } from '../../src/daemon/api/http/call.ts'
import { parseTarget } from '../../src/daemon/engine/api-version.ts'
import { SeededRandom } from '../../src/lib/random.ts'

async function arrived(t: Test): Promise<{ readonly call: Call; readonly client: Socket }> {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1')
  t.teardown(() => {
    client.destroy()
    server.close()
  })
  client.write('GET /events HTTP/1.1\r\nHost: docker\r\n\r\n')
  const [request, response] = (await once(server, 'request')) as [IncomingMessage, ServerResponse]
  const authorized = { via: 'client', method: 'GET', target: parseTarget('/events') } as AuthorizedRequest
  const rest = { version: 51, body: Buffer.alloc(0), random: new SeededRandom(1) }
  return { call: new Call({ authorized, request, response, ...rest }), client }
}

for (const when of ['before', 'after']) {
  t.test(`the signal aborts if the client leaves ${when} its first use`, async (t) => {
    const { call, client } = await arrived(t)
    if (when === 'after') t.equal(call.signal.aborted, false)
    client.destroy()
    await once(call.response, 'close')
    t.equal(call.signal.aborted, true)
  })

  t.test(`the signal does not abort if the answer ends ${when} its first use`, async (t) => {
    const { call } = await arrived(t)
    if (when === 'after') t.equal(call.signal.aborted, false)
    call.response.end()
    await once(call.response, 'close')
    t.equal(call.signal.aborted, false)
  })
}
