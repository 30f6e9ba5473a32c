// What a failed TLS handshake tells the user.

import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import t from 'tap'
import { connectTls } from '../../src/lib/net/tls.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'

t.test('a port that speaks plain HTTP is named as such', async (t) => {
  const server = createServer().listen(0, '127.0.0.1')
  t.teardown(() => void server.close())
  await once(server, 'listening')
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
  await t.rejects(connectTls({ address, trust: { kind: 'unverified' }, clock: new SystemClock(), timeoutMs: 60_000 }), {
    code: 'CONNECTION_UNTRUSTED',
    message: /^[\d.:]+ it does not speak TLS, so this is not the cluster port of a node$/,
  })
})
