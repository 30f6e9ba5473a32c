// A busy process accepts a rush of connections without a round of its other work for each.

import { once } from 'node:events'
import { type AddressInfo, connect } from 'node:net'
import t from 'tap'
import { createTlsServer } from '../../src/lib/net/tls.ts'
import { noteAcceptedConnection } from '../../src/lib/process/accept-first.ts'
import { SystemClock, sleep } from '../../src/lib/time/clock.ts'
import { TestAuthority } from '../support/credentials.ts'

const CONNECTIONS = 100
const clock = new SystemClock()

t.test('other work waits while connections arrive', async (t) => {
  const { server } = createTlsServer(new TestAuthority().credentials({ role: 'manager' }))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  const clients = Array.from({ length: CONNECTIONS }, () => connect(port, '127.0.0.1').on('error', () => {}))
  t.teardown(() => {
    for (const client of clients) client.destroy()
    server.close()
  })
  let accepted = 0
  server.on('connection', () => accepted++)
  let rounds = 0
  while (accepted < CONNECTIONS) {
    await sleep(clock, 0)
    if (accepted > 0) rounds++
  }
  // Even on the slowest machine, the work waits for one more connection each time.
  t.ok(rounds <= CONNECTIONS / 2 + 1, `${rounds} rounds`)
})

t.test('an endless flood stops no timer, and timers keep their order', async (t) => {
  let flood: NodeJS.Immediate | undefined
  const arrive = (): void => {
    noteAcceptedConnection()
    flood = setImmediate(arrive)
  }
  arrive()
  const fired: string[] = []
  clock.setTimer(0, () => fired.push('first'))
  const cancelled = clock.setTimer(0, () => fired.push('cancelled'))
  await new Promise(setImmediate)
  cancelled.cancel()
  await sleep(clock, 0)
  clearImmediate(flood)
  t.strictSame(fired, ['first'])
})
