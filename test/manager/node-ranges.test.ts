// The addresses that nodes use for themselves: their choice at `swarm init`, and a later move.

import t from 'tap'
import { clusterSettingProblem } from '../../src/api/label-checks.ts'
import type { DataPlaneReport } from '../../src/api/networks/data-plane.ts'
import {
  BACKEND_SUBNET_LABEL,
  DEFAULT_NODE_RANGES,
  ENTRY_ADDRESS_LABEL,
  IPV6_PREFIX_LABEL,
  LINK_SUBNET_LABEL,
  NODE_SUBNET_LABEL,
  nodeRangesOf,
} from '../../src/api/networks/node-ranges.ts'
import { ADDRESS_RANGES } from '../../src/api/settings/cluster.ts'
import type { Labels } from '../../src/api/spec.ts'
import { formatCidr } from '../../src/lib/ip/cidr.ts'
import { ingressNetwork } from '../../src/manager/addresses/ingress-network.ts'
import { requireMovableRanges, withNodeRanges } from '../../src/manager/addresses/node-range-choice.ts'
import { overlapProblems } from '../../src/manager/addresses/reported-routes.ts'
import { allocateNetwork, uniqueLocalPool } from '../../src/manager/addresses/subnets.ts'
import { withDataPath } from '../../src/manager/dispatcher/data-plane-dispatch.ts'
import { Store } from '../../src/manager/store/store.ts'
import { dataPlaneConfig } from '../../src/overlay/records/data-plane-config.ts'
import { routedSubnets } from '../../src/overlay/report/host-facts.ts'
import { aCluster, aNode } from '../support/objects.ts'

const REPORT: DataPlaneReport = {
  port: 4789,
  mtu: 1500,
  encryptionKeys: ['k'],
  encryptionProblem: '',
  routes: ['172.20.1.0/24'],
  problems: [],
  nodeSubnet: DEFAULT_NODE_RANGES.subnet,
  ipv6Prefix: DEFAULT_NODE_RANGES.ipv6Prefix,
}
const subnet = (text: string): Labels => ({ [NODE_SUBNET_LABEL]: text })

function storeWith(Labels: Labels, dataPath: DataPlaneReport): Store {
  const store = new Store()
  const cluster = aCluster({ spec: { Labels } })
  const objects = [cluster, aNode('n1', { dataPath }), ingressNetwork({ cluster, id: 'ingress0', wallMs: 0 })]
  store.apply(1, 0, [objects.map((object) => ({ kind: 'create', object }) as const)])
  return store
}

t.test('a new cluster avoids the routes of its first host in all tables, and all of a tailnet', async (t) => {
  const chosen = (routes: readonly string[], Labels: Labels = {}) => nodeRangesOf(withNodeRanges({ Labels }, routes))
  const tailnet = routedSubnets(JSON.stringify([{ dst: '100.80.2.2', dev: 'tailscale0', table: '52' }]))
  t.same(tailnet, ['100.80.2.2/32', '100.64.0.0/10'])
  t.same(withNodeRanges({}, ['0.0.0.0/1', '192.168.0.0/24']), {}, 'the defaults need no label')
  t.same(chosen(tailnet), { ...DEFAULT_NODE_RANGES, subnet: '10.238.0.0/15', entryAddress: '172.31.254.77' })
  t.same(chosen([...tailnet, '10.0.0.0/8', '172.31.0.0/16']), {
    ...DEFAULT_NODE_RANGES,
    subnet: '172.16.224.0/19',
    entryAddress: '192.168.254.77',
  })
  t.equal(chosen(tailnet, { [ADDRESS_RANGES.ingressSubnet.label]: '10.224.0.0/12' }).subnet, '172.16.224.0/19')
  t.same(chosen([...tailnet, '10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16']), DEFAULT_NODE_RANGES, 'better than none')
  t.equal(chosen(tailnet, subnet('198.19.0.0/16')).subnet, '198.19.0.0/16')
  t.throws(() => chosen(tailnet, subnet('100.98.0.0/15')), {
    message: /overlaps with the route 100\.64\.0\.0\/10 of this host$/,
  })
  t.throws(() => chosen([], { ...subnet('10.2.0.0/16'), [ADDRESS_RANGES.ingressSubnet.label]: '10.2.0.0/16' }), {
    message: /the ingress subnet/,
  })
})

t.test('the settings accept private ranges with room for all nodes', async (t) => {
  const accepted = (label: string, values: readonly string[]) =>
    values.filter((value) => !clusterSettingProblem({ [label]: value }))
  const subnets = [
    '10.2.0.0/15',
    '192.168.32.0/19',
    '10.0.0.0/14',
    '10.0.0.0/20',
    '10.0.0.1/16',
    '8.8.0.0/16',
    'fd00::/16',
    '',
  ]
  t.same(accepted(NODE_SUBNET_LABEL, subnets), subnets.slice(0, 2))
  const addresses = ['10.0.0.1', '192.168.9.190', '10.0.0.191', '10.0.0.0', '100.64.0.1', '10.0.0.1/32', 'fd00::1', '']
  t.same(accepted(ENTRY_ADDRESS_LABEL, addresses), addresses.slice(0, 2))
})

t.test('the data plane divides the node subnet', async (t) => {
  const ranges = { ...DEFAULT_NODE_RANGES, subnet: '172.16.224.0/19', entryAddress: '10.237.254.77' }
  const halves = { egressSubnet: '172.16.224.0/20', egressGateway: '172.16.224.1', wireguardSubnet: '172.16.240.0/20' }
  t.has(dataPlaneConfig({ dataPathPort: 4789, instance: 1, ranges }), { ...halves, entryAddress: '10.237.254.78' })
  t.has(dataPlaneConfig({ dataPathPort: 4789, ranges, egressSubnet: '100.96.0.0/16' }), { egressGateway: '100.96.0.1' })
})

t.test('a cluster moves only to a free subnet', async (t) => {
  const move =
    (to: string, report = REPORT) =>
    () =>
      requireMovableRanges(storeWith({}, report), { Labels: subnet(to) })
  t.doesNotThrow(move('10.238.0.0/15'))
  t.throws(move('100.64.0.0/16'), { code: 'INVALID_ARGUMENT', message: /overlaps with network ingress$/ })
  t.throws(move('172.20.0.0/16'), { message: /overlaps with the route 172\.20\.1\.0\/24 of node / })
  t.doesNotThrow(
    move('100.96.0.0/15', { ...REPORT, routes: ['100.64.0.0/10'] }),
    'an overlap does not block other changes',
  )
})

t.test('networks avoid the node subnet', async (t) => {
  const store = storeWith(subnet('10.0.0.0/16'), REPORT)
  t.match(allocateNetwork(store, 'x', {}), { allocated: { subnets: [{ subnet: '10.1.0.0/24' }] } })
  t.match(allocateNetwork(store, 'x', { IPAMOptions: { Configs: [{ Subnet: '10.0.4.0/24' }] } }), {
    code: 'SUBNET_OVERLAP',
  })
  t.same(withDataPath(store, aNode('n2'), REPORT).dataPath?.encryptionKeys, ['k'])
})

t.test('a tailnet is one problem for each range, however many peers it has', async (t) => {
  const problems = overlapProblems(storeWith({}, REPORT), ['100.70.0.1/32', '100.97.0.9/32', '100.64.0.0/10'])
  t.same(
    problems.map(({ subject }) => subject),
    ['ingress0', ''],
  )
})

const INTO_RESERVED = ['169.254.77.8/30', '240.1.0.0/16', 'fd73:7761::/32']
const WHOLE_SPACES = ['169.254.0.0/16', '240.0.0.0/4', 'fc00::/7']

t.test('the reserved ranges avoid routes, except those for their whole space', async (t) => {
  t.same(withNodeRanges({}, WHOLE_SPACES), {})
  t.same(withNodeRanges({}, [...WHOLE_SPACES, ...INTO_RESERVED]).Labels, {
    [LINK_SUBNET_LABEL]: '169.254.177.0/24',
    [BACKEND_SUBNET_LABEL]: '247.0.0.0/8',
    [IPV6_PREFIX_LABEL]: 'fd4e:91c3:5b07::/48',
  })
  t.throws(() => withNodeRanges({ Labels: { [BACKEND_SUBNET_LABEL]: '240.0.0.0/8' } }, INTO_RESERVED), {
    message: /backend-subnet: 240\.0\.0\.0\/8 overlaps with the route 240\.1\.0\.0\/16 of this host$/,
  })
  const problems = overlapProblems(storeWith({}, REPORT), [...WHOLE_SPACES, ...INTO_RESERVED])
  t.same(
    problems.map(({ message }) => /io\.swarmctl\.[\w-]+/.exec(message)?.[0]),
    [BACKEND_SUBNET_LABEL, LINK_SUBNET_LABEL, IPV6_PREFIX_LABEL],
  )
})

t.test('a reserved range has one size and one space', async (t) => {
  const refused = {
    [LINK_SUBNET_LABEL]: ['169.254.9.0/25', '169.254.9.1/24', '169.254.169.0/24', '169.254.0.0/24', '10.0.0.0/24', ''],
    [BACKEND_SUBNET_LABEL]: ['255.0.0.0/8', '240.0.0.0/7', '241.0.0.0/16', '10.0.0.0/8', 'f000::/8'],
    [IPV6_PREFIX_LABEL]: ['fd12::/64', '2001:db8::/48', 'fc00::/48', 'fd12:0:0:1::/48', 'fd12::'],
  }
  for (const [label, values] of Object.entries(refused))
    for (const value of values) t.match(clusterSettingProblem({ [label]: value }), /must be a \/\d+ of /, value)
  const good = {
    [LINK_SUBNET_LABEL]: '169.254.9.0/24',
    [BACKEND_SUBNET_LABEL]: '254.0.0.0/8',
    [IPV6_PREFIX_LABEL]: 'fd12::/48',
  }
  t.equal(clusterSettingProblem(good), undefined)
  t.has(dataPlaneConfig({ dataPathPort: 4789, instance: 1, ranges: nodeRangesOf({ Labels: good }) }), {
    linkSubnet: '169.254.9.4/30',
    hostLinkAddressV6: 'fd12::2:0:0:a9fe:905',
  })
})

t.test('a reserved range can move, and networks stay out of the IPv6 prefix', async (t) => {
  const before: DataPlaneReport = { ...REPORT, routes: ['169.254.8.0/30'] }
  const move =
    (label: string, to: string, report = before) =>
    () =>
      requireMovableRanges(storeWith({}, report), { Labels: { [label]: to } })
  t.doesNotThrow(move(LINK_SUBNET_LABEL, '169.254.9.0/24'))
  t.doesNotThrow(move(BACKEND_SUBNET_LABEL, '250.0.0.0/8'))
  t.doesNotThrow(move(IPV6_PREFIX_LABEL, 'fd12::/48', REPORT))
  t.throws(move(LINK_SUBNET_LABEL, '169.254.8.0/24'), { message: /the route 169\.254\.8\.0\/30 of node / })
  const store = storeWith({ [IPV6_PREFIX_LABEL]: 'fd12::/48' }, REPORT)
  t.throws(move(IPV6_PREFIX_LABEL, formatCidr(uniqueLocalPool(store)!), REPORT), { message: /the pool from which/ })
  const allocate = (Subnet: string) => allocateNetwork(store, 'x', { IPAMOptions: { Configs: [{ Subnet }] } })
  t.match(allocate('fd12:0:0:1::/64'), { code: 'SUBNET_OVERLAP', message: /with fd12::\/48/ })
  t.match(allocate('240.0.0.0/24'), { kind: 'allocated' })
  t.same(withDataPath(store, aNode('n2'), REPORT).dataPath?.problems, [])
})
