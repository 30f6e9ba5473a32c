// The name server over real sockets on loopback. Containers are source addresses 127.0.0.x; the name servers to which it forwards are fakes
// on other loopback addresses. The clock is virtual, so that a slow machine causes no timeouts.

import dgram from 'node:dgram'
import dnsPacket from 'dns-packet'
import t from 'tap'
import { EngineNames } from '../../src/overlay/driver/engine-names.ts'
import {
  attachment,
  decode,
  Fake,
  HOST_SERVERS,
  INSIDE_SERVER,
  INTERNAL,
  OWN_SERVER,
  query,
  STRANGER,
  task,
  until,
  WEB,
  World,
} from './support/dns-world.ts'

/** Time limits of a look-up: for one name server, and for all together. */
const SILENT_MS = 1500
const TOTAL_MS = 4500
/** How many look-ups of one container may wait. */
const SHARE = 1024

const a = (name: string, data: string, ttl = 60): dnsPacket.Answer => ({ name, type: 'A', ttl, data })
const NXDOMAIN = 3
const SERVFAIL = 2

t.test('the name server on its sockets', async (t) => {
  const world = new World()
  await world.open()
  const [first, second, own, inside] = await Promise.all(
    [...HOST_SERVERS, '127.0.1.3', '127.0.2.7'].map((address) => Fake.open(address, world.forwardPort)),
  )
  if (!first || !second || !own || !inside) throw new Error('no fakes')
  t.teardown(() => {
    world.close()
    for (const fake of [first, second, own, inside]) fake.close()
  })

  await t.test('names of the cluster, over both transports', async (t) => {
    const reply = await world.ask('Vip')
    t.same(reply.data, ['10.0.1.2'])
    t.equal(reply.packet.questions?.[0]?.name, 'Vip')
    t.same(
      (await world.askTcp(['vip', 'rr.1.t1', '9.rr'])).map(({ rcode, data }) => [rcode, ...data]),
      [['NOERROR', '10.0.1.2'], ['NOERROR', '10.0.1.11'], ['NXDOMAIN']],
    )
    t.equal((await world.ask('vip', WEB, { type: 'AAAA' })).rcode, 'NOERROR')
    t.same((await world.ask('2.1.0.10.in-addr.arpa', WEB, { type: 'PTR' })).data, ['vip.front'])
    t.same(first.asked, [])
  })

  await t.test('tasks take turns as the first address', async (t) => {
    const firsts: string[] = []
    for (let turn = 0; turn < 6; turn++) firsts.push((await world.ask('rr')).data[0] ?? '')
    t.same(firsts.slice(0, 3).toSorted(), ['10.0.1.11', '10.0.1.12', '10.0.1.13'])
    t.same(firsts.slice(3), firsts.slice(0, 3))
  })

  await t.test('the next answer contains a change', async (t) => {
    world.change([task(2, '10.0.1.12', false)])
    t.same((await world.ask('rr')).data.toSorted(), ['10.0.1.11', '10.0.1.13'])
    world.change([], [{ kind: 'end-point', id: 't1/front' }])
    t.same((await world.ask('tasks.rr')).data, ['10.0.1.13'])
    world.change([task(1, '10.0.1.11'), task(2, '10.0.1.12')])
    t.equal((await world.ask('rr')).data.length, 3)
  })

  await t.test('a container sees the names of its own networks; other clients are refused', async (t) => {
    t.same((await world.ask('secret', INTERNAL)).data, ['127.0.2.9'])
    t.equal((await world.ask('vip', INTERNAL)).rcode, 'SERVFAIL', 'another network, and no access to the outside')
    t.equal((await world.ask('vip', STRANGER)).rcode, 'REFUSED')
    t.same(await world.askTcp(['vip'], STRANGER).catch(() => []), [])
    t.equal(world.stats.strangers > 0, true)
    t.equal((await world.ask('gate', OWN_SERVER)).rcode, 'SERVFAIL', 'the gateway network has no names')
    t.same(own.asked, [], "a container's loopback is not the host's")
  })

  await t.test('containers join and leave networks', async (t) => {
    world.locals.push(attachment('closed', 'web', '127.0.2.8'))
    world.attached()
    t.same((await world.ask('secret')).data, ['127.0.2.9'])
    world.locals.pop()
    world.attached()
    first.script = () => ({ flags: NXDOMAIN })
    t.equal((await world.ask('secret')).rcode, 'NXDOMAIN')
    t.same(first.asked.splice(0), ['udp secret A'])
  })

  await t.test('a long answer is truncated, but complete over TCP or with EDNS', async (t) => {
    world.change(Array.from({ length: 60 }, (_, at) => task(at + 10, `10.0.1.${at + 10}`)))
    const cut = await world.ask('rr')
    t.equal(cut.packet.flag_tc, true)
    t.equal(cut.data.length > 20, true, 'a truncated answer still has some addresses')
    t.equal((await world.ask('rr', WEB, { edns: 4096 })).packet.flag_tc, false)
    t.equal((await world.askTcp(['rr']))[0]?.data.length, (await world.ask('rr', WEB, { edns: 1232 })).data.length)
    world.change(
      [],
      Array.from({ length: 60 }, (_, at) => ({ kind: 'end-point', id: `t${at + 10}/front` }) as const),
    )
    world.change([1, 2, 3].map((slot) => task(slot, `10.0.1.1${slot}`)))
  })

  await t.test(
    "other names are forwarded once to the host's name servers, and cached for their time to live",
    async (t) => {
      first.script = ({ name }) => ({ answers: [a(name, '192.0.2.1', 60)] })
      const replies = await Promise.all([world.ask('www.example.com'), world.ask('WWW.example.com')])
      t.same(
        replies.map(({ data }) => data),
        [['192.0.2.1'], ['192.0.2.1']],
      )
      t.same(replies.map(({ packet }) => packet.questions?.[0]?.name ?? '').toSorted(), [
        'WWW.example.com',
        'www.example.com',
      ])
      t.same((await world.ask('www.example.com')).data, ['192.0.2.1'])
      t.equal(first.asked.splice(0).length, 1)
      first.script = ({ name }) => ({ answers: [a(name, '192.0.2.2', 0)] })
      await world.ask('brief.example.com')
      await world.ask('brief.example.com')
      t.equal(first.asked.splice(0).length, 2, 'answers without a time to live are not cached')
      first.script = () => ({
        flags: NXDOMAIN,
        authorities: [
          {
            name: 'example.com',
            type: 'SOA',
            ttl: 60,
            data: { mname: 'a', rname: 'b', serial: 1, refresh: 1, retry: 1, expire: 1, minimum: 60 },
          },
        ],
      })
      for (let time = 0; time < 2; time++) t.equal((await world.ask('none.example.com')).rcode, 'NXDOMAIN')
      t.equal(first.asked.splice(0).length, 1, 'negative answers are cached, too')
      t.same(second.asked, [])
    },
  )

  await t.test('a truncated answer is fetched over TCP, and sent as the client accepts it', async (t) => {
    const text = 'x'.repeat(200)
    first.script = ({ name }, transport) =>
      transport === 'udp'
        ? { flags: dnsPacket.TRUNCATED_RESPONSE }
        : {
            answers: Array.from({ length: 8 }, (_, at) => ({
              name,
              type: 'TXT' as const,
              ttl: 60,
              data: `${at}${text}`,
            })),
          }
    const cut = await world.ask('long.example.com', WEB, { type: 'TXT' })
    t.equal(cut.packet.flag_tc, true)
    t.equal(cut.data.length, 2, 'the records that fit into 512 bytes')
    t.equal((await world.askTcp(['long.example.com'], WEB, 'TXT'))[0]?.data.length, 8)
    t.same(first.asked.splice(0), ['udp long.example.com TXT', 'tcp long.example.com TXT'])
  })

  await t.test('if no name server answers over TCP, only a client of UDP gets the truncated answer', async (t) => {
    first.script = ({ name }, transport) =>
      transport === 'udp'
        ? { flags: dnsPacket.TRUNCATED_RESPONSE, answers: [a(name, '192.0.2.9')] }
        : { flags: SERVFAIL }
    second.script = () => ({ flags: SERVFAIL })
    t.match(await world.ask('part.example.com'), { data: ['192.0.2.9'], packet: { flag_tc: true } })
    t.match(await world.askTcp(['part.example.com'], WEB), [{ rcode: 'SERVFAIL' }])
    for (const { asked } of [first, second]) asked.splice(0)
  })

  await t.test('after an error the next name server is asked', async (t) => {
    first.script = () => ({ flags: SERVFAIL })
    second.script = ({ name }) => ({ answers: [a(name, '192.0.2.3')] })
    t.same((await world.ask('b.example.com')).data, ['192.0.2.3'])
    second.script = () => ({ flags: SERVFAIL })
    t.equal((await world.ask('c.example.com')).rcode, 'SERVFAIL')
    world.hostServers = ['127.0.1.99', HOST_SERVERS[1]]
    second.script = ({ name }) => ({ answers: [a(name, '192.0.2.4')] })
    t.same((await world.ask('d.example.com')).data, ['192.0.2.4'], 'the port of the first one is closed')
    world.hostServers = HOST_SERVERS
  })

  await t.test('a name server that does not answer causes a delay only once', async (t) => {
    first.asked.length = 0
    first.script = () => undefined
    second.script = ({ name }) => ({ answers: [a(name, '192.0.2.5')] })
    const answer = world.ask('e.example.com')
    await until(() => first.asked.length > 0)
    await world.clock.advance(SILENT_MS)
    t.same((await answer).data, ['192.0.2.5'])
    t.same((await world.ask('f.example.com')).data, ['192.0.2.5'])
    t.same(first.asked, ['udp e.example.com A'])
    t.equal(world.stats.silent, 1)
  })

  await t.test('if no name server answers, the client gets an error before it gives up', async (t) => {
    second.script = () => undefined
    second.asked.length = 0
    const waiting = world.ask('g.example.com')
    await until(() => second.asked.length > 0)
    t.same(await world.flood(250), [])
    second.script = ({ name }) => (name.startsWith('good') ? { answers: [a(name, '192.0.2.6')] } : undefined)
    t.same((await world.ask('good.example.com')).data, ['192.0.2.6'], '250 waiting look-ups make no other fail')
    const flood = await world.flood(SHARE - 200, 250)
    t.equal(flood.length, 51, 'questions above the limit of one container fail at once')
    t.same(new Set(flood), new Set(['SERVFAIL']))
    world.locals.push(attachment('closed', 'web', '127.0.2.8'))
    world.attached()
    t.equal((await world.ask('good2.example.com', '127.0.2.8')).rcode, 'SERVFAIL', 'also from its other addresses')
    world.locals.pop()
    world.attached()
    inside.script = ({ name }) => ({ answers: [a(name, '192.0.2.7')] })
    t.same((await world.ask('k.example.com', INSIDE_SERVER)).data, ['192.0.2.7'], 'other containers are served')
    inside.asked.length = 0
    await world.clock.advance(TOTAL_MS)
    t.equal((await waiting).rcode, 'SERVFAIL')
    world.hostServers = []
    t.equal((await world.ask('h.example.com')).rcode, 'SERVFAIL')
    world.hostServers = HOST_SERVERS
  })

  await t.test("a container's own name servers are asked in place of the host's", async (t) => {
    first.asked.length = 0
    inside.script = ({ name }) => ({ answers: [a(name, '192.0.2.7')] })
    t.same(
      (await world.ask('i.example.com', INSIDE_SERVER)).data,
      ['192.0.2.7'],
      'one on its network, without access to the outside',
    )
    t.same((await world.ask('secret', INSIDE_SERVER)).data, ['127.0.2.9'], 'names of the cluster come first')
    t.equal((await world.ask('j.example.com', INTERNAL)).rcode, 'SERVFAIL')
    t.same(inside.asked, ['udp i.example.com A'])
    t.same(first.asked, [])
  })

  await t.test("a name server on a container's network is asked from that container, also over TCP", async (t) => {
    inside.script = ({ name }, transport) =>
      transport === 'udp' ? { flags: dnsPacket.TRUNCATED_RESPONSE } : { answers: [a(name, '192.0.2.8')] }
    const names = Array.from({ length: 50 }, (_, at) => `large${at}.example.com`)
    t.same(
      (await world.askTcp(names, INSIDE_SERVER)).map(({ data }) => data),
      names.map(() => ['192.0.2.8']),
    )
    t.same(world.entered, ['inside', 'inside'], 'a process opens sockets for many queries')
    inside.script = ({ name }) => ({ answers: [a(name, '192.0.2.7')] })
    const [left] = world.locals.splice(-1)
    world.attached()
    world.locals.push(left!)
    world.attached()
    await world.ask('again.example.com', INSIDE_SERVER)
    t.equal(world.entered.length, 3, 'the sockets of a container that has left are not kept')
  })

  await t.test('a task of a closed copy resolves the names of its networks, and asks nobody outside it', async (t) => {
    const [plain, asker] = ['127.0.2.20', '127.0.2.21']
    world.locals.push(
      { ...attachment('front', 'copy', plain), copyTaskId: 'a' },
      { ...attachment('closed', 'asker', asker, ['127.0.2.7']), copyTaskId: 'b' },
      attachment('closed', 'resolver', '127.0.2.7'),
    )
    world.attached()
    const before = first.asked.length + inside.asked.length
    t.same((await world.ask('vip', plain)).data, ['10.0.1.2'])
    for (const from of [plain, asker]) t.equal((await world.ask('closed.example.com', from)).rcode, 'SERVFAIL')
    t.equal(first.asked.length + inside.asked.length, before)
    world.locals.splice(-3)
    world.attached()
  })

  await t.test('a name server on the same node is asked without a process', async (t) => {
    const before = world.entered.length
    const { networkId } = world.locals.at(-1)!
    world.locals.push(
      attachment(networkId, 'resolver', '127.0.2.7'),
      attachment(networkId, 'new', '127.0.2.9', ['127.0.2.7']),
    )
    world.attached()
    t.same((await world.ask('near.example.com', '127.0.2.9')).data, ['192.0.2.7'])
    t.equal(world.entered.length, before)
    world.locals.splice(-2)
    world.attached()
  })

  await t.test("the engine's name servers are asked, and a query waits for what the engine announces", async (t) => {
    const attachment = { networkId: 'app', networkName: 'app', isInternal: false, names: ['store'], links: [] }
    const attachments = [
      { ...attachment, endpointId: 'frontweb', kind: 'cluster', addresses: [] },
      { ...attachment, endpointId: 'other', kind: 'own', addresses: ['172.18.0.2'] },
    ] as const
    world.engine.settling = async () => {
      await Promise.resolve()
      world.engine.names = new EngineNames([{ id: 'c', nameServers: ['169.254.77.53'], attachments }], ['127.0.2.7'])
    }
    t.same((await world.ask('store')).data, ['172.18.0.2'])
    t.same((await world.ask('engine.example.com', INTERNAL)).data, ['192.0.2.7'])
    Object.assign(world.engine, { names: new EngineNames(), settling: () => undefined })
  })

  await t.test('invalid packets do no harm', async (t) => {
    t.equal(await world.raw(Buffer.from('hello'), WEB, 100), undefined)
    const response = query('vip', {})
    response[2] = 0x80
    t.equal(await world.raw(response, WEB, 100), undefined)
    t.equal(decode((await world.raw(query('vip', {}).subarray(0, 14)))!).rcode, 'FORMERR')
    const future = query('vip', { edns: 1232 })
    future[future.length - 5] = 1 // EDNS version
    const reply = decode((await world.raw(future))!)
    t.equal((reply.packet.additionals![0] as { extendedRcode?: number }).extendedRcode, 1, 'BADVERS')
    const socket = dgram.createSocket('udp4')
    for (let length = 0; length < 300; length++) socket.send(Buffer.alloc(length, length * 37), 9, '127.0.0.1')
    socket.close()
    t.same((await world.ask('vip')).data, ['10.0.1.2'])
  })
})
