// Automatic subnets avoid the /16 around each private address of a node, in a new cluster with the default pool.

import t from 'tap'
import { nodeRangesOf } from '../../src/api/networks/node-ranges.ts'
import { privateRanges } from '../../src/api/networks/private-ranges.ts'
import { subnetsOf } from '../../src/api/object-facts.ts'
import type { Cluster, Node } from '../../src/api/objects.ts'
import type { InitRequest } from '../../src/daemon/membership-requests.ts'
import { newCluster } from '../../src/daemon/new-cluster.ts'
import { formatCidr, overlaps, parseCidr } from '../../src/lib/ip/cidr.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { reportedRoutes } from '../../src/manager/addresses/reported-routes.ts'
import { allocateNetwork } from '../../src/manager/addresses/subnets.ts'
import { Store } from '../../src/manager/store/store.ts'
import type { StoreView } from '../../src/manager/store/types.ts'
import { rangesOfLinks } from '../../src/overlay/report/host-facts.ts'
import { aCluster, aNetwork, aNode } from '../support/objects.ts'
import { Dispatched } from './support/dispatched.ts'

const REPORT = { port: 4789, mtu: 1500, encryptionKeys: [], encryptionProblem: '', routes: [], problems: [] }
const NEW = { avoidsPrivateRanges: true }

function storeWith(cluster: Partial<Cluster>, ...nodes: readonly Node[]): Store {
  const store = new Store()
  store.restore(1, [aCluster(cluster), ...nodes])
  return store
}

function nodeAt(id: string, address: string, over: Partial<Node> = {}): Node {
  return aNode(id, { status: { state: 'ready', message: '', address }, ...over })
}

function nextSubnet(view: StoreView): string | undefined {
  const made = allocateNetwork(view, 'x', {}, { avoid: reportedRoutes(view) })
  return made.kind === 'allocated' ? made.allocated.subnets[0]?.subnet : undefined
}

/** The store after `swarm init` on a machine that advertises the first of these addresses. */
function initialized(addresses: readonly string[], over: Partial<InitRequest> = {}, routes: string[] = []): Store {
  const own = { listenAddress: '', advertiseAddress: '', dataPathAddress: '', availability: 'active' } as const
  const pools = { defaultAddressPools: ['10.0.0.0/8'], subnetSize: 0 }
  const { state } = newCluster({
    request: { ...own, ...pools, dataPathPort: 0, forceNewCluster: false, spec: {}, given: {}, ...over },
    addresses: { listen: '0.0.0.0:2377', advertise: `${addresses[0]}:2377`, dataPath: '' },
    routes,
    privateRanges: privateRanges(addresses),
    wallMs: Date.parse('2026-01-01T00:00:00Z'),
    random: new SeededRandom(1),
  })
  const store = new Store()
  store.restore(state.index, state.objects)
  return store
}

const ingressOf = (store: Store): string | undefined => store.ingressNetwork()?.allocated?.subnets[0]?.subnet

t.test('each private address of a host counts, except on links of the engine and the data plane', async (t) => {
  const links = Object.entries({
    lo: ['127.0.0.1', '10.8.0.1'],
    eth0: ['203.0.113.5', '100.65.9.93', '10.0.0.11', '10.0.7.1', '169.254.0.9', 'fd00::1'],
    br0: ['192.168.1.4'],
    docker0: ['10.1.0.1'],
    docker_gwbridge: ['10.2.0.1'],
    'br-0123456789ab': ['10.3.0.1'],
    'swc-wg0': ['10.239.0.1'],
  }).map(([ifname, all]) => ({
    ifname,
    addr_info: all.map((local) => ({ family: '', local, prefixlen: 24, scope: 'global' })),
  }))
  t.same(rangesOfLinks(links), ['10.0.0.0/16', '10.8.0.0/16', '100.65.0.0/16', '192.168.0.0/16'])
})

t.test('servers in 10.0.0.0/24 keep 10.0.1.0/24 for their database, and 10.1.0.0/16 for a peer', async (t) => {
  t.equal(nextSubnet(initialized(['10.0.0.11'])), '10.57.0.0/24')
  const routed = (address: string): Store =>
    storeWith(NEW, nodeAt('n1', address, { dataPath: { ...REPORT, routes: ['10.0.0.0/16'] } }))
  t.equal(nextSubnet(routed('10.0.0.11')), '10.57.0.0/24', 'with a route to the whole range')
  t.equal(nextSubnet(routed('10.1.0.11')), '10.57.0.0/24', 'behind a route')
  t.equal(nextSubnet(initialized(['203.0.113.5', '10.0.0.11'])), '10.57.0.0/24', 'before the first node’s hello')
  const late = aNode('n1', { privateRanges: ['10.0.0.0/16'], dataPath: { ...REPORT, privateRanges: [] } })
  t.equal(nextSubnet(storeWith(NEW, late)), '10.57.0.0/24', 'beside a report from before the address')
  t.equal(nextSubnet(initialized(['10.114.0.2'])), '10.0.0.0/24', 'no range is in the way')
  t.equal(nextSubnet(initialized(['203.0.113.5'])), '10.0.0.0/24')
  t.equal(nextSubnet(initialized(['10.0.0.11'], { hasChosenPools: true })), '10.0.0.0/24', 'a chosen pool')
  t.equal(nextSubnet(storeWith({}, nodeAt('n1', '10.0.0.11'))), '10.0.0.0/24', 'an older cluster')
})

t.test('the ingress network and the nodes’ own ranges avoid the first host’s ranges', async (t) => {
  const addresses = ['172.31.5.5', '100.65.9.93', '100.97.0.4']
  const ranges = (store: Store): readonly unknown[] => {
    const { subnet, entryAddress } = nodeRangesOf(store.cluster()?.spec)
    return [ingressOf(store), subnet, entryAddress]
  }
  t.same(ranges(initialized(addresses)), ['100.112.0.0/12', '10.238.0.0/15', '10.237.254.77'])
  t.same(ranges(initialized(addresses, { hasChosenPools: true })), ['100.64.0.0/11', '100.96.0.0/15', '172.31.254.77'])
  t.equal(ingressOf(initialized(['10.250.0.4', '198.18.0.4'], {}, ['100.64.0.0/10'])), '198.18.0.0/15', 'no room')
  const spec = { Labels: { 'io.swarmctl.ingress-subnet': '10.0.128.0/17' } }
  t.equal(ingressOf(initialized(['10.0.0.11'], { spec })), '10.0.128.0/17', 'a chosen subnet is not refused')
})

t.test('a node’s ranges count from its first message, and then follow its reports', async (t) => {
  const cluster = await Dispatched.start(nodeAt('n1', '203.0.113.5'))
  const next = (): string | undefined => nextSubnet(storeWith(NEW, ...cluster.store.list('node')))
  const worker = await cluster.dial('n1')
  const hello = { ...cluster.hello('n1'), address: '203.0.113.5' }
  worker.say({ ...hello, privateRanges: ['10.0.0.0/16', '10.0.0.0/8', 'nonsense'] })
  await cluster.clock.advance(20)
  t.equal(next(), '10.57.0.0/24')
  worker.say({ kind: 'data-path', report: { ...REPORT, privateRanges: ['10.0.0.0/16', '10.57.0.0/16', '10.0.0.0/9'] } })
  await cluster.clock.advance(20)
  t.equal(next(), '10.59.0.0/24')
})

t.test('without room elsewhere, a subnet is near a node rather than over a route', async (t) => {
  const all = Array.from({ length: 256 }, (_, second) => `10.${second}.0.0/16`)
  const dataPath = { ...REPORT, routes: ['10.0.0.0/24'], privateRanges: all }
  t.equal(nextSubnet(storeWith(NEW, aNode('n1', { dataPath }))), '10.0.1.0/24')
  const behindVpn = nodeAt('n1', '10.0.0.11', { dataPath: { ...REPORT, routes: ['10.0.0.0/8'] } })
  t.equal(nextSubnet(storeWith(NEW, behindVpn)), '10.57.0.0/24', 'a route over the whole pool')
})

t.test(
  'while nodes and networks come and go, a new subnet is near no node, and past none while there is room',
  async (t) => {
    for (let seed = 1; seed <= 30; seed++) {
      const random = new SeededRandom(seed)
      const store = storeWith({ ...NEW, subnetSize: 17 })
      const seconds = new Map<string, readonly number[]>()
      const wrong: string[] = []
      for (let step = 2; step < 60; step++) {
        const id = `o${step}`
        const choice = random.below(5)
        if (choice < 2) {
          const [a, b, c] = [random.below(12), random.below(12), random.below(12)]
          const reported = { privateRanges: [`10.${c}.0.0/16`] }
          // an older worker, one that has just joined, and one whose data plane has reported
          const version = random.below(3)
          const over = [{}, reported, { dataPath: { ...REPORT, ...reported } }][version]
          const object = nodeAt(id, `10.${a}.200.9`, { dataPathAddress: `10.${b}.3.9`, ...over })
          store.apply(step, 0, [[{ kind: 'create', object }]])
          seconds.set(id, version === 0 ? [a, b] : [a, b, c])
        } else if (choice === 2) {
          const all = [...store.list('node'), ...store.list('network')]
          const gone = all[random.below(all.length || 1)]
          store.restore(step, [store.cluster()!, ...all.filter((one) => one !== gone)])
          seconds.delete(gone?.id ?? '')
        } else {
          const near = [...seconds.values()].flat().map((second) => parseCidr(`10.${second}.0.0/16`)!)
          const taken = [...near, ...store.list('network').flatMap(subnetsOf)]
          const halves = Array.from({ length: 128 }, (_, at) => parseCidr(`10.${at >> 1}.${(at % 2) * 128}.0/17`)!)
          const free = halves.filter((half) => !taken.some((other) => overlaps(half, other)))
          const isPastNode = near.some(({ base }) => base < free[0]!.base)
          const uncommon = [57, 59, 53, 27].flatMap((second) =>
            free.filter((half) => formatCidr(half).startsWith(`10.${second}.`)),
          )
          const lowest = formatCidr((isPastNode && uncommon[0]) || free[0]!)
          const made = allocateNetwork(store, id, {})
          if (made.kind !== 'allocated') throw new Error(made.message)
          if (made.allocated.subnets[0]?.subnet !== lowest) wrong.push(`step ${step}: not ${lowest}`)
          store.apply(step, 0, [[{ kind: 'create', object: aNetwork(id, { allocated: made.allocated }) }]])
        }
      }
      t.same(wrong, [], `seed ${seed}`)
    }
  },
)
