// Where the managers put the tasks of a pod. What workers do with them is in the simulator's scenario `pod`.

import t from 'tap'
import type { Task } from '../../src/api/objects.ts'
import type { Labels, ServiceSpec, TaskSpec } from '../../src/api/spec.ts'
import { serviceViolations } from '../../src/manager/rbac/rules/service-rules.ts'
import { scopeOf } from '../../src/manager/rbac/rules/violation.ts'
import { checkJoiner } from '../../src/manager/specs/joiner-checks.ts'
import { replicatedSpec, SmallCluster } from './support/small-cluster.ts'
import { DATA, places, waitText } from './support/volume-cluster.ts'

const IN_STACK: Labels = { 'com.docker.stack.namespace': 'shop' }
const JOINS: Labels = { ...IN_STACK, 'io.swarmctl.network-of': 'shop_vpn' }
const [VPN, APP] = ['shop_vpn', 'shop_app']

const spec = (Labels: Labels, TaskTemplate: TaskSpec = {}, replicas = 1): ServiceSpec =>
  replicatedSpec(replicas, { Labels, TaskTemplate })
const on = (node: string): TaskSpec => ({ Placement: { Constraints: [`node.hostname==${node}`] } })

async function start(t: { teardown(action: () => unknown): void }): Promise<SmallCluster> {
  const cluster = await SmallCluster.start()
  t.teardown(() => cluster.stop())
  return cluster
}

t.test('a replica joins that of its number, or else the first, and waits until there is one', async (t) => {
  const cluster = await start(t)
  await cluster.create(APP, spec(JOINS, {}, 3))
  await places(cluster, APP)
  t.equal(waitText(cluster, APP), 'waiting for service shop_vpn to be created')
  await cluster.create(VPN, spec({ ...IN_STACK, 'io.swarmctl.depends-on': 'shop_app:started' }, {}, 2))
  await cluster.untilRunning(APP, 3)
  const joined = ({ slot, nodeId, joinedTaskId = '' }: Task) => {
    const owner = cluster.store.get('task', joinedTaskId)
    return `${slot} in ${owner?.nodeId === nodeId ? owner.slot : 'none'}`
  }
  t.same(cluster.running(APP).map(joined).sort(), ['1 in 1', '2 in 2', '3 in 1'])
})

t.test('the owner moves to where its joiner can run, but ignores a joiner that can run nowhere', async (t) => {
  const cluster = await start(t)
  await cluster.create(VPN, spec(IN_STACK, { RestartPolicy: { Condition: 'none' } }))
  t.equal(await places(cluster, VPN), 'n1')
  await cluster.create(APP, spec(JOINS, on('n3')))
  await cluster.create('shop_typo', spec(JOINS, on('n9')))
  t.same([await places(cluster, VPN), await places(cluster, APP), cluster.tasks(VPN).length], ['n3', 'n3', 2])
})

t.test('of two joiners that need different nodes, the older one decides, and the owner stays', async (t) => {
  const cluster = await start(t)
  await cluster.create(VPN, { ...spec(IN_STACK), UpdateConfig: { Order: 'start-first' } })
  await cluster.create(APP, spec(JOINS, on('n1')))
  await places(cluster, APP)
  await cluster.create('shop_other', spec(JOINS, on('n2')))
  t.same([await places(cluster, VPN), cluster.tasks(VPN).length], ['n1', 1])
  t.match(waitText(cluster, 'shop_other'), 'no task of shop_vpn to share the network with on 1 node')
  await cluster.force(VPN)
  await cluster.until(() => cluster.tasks(VPN).length > 1, 'the update')
  t.match(
    cluster.tasks(VPN).filter(({ followsPredecessor }) => followsPredecessor),
    [{ desiredState: 'ready' }],
    'stop-first',
  )
  t.equal(await places(cluster, VPN), 'n1')
})

t.test('a restarted owner goes to the data of its joiner', async (t) => {
  const cluster = await start(t)
  await cluster.create(VPN, spec(IN_STACK))
  await cluster.create(APP, spec(JOINS, { ContainerSpec: { Image: 'ok', Mounts: [DATA] } }))
  const home = await places(cluster, APP)
  await cluster.kill(cluster.running(VPN)[0]!)
  t.same([await places(cluster, VPN), cluster.tasks(VPN).length], [home, 2])
})

t.test("a joiner reaches neither another stack's task nor, unasked, the host's network", async (t) => {
  const cluster = await start(t)
  await cluster.create(VPN, spec(IN_STACK, { Networks: [{ Target: 'host' }] }))
  await cluster.create(APP, spec(JOINS))
  await cluster.create(
    'blog_app',
    spec({ ...JOINS, 'com.docker.stack.namespace': 'blog' }, { Networks: [{ Target: 'host' }] }),
  )
  t.same([await places(cluster, APP), await places(cluster, 'blog_app')], ['', ''])
  t.match(serviceViolations(cluster.service(APP).spec, scopeOf(cluster.store, 'shop')), [
    { rule: 'network', does: 'shares the network of shop_vpn, which reaches beyond its stack' },
  ])
  t.throws(() => checkJoiner(cluster.service('blog_app').spec), /both services must be in one stack/)
  const withPort = { ...spec(JOINS), EndpointSpec: { Ports: [{ TargetPort: 80 }] } }
  t.throws(() => checkJoiner(withPort), /cannot have published ports: move that to shop_vpn/)
})

t.test('a joiner stops waiting for a replica of its owner that is scaled away', async (t) => {
  const cluster = await start(t)
  await cluster.create(VPN, spec(IN_STACK, { Placement: { MaxReplicas: 1 } }, 4))
  await cluster.create(APP, spec(JOINS, {}, 4))
  await cluster.clock.advance(10_000)
  t.equal(cluster.running(APP).length, 3, 'the fourth replica of the owner has no node')
  await cluster.scale(VPN, 3)
  await cluster.clock.advance(10_000)
  t.equal(cluster.running(APP).length, 4)
})
