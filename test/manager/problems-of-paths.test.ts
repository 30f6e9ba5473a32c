// The problems of paths between nodes, of forwarding and of upstream DNS.

import t, { type Test } from 'tap'
import {
  ADDRESS_GONE,
  CONNTRACK_FULL,
  type DataPlaneReport,
  FORWARD_DROPPED,
  UPSTREAM_DNS_DEAD,
} from '../../src/api/networks/data-plane.ts'
import { peerOf } from '../../src/manager/dispatcher/data-plane-records.ts'
import { QUIET_REPORT } from '../sim/machine/simulated-data-plane.ts'
import { listed, problemsOf } from './support/problem-watch.ts'
import { SmallCluster } from './support/small-cluster.ts'

async function started(t: Test) {
  const c = await SmallCluster.start({ nodes: 3 })
  t.teardown(() => c.stop())
  const say = (nodeId: string, report: Partial<DataPlaneReport>) =>
    c.changeNode(nodeId, () => ({ number: Number(nodeId.slice(1)), dataPath: { ...QUIET_REPORT, ...report } }))
  return { c, say }
}

const broken = (nodeIds: readonly string[], mtu = 0, encrypted = false): Partial<DataPlaneReport> => ({
  brokenPaths: nodeIds.map((nodeId) => ({ nodeId, mtu, encrypted })),
})

t.test('a node that all others miss is one problem, which ends when it is down', async (t) => {
  const { c, say } = await started(t)
  await say('n1', broken(['n2', 'n3']))
  await say('n2', broken(['n1']))
  await say('n3', broken(['n1']))
  t.same(listed(c), ['critical path-broken: the tunnel between node n1 and n2, n3 does not work'])
  t.match(problemsOf(c), [{ Key: 'node/n1/paths', Peers: ['n2', 'n3'], Cause: /UDP 4789/ }])
  await c.takeDown('n1')
  t.same(listed(c), ['warning node-down: node n1 is down'])
})

t.test('the advice names the port of WireGuard, or the MTU that passes', async (t) => {
  const { c, say } = await started(t)
  await say('n1', broken(['n2'], 0, true))
  t.match(problemsOf(c), [{ Advice: /UDP 51833/ }])
  await say('n1', broken(['n2'], 1400))
  await say('n2', broken(['n1'], 1380))
  t.match(problemsOf(c), { length: 1, 0: { Advice: /"ip link set LINK mtu 1380"/ } })
})

t.test('a lost address at either end is the cause, and no firewall is blamed', async (t) => {
  const { c, say } = await started(t)
  const problems = [{ code: ADDRESS_GONE, message: 'it is gone', subject: '192.0.2.1' }]
  await say('n1', { ...broken(['n2']), problems })
  await say('n2', broken(['n1']))
  t.match(
    problemsOf(c).find(({ Kind }) => Kind === 'path-broken'),
    { Key: 'node/n2/paths', Cause: 'node n1 has lost its address 192.0.2.1', Advice: /^Restore that address/ },
  )
})

t.test('a full conntrack table is listed, and is the cause of a broken path', async (t) => {
  const { c, say } = await started(t)
  await say('n1', { problems: [{ code: CONNTRACK_FULL, message: '', subject: '' }] })
  t.same(listed(c), ['critical node-fault: node n1 is running out of room for new connections'])
  await say('n2', broken(['n1']))
  t.equal(problemsOf(c).find(({ Kind }) => Kind === 'path-broken')?.Cause, 'the conntrack table of node n1 is full')
})

t.test('a dropping firewall and dead DNS are listed once each', async (t) => {
  const { c, say } = await started(t)
  await say('n2', {
    problems: [FORWARD_DROPPED, UPSTREAM_DNS_DEAD].map((code) => ({ code, message: '', subject: '' })),
  })
  t.same(listed(c), [
    'critical node-fault: node n2 has a firewall that drops the traffic of tasks',
    'warning node-fault: node n2 has no working upstream DNS',
  ])
})

t.test('peers expect answers only of a node that has promised them, and is not down', async (t) => {
  const { c, say } = await started(t)
  await c.changeNode('n1', () => ({ dataPathAddress: '192.0.2.1' }))
  const answers = () => peerOf(c.store, c.store.get('node', 'n1')!)!.answersProbes
  await say('n1', {})
  t.equal(answers(), undefined)
  await say('n1', { answersProbes: true })
  t.equal(answers(), true)
  await c.takeDown('n1')
  t.equal(answers(), undefined)
})
