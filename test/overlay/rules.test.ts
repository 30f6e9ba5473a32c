// The nftables scripts: their rules, and that a change leads to the same tables as loading the new state.
import assert from 'node:assert/strict'
import fc from 'fast-check'
import t from 'tap'
import type {
  DataPlaneRecord,
  OverlayEndpoint,
  OverlayNetwork,
  OverlayService,
  Peer,
} from '../../src/api/networks/data-plane.ts'
import { dataPlaneKey } from '../../src/api/networks/data-plane.ts'
import { inboundOf } from '../../src/overlay/kernel/container-sockets.ts'
import { bridgePort, dataPlaneConfig } from '../../src/overlay/records/data-plane-config.ts'
import { DesiredStore, EGRESS_NETWORK_ID, type LocalAttachment } from '../../src/overlay/records/desired-state.ts'
import { noteKnown } from '../../src/overlay/rules/balanced-replies.ts'
import { drainingPackets, hasConnections } from '../../src/overlay/rules/draining.ts'
import { hostTable, hostTableDamage, NO_HOST_LINKS, rulesByChain } from '../../src/overlay/rules/host-table.ts'
import { type RuleChange, RuleSet } from '../../src/overlay/rules/rule-set.ts'
import { flowDeletions, flowListings } from '../../src/overlay/rules/stale-flows.ts'
import { quickOrFull } from '../support/soak.ts'
import { NftKernel } from './support/nft-kernel.ts'
import { network as aNetwork, endpoint as anEndpoint, peer as aPeer, service as aService } from './support/records.ts'

const config = dataPlaneConfig({ dataPathPort: 4789 })

function network(
  id: string,
  vni: number,
  subnets: readonly string[],
  more: Partial<OverlayNetwork> = {},
): DataPlaneRecord {
  const ranges = subnets.map((subnet) => ({ subnet, gateway: subnet.replace(/0\/\d+$|\/\d+$/, '1') }))
  return { kind: 'overlay-network', network: aNetwork(id, vni, { subnets: ranges, ...more }) }
}

function peer(number: number, more: Partial<Peer> = {}): DataPlaneRecord {
  return { kind: 'peer', peer: aPeer(number, `192.0.2.${number}`, { hostname: '', ...more }) }
}

function service(serviceId: string, networkId: string, more: Partial<OverlayService> = {}): DataPlaneRecord {
  return { kind: 'overlay-service', service: aService(serviceId, networkId, more) }
}

function endpoint(
  taskId: string,
  networkId: string,
  address: string,
  more: Partial<OverlayEndpoint> = {},
): DataPlaneRecord {
  const made = anEndpoint(taskId, networkId, 1, address.split(' '), { serviceId: 'web', ...more })
  return { kind: 'end-point', endpoint: made }
}

function local(serial: number, networkId: string, address: string): LocalAttachment {
  return {
    endpointId: String(serial).padStart(64, '0').split('').reverse().join(''),
    engineNetworkId: 'e'.repeat(64),
    networkId,
    mac: '',
    addresses: [address],
  }
}

const ingress = network('ingress', 4096, ['100.64.0.0/11'], { ingress: true })
const front = network('front', 4097, ['10.0.1.0/24', 'fd00:1::/64'])
const published = { protocol: 'tcp', published: 8080, target: 80, preferLocal: false } as const
const base = [
  ingress,
  front,
  peer(1),
  peer(2),
  service('web', 'front', { virtualIps: ['10.0.1.2', 'fd00:1::2'] }),
  service('web', 'ingress', { ports: [published] }),
  ...[11, 12, 13].flatMap((last) => [
    endpoint(`task${last}`, 'front', `10.0.1.${last} fd00:1::${last}`, { nodeNumber: last % 2 }),
    endpoint(`task${last}`, 'ingress', `100.64.2.${last}`, { nodeNumber: last % 2 }),
  ]),
]

/** A node's rules, and a simulated kernel that gets them. */
class Node {
  readonly store = new DesiredStore()
  readonly rules = new RuleSet({ config, controlPorts: [2377] })
  readonly kernel = new NftKernel()
  readonly number: number
  #revision = 0

  constructor(records: readonly DataPlaneRecord[], number = 1, locals: readonly LocalAttachment[] = []) {
    this.number = number
    this.#apply(true, records, [])
    this.kernel.run(this.rules.full(this.store.state, locals))
  }

  #apply(complete: boolean, set: readonly DataPlaneRecord[], removed: readonly DataPlaneRecord[]) {
    const self = { nodeId: `node${this.number}`, number: this.number, address: '', dataPathPort: 4789 }
    this.#revision++
    return this.store.apply({ self, revision: this.#revision, complete, set, removed: removed.map(dataPlaneKey) })
  }

  change(set: readonly DataPlaneRecord[], removed: readonly DataPlaneRecord[] = []): RuleChange {
    return this.run(this.rules.change(this.store.state, this.#apply(false, set, removed)))
  }

  run(change: RuleChange): RuleChange {
    this.kernel.run(change)
    return change
  }
}

const chainOf = (node: Node, name: string) => node.kernel.meaning.chains[`inet swarmctl ${name}`]

t.test('a virtual address leads to the serving tasks, and each node starts with another one', async (t) => {
  const orders = [1, 2, 3].map((number) => chainOf(new Node(base, number), 'v4_web_front'))
  t.same(orders, [
    ['dnat ip to numgen inc 10.0.1.12 10.0.1.13 10.0.1.11', 'drop'],
    ['dnat ip to numgen inc 10.0.1.13 10.0.1.11 10.0.1.12', 'drop'],
    ['dnat ip to numgen inc 10.0.1.11 10.0.1.12 10.0.1.13', 'drop'],
  ])
  const node = new Node(base)
  t.equal(node.kernel.set('inet swarmctl vips4').get('"br4097" . 10.0.1.2'), 'goto v4_web_front')
  t.equal(node.kernel.set('inet swarmctl vips6').get('"br4097" . fd00:1::2'), 'goto v6_web_front')
  node.change([endpoint('task12', 'front', '10.0.1.12 fd00:1::12', { serving: false })])
  t.same(chainOf(node, 'v4_web_front'), ['dnat ip to numgen inc 10.0.1.13 10.0.1.11', 'drop'])
})

t.test('tasks on a leaving node get connections only if no other task serves, or with affinity', async (t) => {
  const task = (last: number, more: Partial<OverlayEndpoint>) =>
    endpoint(`task${last}`, 'front', `10.0.1.${last}`, more)
  const node = new Node(base)
  node.change([task(11, { leaving: true }), task(12, { serving: false })])
  t.same(chainOf(node, 'v4_web_front'), ['dnat ip to 10.0.1.13'])
  node.change([task(13, { serving: false })])
  t.same(chainOf(node, 'v4_web_front'), ['dnat ip to 10.0.1.11'])
  node.change([task(13, {}), service('web', 'front', { virtualIps: ['10.0.1.2'], affinity: true })])
  t.match(chainOf(node, 'v4_web_front')?.[0], /10\.0\.1\.11 10\.0\.1\.13$/)
})

t.test('with affinity the order is the same on all nodes', async (t) => {
  const records = [...base, service('web', 'front', { virtualIps: ['10.0.1.2'], affinity: true })]
  const [first, ...others] = [1, 2, 3].map((number) => chainOf(new Node(records, number), 'v4_web_front'))
  t.match(first?.[0], /^dnat ip to jhash ip saddr .* 10\.0\.1\.11 10\.0\.1\.12 10\.0\.1\.13$/)
  for (const other of others) t.same(other, first)
})

t.test('connections are refused without a serving task, and accepted when there is one again', async (t) => {
  const node = new Node(base)
  const gone = [11, 12, 13].flatMap((last) => [
    endpoint(`task${last}`, 'front', ''),
    endpoint(`task${last}`, 'ingress', ''),
  ])
  node.change([], gone)
  t.equal(node.kernel.set('inet swarmctl vips4').get('"br4097" . 10.0.1.2'), 'goto refuse')
  t.equal(node.kernel.set('inet swarmctl ports6').get('tcp . 8080'), 'goto refuse')
  t.ok(
    node.kernel.set('host inet swarmctl ports').has('tcp . 8080'),
    'the host still redirects the port; the data plane refuses connections',
  )
  t.equal(chainOf(node, 'v4_web_front'), undefined)
  t.equal(node.kernel.meaning.members, 0)
  node.change([endpoint('new', 'front', '10.0.1.40'), endpoint('new', 'ingress', '100.64.2.40')])
  t.same(chainOf(node, 'v4_web_front'), ['dnat ip to 10.0.1.40'])
  t.same(chainOf(node, 'p6_tcp_8080'), ['meta l4proto tcp dnat ip6 to fd73:7761:726d:1::6440:228 : 80'])
})

t.test('a change contains only the rules that it concerns', async (t) => {
  const many = Array.from({ length: 500 }, (_, at) => [
    service(`s${at}`, 'front', { virtualIps: [`10.0.${100 + (at >> 8)}.${at & 255}`] }),
    ...[1, 2].map((slot) => endpoint(`s${at}-${slot}`, 'front', `10.0.${slot}.${at & 255}`, { serviceId: `s${at}` })),
  ]).flat()
  const node = new Node([...base, ...many])
  const change = node.change([endpoint('s7-1', 'front', '10.0.1.7', { serviceId: 's7', serving: false })])
  t.equal(change.host, '')
  t.ok(change.dataPlane.split('\n').length < 12)
  t.notMatch(change.dataPlane, /s8/)
  const idle = node.change([endpoint('s7-1', 'front', '10.0.1.7', { serviceId: 's7', serving: false })])
  t.same(idle, { host: '', dataPlane: '', flows: [] }, 'an unchanged record gives empty scripts')
})

t.test('a port that prefers local tasks uses only those, if there are any', async (t) => {
  const ports = [{ ...published, preferLocal: true }]
  const records = [...base, service('web', 'ingress', { ports })]
  const rule = (number: number) => chainOf(new Node(records, number), 'p4_tcp_8080')?.[0]
  t.match(rule(1), /100\.64\.2\.13 100\.64\.2\.11 : 80$/)
  t.match(rule(3), /100\.64\.2\.11 100\.64\.2\.12 100\.64\.2\.13 : 80$/)
})

t.test('while an update changes the target port, connections go to the port that their task has', async (t) => {
  const rule = (...targets: readonly number[]) => {
    const tasks = targets.map((target, at) =>
      endpoint(`task${11 + at}`, 'ingress', `100.64.2.${11 + at}`, { targets: { '8080/tcp': target } }),
    )
    const changed = service('web', 'ingress', { ports: [{ ...published, target: 81 }] })
    return chainOf(new Node([...base, changed, ...tasks], 2), 'p4_tcp_8080')?.[0]
  }
  t.match(rule(81, 80, 80), /^[^.]*100\.64\.2\.12 100\.64\.2\.13 : 80$/)
  t.match(rule(81, 81, 80), /^[^.]*100\.64\.2\.11 100\.64\.2\.12 : 81$/)
})

t.test(
  'a port leads to the tasks that have it, and a shared one is redirected only while one of them serves',
  async (t) => {
    const old = (serving: boolean) =>
      endpoint('task11', 'ingress', '100.64.2.11', { serving, targets: { '8080/tcp': 80 } })
    const node = new Node([...base, old(true)], 2)
    t.notMatch(chainOf(node, 'p4_tcp_8080')?.[0], '100.64.2.12')
    t.equal(node.change([service('web', 'ingress', { sharedPorts: [published] })]).host, '')
    t.ok(node.kernel.set('inet swarmctl shared4').has('tcp . 8080'))
    t.equal(node.change([old(false)]).first, 'host')
    t.notOk(node.kernel.set('host inet swarmctl ports').has('tcp . 8080'))
    t.equal(node.change([old(true)]).first, 'dataPlane')
  },
)

t.test('a port that another program has is not redirected, but stays in the data plane', async (t) => {
  const node = new Node(base)
  node.run(node.rules.setServedPorts(node.store.state, { taken: new Set(['8080/tcp']), at: new Map() }))
  t.notOk(node.kernel.set('host inet swarmctl ports').has('tcp . 8080'))
  t.ok(node.kernel.set('inet swarmctl ports4').has('tcp . 8080'))
  node.run(node.rules.setServedPorts(node.store.state, { taken: new Set(), at: new Map() }))
  t.ok(node.kernel.set('host inet swarmctl ports').has('tcp . 8080'))
})

t.test('a port that is open on some addresses is redirected on those only', async (t) => {
  const udp = { ...published, protocol: 'udp', addresses: ['10.1.0.0/16', 'fd00::5'] } as const
  const node = new Node([...base, service('web', 'ingress', { ports: [], portsAt: [udp] })])
  const sets = () =>
    ['ports', 'ports_at4', 'ports_at6'].map((name) => [...node.kernel.set(`host inet swarmctl ${name}`).keys()])
  const hold = (...addresses: string[]) =>
    node.rules.setServedPorts(node.store.state, { taken: new Set(), at: new Map([['8080/udp', addresses]]) })
  t.same(sets(), [[], [], []], 'on none before they are reserved')
  t.ok(node.kernel.set('inet swarmctl ports4').has('udp . 8080'), 'the data plane has the port')
  const change = hold('10.1.2.3', 'fd00::5')
  node.run(change)
  t.same(sets(), [[], ['10.1.2.3 . udp . 8080'], ['fd00::5 . udp . 8080']])
  t.same(change.flows, [{ kind: 'port', port: 8080 }])
  const other = hold('10.1.2.4', 'fd00::5')
  node.run(other)
  t.same(sets(), [[], ['10.1.2.4 . udp . 8080'], ['fd00::5 . udp . 8080']])
  t.same(other.flows, [{ kind: 'port', port: 8080 }], 'UDP flows to the removed address are deleted')
  node.run(node.rules.setServedPorts(node.store.state, { taken: new Set(), at: new Map() }))
  t.same(sets(), [[], [], []])

  const here = { ...local(7, 'ingress', '100.64.1.9'), ports: [{ ...udp, published: 53, target: 53 }] }
  node.run(node.rules.attach(node.store.state, here))
  t.same(sets(), [[], [], []])
  node.run(node.rules.setServedPorts(node.store.state, { taken: new Set(), at: new Map([['53/udp', ['10.1.2.3']]]) }))
  t.same(sets(), [[], ['10.1.2.3 . udp . 53'], []], 'the same for a host-mode port')
})

t.test('a container may send from its own addresses, and from the derived one on the gateway network', async (t) => {
  const here = local(7, EGRESS_NETWORK_ID, '100.96.0.9')
  const node = new Node(base)
  node.run(node.rules.attach(node.store.state, here))
  const port = `"${bridgePort(here.endpointId)}" . 02:42:64:60:00:09`
  t.same([...node.kernel.set('bridge swarmctl ports4').keys()], [`${port} . 100.96.0.9`])
  t.same([...node.kernel.set('bridge swarmctl ports6').keys()].toSorted(), [
    `${port} . fd73:7761:726d:1::6460:9`,
    `${port} . fe80::42:64ff:fe60:9`,
  ])
  const chain = `own_${bridgePort(here.endpointId)}`
  t.same([...node.kernel.set('bridge swarmctl targets6').values()], [`goto ${chain}`])
  t.same(node.kernel.chains.get(`bridge swarmctl ${chain}`), [
    '@th,64,128 0xfd737761726d00010000000064600009 goto named_own',
    '@th,64,128 0xfe80000000000000004264fffe600009 goto named_own',
  ])
  node.run(node.rules.detach(node.store.state, here.endpointId))
  for (const set of ['ports4', 'ports6', 'targets6']) t.equal(node.kernel.set(`bridge swarmctl ${set}`).size, 0)
  t.notOk(node.kernel.chains.has(`bridge swarmctl ${chain}`))
})

t.test('a container reaches itself after an old one with its address, on a removed network, has gone', async (t) => {
  const [old, here] = [local(6, 'removed', '10.0.1.11'), local(7, 'front', '10.0.1.11')]
  const node = new Node(base, 1, [old])
  const hairpins = () => [...node.kernel.set('inet swarmctl hairpin4').keys()]
  node.run(node.rules.attach(node.store.state, here))
  node.run(node.rules.detach(node.store.state, old.endpointId))
  t.same(hairpins(), ['10.0.1.11 . 10.0.1.11'])
  node.run(node.rules.detach(node.store.state, here.endpointId))
  t.same(hairpins(), [])
})

t.test('a port that two services have for a moment leads to the one that stays, whichever goes', async (t) => {
  const [web, api] = [
    service('web', 'ingress', { ports: [published] }),
    service('api', 'ingress', { ports: [published] }),
  ]
  for (const [gone, expected] of [
    [web, /100\.64\.2\.20/],
    [api, /100\.64\.2\.11/],
  ] as const) {
    const node = new Node(base)
    node.change([api, endpoint('task20', 'ingress', '100.64.2.20', { serviceId: 'api' })])
    node.change([], [gone])
    t.equal(node.kernel.set('inet swarmctl ports4').get('tcp . 8080'), 'goto p4_tcp_8080')
    t.match(chainOf(node, 'p4_tcp_8080')?.join(), expected)
  }
})

t.test('a task on internal networks only cannot reach the outside, even if it publishes ports', async (t) => {
  const node = new Node([
    ...base,
    network('inner', 4099, ['10.0.3.0/24'], { internal: true }),
    endpoint('shut', 'inner', '10.0.3.9'),
    endpoint('shut', 'ingress', '100.64.2.99'),
  ])
  const confined = () => [...node.kernel.set('inet swarmctl confined4').keys()]
  t.same(confined(), ['100.64.2.99'])
  node.change([endpoint('shut', 'front', '10.0.1.99')])
  t.same(confined(), [])
})

t.test('a node that knows only some peers keeps its containers from tunnel ports at any address', async (t) => {
  const guarded = (node: Node) => [...node.kernel.set('host inet swarmctl control_anywhere').keys()].toSorted()
  t.same(guarded(new Node(base)), [])
  t.same(guarded(new Node([...base, peer(3, { port: 4800, sparse: true })])), ['4789', '4800', '5789', '5800'])
})

t.test('IPv6 clients avoid the tasks of a node whose kernel has no IPv6', async (t) => {
  const node = new Node(base)
  const rule = (family: number) => chainOf(node, `p${family}_tcp_8080`)?.[0]
  node.change([peer(1, { ipv6: 'disabled' })])
  t.equal(rule(6), 'meta l4proto tcp dnat ip6 to fd73:7761:726d:1::6440:20c : 80')
  t.match(rule(4), '100.64.2.11')
  node.change([peer(1)])
  t.match(rule(6), '::6440:20b')
})

t.test('the rules contain tunnel address, port and MAC of each node', async (t) => {
  const node = new Node([...base, peer(3, { port: 4800, address: '2001:db8::3', controlPort: 3377 })])
  t.same([...node.kernel.set('host inet swarmctl nodes4').keys()], ['192.0.2.1', '192.0.2.2'])
  t.same([...node.kernel.set('host inet swarmctl nodes6').keys()], ['2001:db8::3'])
  t.same([...node.kernel.set('host inet swarmctl tunnels').keys()].toSorted(), ['4789', '4800'])
  t.same([...node.kernel.set('host inet swarmctl tunnels_sealed').keys()].toSorted(), ['5789', '5800'])
  const control = ['tcp . 2377', 'tcp . 3377', 'udp . 4789', 'udp . 4800', 'udp . 5789', 'udp . 5800']
  t.same(
    [...node.kernel.set('host inet swarmctl control').keys()].toSorted(),
    control,
    'containers may not reach these ports',
  )
  t.equal(node.kernel.set('inet swarmctl marks').get('02:42:64:40:06:01'), String(0x20003))
  t.equal(node.kernel.set('inet swarmctl zones_sealed').get('02:42:64:40:06:01'), String(0x2003))
  node.change([], [peer(3)])
  t.same([...node.kernel.set('host inet swarmctl tunnels').keys()], ['4789'])
})

t.test('two nodes on one host share its address until the last of them goes', async (t) => {
  const node = new Node([...base, peer(3, { address: '192.0.2.2' })])
  const accepted = () => [...node.kernel.set('host inet swarmctl nodes4').keys()].toSorted()
  node.change([], [peer(2)])
  t.same(accepted(), ['192.0.2.1', '192.0.2.2'])
  node.change([], [peer(3)])
  t.same(accepted(), ['192.0.2.1'])
})

t.test("the rules contain the bridges of the engine's own networks", async (t) => {
  const node = new Node(base)
  const bridges = () => [...node.kernel.set('host inet swarmctl engine_bridges').keys()]
  node.run(
    node.rules.setHostLinks(node.store.state, {
      ...NO_HOST_LINKS,
      engineBridges: ['br-0123456789ab', 'br-0123456789ac'],
    }),
  )
  node.run(node.rules.setHostLinks(node.store.state, { ...NO_HOST_LINKS, engineBridges: ['br-0123456789ac'] }))
  t.same(bridges(), ['"br-0123456789ac"'])
  node.run(node.rules.full(node.store.state, []))
  t.same(bridges(), ['"br-0123456789ac"'], 'also after a full load')
})

t.test('nested subnets are one range', async (t) => {
  const node = new Node([
    ...base,
    network('wide', 4100, ['10.0.0.0/16', '10.0.4.0/24']),
    network('far', 4101, ['10.1.0.0/16']),
  ])
  t.same([...node.kernel.set('inet swarmctl subnets4').keys()].toSorted(), ['10.0.0.0/16', '10.1.0.0/16'])
  const host = [...node.kernel.set('host inet swarmctl subnets4').keys()].toSorted()
  const bridges = '10.0.0.0 10.0.0.1 10.0.1.0 10.0.1.1 10.0.1.255 10.0.255.255 10.0.4.0 10.0.4.1 10.0.4.255'
  t.same(host, [
    ...`${bridges} 10.1.0.0 10.1.0.1 10.1.255.255`.split(' ').map((address) => `${address}/32`),
    ...['100.64.0.0/11', '100.96.0.0/16', '100.97.0.0/16'],
  ])
})

t.test('UDP flows to withdrawn end points and changed ports are deleted', async (t) => {
  const node = new Node(base)
  const off = node.change([endpoint('task12', 'front', '10.0.1.12 fd00:1::12', { nodeNumber: 0, serving: false })])
  t.same(off.flows, [
    { kind: 'back-end', address: '10.0.1.12' },
    { kind: 'back-end', address: 'fd00:1::12' },
  ])
  const ports = [published, { ...published, protocol: 'udp', published: 53 } as const]
  t.same(node.change([service('web', 'ingress', { ports })]).flows, [{ kind: 'port', port: 53 }])
  const listing = [
    'udp      17 29 src=10.0.1.21 dst=10.0.1.2 sport=4 dport=80 src=10.0.1.12 dst=10.0.1.21 sport=80 dport=4 mark=0 use=1',
    'udp      17 29 src=10.0.1.22 dst=10.0.1.2 sport=4 dport=80 [UNREPLIED] src=10.0.1.12 dst=10.0.1.22 sport=80 dport=4 use=1',
    'udp      17 29 src=10.0.1.22 dst=10.0.1.2 sport=5 dport=80 src=10.0.1.11 dst=10.0.1.22 sport=80 dport=5 mark=0 use=1',
    'udp      17 29 src=10.0.1.22 dst=10.0.1.12 sport=6 dport=80 src=10.0.1.12 dst=10.0.1.22 sport=80 dport=6 mark=0 use=1',
    'udp      17 29 src=fd00:1:0:0::9 dst=fd00:1::2 sport=4 dport=80 src=fd00:1:0::12 dst=fd00:1::9 sport=80 dport=4 use=1',
  ].join('\n')
  const args = (flows: RuleChange['flows']) =>
    flowDeletions(flows, { host: '', dataPlane: listing }, []).map((one) => `${one.namespace} ${one.args.join(' ')}`)
  const expected = [
    'dataPlane -D -f ipv4 -p udp --orig-dst 10.0.1.2 --reply-src 10.0.1.12',
    'dataPlane -D -f ipv6 -p udp --orig-dst fd00:1::2 --reply-src fd00:1::12',
  ]
  t.same(args(off.flows), expected, 'not flows that clients sent directly to the task')
  const listed = (flows: RuleChange['flows']) => flowListings(flows).map((one) => one.args.join(' '))
  t.same(listed(off.flows), ['-L -f ipv4 -p udp', '-L -f ipv6 -p udp'])
  t.same(
    listed([{ kind: 'gone', address: '10.0.1.12' }]),
    ['-L -f ipv4 -p tcp'],
    'one listing, since each reads the whole table',
  )
  t.same(
    args([{ kind: 'others', addresses: ['10.0.1.11'], known: [], virtualIps: [] }]),
    expected,
    'also after a start',
  )
})

t.test('after a start, UDP flows to the outside are deleted if their container has left', async (t) => {
  const entry = '172.31.254.77'
  const line = (sender: string) =>
    `udp      17 29 src=${sender} dst=10.78.0.9 sport=80 dport=4 src=10.78.0.9 dst=${entry} sport=4 dport=80 mark=0 use=1`
  const dataPlane = ['100.64.1.8', '100.64.1.9'].map(line).join('\n')
  const start = { kind: 'others', addresses: [], known: ['100.64.1.8'], virtualIps: [] } as const
  t.same(
    flowDeletions([start], { host: '', dataPlane }, [entry]).map(({ args }) => args.join(' ')),
    [`-D -f ipv4 -p udp --orig-src 100.64.1.9 --reply-dst ${entry}`],
  )
})

t.test('the calls that delete the flows of UDP ports are few, however many ports change', async (t) => {
  const [node, entry, task] = ['10.78.0.1', '172.31.254.77', '100.64.2.9']
  const line = (to: string, port: number, from: string) =>
    `udp      17 29 src=10.78.0.9 dst=${to} sport=4 dport=${port} src=${from} dst=10.78.0.9 sport=80 dport=4 mark=0 use=1`
  const ports = Array.from({ length: 501 }, (_, at) => 10_000 + at)
  const flushes = ports.map((port) => ({ kind: 'port', port }) as const)
  const calls = (used: readonly number[]) => {
    const host = used.map((port) => line(node, port, entry)).join('\n')
    const dataPlane = used.flatMap((port) => [line(entry, port, task), line('10.78.0.7', port, '10.78.0.7')]).join('\n')
    return flowDeletions(flushes, { host, dataPlane }, [entry]).map((one) => `${one.namespace} ${one.args.join(' ')}`)
  }
  t.equal(flowListings(flushes).length, 4, 'one listing for each namespace and family')
  t.same(calls([53]), [], 'ports without flows need no call')
  t.same(calls([53, 10_007]), [
    'host -D -f ipv4 -p udp --orig-port-dst 10007',
    `dataPlane -D -f ipv4 -p udp --orig-dst ${entry} --orig-port-dst 10007`,
  ])
  t.same(calls(ports), [
    `host -D -f ipv4 -p udp --orig-dst ${node} --reply-src ${entry}`,
    `dataPlane -D -f ipv4 -p udp --orig-dst ${entry} --reply-src ${task}`,
  ])
})

t.test('connections to a removed end point are deleted, except closing ones', async (t) => {
  const node = new Node(base)
  const task = endpoint('task12', 'front', '10.0.1.12 fd00:1::12', { nodeNumber: 2 })
  const kinds = (flows: RuleChange['flows']) => flows.map(({ kind }) => kind)
  t.same(kinds(node.change([endpoint('task12', 'front', '10.0.1.12 fd00:1::12', { serving: false })]).flows), [
    'back-end',
    'back-end',
  ])
  const { flows } = node.change([], [task])
  t.same(flows, [
    { kind: 'gone', address: '10.0.1.12' },
    { kind: 'gone', address: 'fd00:1::12' },
  ])
  t.same(node.change([], [task]).flows, [], 'once')
  const other = (more: Partial<OverlayEndpoint>) => endpoint('task13', 'front', '10.0.1.13', { nodeNumber: 2, ...more })
  node.change([other({})])
  const lost = [{ kind: 'gone', address: '10.0.1.13' }]
  t.same(node.change([other({ serving: false, lost: true })]).flows.slice(1), lost, 'also those to a node that is down')
  t.same(node.change([], [other({})]).flows, [], 'once')
  node.change([other({})])
  const silent = (more: Partial<OverlayEndpoint>) =>
    kinds(node.change([other({ serving: false, lost: true, unknown: true, ...more })]).flows).filter(
      (kind) => kind !== 'back-end',
    )
  t.same(silent({ contact: 'answers', replaced: true }), [], 'none while the probes return')
  t.same(silent({ contact: 'long-silent' }), ['doubted'], 'no open one without a successor')
  t.same(
    silent({ contact: 'silent', hasSiblings: true }),
    ['gone', 'replaced'],
    'other replicas take the balanced ones',
  )
  silent({ contact: 'answers' })
  t.same(silent({ contact: 'silent', replaced: true }), ['gone', 'replaced'])
  const replaced = { kind: 'replaced', address: '10.0.1.13', networkId: 'front', nodeNumber: 2, ending: 'all' }
  const long = other({ serving: false, lost: true, replaced: true, contact: 'long-silent' })
  t.same([node.change([long]).flows, node.change([long]).flows], [[replaced], []], 'direct ones later, and once')
  t.same(node.rules.full(node.store.state, []).flows.slice(1), [replaced])
  silent({ contact: 'silent' })
  t.same(node.change([], [long]).flows.slice(1), [replaced], 'all when the silent node is removed')
  node.change([other({})])
  const line = (state: string, from: string, to: string, by: string) =>
    `tcp      6 431999 ${state} src=${from} dst=${to} sport=4 dport=80 src=${by} dst=${from} sport=80 dport=4 [ASSURED] mark=0 use=1`
  const listing = [
    line('ESTABLISHED', '10.0.1.21', '10.0.1.2', '10.0.1.12'),
    line('SYN_SENT', '10.0.1.21', '10.0.1.2', '10.0.1.12'),
    line('FIN_WAIT', '10.0.1.22', '10.0.1.2', '10.0.1.12'),
    line('ESTABLISHED', '10.0.1.22', '10.0.1.2', '10.0.1.11'),
    line('ESTABLISHED', '10.0.1.22', '10.0.1.12', '10.0.1.12'),
    line('ESTABLISHED', 'fd00:1::9', 'fd00:1::2', 'fd00:1::12'),
    'udp      17 29 src=10.0.1.21 dst=10.0.1.2 sport=4 dport=80 src=10.0.1.12 dst=10.0.1.21 sport=80 dport=4 mark=0 use=1',
  ].join('\n')
  const args = (flushes: RuleChange['flows']) =>
    flowDeletions(flushes, { host: '', dataPlane: listing }, []).map((one) => one.args.join(' '))
  const expected = [
    '-D -f ipv4 -p tcp --state ESTABLISHED --orig-dst 10.0.1.2 --reply-src 10.0.1.12',
    '-D -f ipv4 -p tcp --state SYN_SENT --orig-dst 10.0.1.2 --reply-src 10.0.1.12',
    '-D -f ipv6 -p tcp --state ESTABLISHED --orig-dst fd00:1::2 --reply-src fd00:1::12',
  ]
  t.same(args(flows), expected)
  const [start] = node.rules.full(node.store.state, []).flows
  t.same(start && args([start]).filter((one) => one.includes('tcp')), expected, 'also after a start')
})

t.test('reads packets and connections of stopping tasks from the output of nft and conntrack', async (t) => {
  const listing = `table inet swarmctl {
	set draining4 {
		type ipv4_addr
		counter
		elements = { 10.0.0.1 counter packets 12 bytes 700, 10.0.0.2 counter packets 0 bytes 0 }
	}
}`
  t.same(
    [...drainingPackets(listing)],
    [
      ['10.0.0.1', 12],
      ['10.0.0.2', 0],
    ],
  )
  const flow = 'src=10.0.1.21 dst=10.0.1.2 sport=4 dport=80 src=10.0.1.12 dst=10.0.1.21 sport=80 dport=4'
  t.ok(hasConnections(`tcp      6 431999 ESTABLISHED ${flow} [ASSURED] mark=0 use=1\n`))
  t.ok(
    hasConnections(`tcp      6 119 FIN_WAIT ${flow} [ASSURED] mark=0 use=1\n`),
    'half closed: the task may still answer',
  )
  t.ok(hasConnections(`udp      17 29 ${flow} mark=0 use=1\n`))
  for (const state of ['TIME_WAIT', 'CLOSE', 'LAST_ACK', 'SYN_SENT']) {
    t.notOk(hasConnections(`tcp      6 119 ${state} ${flow} [ASSURED] mark=0 use=1\n`), state)
  }
  t.notOk(hasConnections(''))
})

t.test("finds missing rules and elements in nft's listing of the host's table", async (t) => {
  const rules = rulesByChain(hostTable(config))
  t.equal(rules.get('postrouting'), 4)
  t.equal(rules.get('raw_output'), 10)
  const listing = (forward: string, ports: string) => `table inet swarmctl {
	set ports {
		type inet_proto . inet_service${ports}
	}

	chain forward {
		type filter hook forward priority filter; policy accept;${forward}
	}
}
`
  const wanted = new Map([['forward', 2]])
  const elements = new Map([['ports', 3]])
  const two = '\n\t\tiifname != "fab0" accept\n\t\tct status dnat accept'
  const three = '\n\t\telements = { tcp . 80,\n\t\t\t     tcp . 8080, udp . 53 }'
  t.same(hostTableDamage(listing(two, three), wanted, elements), [])
  t.same(hostTableDamage(listing('\n\t\tct status dnat accept', three), wanted, elements), ['chain forward'])
  t.same(hostTableDamage(listing(two + two, three), wanted, elements), ['chain forward'])
  t.same(hostTableDamage(listing('', ''), wanted, elements), ['chain forward', 'set ports'])
  t.same(hostTableDamage('table inet swarmctl {\n}\n', wanted, elements), ['chain forward', 'set ports'])
})

t.test("reads a container's connections from its sockets", async (t) => {
  const info = (segments: number) =>
    `cubic rto:204 bytes_acked:3 segs_out:${segments} segs_in:1 data_segs_out:1 send 9Mbps`
  const listing = [
    'LISTEN 0 511 *:80 *:* cubic cwnd:10',
    'LISTEN 0 511 0.0.0.0:40000 0.0.0.0:* cubic cwnd:10',
    `ESTAB 0 0 [::ffff:10.0.1.12]:80 [::ffff:10.0.1.21]:4001 ${info(5)}`,
    `CLOSE-WAIT 1 0 10.0.1.12:40000 10.0.1.21:4002 ${info(7)}`,
    `ESTAB 0 0 10.0.1.12%eth0:22 10.0.1.21:4003 ${info(1)}`,
    `FIN-WAIT-1 0 9 [fd00:1::c]:80 [fd00:1::15]:4004 ${info(1)}`,
    `ESTAB 0 0 10.0.1.12:50000 10.0.1.13:80 ${info(100)}`,
    `ESTAB 0 0 127.0.0.1:80 127.0.0.1:4005 ${info(100)}`,
    'TIME-WAIT 0 0 10.0.1.12:80 10.0.1.21:4006',
    `LAST-ACK 0 0 10.0.1.12:80 10.0.1.21:4007 ${info(100)}`,
    '',
  ].join('\n')
  const answered = { unanswered: 0, unserved: 0, undelivered: 1 }
  t.same(inboundOf(listing, ['10.0.1.12', 'fd00:1:0::c']), { connections: 4, segments: 18, ...answered })
  t.same(inboundOf(listing, ['fd00:1::c']), { connections: 1, segments: 2, ...answered })
  t.same(inboundOf('', ['10.0.1.12']), { connections: 0, segments: 0, ...answered, undelivered: 0 })
  for (const [fact, queued, details, unanswered, unserved] of [
    ['a request that is not read', 74, 'data_segs_in:1 lastsnd:900 lastrcv:900', 1, 1],
    ['a first request in the tick of the handshake', 0, 'data_segs_in:1 lastsnd:824 lastrcv:824', 1, 1],
    ['a later request', 0, 'data_segs_out:4 data_segs_in:5 lastsnd:900 lastrcv:800', 1, 0],
    ['an answer just now', 0, 'data_segs_out:1 data_segs_in:1 lastrcv:12', 0, 0],
    ['an answer in the tick of its request', 0, 'data_segs_out:1 data_segs_in:1 lastsnd:900 lastrcv:900', 0, 0],
    ['a new connection without data', 0, 'lastsnd:780 lastrcv:780', 1, 1],
    ['an old connection without data', 0, 'lastsnd:11000 lastrcv:11000', 0, 0],
  ] as const) {
    const line = `ESTAB ${queued} 0 10.0.1.12:80 10.0.1.21:4001 cubic segs_in:2 ${details}`
    t.match(inboundOf(line, ['10.0.1.12']), { connections: 1, unanswered, unserved }, fact)
  }
})

t.test('a connection has undelivered data until its client has acknowledged the last byte', async (t) => {
  for (const [fact, socket, undelivered] of [
    ['a client that does not read', 'ESTAB 0 2500000 10.0.1.12:80', 1],
    ['one byte over IPv6', 'ESTAB 0 1 [fd00:1::c]:80', 1],
    ['a client that has closed its side', 'CLOSE-WAIT 1 900 [::ffff:10.0.1.12]:80', 1],
    ['a program that has closed its socket', 'FIN-WAIT-1 0 2 10.0.1.12:80', 1],
    ['the client has closed first', 'LAST-ACK 0 900 10.0.1.12:80', 1],
    ['the program has closed first', 'CLOSING 0 900 10.0.1.12:80', 1],
    ['an idle connection', 'ESTAB 0 0 10.0.1.12:80', 0],
    ['only the FIN is left', 'FIN-WAIT-1 0 1 10.0.1.12:80', 0],
    ['only the last FIN is left', 'LAST-ACK 0 1 10.0.1.12:80', 0],
    ['the backlog of a listener', 'LISTEN 0 511 10.0.1.12:80', 0],
    ['a connection that the task has opened', 'ESTAB 0 900 10.0.1.12:50000', 0],
  ] as const) {
    const line = `${socket} 10.0.1.21:4001 cubic data_segs_out:9 data_segs_in:1 lastsnd:900 lastrcv:2000`
    t.equal(inboundOf(line, ['10.0.1.12', 'fd00:1::c']).undelivered, undelivered, fact)
  }
})

t.test('connections to virtual addresses in conntrack are noted if replies may come', async (t) => {
  const flow = (from: string, to: string, by: string) =>
    `src=${from} dst=${to} sport=4 dport=80 src=${by} dst=${from} sport=80 dport=4 [ASSURED] mark=0 use=1`
  const listing = [
    `tcp      6 431999 ESTABLISHED ${flow('10.0.1.21', '10.0.1.2', '10.0.1.12')}`,
    `tcp      6 100 CLOSE_WAIT ${flow('10.0.1.22', '10.0.1.2', '10.0.1.12')}`,
    `tcp      6 10 TIME_WAIT ${flow('10.0.1.23', '10.0.1.2', '10.0.1.12')}`,
    `tcp      6 431999 ESTABLISHED ${flow('10.0.1.24', '10.0.1.12', '10.0.1.12')}`,
    `tcp      6 431999 ESTABLISHED ${flow('10.78.0.9', '169.254.77.2', '100.64.1.12')}`,
    `tcp      6 431999 ESTABLISHED ${flow('fd00:1::9', 'fd00:0001:0000:0000:0000:0000:0000:0002', 'fd00:1::12')}`,
    'udp      17 29 src=10.0.1.21 dst=10.0.1.2 sport=5 dport=53 [UNREPLIED] src=10.0.1.13 dst=10.0.1.21 sport=53 dport=5 mark=0',
  ].join('\n')
  t.same(noteKnown(listing, new Set(['10.0.1.2', 'fd00:1::2'])).split('\n'), [
    `add element bridge swarmctl_balanced balanced4 { 10.0.1.12 . tcp . 80 . 10.0.1.21 . 4 timeout 5d, 10.0.1.12 . tcp . 80 . 10.0.1.22 . 4 timeout 3m, 10.0.1.13 . udp . 53 . 10.0.1.21 . 5 timeout 3m }`,
    `add element bridge swarmctl_balanced balanced6 { fd00:1::12 . tcp . 80 . fd00:1::9 . 4 timeout 5d }`,
    '',
  ])
  t.equal(noteKnown(listing, new Set()), '')
})

t.test('after changes in any order, the tables equal those of a full load', async () => {
  const networks = [
    front,
    network('back', 4098, ['10.0.2.0/24']),
    network('back', 4098, ['10.0.2.0/24'], { internal: true }),
  ]
  const record = fc.oneof(
    fc.constantFrom(ingress, ...networks),
    fc.integer({ min: 1, max: 3 }).map((number) => peer(number)),
    fc
      .record({ id: fc.constantFrom('web', 'api'), at: fc.constantFrom('front', 'back'), affinity: fc.boolean() })
      .map(({ id, at, affinity }) =>
        service(id, at, { affinity, virtualIps: [`10.0.${at === 'front' ? 1 : 2}.${id === 'web' ? 2 : 3}`] }),
      ),
    fc
      .record({ id: fc.constantFrom('web', 'api'), ports: fc.subarray([8080, 8081]), preferLocal: fc.boolean() })
      .map(({ id, ports, preferLocal }) =>
        service(id, 'ingress', {
          ports: ports.map((port) => ({ ...published, published: id === 'web' ? port : port + 10, preferLocal })),
        }),
      ),
    fc
      .record({
        task: fc.integer({ min: 1, max: 5 }),
        // Two tasks can have one address, while the record of the old one is about to go.
        host: fc.integer({ min: 11, max: 13 }),
        at: fc.constantFrom('front', 'back', 'ingress'),
        serving: fc.boolean(),
        encrypted: fc.boolean(),
        nodeNumber: fc.integer({ min: 1, max: 2 }),
      })
      .map(({ task, host, at, ...more }) => {
        const prefix = { front: '10.0.1', back: '10.0.2', ingress: '100.64.2' }[at]
        return endpoint(`task${task}`, at, `${prefix}.${host}`, { ...more, serviceId: task % 2 ? 'web' : 'api' })
      }),
  )
  const step = fc.record({ set: fc.array(record, { maxLength: 4 }), removed: fc.array(record, { maxLength: 3 }) })
  const here = local(3, 'back', '10.0.2.13')
  fc.assert(
    fc.property(fc.array(step, { maxLength: 12 }), (steps) => {
      const node = new Node(base, 1, [here])
      for (const { set, removed } of steps) node.change(set, removed)
      const anew = new NftKernel()
      anew.run(new RuleSet({ config, controlPorts: [2377] }).full(node.store.state, [here]))
      assert.deepEqual(node.kernel.meaning, anew.meaning)
    }),
    { numRuns: quickOrFull(30, 100), seed: Number(process.env.SEED ?? 1) },
  )
})

t.test('a hold drops the first packet to its TCP ports, except those of the successor', async (t) => {
  const ports = [published, { ...published, protocol: 'udp' }, { ...published, published: 8081, target: 81 }] as const
  const services = (more: Partial<OverlayService>) => [
    service('web', 'front', { virtualIps: ['10.0.1.2', 'fd00:1::2'], ...more }),
    service('web', 'ingress', { ports, ...more }),
  ]
  const next = [
    endpoint('next', 'front', '10.0.1.11 fd00:1::11', { serving: false }),
    endpoint('next', 'ingress', '100.64.2.11', { serving: false }),
  ]
  const node = new Node([ingress, front, peer(1), ...services({}), ...next])
  const heldChains = () => Object.fromEntries([...node.kernel.chains].filter(([name]) => name.endsWith('_held')))
  node.change(services({ hold: { id: 'next', taskIds: ['next'], callers: ['10.0.1.20'], ports: [80] } }))
  const drop = 'tcp flags & syn == syn drop'
  t.strictSame(Object.values(heldChains()), [
    ['ip saddr 10.0.1.11 goto refuse', 'ip saddr 10.0.1.20 goto refuse', `tcp dport 80 ${drop}`, 'goto refuse'],
    ['ip6 saddr fd00:1::11 goto refuse', `tcp dport 80 ${drop}`, 'goto refuse'],
    [drop, 'goto refuse'],
    [drop, 'goto refuse'],
  ])
  t.match(Object.keys(heldChains()).slice(2), ['p4_tcp_8080', 'p6_tcp_8080'])
  node.change(services({}))
  t.strictSame(heldChains(), {})
})
