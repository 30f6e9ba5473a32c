// `swarmctl status` tells when all replicas of a service run on one node, but only if the command that it names spreads them.

import t, { type Test } from 'tap'
import type { HintJson, StatusJson } from '../../src/api/observe/problems.ts'
import type { MountSpec, ServiceSpec, TaskSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { atOnce } from '../../src/lib/async/slices.ts'
import { clusterStatus } from '../../src/manager/problems/find-problems.ts'
import { scopedView } from '../../src/manager/rbac/scoped-view.ts'
import { nanos, replicatedSpec } from '../manager/support/small-cluster.ts'
import { ServedCluster } from '../support/served-cluster.ts'

const spec = (TaskTemplate: TaskSpec = {}, more: ServiceSpec = {}, replicas = 2): ServiceSpec =>
  replicatedSpec(replicas, { TaskTemplate, UpdateConfig: { Monitor: nanos(100) }, ...more })
const mounting = (mount: MountSpec): ServiceSpec =>
  spec({ ContainerSpec: { Image: 'ok', Mounts: [{ ...mount, Target: '/data' }] } })
const reserving = (cpus: number): TaskSpec => ({ Resources: { Reservations: { NanoCPUs: cpus * 1e9 } } })
const inStack = (stack: string): ServiceSpec => ({ Labels: { [STACK_LABEL]: stack } })

/** The services run on n1, and then n2 joins. Each node has four processors. */
async function crowded(t: Test, services: Readonly<Record<string, ServiceSpec>>): Promise<ServedCluster> {
  const served = await ServedCluster.start(t)
  for (const [name, one] of Object.entries(services)) await served.cluster.create(name, one)
  await served.pass(2_000)
  await served.cluster.addNode('n2')
  await served.pass(2_000)
  return served
}

async function hints(served: ServedCluster, ...stacks: readonly string[]): Promise<readonly HintJson[]> {
  const { Hints = [] } = JSON.parse(
    (await served.swarmctl(['status', '--format=json', ...stacks])).stdout,
  ) as StatusJson
  return Hints.filter(({ Command }) => Command.includes('rebalance'))
}

const commands = async (served: ServedCluster, ...stacks: readonly string[]): Promise<readonly string[]> =>
  (await hints(served, ...stacks)).map(({ Command }) => Command)

const nodesOf = ({ cluster }: ServedCluster, service: string): number =>
  new Set(cluster.running(service).map(({ nodeId }) => nodeId)).size

async function obey(served: ServedCluster): Promise<number> {
  const [line = ''] = await commands(served)
  return (await served.swarmctl(line.split(' ').slice(1))).exitCode
}

t.test('after a reboot, status names the command that spreads the replicas, and exits with 0', async (t) => {
  const served = await crowded(t, {})
  const { cluster } = served
  await cluster.create('web', spec())
  await served.pass(2_000)
  t.same([nodesOf(served, 'web'), await hints(served)], [2, []])
  await cluster.takeDown('n2')
  await served.pass(2_000)
  t.same([nodesOf(served, 'web'), await hints(served)], [1, []], 'no other node is up')
  for (const task of cluster.store.tasksOfNode('n2')) await cluster.kill(task)
  await cluster.bringBack('n2')
  await served.pass(2_000)
  const stdout = `No problems. Nodes ready: 2/2, services whole: 1/1, tasks running: 2/2.

HINT      all replicas of web run on node n1
          If that node fails, none is left to serve. Another node has room, so spread them.
          $ swarmctl service rebalance web
`
  t.same(await served.swarmctl(['status']), { exitCode: 0, stdout, stderr: '' })
  t.same(await served.swarmctl(['status', '-q']), { exitCode: 0, stdout: '', stderr: '' })
  t.equal(await obey(served), 0)
  t.same([nodesOf(served, 'web'), await hints(served)], [2, []])
})

t.test('the hint names only services with several replicas on one node that the command moves', async (t) => {
  const served = await crowded(t, {
    single: spec({}, {}, 1),
    pinned: spec({ Placement: { Constraints: ['node.hostname==n1'] } }),
    volume: mounting({ Type: 'volume', Source: 'data' }),
    bind: mounting({ Type: 'bind', Source: '/srv' }),
    shop_vpn: spec({}, inStack('shop')),
    shop_app: spec({}, { Labels: { [STACK_LABEL]: 'shop', 'io.swarmctl.network-of': 'shop_vpn' } }),
    memory: mounting({ Type: 'tmpfs' }),
    web: spec({}, {}, 5),
  })
  t.match((await served.swarmctl(['status'])).stdout, 'services whole: 8/8')
  t.same(await commands(served), ['swarmctl service rebalance memory web'])
  t.equal(await obey(served), 0)
  t.same([nodesOf(served, 'memory'), nodesOf(served, 'web')], [2, 2])
  await served.cluster.addNode('n3')
  t.same(await hints(served), [], 'web is uneven, but on two nodes')
  await served.cluster.update('pinned', () => ({ Name: 'pinned', ...spec() }))
  await served.pass(2_000)
  t.same(await commands(served), ['swarmctl service rebalance pinned'], 'its replicas stay when its constraint goes')
})

t.test('a node that takes no tasks is no reason for a hint', async (t) => {
  const served = await crowded(t, { web: spec() })
  for (const availability of ['pause', 'drain', 'active'] as const) {
    await served.cluster.setAvailability('n2', availability)
    t.equal((await hints(served)).length, availability === 'active' ? 1 : 0, availability)
  }
})

t.test('there is no hint during an update or a rebalancing', async (t) => {
  const served = await crowded(t, { moved: spec(), updated: spec() })
  const { cluster } = served
  t.same(await commands(served), ['swarmctl service rebalance moved updated'])
  cluster.stallOn('n2')
  await cluster.force('updated')
  t.same(await commands(served), ['swarmctl service rebalance moved'])
  await served.swarmctl(['service', 'rebalance', '--detach', 'moved'])
  t.same(await hints(served), [])
  await served.pass(2_000)
  t.same(await hints(served), [])
})

t.test('the room on the other node counts once, and with the tasks that the caller does not see', async (t) => {
  const served = await crowded(t, {
    shop_a: spec(reserving(1), inStack('shop')),
    shop_b: spec(reserving(1), inStack('shop')),
    blog_web: spec({}, inStack('blog')),
  })
  const { cluster } = served
  const seenByShop = (): unknown => {
    const view = scopedView(cluster.store, { role: 'deployer', stacks: ['shop'] })
    const facts = { nowMs: cluster.clock.wallMs(), hasLeader: true, reachability: () => 'reachable' as const }
    return atOnce(clusterStatus(view, facts)).Hints?.map(({ Command }) => Command)
  }
  t.same(seenByShop(), ['swarmctl service rebalance shop_a shop_b'])
  t.same(await commands(served, 'blog'), ['swarmctl service rebalance blog_web'])
  await cluster.create('blog_large', spec(reserving(3), inStack('blog'), 1))
  await served.pass(2_000)
  t.same(seenByShop(), ['swarmctl service rebalance shop_a'])
})

t.test('many services get one hint, whose command names twenty', async (t) => {
  const names = Array.from({ length: 21 }, (_, at) => `s${10 + at}`)
  const served = await crowded(t, Object.fromEntries(names.map((name) => [name, spec()])))
  t.same(await hints(served), [
    {
      Summary: 'all replicas of s10, s11, s12 and 18 more run on node n1',
      Advice: 'If that node fails, none is left to serve. Another node has room, so spread the first 20 services.',
      Command: `swarmctl service rebalance ${names.slice(0, 20).join(' ')}`,
    },
  ])
})
