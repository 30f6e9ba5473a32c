// Closing the API's sockets does not wait for clients.

import { once } from 'node:events'
import { connect } from 'node:net'
import { connect as connectTls } from 'node:tls'
import t from 'tap'
import { Listeners } from '../../src/daemon/api/http/connections.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { newWebRoot } from '../../src/manager/http/web-certificates.ts'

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
