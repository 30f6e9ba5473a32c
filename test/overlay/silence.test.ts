// What a node does with the tasks of a node that is down: production's probes and choice, on a simulated network.

import t from 'tap'
import { balancedOver, type OverlayEndpoint } from '../../src/api/networks/data-plane.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { NameTable } from '../../src/overlay/dns/name-table.ts'
import { encodeNotice, parseDatagram } from '../../src/overlay/probe/path-messages.ts'
import {
  type Connection,
  closedIn,
  closingCalls,
  originOf,
  Translations,
} from '../../src/overlay/rules/open-connections.ts'
import { proxyFragment } from '../../src/overlay/rules/proxy-rules.ts'
import { type PathNode, SERVICES, SimulatedPaths } from '../sim/subsystems/simulated-paths.ts'
import { endpoint, service } from './support/records.ts'

/** The shortest time after which a leader takes a silent node as down. */
const DOWN_MS = 4_000

async function started(placement: readonly number[], seed = 1) {
  const paths = new SimulatedPaths({ nodes: 3, placement, random: new SeededRandom(seed) })
  await paths.clock.advance(10_000 + 170 * seed)
  const [one, two, three] = paths.nodes as [PathNode, PathNode, PathNode]
  const targets = (node: PathNode): string =>
    [
      ...new Set(
        SERVICES.map((id) =>
          paths
            .chosen(node, id)
            .map(({ nodeNumber }) => nodeNumber)
            .join(),
        ),
      ),
    ].join('|')
  const contact = (): string | undefined => one.bypass.state.endpoints.get('plain.0/plain')?.contact
  return { paths, one, two, three, targets, contact }
}

t.test('an unknown task is the last resort, but better than one that this node cannot reach', async (t) => {
  const chosen = (...all: readonly Partial<OverlayEndpoint>[]) =>
    balancedOver(
      all.map((over, at) => endpoint(`t${at}`, 'front', at, [], over)),
      false,
    ).map(({ taskId }) => taskId)
  const unknown = { serving: false, unknown: true }
  t.same(chosen(unknown, {}), ['t1'])
  t.same(chosen(unknown, { doubt: 'silent' }), ['t0'])
  t.same(chosen({ ...unknown, doubt: 'dead' }, { serving: false }), [])
  t.same(chosen({ ...unknown, lost: true }, { ...unknown, lost: true, contact: 'answers' }), ['t1'])
})

t.test('nodes that only the leader has lost keep their traffic at every moment', async (t) => {
  const { paths, one, two, three, targets } = await started([2, 3])
  for (const node of [two, three]) paths.setDown(node, true)
  const seen = new Set<string>()
  for (let step = 0; step < 300; step++) {
    for (const node of [one, two, three]) seen.add(targets(node))
    await paths.clock.advance(100)
  }
  t.same([...seen], ['2,3'])
  paths.setDown(two, false)
  t.equal(targets(three), '2')
})

t.test('names and the proxy lead to the last resort too', async (t) => {
  const { paths, one, two } = await started([2])
  paths.setDown(two, true)
  const names = new NameTable()
  const services = new Map([['plain/plain', service('plain', 'plain', { name: 'web', virtualIps: [] })]])
  names.update({ ...one.bypass.state, services }, undefined)
  for (const name of ['web', 'tasks.web', 'all.tasks.web'])
    t.match(names.find(['plain'], name), { addresses: [{ text: '10.0.1.2' }] }, name)
  const own = two.bypass.state.endpoints.get('ingress.0/ingress')!
  for (const httpRole of ['proxy', 'backend'] as const)
    t.equal(proxyFragment('247.0.0.0/8', { ...own, httpRole }, 2).elements.length, 1, httpRole)
})

t.test('a dead node gets no traffic from the moment it is down, and its paths are not reported', async (t) => {
  for (let seed = 1; seed <= 12; seed++) {
    const { paths, one, two, targets } = await started([2], seed)
    paths.powerOff(two)
    await paths.clock.advance(DOWN_MS)
    paths.setDown(two, true)
    t.equal(targets(one), '')
    await paths.clock.advance(60_000)
    t.same(one.watch?.report, [])
    paths.stop(one)
    paths.start(one)
    t.equal(targets(one), '', 'nor after a restart of swarmd-net')
  }
})

t.test('a node that is down gets no traffic when it dies later, or returns without its containers', async (t) => {
  const { paths, one, two, targets, contact } = await started([2])
  paths.setDown(two, true)
  await paths.clock.advance(10_000)
  paths.powerOff(two)
  await paths.clock.advance(DOWN_MS)
  t.equal(targets(one), '')
  await paths.clock.advance(10_000)
  two.isOn = true
  paths.start(two)
  await paths.clock.until(() => contact() === 'answers', 10_000, 'an answer')
  t.equal(targets(one), '')
})

t.test('a silence is long after about 20 s, and over with the first answer', async (t) => {
  const { paths, two, contact } = await started([2])
  paths.obstacles.add({ to: two, mtu: 0 })
  paths.setDown(two, true)
  await paths.clock.advance(15_000)
  t.equal(contact(), 'silent')
  await paths.clock.advance(9_000)
  t.equal(contact(), 'long-silent')
  paths.obstacles.clear()
  await paths.clock.advance(2_100)
  t.match(contact(), /^(unsure|answers)$/)
})

t.test('a node that returns learns which of its connections were ended, although notices are lost', async (t) => {
  const { paths, one, two, contact } = await started([2])
  const told = new Set<string>()
  paths.onEndedByPeer = ({ peer }, connections) => {
    for (const connection of connections) told.add(`${peer.number} ${connection.join()}`)
  }
  paths.obstacles.add({ to: two, mtu: 0 })
  paths.setDown(two, true)
  await paths.clock.advance(10_000)
  const ended = Array.from({ length: 45 }, (_, at): Connection => ['10.0.1.2', 80, '10.0.1.9', 40_000 + at])
  one.watch?.tellEnded(2, ended)
  await paths.clock.advance(10_000)
  paths.obstacles.clear()
  await paths.clock.until(() => told.size > 0, 10_000, 'the first notice')
  await paths.clock.advance(100)
  told.clear()
  await paths.clock.until(() => contact() === 'answers', 10_000, 'an answer')
  await paths.clock.advance(100)
  t.same(
    [...told].sort(),
    ended.map((connection) => `2 ${connection.join()}`),
  )
  told.clear()
  await paths.clock.advance(10_000)
  t.equal(told.size, 0)
})

t.test('a notice with anything but addresses and ports as a connection is ignored', async (t) => {
  for (const bad of [['10.0.1.2 or', 80, '10.0.1.9', 1], ['10.0.1.2', '80', '10.0.1.9', 1], ['10.0.1.2', 80], null]) {
    const ended = [bad as unknown as Connection]
    t.equal(parseDatagram(encodeNotice({ nodeId: 'a', deadTaskIds: [], suspects: [], asks: false, ended })), undefined)
  }
})

t.test('a balanced connection is followed back to its client, also through the host', async (t) => {
  const tuple = (text: string): string => text.replace(/(\S+):(\d+) (\S+):(\d+)/, 'src=$1 dst=$3 sport=$2 dport=$4')
  const listed = (...flows: readonly (readonly [string, string])[]) =>
    new Translations(
      flows.map(([a, b]) => `tcp      6 431999 ESTABLISHED ${tuple(a)} ${tuple(b)} [ASSURED]`).join('\n'),
    )
  const host = listed(
    ['192.0.2.9:2 192.0.2.1:8080', '10.9.9.9:8080 192.0.2.9:2'],
    ['10.9.9.9:4 192.0.2.1:8080', '10.9.9.9:8080 169.254.1.1:5'],
  )
  const dataPlane = listed(
    ['10.0.1.9:1 10.0.1.2:80', '10.0.1.3:80 10.0.1.9:1'],
    ['10.0.1.9:6 10.0.1.2:80', '10.0.1.4:80 10.0.1.9:6'],
    ['192.0.2.9:2 10.9.9.9:8080', '10.1.0.3:80 192.0.2.9:2'],
    ['10.1.0.9:3 192.0.2.1:8080', '192.0.2.1:8080 10.9.9.9:4'],
    ['169.254.1.1:5 10.9.9.9:8080', '10.1.0.3:80 10.1.0.1:5'],
  )
  t.same(
    dataPlane.to(new Set(['10.0.1.3', '10.1.0.3'])).map((one) => originOf(one, host, dataPlane)),
    [
      { connection: ['10.0.1.9', 1, '10.0.1.2', 80], isOutside: false },
      { connection: ['192.0.2.9', 2, '192.0.2.1', 8080], isOutside: true },
      { connection: ['10.1.0.9', 3, '192.0.2.1', 8080], isOutside: false },
    ],
  )
})

t.test('ss is never called without a filter, and its output names the closed sockets', async (t) => {
  t.same(closingCalls([]), [])
  t.same(closedIn('ESTAB 0 0 [::ffff:10.0.1.2]:80 [::ffff:10.0.1.3]:4\nESTAB 0 0 [fd00::2]:5 [fd00::3]:80 \n'), [
    ['10.0.1.2', 80, '10.0.1.3', 4],
    ['fd00::2', 5, 'fd00::3', 80],
  ])
})

t.test('probes that failed before a node was known to be down end no connection', async (t) => {
  const { paths, two, contact } = await started([2])
  paths.obstacles.add({ to: two, mtu: 0 })
  await paths.clock.advance(30_000)
  paths.obstacles.clear()
  paths.setDown(two, true)
  t.equal(contact(), 'unsure')
})
