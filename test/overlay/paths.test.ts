// What a node does with its doubts, what it accepts from others, and the watch of its upstream name servers. The probes themselves run in
// test/sim/subsystems/path-simulation.ts.

import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { balancedOver, type DataPlaneRecord, type Doubt } from '../../src/api/networks/data-plane.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import type { Transport } from '../../src/overlay/dns/lookup.ts'
import { RCODE } from '../../src/overlay/dns/message.ts'
import { NameTable } from '../../src/overlay/dns/name-table.ts'
import { UpstreamWatch } from '../../src/overlay/dns/upstream-watch.ts'
import { Bypass } from '../../src/overlay/probe/bypass.ts'
import { readFindings, writeFindings } from '../../src/overlay/probe/path-keeper.ts'
import { encodeNotice, LISTED_MAX, parseDatagram } from '../../src/overlay/probe/path-messages.ts'
import { type Findings, NO_FINDINGS } from '../../src/overlay/probe/path-watch.ts'
import { deadTasksOf } from '../../src/overlay/probe/watched-paths.ts'
import { DesiredStore } from '../../src/overlay/records/desired-state.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { endpoint, localOf, network, peer, service } from './support/records.ts'

const TASKS = [1, 2, 3].map((at) => endpoint(`t${at}`, 'front', at, [`10.0.1.1${at}`], { slot: at }))
const FINDINGS: Findings = {
  paths: [{ nodeId: 'node2', encrypted: false, carriedBytes: 1350, reportedMtu: 1400 }],
  deadTasks: [{ nodeId: 'node3', taskIds: ['t3', 't1'] }],
}

function node() {
  const store = new DesiredStore()
  const bypass = new Bypass(
    () => store.state,
    () => undefined,
  )
  const self = { nodeId: 'node1', number: 1, address: '192.0.2.1', dataPathPort: 4789 }
  const set = (...records: readonly DataPlaneRecord[]) =>
    bypass.follow(store.apply({ self, revision: 1, complete: false, set: records, removed: [] }))
  set(
    ...[1, 2, 3].map((at) => ({ kind: 'peer', peer: peer(at, `192.0.2.${at}`) }) as const),
    { kind: 'overlay-network', network: network('front', 4097) },
    { kind: 'overlay-service', service: service('service', 'front', { name: 'web' }) },
    ...TASKS.map((one) => ({ kind: 'end-point', endpoint: one }) as const),
  )
  return { bypass, set }
}

t.test('the least doubted tasks get the connections, with affinity too', async (t) => {
  const chosen = (...doubts: readonly (Doubt | undefined)[]) => {
    const all = TASKS.map((one, at) => ({ ...one, ...(doubts[at] && { doubt: doubts[at] }) }))
    return balancedOver(all, true).map(({ taskId }) => taskId)
  }
  t.same(chosen('narrow', undefined, undefined), ['t2', 't3'])
  t.same(chosen('dead', 'narrow', 'silent'), ['t2'])
  t.same(chosen('dead', 'dead', 'silent'), ['t3'])
  t.same(chosen('dead', 'dead', 'dead'), ['t1', 't2', 't3'])
})

t.test('names leave out doubted tasks but never the last, and a node speaks only for its own tasks', async (t) => {
  const { bypass, set } = node()
  const names = new NameTable()
  const found = (name: string) => {
    const answer = names.find(['front'], name)
    return answer.kind === 'addresses' ? answer.addresses.map(({ text }) => text) : []
  }
  names.update(bypass.state, undefined)
  names.update(bypass.state, bypass.avoid(FINDINGS))
  t.same(['web', 'tasks.web', '3.web'].map(found), [['10.0.1.11'], ['10.0.1.11'], ['10.0.1.13']])
  t.equal(found('all.tasks.web').length, 3)
  names.update(bypass.state, set({ kind: 'peer', peer: peer(2, '192.0.2.2', { mtu: 1400 }) }))
  t.same(found('tasks.web'), ['10.0.1.11', '10.0.1.12'], 'the network now fits the path')
})

t.test('an own task is dead without a container, or if swarmd says so', async (t) => {
  const { bypass, set } = node()
  const locals = [localOf(TASKS[0]!)]
  t.same([deadTasksOf(bypass.state, locals), deadTasksOf(bypass.state, [])], [[], ['t1']])
  set({ kind: 'end-point', endpoint: { ...TASKS[0]!, doubt: 'dead' } })
  t.same(deadTasksOf(bypass.state, locals), ['t1'])
  set({ kind: 'end-point', endpoint: { ...TASKS[0]!, serving: false } })
  t.same(deadTasksOf(bypass.state, []), [], 'the leader knows')
})

t.test('malformed and oversized datagrams are ignored', async (t) => {
  const notice = { nodeId: 'node2', deadTaskIds: ['t2'], suspects: [3], asks: true }
  t.same(parseDatagram(encodeNotice(notice)), { kind: 'notice', ...notice })
  t.match(parseDatagram(encodeNotice({ ...notice, servingTaskIds: ['t1'] })), { servingTaskIds: ['t1'] })
  t.equal(parseDatagram(Buffer.from(`\x02${JSON.stringify({ ...notice, servingTaskIds: 't1' })}`)), undefined)
  const long = encodeNotice({ ...notice, suspects: Array.from({ length: LISTED_MAX + 1 }, () => 1) })
  const texts = ['', '\x01', '\x02', '\x02null', '\x02{"nodeId":"a","deadTaskIds":[1],"suspects":[]}', '\x03{}']
  for (const datagram of [long, ...texts.map((text) => Buffer.from(text))]) t.equal(parseDatagram(datagram), undefined)
})

t.test('findings outlive the process, and a damaged file counts as none', async (t) => {
  const path = join(t.testdir(), 'bypassed.json')
  await writeFindings(path, FINDINGS)
  t.same(await readFindings(path), FINDINGS)
  for (const text of ['', '{"format":1', '{"format":1,"paths":[{}],"deadTasks":[]}', '{"format":2}']) {
    writeFileSync(path, text)
    t.same(await readFindings(path), NO_FINDINGS)
  }
  await writeFindings(path, NO_FINDINGS)
  t.notOk(existsSync(path))
})

function upstream() {
  const clock = new VirtualClock()
  const server: { rcode?: number; asked: number } = { asked: 0 }
  const udp: Transport = (_, packet, on) => {
    server.asked++
    const reply = Buffer.from(packet)
    reply.writeUInt16BE(0x8180 | (server.rcode ?? 0), 2)
    if (server.rcode !== undefined) clock.setTimer(1, () => on.message(reply))
    return () => {}
  }
  const servers = () => ['192.0.2.53']
  const watch = new UpstreamWatch({ servers, onChange: () => {}, udp, tcp: udp, clock, random: new SeededRandom(1) })
  const fail = (name: string, address = '192.0.2.53') => watch.observe({ name }, [{ address }], undefined)
  const after = async (ms: number) => {
    await clock.advance(ms)
    return watch.problems.map(({ message }) => message)
  }
  return { server, fail, after }
}

t.test('silent or failing name servers are reported until they answer, or until nobody needs them', async (t) => {
  const { server, fail, after } = upstream()
  fail('example.org')
  t.same(await after(10_000), [])
  t.match(await after(20_000), [/no answer from the DNS server 192\.0\.2\.53$/])
  server.rcode = RCODE.NOERROR
  t.same(await after(10_000), [])
  server.rcode = RCODE.SERVFAIL
  fail('example.org')
  t.equal((await after(200_000)).length, 1)
  t.same(await after(200_000), [])
})

t.test("a broken domain, a missing service and a container's own server are no fault of the node", async (t) => {
  const { server, fail, after } = upstream()
  fail('db')
  fail('example.org', '192.0.2.99')
  t.same([await after(60_000), server.asked], [[], 0])
  server.rcode = RCODE.NOERROR
  fail('broken.example')
  t.same([await after(60_000), server.asked], [[], 1])
})
