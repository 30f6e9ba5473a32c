// The addresses that nodes use for themselves: their choice at `swarm init`, and a later move.

import t from 'tap'
import { clusterSettingProblem, INGRESS_SUBNET_LABEL } from '../../src/api/cluster-settings.ts'
import type { DataPlaneReport } from '../../src/api/data-plane.ts'
import { DEFAULT_NODE_RANGES, ENTRY_ADDRESS_LABEL, NODE_SUBNET_LABEL, nodeRangesOf } from '../../src/api/node-ranges.ts'
import type { Labels } from '../../src/api/spec.ts'
import { ingressNetwork } from '../../src/manager/allocator/ingress-network.ts'
import { requireMovableRanges, withNodeRanges } from '../../src/manager/allocator/node-range-choice.ts'
import { overlapProblems } from '../../src/manager/allocator/reported-routes.ts'
import { allocateNetwork } from '../../src/manager/allocator/subnets.ts'
import { withDataPath } from '../../src/manager/dispatcher/data-plane-dispatch.ts'
import { Store } from '../../src/manager/store/store.ts'
import { dataPlaneConfig } from '../../src/overlay/records/data-plane-config.ts'
import { routedSubnets } from '../../src/overlay/report/host-facts.ts'
import { aCluster, aNode } from '../support/objects.ts'

const OLD: DataPlaneReport = {
  port: 4789,
  mtu: 1500,
  encryptionKeys: ['k'],
  encryptionProblem: '',
  routes: ['172.20.1.0/24'],
  problems: [],
}
const NEW: DataPlaneReport = { ...OLD, nodeSubnet: DEFAULT_NODE_RANGES.subnet }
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
  t.same(chosen(tailnet), { subnet: '10.238.0.0/15', entryAddress: '172.31.254.77' })
  t.same(chosen([...tailnet, '10.0.0.0/8', '172.31.0.0/16']), {
    subnet: '172.16.224.0/19',
    entryAddress: '192.168.254.77',
  })
  t.equal(chosen(tailnet, { [INGRESS_SUBNET_LABEL]: '10.224.0.0/12' }).subnet, '172.16.224.0/19')
  t.same(chosen([...tailnet, '10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16']), DEFAULT_NODE_RANGES, 'better than none')
  t.equal(chosen(tailnet, subnet('198.19.0.0/16')).subnet, '198.19.0.0/16')
  t.throws(() => chosen(tailnet, subnet('100.98.0.0/15')), {
    message: /overlaps with the route 100\.64\.0\.0\/10 of this host$/,
  })
  t.throws(() => chosen([], { ...subnet('10.2.0.0/16'), [INGRESS_SUBNET_LABEL]: '10.2.0.0/16' }), {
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
  const ranges = { subnet: '172.16.224.0/19', entryAddress: '10.237.254.77' }
  const halves = { egressSubnet: '172.16.224.0/20', egressGateway: '172.16.224.1', wireguardSubnet: '172.16.240.0/20' }
  t.has(dataPlaneConfig({ dataPathPort: 4789, instance: 1, ranges }), { ...halves, entryAddress: '10.237.254.78' })
  t.has(dataPlaneConfig({ dataPathPort: 4789, ranges, egressSubnet: '100.96.0.0/16' }), { egressGateway: '100.96.0.1' })
})

t.test('a cluster moves only to a free subnet, and only when all nodes can', async (t) => {
  const move =
    (to: string, report = NEW) =>
    () =>
      requireMovableRanges(storeWith({}, report), { Labels: subnet(to) })
  t.doesNotThrow(move('10.238.0.0/15'))
  t.throws(move('100.64.0.0/16'), { code: 'INVALID_ARGUMENT', message: /overlaps with network ingress$/ })
  t.throws(move('172.20.0.0/16'), { message: /overlaps with the route 172\.20\.1\.0\/24 of node / })
  t.throws(move('10.238.0.0/15', OLD), { message: /upgrade swarmd on node \S+ first$/ })
  t.doesNotThrow(
    move('100.96.0.0/15', { ...OLD, routes: ['100.64.0.0/10'] }),
    'an overlap does not block other changes',
  )
})

t.test('networks avoid the node subnet, and an older node cannot encrypt in it', async (t) => {
  const store = storeWith(subnet('10.0.0.0/16'), NEW)
  t.match(allocateNetwork(store, 'x', {}), { allocated: { subnets: [{ subnet: '10.1.0.0/24' }] } })
  t.match(allocateNetwork(store, 'x', { IPAMOptions: { Configs: [{ Subnet: '10.0.4.0/24' }] } }), {
    code: 'SUBNET_OVERLAP',
  })
  const reported = (report: DataPlaneReport) => withDataPath(store, aNode('n2'), report).dataPath
  t.same(reported(NEW)?.encryptionKeys, ['k'])
  t.same(reported(OLD)?.encryptionKeys, [])
  t.match(reported(OLD)?.encryptionProblem, NODE_SUBNET_LABEL)
})

t.test('a tailnet is one problem for each range, however many peers it has', async (t) => {
  const problems = overlapProblems(storeWith({}, NEW), ['100.70.0.1/32', '100.97.0.9/32', '100.64.0.0/10'])
  t.same(
    problems.map(({ subject }) => subject),
    ['ingress0', ''],
  )
})
