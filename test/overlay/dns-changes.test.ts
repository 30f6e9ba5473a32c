// The HTTP proxy's standing question for changes of the node's names.

import { once } from 'node:events'
import t, { type Test } from 'tap'
import { BACKEND_SUFFIX, CHANGE_PREFIX, CHANGE_WAIT_MS } from '../../src/api/networks/backend-address.ts'
import type { DataPlaneRecord, OverlayEndpoint } from '../../src/api/networks/data-plane.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { ChangeWaits, WAITING_MAX } from '../../src/overlay/dns/change-waits.ts'
import { RCODE } from '../../src/overlay/dns/message.ts'
import { FrameReader, frame } from '../../src/overlay/dns/tcp-session.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { attachment, decode, query, task, until, WEB, World } from './support/dns-world.ts'

const PROXY = '127.0.0.20'
const BACKENDS = `rr${BACKEND_SUFFIX}`

const after = (seen: number | string): string => `${CHANGE_PREFIX}${seen}${BACKEND_SUFFIX}`
const numberOf = (address = ''): number => Buffer.from(address.split('.').map(Number)).readUInt32BE()

function onIngress(slot: number, address: string, fields: Partial<OverlayEndpoint>): DataPlaneRecord {
  const record = task(slot, address)
  if (record.kind !== 'end-point') throw new Error('no end point')
  return { ...record, endpoint: { ...record.endpoint, networkId: 'ingress', httpRole: 'backend', ...fields } }
}

async function start(t: Test) {
  const world = new World()
  await world.open()
  t.teardown(() => world.close())
  world.self = { nodeId: 'n1', number: 1, address: '198.51.100.1', dataPathPort: 4789 }
  world.locals.push(attachment('ingress', 'proxy', PROXY))
  world.change([
    onIngress(9, PROXY, { serviceId: 'proxy', httpRole: 'proxy' }),
    onIngress(1, '100.64.0.11', {}),
    onIngress(2, '100.64.0.12', {}),
  ])
  const socket = world.connect(PROXY)
  const frames = new FrameReader()
  const replies: ReturnType<typeof decode>[] = []
  socket.on('data', (bytes) => replies.push(...frames.push(bytes).map(decode))).on('error', () => {})
  const next = async (): Promise<ReturnType<typeof decode>> => {
    await until(() => replies.length > 0)
    return replies.shift()!
  }
  const ask = async (name: string): Promise<readonly string[]> => {
    socket.write(frame(query(name, {})))
    return (await next()).data
  }
  const seen = numberOf((await ask(after(0)))[0])
  /** Returns once the question waits: a later one has been answered before it. */
  const stand = async (): Promise<void> => {
    socket.write(frame(query(after(seen), {})))
    for (const _ of [1, 2]) t.equal((await ask(BACKENDS)).length, 2)
  }
  return { world, socket, next, ask, seen, stand }
}

t.test('the answer waits until the names change, and then the new addresses are there', async (t) => {
  const { world, next, ask, seen, stand } = await start(t)
  await stand()
  world.change([onIngress(2, '100.64.0.12', { serving: false })])
  const { data, packet } = await next()
  t.not(numberOf(data[0]), seen)
  t.match(packet.answers, [{ type: 'A', ttl: 0 }])
  t.equal((await ask(BACKENDS)).length, 1)
  t.same(await ask(after(seen)), data, 'an old number is answered at once')
})

t.test('without a change, the same number comes after the time limit', async (t) => {
  const { world, next, seen, stand } = await start(t)
  await stand()
  await world.clock.advance(CHANGE_WAIT_MS)
  t.equal(numberOf((await next()).data[0]), seen)
})

t.test('a connection that the proxy closes waits no longer', async (t) => {
  const { socket, stand } = await start(t)
  await stand()
  await t.resolves(once(socket.end(), 'close'))
})

t.test('other containers, types and numbers get no address', async (t) => {
  const { world, ask, seen } = await start(t)
  t.match(await world.askTcp([after(seen)], WEB), [{ rcode: 'NOERROR', data: { length: 0 } }])
  t.same((await world.ask(after(seen), PROXY, { type: 'AAAA' })).data, [])
  for (const bad of [2 ** 32, '-1', '1e3', 'x', '1.2']) t.same(await ask(after(bad)), [], String(bad))
  t.equal((await ask(after(2 ** 32 - 1))).length, 1)
})

const current = async (waits: ChangeWaits): Promise<number> =>
  (await waits.answer(0, undefined)).records[0]!.readUInt32BE(12)

t.test('only so many questions wait, and a closed connection frees its places', async (t) => {
  const waits = new ChangeWaits(new VirtualClock(), new SeededRandom(1))
  const seen = await current(waits)
  const connection = {}
  for (let at = 0; at < WAITING_MAX; at++) void waits.answer(seen, at === 0 ? connection : {})
  t.equal((await waits.answer(seen, {})).rcode, RCODE.SERVFAIL)
  t.equal(await current(waits), seen, 'a question that need not wait is still answered')
  waits.release(connection)
  const [taken, refused] = [waits.answer(seen, {}), waits.answer(seen, {})]
  waits.changed()
  t.same([(await taken).rcode, (await refused).rcode], [RCODE.NOERROR, RCODE.SERVFAIL])
})

t.test('the number is never 0, and a restarted name server begins elsewhere', async (t) => {
  const clock = new VirtualClock()
  const highest = Object.assign(new SeededRandom(1), { below: (bound: number): number => bound - 1 })
  const waits = new ChangeWaits(clock, highest)
  t.equal(await current(waits), 2 ** 32 - 1)
  waits.changed()
  t.equal(await current(waits), 1)
  const random = new SeededRandom(1)
  t.not(await current(new ChangeWaits(clock, random)), await current(new ChangeWaits(clock, random)))
})
