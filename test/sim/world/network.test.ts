// The simulated network keeps TCP's order. Otherwise a seed fails for a fault that no real network has.

import t from 'tap'
import { SeededRandom } from '../../../src/lib/random.ts'
import { SimulatedNetwork } from './network.ts'
import { VirtualClock } from './virtual-clock.ts'

t.test('the last message of a process arrives before the end of its connection', async (t) => {
  const clock = new VirtualClock()
  const network = new SimulatedNetwork({ clock, random: new SeededRandom(1), faults: { bytesPerMs: 1 } })
  const heard: string[] = []
  network.listen('manager:2377', (connection) =>
    connection.listen({ onMessage: () => heard.push('message'), onClose: () => heard.push('end') }),
  )
  const dial = network.dialer('worker').dial({ address: 'manager:2377', path: '/', timeoutMs: 1_000 })
  await clock.advance(1_000)
  const connection = await dial
  connection.send(new Uint8Array(100))
  network.killProcess('worker')
  await clock.advance(1_000)
  t.same(heard, ['message', 'end'])
})
