// On which nodes a port from Compose is open, beside a leader's real loops.

import t, { type Test } from 'tap'
import { dataPlaneKey, type OverlayService } from '../../src/api/networks/data-plane.ts'
import { withPortsOn } from '../../src/api/networks/ports-on-node.ts'
import type { ComposePorts } from '../../src/api/rbac/moved-in.ts'
import type { Labels, PortConfig } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { atOnce } from '../../src/lib/async/slices.ts'
import { AssignmentSet } from '../../src/manager/dispatcher/assignment-set.ts'
import { DataPlaneIndex } from '../../src/manager/dispatcher/data-plane-index.ts'
import { deriveRecord } from '../../src/manager/dispatcher/data-plane-records.ts'
import { renamedNode } from '../../src/manager/dispatcher/renamed-node.ts'
import { closedPortNotes, limitedPortLines } from '../../src/manager/problems/closed-ports.ts'
import { findProblems } from '../../src/manager/problems/find-problems.ts'
import { scopeOf } from '../../src/manager/rbac/rules/violation.ts'
import { scopedView } from '../../src/manager/rbac/scoped-view.ts'
import { storingStack } from '../../src/manager/store/stack-record.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { aNetwork } from '../support/objects.ts'
import { replicatedSpec, SmallCluster } from './support/small-cluster.ts'

const PUBLISH_ON = 'io.swarmctl.publish-on'
const PG: PortConfig = { PublishedPort: 5432, TargetPort: 5432 }
const ON_N2: ComposePorts = { Protocol: 'tcp', First: 5432, Last: 5432, Service: '', Hostname: 'n2', NodeID: 'n2' }

async function moved(t: Test, Ports: readonly PortConfig[], taken = [ON_N2], labels: Labels = {}) {
  const c = await SmallCluster.start({ nodes: 3 })
  t.teardown(() => c.stop())
  if (!c.store.ingressNetwork())
    await c.write([{ kind: 'create', object: aNetwork('ingress', { spec: { Name: 'ingress', Ingress: true } }) }])
  const record = { name: 'shop', exceptions: scopeOf(c.store, 'shop').exceptions, movedIn: { Ports: taken } }
  await c.write(storingStack(c.store, record, 'shop', 0))
  const Labels = { [STACK_LABEL]: 'shop', 'io.swarmctl.former-node': 'n2', ...labels }
  await c.create('shop_db', replicatedSpec(1, { Labels, EndpointSpec: { Ports } }))
  await c.untilRunning('shop_db', 1)
  return c
}

function recordOf(c: SmallCluster): OverlayService {
  const record = deriveRecord(c.store, { kind: 'overlay-service', id: `shop_db/${c.store.ingressNetwork()?.id}` })
  if (record?.kind !== 'overlay-service') throw new Error('shop_db has no record')
  return record.service
}

function listed({ ports, portsAt = [] }: OverlayService): readonly string[] {
  return [...ports, ...portsAt].map(({ published, protocol }) => `${published}/${protocol}`)
}

function openOn(c: SmallCluster, port = '5432/tcp'): readonly string[] {
  return c.store
    .list('node')
    .flatMap(({ id }) => (listed(withPortsOn({ nodeId: id }, recordOf(c))).includes(port) ? id : []))
    .sort()
}

function problems(c: SmallCluster) {
  const facts = { nowMs: c.clock.wallMs(), hasLeader: true, reachability: () => 'reachable' as const }
  const view = scopedView(c.store, { role: 'viewer', stacks: ['shop'] })
  return atOnce(findProblems(view, facts)).filter(({ Kind }) => Kind === 'port-closed')
}

const label = (c: SmallCluster, value: string): Promise<void> =>
  c.update('shop_db', (spec) => ({ ...spec, Labels: { ...spec.Labels, [PUBLISH_ON]: value } }))

async function rename(c: SmallCluster, id: string, Hostname: string): Promise<void> {
  const before = c.store.get('node', id)!
  const { node, others } = renamedNode(c.store, before, { ...before, description: { ...before.description, Hostname } })
  await c.write([updateTo(node), ...others])
}

async function join(c: SmallCluster, id: string, Hostname: string, address: string): Promise<void> {
  await c.addNode(id, { description: {}, status: { state: 'ready', message: '', address } })
  await rename(c, id, Hostname)
}

const remove = (c: SmallCluster, id: string): Promise<number> =>
  c.write([{ kind: 'remove', objectKind: 'node', id, expectedVersion: c.store.get('node', id)!.meta.version }])

t.test('only the ports that Compose had stay on its node, also with an address or a chosen number', async (t) => {
  const ports = [PG, { ...PG, Protocol: 'udp' }, { TargetPort: 80 }, { PublishedPort: 8080, TargetPort: 80 }] as const
  const taken = [
    ON_N2,
    { ...ON_N2, Hostname: 'n3', NodeID: 'n3' },
    { ...ON_N2, First: 80, Last: 80, Service: 'shop_db' },
  ]
  const c = await moved(t, ports, taken, { 'io.swarmctl.publish.5432/tcp': '127.0.0.1,10.0.0.0/8' })
  t.same(
    ['5432/tcp', '30000/tcp', '5432/udp', '8080/tcp'].map((port) => openOn(c, port).join()),
    ['n2,n3', 'n2', 'n1,n2,n3', 'n1,n2,n3'],
  )
})

t.test('a port on loopback alone is open on every node, until it gets another address or the label', async (t) => {
  const c = await moved(t, [PG], [ON_N2], { 'io.swarmctl.publish.5432/tcp': '127.0.0.1,::1' })
  t.same(openOn(c), ['n1', 'n2', 'n3'])
  await label(c, 'n3')
  t.same(openOn(c), ['n3'])
  await c.update('shop_db', (spec) => ({ ...spec, Labels: { [STACK_LABEL]: 'shop' } }))
  t.same(openOn(c), ['n2'])
})

t.test('the label moves the port or opens it everywhere, and replaces no task', async (t) => {
  const c = await moved(t, [PG])
  const [task] = c.running('shop_db')
  await label(c, 'n3')
  await rename(c, 'n3', 'third')
  t.same(openOn(c), ['n3'])
  await label(c, 'every-node')
  await c.clock.advance(60_000)
  t.same([openOn(c), c.running('shop_db')[0]?.id], [['n1', 'n2', 'n3'], task?.id])
})

t.test('the port follows its machine through a rename and a new join, and opens on no namesake', async (t) => {
  const c = await moved(t, [PG])
  const { address } = c.store.get('node', 'n2')!.status
  await rename(c, 'n2', 'db')
  await join(c, 'first-name', 'n2', '192.0.2.1')
  await join(c, 'twin', 'db', '192.0.2.2')
  t.same(openOn(c), ['n2'])
  await remove(c, 'twin')
  await c.takeDown('n2')
  await join(c, 'again', 'db', address)
  t.same(openOn(c), ['again', 'n2'])
  await remove(c, 'n2')
  t.same(openOn(c), ['again'])
})

t.test('nodes get a new record when a machine takes the place of the port’s node', async (t) => {
  const c = await moved(t, [PG])
  await remove(c, 'n2')
  const index = new DataPlaneIndex(c.store)
  index.load()
  const changed: string[] = []
  index.join(c.store.ingressNetwork()!.id, { nodeId: 'n1', recordChanged: ({ key }) => changed.push(key.id) })
  const seen = c.events.length
  await join(c, 'recovered', 'n2', '192.0.2.1')
  changed.length = 0
  for (const event of c.events.slice(seen)) index.observe(event)
  t.same(openOn(c), ['recovered'])
  t.ok(changed.includes(dataPlaneKey({ kind: 'overlay-service', service: recordOf(c) }).id))
})

t.test('a node of 0.9.0 sees the port only if the port’s own node is that old too', async (t) => {
  const c = await moved(t, [PG])
  t.same(listed(recordOf(c)), [])
  await c.changeNode('n2', () => ({ olderLevel: 17 }))
  t.same([listed(recordOf(c)), openOn(c)], [['5432/tcp'], ['n2']])
})

t.test('a service that runs elsewhere is a problem while the port’s node is drained, down or removed', async (t) => {
  const c = await moved(t, [PG])
  const Command = `swarmctl service update --label-add ${PUBLISH_ON}=every-node shop_db`
  t.same(problems(c), [])
  await c.setAvailability('n2', 'drain')
  await c.clock.advance(60_000)
  t.match(problems(c), [{ Severity: 'warning', Summary: /5432\/tcp on n2, which is drained/, Command }])
  await c.setAvailability('n2', 'active')
  t.same([problems(c), openOn(c)], [[], ['n2']])
  await c.takeDown('n2')
  t.match(problems(c), [{ Severity: 'critical', Summary: /is down/, Command }])
  await remove(c, 'n2')
  t.match(problems(c), [{ Severity: 'critical', Summary: /n2, which is not in the cluster/, Command }])
  await label(c, 'every-node')
  t.same(problems(c), [])
})

t.test('a task on another node runs without its host-mode port, until the label replaces it', async (t) => {
  const c = await moved(t, [{ ...PG, PublishMode: 'host' }])
  const assignedPorts = (): number | undefined => {
    const { id, nodeId } = c.running('shop_db')[0]!
    const { set } = new AssignmentSet(nodeId, { get: () => undefined }).complete(c.store)
    return set.flatMap((one) => (one.kind === 'task' && one.task.id === id ? one.task : []))[0]?.endpoint?.ports.length
  }
  t.equal(assignedPorts(), 1)
  await c.setAvailability('n2', 'drain')
  await c.clock.advance(60_000)
  t.equal(assignedPorts(), 0)
  t.match(problems(c), [{ Severity: 'critical' }])
  await label(c, 'every-node')
  await c.clock.advance(60_000)
  t.same([assignedPorts(), problems(c)], [1, []])
})

t.test('`why` names the node of a port, and `node rm` the ports that it closes', async (t) => {
  const c = await moved(t, [PG])
  const why = (): readonly string[] => limitedPortLines(c.store, c.store.byName('service', 'shop_db')!)
  const notesOf = async (id: string): Promise<readonly string[]> => {
    const node = c.store.get('node', id)!
    await remove(c, id)
    return closedPortNotes(c.store, node)
  }
  t.same(why(), ['it opens its port 5432/tcp only on n2'])
  t.same(await notesOf('n3'), [])
  t.match(await notesOf('n2'), [/shop_db keeps its port 5432\/tcp on n2, which is not in .*=every-node shop_db`/])
  t.match(why(), [/only on n2, which is not in the cluster$/])
  t.same(openOn(c), [])
})

t.test("the leader copies the label of a project's service into the stack's record", async (t) => {
  const c = await moved(t, [PG], [ON_N2], { 'io.swarmctl.first-start': '10m' })
  await label(c, 'n3')
  await c.until(() => !!c.store.byName('stack', 'shop')?.movedIn?.PublishOn, 'the record')
  const PublishOn = [{ Service: 'shop_db', Value: '5432/tcp=n3' }]
  t.same(c.store.byName('stack', 'shop')?.movedIn, { Ports: [ON_N2], PublishOn })
})

t.test('the label can name a place for each port, also for one with a chosen number', async (t) => {
  const c = await moved(t, [PG, { PublishedPort: 432, TargetPort: 1 }, { TargetPort: 80 }])
  await label(c, '*->80/tcp=n1,432/tcp=n3')
  const chosen = c.store.byName('service', 'shop_db')?.endpoint?.ports.at(-1)?.PublishedPort
  t.same([openOn(c), openOn(c, '432/tcp'), openOn(c, `${chosen}/tcp`)], [['n2'], ['n3'], ['n1']])
})
