// How long a query for the host of an external service waits for a silent name server, and what it gets then.

import dnsPacket from 'dns-packet'
import t from 'tap'
import { formatAddress } from '../../src/lib/ip/cidr.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { Forwarder } from '../../src/overlay/dns/forwarder.ts'
import { HostLookups, STALE_MAX_MS } from '../../src/overlay/dns/host-lookups.ts'
import type { Transport } from '../../src/overlay/dns/lookup.ts'
import { RCODE, TYPE } from '../../src/overlay/dns/message.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'

const HOST = 'nas.lan'

/** `ask` gives the addresses or the code, and the wait. */
function start() {
  const clock = new VirtualClock()
  const server = { address: '192.0.2.1', rcode: 0, delayMs: 10 }
  const udp: Transport = (_server, packet, on) => {
    const { id, questions } = dnsPacket.decode(packet)
    const answers = server.rcode === 0 ? [{ name: HOST, type: 'A' as const, ttl: 0, data: server.address }] : []
    const reply = dnsPacket.encode({ type: 'response', id, flags: server.rcode, questions, answers })
    const timer = clock.setTimer(server.delayMs, () => on.message(reply))
    return () => timer.cancel()
  }
  const forwarder = new Forwarder({ clock, random: new SeededRandom(1), udp, tcp: udp })
  const lookups = new HostLookups({ forwarder, clock })
  const ask = async (who: 'proxy' | 'client', address = '192.0.2.53'): Promise<string> => {
    const startMs = clock.nowMs()
    const got: string[] = []
    void lookups
      .lookUp({ host: HOST, type: TYPE.A, servers: [{ address }], isForProxy: who === 'proxy' })
      .then(({ addresses, rcode }) =>
        got.push(
          `${addresses.map((one) => formatAddress(one)).join() || `code ${rcode}`} after ${clock.nowMs() - startMs}`,
        ),
      )
    await clock.advance(0)
    while (got.length === 0) await clock.advance(10)
    return got.join()
  }
  return { clock, server, ask }
}

const SILENT = { delayMs: 60_000 }

t.test('the last answer stands in for a silent name server, and only the first queries wait', async (t) => {
  const { clock, server, ask } = start()
  t.equal(await ask('client'), '192.0.2.1 after 10')
  Object.assign(server, SILENT)
  t.equal(await ask('proxy'), '192.0.2.1 after 250')
  t.equal(await ask('proxy'), '192.0.2.1 after 0')
  t.equal(await ask('client'), '192.0.2.1 after 1550')
  await clock.advance(5000)
  t.equal(await ask('client'), '192.0.2.1 after 0')
  t.equal(await ask('client', '192.0.2.54'), 'code 2 after 4500', 'other name servers have their own answers')
  Object.assign(server, { address: '192.0.2.2', delayMs: 10 })
  await ask('client')
  await clock.advance(10)
  t.equal(await ask('client'), '192.0.2.2 after 10')
  Object.assign(server, SILENT)
  await clock.advance(STALE_MAX_MS)
  t.equal(await ask('client'), 'code 2 after 4500')
})

t.test('without a last answer, the proxy fails early, and gets a late answer when it asks again', async (t) => {
  const { clock, server, ask } = start()
  server.delayMs = 1000
  t.equal(await ask('proxy'), 'code 2 after 250')
  t.equal(await ask('proxy'), 'code 2 after 0')
  await clock.advance(750)
  t.equal(await ask('proxy'), '192.0.2.1 after 250')
})

t.test('a name that was removed does not come back with silence', async (t) => {
  const { server, ask } = start()
  await ask('client')
  server.rcode = RCODE.NXDOMAIN
  await ask('client')
  Object.assign(server, SILENT)
  t.equal(await ask('client'), 'code 3 after 1800')
})

for (const name of ['SERVFAIL', 'REFUSED'] as const)
  t.test(`the last answer also stands in for ${name}, however long the name server takes to say it`, async (t) => {
    const { clock, server, ask } = start()
    await ask('client')
    server.rcode = RCODE[name]
    t.equal(await ask('client', '192.0.2.54'), `code ${RCODE[name]} after 10`, 'without a last answer')
    server.delayMs = 3000
    t.equal(await ask('client'), '192.0.2.1 after 1800')
    await clock.advance(2000)
    t.equal(await ask('client'), '192.0.2.1 after 0')
    await clock.advance(60_000)
    server.delayMs = 10
    t.equal(await ask('proxy'), '192.0.2.1 after 10')
    await clock.advance(STALE_MAX_MS)
    t.equal(await ask('client'), `code ${RCODE[name]} after 10`)
  })
