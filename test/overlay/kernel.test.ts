// The data plane's kernel entries, without a kernel: names and numbers, the entries of each record, and the order of the commands.

import t from 'tap'
import { encryptedPortOf } from '../../src/api/networks/cluster-encryption.ts'
import type { DataPlaneKey, DataPlaneRecord } from '../../src/api/networks/data-plane.ts'
import { dataPlaneKey, endpointMac } from '../../src/api/networks/data-plane.ts'
import { DEFAULT_NODE_RANGES } from '../../src/api/networks/node-ranges.ts'
import { atOnce, inSlices } from '../../src/lib/async/slices.ts'
import { containsAddress, parseAddress, parseCidr } from '../../src/lib/ip/cidr.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { SystemClock, sleep } from '../../src/lib/time/clock.ts'
import { Commands } from '../../src/overlay/kernel/commands.ts'
import { DesiredKernel, type KernelChange } from '../../src/overlay/kernel/desired-kernel.ts'
import { describeEntry, type EntryMap, entryDevice, isIpv6, OUTSIDE_TABLE } from '../../src/overlay/kernel/entry.ts'
import { overlayMtu, underlayMtu } from '../../src/overlay/kernel/mtu.ts'
import { type ObservedTexts, observedEntrySteps, outputsOf } from '../../src/overlay/kernel/observe.ts'
import { type Plan, plan } from '../../src/overlay/kernel/plan.ts'
import { RuleKeeper } from '../../src/overlay/kernel/rule-keeper.ts'
import { reportsFirewallChange, reportsHostLoss, reportsLoss } from '../../src/overlay/kernel/watcher.ts'
import {
  bridgeMac,
  bridgePort,
  DNS_ADDRESS,
  dataPlaneConfig,
  gatewayBlock,
  gatewayIpv6,
  peerMark,
  routingTable,
  wireguardAddress,
} from '../../src/overlay/records/data-plane-config.ts'
import { DesiredStore, EGRESS_NETWORK_ID, type Self } from '../../src/overlay/records/desired-state.ts'
import { RuleSet } from '../../src/overlay/rules/rule-set.ts'
import { variants } from '../support/soak.ts'
import { LineKernel } from './support/line-kernel.ts'
import { endpoint, INGRESS, localOf, network, peer, service } from './support/records.ts'

const observedEntries = (texts: ObservedTexts) => atOnce(observedEntrySteps(texts))

const config = dataPlaneConfig({ dataPathPort: 4789 })
const self: Self = { nodeId: 'node1', number: 1, address: '10.78.0.1', dataPathPort: 4789 }
const front = network('front', 4097)

function desired(set: readonly DataPlaneRecord[], as: Self = self): DesiredKernel {
  const store = new DesiredStore()
  const kernel = new DesiredKernel(config)
  const changed = store.apply({ self: as, revision: 1, complete: true, set, removed: [] })
  kernel.apply(store.state, changed)
  return kernel
}

const lines = (entries: EntryMap) => [...entries.values()].map(describeEntry)
const peerRecord = (number: number, over = {}): DataPlaneRecord => ({
  kind: 'peer',
  peer: peer(number, `10.78.${number >> 8}.${number & 255}`, over),
})
const gateway: DataPlaneRecord = { kind: 'overlay-network', network: INGRESS }
const overlay: DataPlaneRecord = { kind: 'overlay-network', network: front }

t.test("an overlay's route to the outside comes before its address, and goes after it", async (t) => {
  const [none, one] = [desired([]).entries, desired([overlay]).entries]
  const order = (steps: Plan['adding'], ...wanted: readonly string[]): readonly string[] =>
    steps.flatMap((step) => step.flatMap((batch) => batch.lines)).filter((line) => wanted.includes(line))
  const route = '10.0.1.0/24 via 169.254.77.1 dev up0 onlink table 9999'
  const adding = [`route replace ${route}`, 'addr replace 10.0.1.1/24 dev br4097']
  t.same(order(plan(one, none, 'x').adding, ...adding), adding)
  const removing = ['link del br4097', `route del ${route}`]
  t.same(order(plan(none, one, 'x').removing, ...removing), removing)
})

t.test('a routing rule leads to the local addresses', async (t) => {
  const rules = lines(desired([gateway, overlay, peerRecord(1), peerRecord(2)]).entries).filter((line) =>
    line.includes('rule add'),
  )
  t.ok(rules.includes('-4 rule add pref 9998 lookup local'))
})

t.test('a wide overlay does not lead the gateway network or the name server to the outside', async (t) => {
  const subnets = ['fd00::/8', '169.254.0.0/16'].map((subnet) => ({ subnet, gateway: '' }))
  const { entries } = desired([{ kind: 'overlay-network', network: network('wide', 4100, { subnets }) }])
  const routes = [...entries.values()].flatMap((entry) =>
    entry.kind === 'route' && entry.table === OUTSIDE_TABLE ? (parseCidr(entry.destination) ?? []) : [],
  )
  const isOutside = (text: string): boolean => {
    const address = parseAddress(text)
    return routes.some((route) => address && containsAddress(route, address))
  }
  const outside = ['fd00::1', 'fdff::1', '169.254.169.1', '169.254.77.56']
  t.same([...outside, gatewayIpv6(config, '100.64.2.5'), DNS_ADDRESS].filter(isOutside), outside)
})

t.test('end points without an IPv4 address have unique MACs', async (t) => {
  t.equal(endpointMac(['fd00:1::5', '10.0.1.5']), '02:42:0a:00:01:05')
  const six = network('six', 4102, { subnets: [{ subnet: 'fd00:6::/64', gateway: 'fd00:6::1' }] })
  const kernel = desired([
    { kind: 'overlay-network', network: six },
    peerRecord(1),
    peerRecord(2),
    ...['fd00:6::5', 'fd00:6::6'].map((address): DataPlaneRecord => {
      return { kind: 'end-point', endpoint: endpoint(address, 'six', 2, [address]) }
    }),
  ])
  const macs = [...kernel.entries.values()].flatMap((entry) => (entry.kind === 'tunnel-fdb' ? [entry.mac] : []))
  t.equal(new Set([...macs, bridgeMac(six)]).size, 3, macs.join())
})

t.test("the host's rules are loaded only when those of the data plane are in place", async (t) => {
  const clock = new SystemClock()
  const done = { status: 0, stdout: '', stderr: '' }
  const loaded: string[] = []
  const note = (namespace: string): typeof done => {
    loaded.push(namespace)
    return done
  }
  class SlowDataPlane extends Commands {
    override script = () => sleep(clock, 1).then(() => note('data plane'))
    override hostScript = async () => note('host')
    override dataPlane = async () => done
  }
  const store = new DesiredStore()
  store.apply({ self, revision: 1, complete: true, set: [gateway], removed: [] })
  const commands = new SlowDataPlane({ dataPlane: config.namespace, host: '' })
  const own = { controlPorts: [], servedPorts: undefined, locals: () => [], onEnded: () => {} }
  await new RuleKeeper({ ...own, commands, config, clock, log: silentLog }).load(store.state)
  t.same(loaded, ['data plane', 'host'])
})

t.test('names and numbers', async (t) => {
  const taken = new Set<string>()
  for (let instance = 0; instance <= 62; instance++) {
    const one = dataPlaneConfig({ instance, dataPathPort: 4789 })
    const subnet = parseCidr(one.linkSubnet)
    const dns = parseAddress(DNS_ADDRESS)
    t.notOk(subnet && dns && containsAddress(subnet, dns), `instance ${instance}: the resolver's address is no link's`)
    for (const name of [one.namespace, one.hostLink, one.linkSubnet, one.linkSubnetV6]) {
      t.notOk(taken.has(name), 'instances share no name and no subnet')
      taken.add(name)
    }
    t.ok(one.hostLink.length <= 15)
  }
  t.throws(() => dataPlaneConfig({ instance: 63, dataPathPort: 4789 }), { code: 'INSTANCE_OUT_OF_RANGE' })
  t.match(dataPlaneConfig({ dataPathPort: 4789 }), {
    namespace: 'swarmctl',
    hostLink: 'fab0',
    hostLinkAddress: '169.254.77.1',
    dataPlaneLinkAddress: '169.254.77.2',
    hostLinkAddressV6: 'fd73:7761:726d:2::a9fe:4d01',
    encryptedPort: 5789,
  })
  t.equal(encryptedPortOf(65_000), 64_000)
  t.equal(bridgePort('0123456789abcdef'), 'fh0123456789a')
  t.equal(wireguardAddress('100.97.0.0/16', 300), '100.97.1.44')
  t.equal(gatewayIpv6(DEFAULT_NODE_RANGES, '100.64.2.1'), 'fd73:7761:726d:1::6440:201')
  t.match(gatewayBlock(DEFAULT_NODE_RANGES, INGRESS, 300), {
    subnet: '100.66.88.0/23',
    address: '100.66.88.1',
    mac: '02:42:64:42:58:01',
    subnetV6: 'fd73:7761:726d:1::6442:5800/119',
  })
  t.equal(
    gatewayBlock(DEFAULT_NODE_RANGES, { ...INGRESS, subnets: [{ subnet: '10.11.0.0/24', gateway: '10.11.0.1' }] }, 16),
    undefined,
  )
  for (const number of [1, 153, 154, 155, 300, 4094, 8190]) {
    t.ok(routingTable(number) > 255 && routingTable(number) < 32_766, "no table or priority of the kernel's")
    t.equal(peerMark(number) & 0xffff, number)
  }
})

for (const [what, underlay, chosen] of [
  ['a VPN between the nodes', 1280, 0],
  ['a chosen MTU of the ingress network', 1500, 1200],
] as const) {
  t.test(`a link that is too narrow for IPv6 gets no IPv6 entry: ${what}`, async (t) => {
    const { entries } = desired([
      { kind: 'overlay-network', network: { ...INGRESS, mtu: chosen } },
      overlay,
      peerRecord(1),
      peerRecord(2, { mtu: underlay }),
      { kind: 'end-point', endpoint: endpoint('a', 'ingress', 2, ['100.64.2.5'], { encrypted: true }) },
    ])
    const all = [...entries.values()]
    const narrow = all.flatMap((entry) =>
      entry.kind === 'device' && entry.mtu > 0 && entry.mtu < 1280 ? entry.device : [],
    )
    t.ok(narrow.length > 0)
    t.same(all.filter((entry) => isIpv6(entry) && narrow.includes(entryDevice(entry))).map(describeEntry), [])
    t.equal(
      all.some((entry) => isIpv6(entry) && entryDevice(entry) === 'vxge'),
      chosen === 0,
      'IPv6 clients stay encrypted',
    )
  })
}

t.test('the MTU of overlays follows the smallest link between nodes', async (t) => {
  const plain = { mtu: 0, encrypted: false, subnets: [{ subnet: '10.0.1.0/24', gateway: '10.0.1.1' }] }
  const dual = { ...plain, subnets: [{ subnet: 'fd00::/64', gateway: 'fd00::1' }] }
  for (const [underlay, mtu, encrypted] of [
    [1400, 1350, 1270],
    [1450, 1400, 1320],
    [1500, 1450, 1370],
    [9001, 8951, 8871],
  ] as const) {
    t.equal(overlayMtu(plain, underlay, '10.78.0.1'), mtu)
    t.equal(overlayMtu({ ...plain, encrypted: true }, underlay, '10.78.0.1'), encrypted)
    t.equal(overlayMtu(plain, underlay, 'fd00::1'), mtu - 20, 'an outer IPv6 header is longer')
  }
  t.equal(overlayMtu({ ...plain, mtu: 1200 }, 1500, '10.78.0.1'), 1200, 'an explicit MTU counts')
  t.equal(overlayMtu({ ...dual, encrypted: true }, 1400, '10.78.0.1'), 1280, 'IPv6 needs 1280')
  t.equal(overlayMtu(plain, 500, '10.78.0.1'), 576)
  t.equal(underlayMtu([peer(1, '10.78.0.1', { mtu: 9001 }), peer(2, '10.78.0.2', { mtu: 0 })]), 9001)
  t.equal(underlayMtu([peer(1, '10.78.0.1', { mtu: 9001 }), peer(2, '10.78.0.2', { mtu: 1400 })]), 1400)
  t.equal(underlayMtu([]), 1500)

  const store = new DesiredStore()
  const kernel = new DesiredKernel(config)
  const change = (set: readonly DataPlaneRecord[], revision: number) => {
    const changed = store.apply({ self, revision, complete: false, set, removed: [] })
    return kernel.apply(store.state, changed)
  }
  change([gateway, overlay, peerRecord(1), peerRecord(2)], 1)
  const local = localOf(endpoint('a', 'front', 1, ['10.0.1.5']))
  kernel.attach(local)
  const { after } = change([peerRecord(2, { mtu: 1400 })], 2)
  t.same(
    new Set(lines(after).map((line) => /link set (\S+) mtu 1350/.exec(line)?.[1])),
    new Set(['br4097', 'brg', bridgePort(local.endpointId), 'vx4097', 'vxg']),
    'all links get the new MTU, and nothing else changes',
  )
})

t.test('kernel entries of a record', async (t) => {
  const remote = endpoint('b', 'front', 155, ['10.0.1.6', 'fd00:1:0::6'])
  const kernel = desired([
    gateway,
    overlay,
    peerRecord(1),
    peerRecord(155, { port: 4799 }),
    { kind: 'end-point', endpoint: remote },
  ])
  const all = lines(kernel.entries)
  for (const line of [
    'fdb replace 02:42:0a:00:01:06 dev vx4097 dst 10.78.0.155 port 4799 self permanent',
    'fdb replace 02:42:0a:00:01:06 dev vx4097 master static',
    'neigh replace 10.0.1.6 lladdr 02:42:0a:00:01:06 dev vx4097 nud permanent',
    'neigh replace fd00:1::6 lladdr 02:42:0a:00:01:06 dev vx4097 nud permanent',
    'route replace default via 100.65.54.1 dev vxg onlink table 10155',
    '-4 rule add pref 10155 fwmark 0x2009b/0x3ffff lookup 10155',
    '-6 rule add pref 10155 fwmark 0x2009b/0x3ffff lookup 10155',
    'route replace 100.65.54.0/23 via 100.65.54.1 dev vxg onlink',
  ]) {
    t.ok(all.includes(line), line)
  }
  t.notOk(
    all.some((line) => line.startsWith('link vxge')),
    'no encrypted tunnel',
  )
  const vip = service('s', 'front', { virtualIps: ['10.0.1.2'] })
  const own = endpoint('a', 'front', 1, ['10.0.1.5'])
  const more = desired([
    gateway,
    overlay,
    peerRecord(1),
    { kind: 'overlay-service', service: vip },
    { kind: 'end-point', endpoint: own },
  ])
  t.ok(
    lines(more.entries).includes('neigh replace 10.0.1.2 lladdr 02:42:0a:00:01:01 dev vx4097 nud permanent'),
    "a VIP is the gateway's",
  )
  t.notOk(
    lines(more.entries).some((line) => line.includes('10.0.1.5')),
    'no tunnel entry for an end point on this node',
  )
  const alone = desired([overlay], self)
  t.notOk(
    lines(alone.entries).some((line) => line.startsWith('link vxg')),
    'no gateway tunnel without a gateway network',
  )
  t.ok(lines(alone.entries).includes('addr replace 100.96.0.1/16 dev brg'), 'the egress network exists all the same')
  const noIpv6 = new DesiredKernel(config, false)
  t.notOk(
    lines(noIpv6.entries).some((line) => line.includes('::') || line.startsWith('-6')),
    'a kernel without IPv6',
  )
})

t.test('encrypted networks use the WireGuard addresses and another port', async (t) => {
  const sealed = network('sealed', 4098, { encrypted: true })
  const kernel = desired([
    gateway,
    { kind: 'overlay-network', network: sealed },
    peerRecord(1),
    peerRecord(2),
    { kind: 'end-point', endpoint: endpoint('b', 'sealed', 2, ['10.0.1.6']) },
    { kind: 'end-point', endpoint: endpoint('b', 'ingress', 2, ['100.64.4.9'], { encrypted: true }) },
  ])
  const all = lines(kernel.entries)
  t.ok(all.some((line) => line.startsWith('link vx4098 type vxlan id 4098 local 100.97.0.1 dstport 5789 proxy')))
  t.ok(all.includes('fdb replace 02:42:0a:00:01:06 dev vx4098 dst 100.97.0.2 self permanent'))
  t.ok(all.some((line) => line.startsWith('link vxge type vxlan id 4096 local 100.97.0.1 dstport 5789 ')))
  t.ok(all.includes('route replace 100.64.4.9 via 100.64.4.1 dev vxge onlink'))
  t.ok(all.includes('route replace default via 100.64.4.1 dev vxge onlink table 20002'))
  t.ok(all.includes('-4 rule add pref 20002 fwmark 0x30002/0x3ffff lookup 20002'))
  t.notOk(
    all.some((line) => line.includes('vx4098') && line.includes('10.78.')),
    'never the unencrypted address',
  )
})

t.test('a complete new state also forgets end points that had no entry in the kernel', async (t) => {
  const own: DataPlaneRecord = {
    kind: 'end-point',
    endpoint: endpoint('a', 'ingress', 1, ['100.64.4.9'], { encrypted: true }),
  }
  const kernel = desired([gateway, peerRecord(1), own])
  t.equal(kernel.surroundings.encryptedGateway, true)
  const store = new DesiredStore()
  store.apply({ self, revision: 2, complete: true, set: [gateway, peerRecord(1)], removed: [] })
  kernel.apply(store.state, undefined)
  t.equal(kernel.surroundings.encryptedGateway, false)
})

t.test(
  'if two end points have one address, the latest record counts, and after its removal the other one',
  async (t) => {
    const store = new DesiredStore()
    const kernel = new DesiredKernel(config)
    const change = (set: readonly DataPlaneRecord[], removed: readonly DataPlaneKey[] = []) =>
      kernel.apply(store.state, store.apply({ self, revision: 1, complete: false, set, removed }))
    store.apply({ self, revision: 1, complete: true, set: [], removed: [] })
    const at = (task: string, number: number): DataPlaneRecord => ({
      kind: 'end-point',
      endpoint: endpoint(task, 'front', number, ['10.0.1.6']),
    })
    const target = () => {
      const entry = kernel.entries.get('tunnel-fdb vx4097 02:42:0a:00:01:06')
      return entry?.kind === 'tunnel-fdb' ? entry.target : undefined
    }
    change([overlay, peerRecord(1), peerRecord(2), peerRecord(3), at('old', 2)])
    change([at('new', 3)])
    t.equal(target(), '10.78.0.3')
    change([], [dataPlaneKey(at('old', 2))])
    t.equal(target(), '10.78.0.3')
    change([at('old', 2)])
    change([], [dataPlaneKey(at('old', 2))])
    t.equal(target(), '10.78.0.3')
    change([], [dataPlaneKey(at('new', 3))])
    t.equal(target(), undefined)
  },
)

t.test('after each random change, the kernel has the same entries as after a fresh start', async (t) => {
  for (const seed of variants([1, 2, 3])) {
    const world = new World(seed)
    for (let round = 0; round < 200; round++) {
      world.change()
      const wrong = world.differences()
      if (wrong.length > 0) return t.fail(`seed ${seed}, round ${round}: ${wrong.slice(0, 5).join('; ')}`)
    }
    t.ok(world.entryCount > 50, `${world.entryCount} entries in the end`)
  }
})

/** Random records, a kernel that gets their changes, and another program that damages it. */
class World {
  readonly #random: SeededRandom
  readonly #store = new DesiredStore()
  readonly #desired = new DesiredKernel(config)
  readonly #kernel = new LineKernel(['lo', 'up0'])
  #self: Self = self
  #revision = 0

  constructor(seed: number) {
    this.#random = new SeededRandom(seed)
    this.#whole()
  }

  get entryCount(): number {
    return this.#kernel.entries.size
  }

  change(): void {
    const dice = this.#random.below(20)
    if (dice === 0) this.#break()
    else if (dice === 1) this.#locals()
    else if (dice === 2 && this.#random.below(4) === 0) this.#moveSelf()
    else this.#records()
  }

  differences(): readonly string[] {
    const fresh = new DesiredKernel(config)
    for (const local of this.#desired.locals.values()) fresh.attach(local)
    fresh.apply(this.#store.state, undefined)
    const away = (a: EntryMap, b: EntryMap) =>
      [...a].flatMap(([key, entry]) => {
        const other = b.get(key)
        return other && describeEntry(other) === describeEntry(entry) ? [] : [describeEntry(entry)]
      })
    const { missing, surplus } = plan(this.#desired.entries, this.#kernel.entries, config.namespace)
    return [
      ...missing.map((entry) => `missing ${describeEntry(entry)}`),
      ...surplus.map((entry) => `surplus ${describeEntry(entry)}`),
      // an address that two end points have may belong to either
      ...away(fresh.entries, this.#desired.entries).map((entry) => `not kept up ${entry}`),
      ...[...this.#desired.entries.keys()].filter((key) => !fresh.entries.has(key)).map((key) => `left over ${key}`),
    ]
  }

  #whole(): void {
    this.#kernel.perform(plan(this.#desired.entries, this.#kernel.entries, config.namespace))
  }

  #perform({ before, after }: KernelChange): void {
    const made: Plan = plan(after, before, config.namespace)
    if (made.remakes) this.#whole()
    else this.#kernel.perform(made)
  }

  #apply(set: readonly DataPlaneRecord[], removed: readonly DataPlaneKey[]): void {
    const change = { self: this.#self, revision: ++this.#revision, complete: false, set, removed }
    const changed = this.#store.apply(change)
    this.#perform(this.#desired.apply(this.#store.state, changed))
  }

  #moveSelf(): void {
    this.#self = { ...self, number: 1 + this.#random.below(3), address: `10.78.9.${1 + this.#random.below(3)}` }
    this.#apply([], [])
  }

  #break(): void {
    const keys = [...this.#kernel.entries.keys()].filter((key) => !key.startsWith('link fh'))
    this.#kernel.break(keys[this.#random.below(keys.length)] ?? '')
    this.#whole()
  }

  #locals(): void {
    const id = this.#random.below(6)
    const networkId = ['front', 'back', 'ingress', EGRESS_NETWORK_ID][id % 4] ?? ''
    const local = localOf({ networkId, addresses: [`10.9.0.${id}`] })
    if (this.#desired.locals.has(local.endpointId)) this.#perform(this.#desired.detach(local.endpointId))
    else this.#perform(this.#desired.attach(local))
  }

  #records(): void {
    const records = Array.from({ length: 1 + this.#random.below(3) }, () => this.#record())
    const unique = new Map(records.map((record) => [JSON.stringify(dataPlaneKey(record)), record]))
    const set = [...unique.values()].filter(() => this.#random.below(4) > 0)
    const removed = [...unique.values()].filter((record) => !set.includes(record)).map(dataPlaneKey)
    this.#apply(set, removed)
  }

  #record(): DataPlaneRecord {
    const pick = (bound: number) => this.#random.below(bound)
    switch (pick(4)) {
      case 0: {
        const number = 1 + pick(6)
        const over = { mtu: [0, 1400, 1500][pick(3)] ?? 0, port: 4789 + 10 * pick(2) }
        return { kind: 'peer', peer: peer(number, `10.78.${pick(2)}.${number}`, over) }
      }
      case 1:
        if (pick(6) === 0) return { kind: 'overlay-network', network: { ...INGRESS, vni: 4096 + 10 * pick(2) } }
        if (pick(2) === 0) return { kind: 'overlay-network', network: { ...front, encrypted: pick(3) === 0 } }
        return { kind: 'overlay-network', network: network('back', 4098 + pick(2), { mtu: pick(2) * 1300 }) }
      case 2: {
        const networkId = ['front', 'back', 'ingress'][pick(3)] ?? ''
        const task = 1 + pick(12)
        const address = networkId === 'ingress' ? `100.64.4.${task}` : `10.0.1.${task}`
        const more = { encrypted: pick(3) === 0 }
        return {
          kind: 'end-point',
          endpoint: endpoint(`t${task}`, networkId, 1 + pick(6), [address, `fd00::${task}`], more),
        }
      }
      default: {
        const networkId = ['front', 'back'][pick(2)] ?? ''
        const id = pick(4)
        return { kind: 'overlay-service', service: service(`s${id}`, networkId, { virtualIps: [`10.0.1.10${id}`] }) }
      }
    }
  }
}

t.test("output of ip and bridge is parsed into entries, without the kernel's own", async (t) => {
  const text = (value: unknown) => JSON.stringify(value)
  const slave = { hairpin: true, isolated: false, learning: false, flood: false, mcast_flood: true }
  const entries = observedEntries([
    text([
      { ifname: 'lo', flags: ['LOOPBACK', 'UP'], mtu: 65536 },
      {
        ifname: 'vx4097',
        flags: ['UP'],
        mtu: 1450,
        master: 'br4097',
        address: '36:3d:1f:13:cd:6f',
        linkinfo: {
          info_kind: 'vxlan',
          info_data: { id: 4097, local: '10.78.0.1', port: 4789, proxy: true },
          info_slave_kind: 'bridge',
          info_slave_data: { ...slave, learning: true },
        },
      },
      {},
    ]),
    text([
      {
        ifname: 'br4097',
        addr_info: [
          { local: '10.0.1.1', prefixlen: 24, scope: 'global' },
          { local: 'fe80::42:aff:fe00:101', prefixlen: 64, scope: 'link' },
        ],
      },
    ]),
    text([{ dst: '10.0.1.5', dev: 'vx4097', lladdr: '02:42:0a:00:01:05', state: ['PERMANENT'] }]),
    text([
      { dst: 'default', gateway: '100.64.4.1', dev: 'vxg', table: '10002', flags: ['onlink'] },
      { dst: '10.0.1.0/24', dev: 'br4097', protocol: 'kernel', scope: 'link', flags: [] },
      { type: 'local', dst: '10.0.1.1', dev: 'br4097', table: 'local', protocol: 'kernel', flags: [] },
    ]),
    text([
      { priority: 0, src: 'all', table: 'local' },
      { priority: 9995, src: 'all', iif: 'brg', table: '9999', goto: 9999 },
      { priority: 32766, src: 'all', table: 'main' },
      { priority: 10002, src: 'all', fwmark: '0x20002', fwmask: '0x3ffff', table: '10002' },
    ]),
    '',
    text([{ dst: 'fd00:1::5', dev: 'vx4097', lladdr: '02:42:0a:00:01:05', state: ['PERMANENT'] }]),
    text([{ type: 'unreachable', dst: 'fd99::1', dev: 'lo', metric: 1024, flags: [] }]),
    '',
    text([
      { mac: '02:42:0a:00:01:05', ifname: 'vx4097', dst: '10.78.0.2', port: 4790, flags: ['self'], state: 'permanent' },
      { mac: '36:3d:1f:13:cd:6f', ifname: 'vx4097', flags: [], master: 'br4097', state: 'permanent' },
      { mac: '02:42:0a:00:01:05', ifname: 'vx4097', flags: [], master: 'br4097', state: 'static' },
    ]),
  ])
  t.same(lines(entries), [
    'link set lo up',
    'link vx4097 type vxlan id 4097 local 10.78.0.1 dstport 4789 proxy ',
    // the port has learning on, so its flags must be set
    'link set vx4097 mtu 1450 master br4097; link set vx4097 up',
    'addr replace 10.0.1.1/24 dev br4097',
    'fdb replace 02:42:0a:00:01:05 dev vx4097 dst 10.78.0.2 port 4790 self permanent',
    'fdb replace 02:42:0a:00:01:05 dev vx4097 master static',
    'neigh replace 10.0.1.5 lladdr 02:42:0a:00:01:05 dev vx4097 nud permanent',
    'neigh replace fd00:1::5 lladdr 02:42:0a:00:01:05 dev vx4097 nud permanent',
    'route replace default via 100.64.4.1 dev vxg onlink table 10002',
    'route replace unreachable fd99::1',
    '-4 rule add pref 0 lookup local',
    '-4 rule add pref 9995 iif brg lookup 9999 goto 9999',
    '-4 rule add pref 10002 fwmark 0x20002/0x3ffff lookup 10002',
  ])
  t.throws(() => observedEntries(['Cannot open network namespace']), { code: 'KERNEL_UNREADABLE' })
  const rules = { tool: 'ip', args: [], lines: ['route show', 'rule show'] } as const
  t.same(outputsOf(rules, '[]\n[{}]\n'), ['[]', '[{}]'])
  t.throws(() => outputsOf(rules, '[]\n'), { code: 'KERNEL_UNREADABLE' })
})

t.test('a full load runs in steps, and changes that come meanwhile are applied after it', async (t) => {
  const records = [
    overlay,
    peerRecord(1),
    peerRecord(2),
    ...Array.from({ length: 200 }, (_, at): DataPlaneRecord => {
      return { kind: 'end-point', endpoint: endpoint(`t${at}`, 'front', 2, [`10.0.1.${at + 20}`]) }
    }),
  ]
  const store = new DesiredStore()
  const kernel = new DesiredKernel(config)
  const rules = new RuleSet({ config, controlPorts: [] })
  store.apply({ self, revision: 1, complete: true, set: records, removed: [] })
  let turns = 0
  let isDone = false
  const others = async () => {
    for (; !isDone; turns++) await sleep(new SystemClock(), 0)
  }
  const load = async () => {
    await inSlices(kernel.applySteps(store.state, undefined), new SystemClock(), 0)
    await inSlices(rules.fullSteps(store.state, []), new SystemClock(), 0)
    isDone = true
  }
  const loading = Promise.all([load(), others()])
  await sleep(new SystemClock(), 5)
  const late: DataPlaneRecord = { kind: 'end-point', endpoint: endpoint('late', 'front', 2, ['10.0.1.240']) }
  const removed: readonly DataPlaneKey[] = [{ kind: 'end-point', id: 't199/front' }]
  const keys = store.apply({ self, revision: 2, complete: false, set: [late], removed })
  await loading
  t.ok(turns > 100, `${turns} turns`)
  kernel.apply(store.state, keys)
  rules.change(store.state, keys)
  const fresh = new DesiredKernel(config)
  fresh.apply(store.state, undefined)
  t.same(new Set(lines(kernel.entries)), new Set(lines(fresh.entries)))
})

t.test("only deletions and new rules in our own table count as a loss in the host's namespace", async (t) => {
  for (const line of [
    'delete chain inet swarmctl prerouting',
    'delete rule inet swarmctl forward handle 5',
    'delete element inet swarmctl ports { tcp . 80 }',
    'delete table inet swarmctl',
    'add rule inet swarmctl forward accept',
  ])
    t.ok(reportsHostLoss(line, 'swarmctl'), line)
  for (const line of [
    'delete chain inet swarmctl1 prerouting',
    'delete chain ip swarmctl raw',
    'delete element inet swarmctl stamp { 0x00000007 }',
    'delete rule inet firewalld filter_INPUT handle 5',
    'delete chain ip nat DOCKER',
  ])
    t.notOk(reportsHostLoss(line, 'swarmctl'), line)
})

t.test('recognises changes of other firewalls’ forwarding rules in the output of nft monitor', async (t) => {
  for (const line of [
    'add rule ip filter FORWARD counter packets 0 bytes 0 drop',
    'delete rule ip6 filter FORWARD handle 12',
    'insert rule ip filter DOCKER-USER handle 3 tcp dport 80 drop',
    'add table inet firewalld',
    'delete rule inet firewalld filter_INPUT_ZONES handle 9',
    'delete rule ip nat PREROUTING handle 4',
    'delete table ip filter',
  ])
    t.ok(reportsFirewallChange(line), line)
  for (const line of [
    'add rule ip nat DOCKER counter packets 0 bytes 0 return',
    'add rule ip filter FORWARD-X drop',
    'add rule inet firewalld filter_INPUT accept',
    'add element inet swarmctl ports4 { 8080 }',
  ])
    t.notOk(reportsFirewallChange(line), line)
})

t.test('recognises lost entries in the output of ip monitor', async (t) => {
  const kernel = desired([
    gateway,
    overlay,
    peerRecord(1),
    peerRecord(2),
    { kind: 'end-point', endpoint: endpoint('b', 'front', 2, ['10.0.1.6']) },
  ])
  const isLoss = (line: string) => reportsLoss(line, kernel.entries, config.dataPlaneLink)
  for (const line of [
    'Deleted 3: vx4097: <BROADCAST,MULTICAST> mtu 1500 qdisc noop state DOWN group default ',
    '2: br4097: <BROADCAST,MULTICAST> mtu 1500 qdisc noqueue state DOWN group default ',
    '5: up0@if7: <NO-CARRIER,BROADCAST,MULTICAST,UP> mtu 1500 qdisc noqueue state DOWN group default ',
    'Deleted 2: br4097    inet 10.0.1.1/24 scope global br4097',
    'Deleted 10.0.1.6 dev vx4097 lladdr 02:42:0a:00:01:06 PERMANENT ',
    'Deleted 10.78.0.2 dev vx4097 lladdr 02:42:0a:00:01:06 NOARP PERMANENT ',
    'Deleted dev vx4097 lladdr 02:42:0a:00:01:06 NOARP ',
    'Deleted 10002:\tfrom all fwmark 0x20002/0x3ffff lookup 10002',
    'Deleted default via 100.64.4.1 dev vxg table 10002 onlink ',
    'Deleted 100.64.4.0/23 via 100.64.4.1 dev vxg onlink ',
  ]) {
    t.ok(isLoss(line), line)
  }
  for (const line of [
    '3: vx4097: <BROADCAST,MULTICAST,UP,LOWER_UP> mtu 1450 qdisc noqueue master br4097 state UNKNOWN group default ',
    '3: vx4097: <BROADCAST,MULTICAST> mtu 1450 qdisc noop state DOWN group default ',
    '3: vx4097: <BROADCAST,MULTICAST> mtu 1450 master br4097 state DOWN ',
    'Deleted 3: vx9999: <BROADCAST,MULTICAST> mtu 1500 qdisc noop state DOWN group default ',
    'Deleted 10.0.1.7 dev vx4097 lladdr 02:42:0a:00:01:07 PERMANENT ',
    'Deleted dev vx4097 lladdr 02:42:0a:00:01:07 NOARP ',
    'Deleted 10009:\tfrom all fwmark 0x20009/0x3ffff lookup 10009',
    'Deleted fe80::/64 dev vx4097 proto kernel metric 256 pref medium',
    'Deleted multicast ff00::/8 dev br4097 table local proto kernel metric 256 pref medium',
    '10.0.1.6 dev vx4097 lladdr 02:42:0a:00:01:06 PERMANENT ',
    '    link/ether 72:8e:ca:d4:c0:0c brd ff:ff:ff:ff:ff:ff',
  ]) {
    t.notOk(isLoss(line), line)
  }
})
