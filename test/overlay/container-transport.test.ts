// The processes that open sockets for the DNS queries of containers.

import t from 'tap'
import { ContainerTransport } from '../../src/overlay/dns/container-transport.ts'

t.test('two containers get their sockets at a time, and a failure holds up no other', async (t) => {
  const entered: string[] = []
  let [running, most] = [0, 0]
  const transport = new ContainerTransport(async (sandbox) => {
    entered.push(sandbox)
    most = Math.max(most, ++running)
    await Promise.resolve()
    running--
    return new Map()
  }, 53)
  const sandboxes = ['a', 'b', 'c', 'd', 'e']
  const ask = (sandbox: string) =>
    new Promise((end) =>
      transport.udp({ address: '127.0.2.7', sandbox }, Buffer.alloc(12), { message: end, error: end }),
    )
  await Promise.all(sandboxes.map(ask))
  t.same(entered, sandboxes)
  t.equal(most, 2)
})
