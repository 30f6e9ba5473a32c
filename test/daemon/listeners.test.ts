// The API's sockets: who their clients are, and that closing them does not wait for clients.

import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect as connectTls } from 'node:tls'
import t from 'tap'
import type { Identity } from '../../src/api/rbac/caller.ts'
import { type ConnectionGuard, Listeners } from '../../src/daemon/api/http/connections.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { newWebRoot } from '../../src/manager/http/web-certificates.ts'
import { TestAuthority } from '../support/credentials.ts'

t.test('TLS connections are dropped, also before their handshake', async (t) => {
  const host = '127.0.0.1'
  const { certPem: cert, keyPem: key } = newWebRoot('test', { nowMs: 0, random: new SeededRandom(1) })
  const accepted: Promise<unknown>[] = []
  const listeners = new Listeners((socket) => {
    accepted.push(once(socket, 'close'))
    socket.write('hello')
  })
  // the handshake's own limit must not end the connection
  const port = (await listeners.listen({ kind: 'tcp', host, port: 0, tls: { cert, key, handshakeTimeout: 2 ** 30 } }))!
  const silent = connect({ host, port })
  await once(silent, 'connect')
  // connections are accepted in order, so the answer to this one shows that the server has both
  const talking = connectTls({ host, port, rejectUnauthorized: false })
  await once(talking, 'data')
  await Promise.all([listeners.close(), once(silent, 'close'), once(talking, 'close'), ...accepted])
  t.equal(accepted.length, 1)
})

t.test('a client is an admin with a name: the machine, the CN of a verified certificate, or anonymous', async (t) => {
  const host = '127.0.0.1'
  const authority = new TestAuthority()
  const { certPem: cert, keyPem: key } = authority.credentials({ role: 'manager' })
  const seen: Identity[] = []
  const listeners = new Listeners((socket, _address, identity) => {
    seen.push(identity)
    socket.end('hello')
  })
  t.teardown(() => listeners.close())
  const folder = mkdtempSync(join(tmpdir(), 'swarmd-listeners-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  await listeners.listen({ kind: 'unix', path: join(folder, 'api') })
  await once(connect(join(folder, 'api')), 'data')
  await once(connect({ host, port: (await listeners.listen({ kind: 'tcp', host, port: 0 }))! }), 'data')
  for (const ca of [authority.root.certPem, []]) {
    const tls = { cert, key, ca, requestCert: true, rejectUnauthorized: false }
    const port = (await listeners.listen({ kind: 'tcp', host, port: 0, tls }))!
    await once(connectTls({ host, port, cert, key, rejectUnauthorized: false }), 'data')
  }
  const name = /^CN=(.+)$/m.exec(new X509Certificate(cert).subject)?.[1]
  t.same(
    seen,
    ['local', 'anonymous', name, 'anonymous'].map((each) => ({ kind: 'machine', name: each })),
  )
})

t.test('a client of TLS 1.2 is served, but cannot renegotiate', async (t) => {
  const host = '127.0.0.1'
  const { certPem: cert, keyPem: key } = new TestAuthority().credentials({ role: 'manager' })
  const listeners = new Listeners((socket) => socket.resume().write('hello'))
  t.teardown(() => listeners.close())
  const guard: ConnectionGuard = {
    credentials: () => ({ cert, key }),
    admit: async () => ({ kind: 'machine', name: 'client' }),
  }
  for (const tls of [{ cert, key }, guard]) {
    const port = (await listeners.listen({ kind: 'tcp', host, port: 0, tls }))!
    const client = connectTls({ host, port, maxVersion: 'TLSv1.2', rejectUnauthorized: false })
    await once(client, 'data')
    const outcome = await new Promise((resolve) => client.on('error', resolve).renegotiate({}, resolve))
    t.match(outcome, { code: 'ERR_SSL_NO_RENEGOTIATION' })
    client.destroy()
  }
})
