// `service ps -q … | head -1` is the usual way to a container, so its first line is a task that runs.

import t from 'tap'
import { ServedCluster } from '../support/served-cluster.ts'

const CREATE = ['service', 'create', '--no-resolve-image', '--label', 'com.docker.stack.namespace=shop']
const IDS = ['--no-trunc', '--format', '{{.ID}}']

async function lines(served: ServedCluster, ...words: readonly string[]): Promise<readonly string[]> {
  return (await served.swarmctl(words)).stdout.trim().split('\n')
}

t.test('`service ps -q` prints the running task before its prepared successor, and no other list does', async (t) => {
  const served = await ServedCluster.start(t)
  const { cluster } = served
  await served.swarmctl([...CREATE, '--name', 'db', '--replicas', '2', 'ok'])
  const { id } = cluster.store.byName('service', 'db')!
  cluster.stallOn('n1')
  await served.swarmctl(['service', 'update', '--detach', '--force', '--update-parallelism', '0', 'db'])
  await served.pass(1_000)
  const wanted = ['-f', 'desired-state=running']
  const table = await lines(served, 'service', 'ps', ...IDS, ...wanted, 'db')
  const [successor, old, ...others] = table
  t.not(cluster.store.get('task', successor!)?.status.state, 'running', 'the table begins with the newest task')
  t.match(cluster.store.get('task', old!), { serviceId: id, slot: 1, status: { state: 'running' } })
  t.same(await lines(served, 'service', 'ps', '-q', ...wanted, 'db'), [old, successor, ...others])
  t.same(await lines(served, 'stack', 'ps', '-q', '--no-trunc', ...wanted, 'shop'), table)
})

t.test('`service ps -q` passes over services that do not run, and tasks on a node that is down', async (t) => {
  const served = await ServedCluster.start(t)
  const { cluster } = served
  await served.swarmctl([...CREATE, '--name', 'app', '--constraint', 'node.id==n1', 'ok'])
  await cluster.addNode('n2')
  await served.swarmctl([...CREATE, '--name', 'db', '--constraint', 'node.id==n2', 'ok'])
  await cluster.takeDown('n1')
  await served.pass(10_000)
  const [first] = await lines(served, 'service', 'ps', '-q', 'app', 'db')
  t.match(cluster.store.get('task', first!), { serviceName: 'db' })
})

t.test('`service ps -q` of a steady service has the order of the table, history included', async (t) => {
  const served = await ServedCluster.start(t)
  await served.swarmctl([...CREATE, '--name', 'db', '--replicas', '2', 'ok'])
  await served.swarmctl(['service', 'update', '--force', 'db'])
  const table = await lines(served, 'service', 'ps', ...IDS, 'db')
  t.equal(table.length, 4)
  t.same(await lines(served, 'service', 'ps', '-q', 'db'), table)
})
