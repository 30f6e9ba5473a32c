// The problems of nodes, managers, volumes and certificates.

import t, { type Test } from 'tap'
import type { Node, Volume } from '../../src/api/objects.ts'
import { overdueCertificate } from '../../src/daemon/identity/renewal.ts'
import { atOnce } from '../../src/lib/async/slices.ts'
import type { NodeCertificate } from '../../src/lib/net/x509-node.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { whyNode } from '../../src/manager/control/why/why-node.ts'
import { nextFailure, orderPlan } from '../../src/manager/http/order-plan.ts'
import { routeTable } from '../../src/manager/http/route-table.ts'
import { clusterStatus } from '../../src/manager/problems/find-problems.ts'
import { command } from '../../src/manager/problems/problem.ts'
import { newUser } from '../../src/manager/rbac/users.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import { AWAITED_AND_BYPASSED, SPARED } from '../../src/manager/tasks/missing-node.ts'
import { listed, listsDuring, problemsOf, requireKnownCommands } from './support/problem-watch.ts'
import { replicatedSpec, SmallCluster } from './support/small-cluster.ts'
import { COPIED, keep, random, record, report, spec, start } from './support/volume-cluster.ts'

const MINUTE_MS = 60_000
const DAY_MS = 24 * 60 * MINUTE_MS

async function started(t: Test, nodes = 3): Promise<SmallCluster> {
  const c = await SmallCluster.start({ nodes })
  t.teardown(() => c.stop())
  return c
}

const later = (c: SmallCluster, afterMs: number) => ({ nowMs: c.clock.wallMs() + afterMs })

t.test('a lost node is one problem while its tasks move, and ends with its return, drain or removal', async (t) => {
  const c = await started(t)
  await c.create('web', replicatedSpec(3))
  await c.create('agent', replicatedSpec(0, { Mode: { Global: {} } }))
  await c.untilRunning('web', 3)
  for (const end of [
    () => c.bringBack('n1'),
    () => c.setAvailability('n1', 'drain'),
    () => c.write([{ kind: 'remove', objectKind: 'node', id: 'n1' }]),
  ]) {
    await c.setAvailability('n1', 'active')
    await c.takeDown('n1')
    t.same(await listsDuring(c, 400), ['node-down node/n1/absent'])
    await end()
    t.same(await listsDuring(c, 40), [''])
  }
})

t.test('a node that reboots is listed only when its time is over', async (t) => {
  const c = await started(t)
  await c.changeNode('n1', () => ({ awayUntil: formatTime(c.clock.wallMs() + MINUTE_MS) }))
  await c.takeDown('n1')
  t.same(await listsDuring(c, 55), [''])
  t.same(listed(c, later(c, 10_000)), ['warning node-down: node n1 is down'])
})

t.test('a stop of swarmd does not hide that its engine does not answer', async (t) => {
  const c = await started(t)
  const outage = (EngineOutage: 'containers-stay' | 'no-containers') =>
    c.changeNode('n1', ({ description }) => ({ description: { ...description, EngineOutage, EngineProblem: 'gone' } }))
  await c.changeNode('n1', () => ({ awayUntil: formatTime(c.clock.wallMs() + MINUTE_MS) }))
  await outage('containers-stay')
  t.match(listed(c), [/^critical node-fault: node n1 has a Docker Engine that does not answer/])
  await outage('no-containers')
  await c.takeDown('n1')
  t.same(listed(c), ['warning node-down: node n1 has a Docker Engine that does not answer, so it is down'])
})

t.test(
  'a node that a restored cluster waits for is listed, unlike one that an election has made unknown',
  async (t) => {
    const c = await started(t)
    await c.changeNode('n1', ({ status }) => ({ status: { ...status, state: 'unknown' } }))
    t.same(listed(c), [])
    await c.changeNode('n1', () => ({ awaitedUntil: formatTime(c.clock.wallMs() + MINUTE_MS) }))
    t.same(listed(c), ['warning node-down: node n1 has not returned since the restore'])
    await c.changeNode('n1', ({ status }) => ({ status: { ...status, state: 'ready' } }))
    t.same(listed(c), [])
  },
)

t.test('after a restore, a service that runs only on missing nodes is critical, and not whole', async (t) => {
  const c = await started(t, 2)
  const pinned = replicatedSpec(1)
  const Placement = { Constraints: ['node.id==n1'] }
  await c.create('spread', replicatedSpec(2))
  await c.create('web', { ...pinned, TaskTemplate: { ...pinned.TaskTemplate, Placement } })
  await c.untilRunning('spread', 2)
  await c.untilRunning('web', 1)
  const services = () =>
    atOnce(clusterStatus(c.store, { nowMs: c.clock.wallMs(), hasLeader: true, reachability: () => 'reachable' }))
      .Services
  t.same(services(), { Whole: 2, Total: 2 })
  await c.changeNode('n1', ({ status }) => ({
    awaitedUntil: formatTime(c.clock.wallMs() + MINUTE_MS),
    status: { ...status, state: 'unknown', message: AWAITED_AND_BYPASSED },
  }))
  t.same(listed(c), [
    'critical node-down: node n1 has not returned since the restore; no node that has returned runs web',
  ])
  t.same(services(), { Whole: 0, Total: 2 })
})

t.test('a node that stays unknown is listed after ten seconds, with the reason', async (t) => {
  const c = await started(t)
  await c.changeNode('n1', ({ status }) => ({ status: { ...status, state: 'unknown', message: 'most are silent' } }))
  t.same(listed(c, later(c, 9_000)), [])
  t.same(listed(c, later(c, 11_000)), [
    'warning node-down: node n1 does not answer, and its tasks still count as running',
  ])
})

t.test('a spared node is listed at once, and `why` says what ends the wait', async (t) => {
  const c = await started(t)
  await c.changeNode('n1', ({ status }) => ({ status: { ...status, state: 'unknown', message: SPARED } }))
  t.same(listed(c), [
    'critical nodes-silent: the tasks of 1 silent node still count as running',
    'warning node-down: node n1 does not answer, and its tasks still count as running',
  ])
  const { Now, Because } = whyNode(c.store, c.store.get('node', 'n1')!, { nowMs: 0, limit: 1 })
  t.match([Now, Because[0]], [/the leader waits before it replaces their tasks/, /until a drain/])
})

t.test('a promoted node that does not join the managers is listed after a minute', async (t) => {
  const c = await started(t)
  await c.changeNode('n1', ({ spec }) => ({ spec: { ...spec, Role: 'manager' }, role: 'manager' }))
  t.same(listed(c, later(c, 59_000)), [])
  t.same(listed(c, later(c, 61_000)), [
    'warning manager-unreachable: node n1 has the manager role, but has not joined the other managers',
  ])
  await c.changeNode('n1', () => ({ manager: { raftId: 'n1-a', address: 'n1:2377', featureLevel: OWN_FEATURE_LEVEL } }))
  t.same(listed(c, later(c, 61_000)), [])
})

t.test('a manager without a leader says that there is none only if the others have no majority', async (t) => {
  const c = await started(t, 3)
  for (const [id, Summary] of Object.entries({ n1: /cluster has no/, n2: /cluster has no/, n3: /may have one/ })) {
    await c.changeNode(id, () => ({ manager: { raftId: id, address: '', featureLevel: OWN_FEATURE_LEVEL } }))
    t.match(problemsOf(c, { hasLeader: false }), [{ Summary, Advice: /Only if none has a leader/ }])
  }
})

t.test('an unreachable manager is critical when the quorum is at its edge', async (t) => {
  const c = await started(t, 5)
  for (const { id } of c.store.list('node'))
    await c.changeNode(id, () => ({ manager: { raftId: id, address: '', featureLevel: OWN_FEATURE_LEVEL } }))
  const without = (...ids: readonly string[]) =>
    listed(c, { reachability: (id) => (ids.includes(id) ? 'unreachable' : 'reachable') })
  t.same(without('n5'), ['warning manager-unreachable: manager n5 is unreachable'])
  await c.takeDown('n4')
  t.same(without('n4', 'n5'), [
    'critical manager-unreachable: manager n5 is unreachable',
    'critical manager-unreachable: manager n4 is down',
  ])
  t.same(
    listed(c, { reachability: () => 'unknown' }),
    ['warning manager-unreachable: manager n4 is down'],
    'a follower',
  )
  t.match(problemsOf(c, { hasLeader: false }), { length: 1, 0: { Kind: 'no-leader', Cause: /needs 3 of .* n1, n2/ } })
  t.match(problemsOf(c, { hasLeader: false }), [{ Advice: /gone for good.*swarm init --force-new-cluster/ }])
  t.match(problemsOf(c, { hasLeader: false, lostAddress: '10.0.0.1' }), [
    { Kind: 'no-leader', Cause: 'it has lost its address 10.0.0.1', Advice: /^Restore that address[^-]*$/ },
  ])
})

t.test('a manager has ten seconds for its Raft link after a planned stop, but not after a crash', async (t) => {
  const c = await started(t, 3)
  const readySince = new Date(later(c, 0).nowMs).toISOString()
  for (const { id } of c.store.list('node'))
    await c.changeNode(id, () => ({
      readySince,
      manager: { raftId: id, address: '', featureLevel: OWN_FEATURE_LEVEL },
    }))
  const after = (ms: number) =>
    listed(c, { ...later(c, ms), reachability: (id) => (id === 'n3' ? 'unreachable' : 'reachable') })
  t.same(after(0), ['critical manager-unreachable: manager n3 is unreachable'])
  await c.changeNode('n3', () => ({ returnedAt: readySince }))
  t.same(after(9_000), [])
  t.same(after(11_000), ['critical manager-unreachable: manager n3 is unreachable'])
  await c.takeDown('n3')
  t.same(after(0), ['critical manager-unreachable: manager n3 is down'])
})

t.test('a node whose address has another family than most is named', async (t) => {
  const c = await started(t)
  const move = (id: string, dataPathAddress: string) => c.changeNode(id, () => ({ dataPathAddress }))
  for (const id of ['n1', 'n2', 'n3']) await move(id, `fd00::${id.slice(1)}`)
  t.same(listed(c), [])
  await move('n1', '10.0.0.1')
  t.same(listed(c), ['critical node-fault: node n1 has no tunnels to the nodes that use IPv6'])
  await move('n3', '10.0.0.3')
  t.same(listed(c), ['critical node-fault: node n2 has no tunnels to the nodes that use IPv4'])
})

t.test('what a node reports about itself is listed while it is up', async (t) => {
  const c = await started(t, 1)
  const { description } = c.store.get('node', 'n1')!
  const described = (more: Node['description']): Partial<Node> => ({ description: { ...description, ...more } })
  const network = (...codes: readonly string[]): Partial<Node> => {
    const problems = codes.map((code) => ({ code, message: code, subject: '' }))
    return { dataPath: { port: 1, mtu: 1, encryptionKeys: [], encryptionProblem: '', routes: [], problems } }
  }
  const disk = { Path: '/data', FreeBytes: 2 ** 20, SizeBytes: 2 ** 30 }
  const { nowMs } = later(c, 0)
  const certificate = (usedDays: number) =>
    overdueCertificate(
      { issuedMs: nowMs - usedDays * DAY_MS, expiresMs: nowMs + (90 - usedDays) * DAY_MS } as NodeCertificate,
      nowMs,
    )
  const cases: readonly (readonly [Partial<Node>, string])[] = [
    [described({ EngineProblem: 'refused' }), 'critical node-fault engine: refused'],
    [described({ DiskPressure: [disk] }), 'warning disk-full disk: 1 MiB (0 %) left on /data'],
    [described({ DiskPressure: [{ ...disk, RefusesWrites: true }] }), 'critical disk-full disk: 1 MiB'],
    [described({ BackupProblem: 'read-only' }), 'warning backup backup: read-only'],
    [described({ Proxy: { Thumbprint: '', Problem: 'x' } }), 'critical node-fault proxy: '],
    [described(certificate(72)), ''],
    [described(certificate(82)), 'warning certificate certificate: it is valid until'],
    [described(certificate(89.5)), 'critical certificate certificate'],
    [network('DATA_PLANE_DOWN'), 'critical node-fault network: DATA_PLANE_DOWN'],
    [network('FIREWALL_REFUSES'), 'warning node-fault network: FIREWALL_REFUSES'],
    [network('ENGINE_RULES_LOST'), 'warning node-fault firewall: ENGINE_RULES_LOST'],
    [network('PORT_IN_USE', 'ADDRESS_NOT_HERE', 'NOT_IN_CLUSTER'), ''],
  ]
  for (const [change, expected] of cases) {
    await c.changeNode('n1', () => ({ description, ...network(), ...change }))
    const found = problemsOf(c).map(
      ({ Severity, Kind, Key, Cause }) => `${Severity} ${Kind} ${Key.split('/')[2]}: ${Cause}`,
    )
    t.same(
      found.map((line) => line.slice(0, expected.length)),
      expected ? [expected] : [],
    )
  }
  await c.changeNode('n1', () => described({ DiskPressure: [{ ...disk, BuildCacheBytes: 3 * 2 ** 30 }] }))
  t.match(problemsOf(c)[0]?.Advice, /build cache takes 3(\.0)? GiB.*docker builder prune/)
  await c.changeNode('n1', () => described({ EngineProblem: 'refused' }))
  await c.takeDown('n1')
  t.same(listed(c), ['warning node-down: node n1 is down'])
})

t.test('a volume is listed when its copy is late, its move has failed, or its data is gone', async (t) => {
  const c = await start(spec([COPIED]))
  t.teardown(() => c.stop())
  await report(c, 'n1', {})
  await keep(c)
  const at = formatTime(c.clock.wallMs())
  const copies = [{ nodeId: 'n2', generation: 1, takenAt: at, pauseMs: 0 }]
  const change = (over: Partial<Volume>) =>
    c.write([{ kind: 'update', object: { ...record(c), ...over }, expectedVersion: record(c).meta.version }])
  await change({ copies })
  t.same(listed(c), [])
  await change({ problem: { action: 'copy', nodeId: 'n2', message: 'no space', at } })
  t.same(listed(c, later(c, MINUTE_MS)), [], 'one failed attempt')
  t.match(problemsOf(c, later(c, DAY_MS)), [{ Kind: 'volume-copy', Cause: /^no space/, Since: at }])
  await change({ problem: { action: 'move', nodeId: 'n2', message: 'no space', at }, copies: [] })
  t.same(listed(c), ['warning volume: volume data on node n1 could not move'])
  t.same(listed(c, later(c, 61 * MINUTE_MS)), [])
  await change({ problem: undefined, recovery: { fromHostname: 'n3', takenAt: at, lostAt: at, at } })
  t.same(listed(c), ['warning volume: volume data was replaced by its copy'])
  t.same(listed(c, later(c, 61 * MINUTE_MS)), [])
  await change({ problem: { action: 'move', nodeId: 'n2', message: 'no space', at } })
  t.match(listed(c).toSorted(), { length: 2, 0: /could not move/, 1: /was replaced by its copy/ })
  await change({ presence: 'missing' })
  t.same(listed(c), ['critical volume: volume data on node n1 is missing'])
})

t.test('a host is listed from its third failed order until its route is gone', async (t) => {
  const c = await started(t, 1)
  const cluster = c.store.cluster()!
  const Labels = {
    'io.swarmctl.http.acme.email': 'a@example.com',
    'io.swarmctl.http.acme': 'https://127.0.0.1/dir',
  }
  await c.write([{ kind: 'update', object: { ...cluster, spec: { Labels } }, expectedVersion: cluster.meta.version }])
  const route = { 'io.swarmctl.http': 'https://shop.example.com:80' }
  await c.create('web', replicatedSpec(0, { Labels: route }), { httpRole: 'backend' })
  await c.clock.advance(1_000)
  const ofHosts = () => problemsOf(c).filter(({ Kind }) => Kind === 'certificate')
  for (let failures = 0; failures < 3; failures++) {
    t.same(ofHosts(), [])
    const stored = c.store.get('certificate', 'host:shop.example.com')!
    const plan = orderPlan({ Labels }, routeTable(c.store).get('shop.example.com')!, stored)!
    const refusal = { message: 'the DNS hook failed: login private', askedMs: 0 }
    const failure = nextFailure(plan, stored, refusal, { nowMs: c.clock.wallMs(), random })
    await c.write([{ kind: 'update', object: { ...stored, failure }, expectedVersion: stored.meta.version }])
  }
  t.match(ofHosts(), [{ Severity: 'critical', Summary: 'the certificate of shop.example.com was not issued' }])
  t.notMatch(JSON.stringify(ofHosts()), /private/)
  await c.write([{ kind: 'remove', objectKind: 'service', id: 'web' }])
  t.same(ofHosts(), [])
})

t.test('a user’s certificate is listed for its last two weeks, unless it was meant to be short', async (t) => {
  const c = await started(t, 1)
  for (const [name, days] of [
    ['alice', 90],
    ['guest', 1],
  ] as const) {
    const certificate = { serial: '1', root: '', until: formatTime(c.clock.wallMs() + days * DAY_MS), addresses: [] }
    await c.write([
      { kind: 'create', object: newUser({ name, rights: { role: 'admin' }, certificate }, name, c.clock.wallMs()) },
    ])
  }
  t.same(listed(c, later(c, 75 * DAY_MS)), [])
  t.same(listed(c, later(c, 77 * DAY_MS)), ['warning certificate: the certificate of user alice ends soon'])
  t.same(listed(c, later(c, 91 * DAY_MS)), ['warning certificate: the certificate of user alice has expired'])
})

t.test('a name stays one word in a command', async (t) => {
  t.equal(command('why', "a b'$(c)"), `swarmctl why 'a b'\\''$(c)'`)
})

t.test('swarmctl understands every command that these problems name', requireKnownCommands)
