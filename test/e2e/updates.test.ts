// What a client gets from a service with default update settings during an update, a drain or a rebalancing, also one that goes wrong.

import t from 'tap'
import type { ServiceJson } from '../../src/api/responses/docker-json.ts'
import { quickTest, soakTest } from '../support/soak.ts'
import { freshCluster } from './support/fresh-cluster.ts'
import { ask, startLoad } from './support/outside.ts'
import { tasksOf } from './support/workload.ts'

const WAIT_MS = 180_000
const PORT = 8080
const RATE = 20

const cluster = await freshCluster(t, { workers: ['n2', 'n3'] })
const { lab } = cluster
const n1 = lab.host('n1')

const swarmctl = (...args: string[]): Promise<string> => cluster.swarmctl(n1, ...args)
const availability = (to: string, node: string) =>
  swarmctl('node', 'update', '--detach=false', '--availability', to, node)
const create = (name: string, ...args: string[]) =>
  swarmctl(
    'service',
    'create',
    '-q',
    '--no-resolve-image',
    '-l',
    'io.swarmctl.pull-policy=never',
    '--name',
    name,
    ...args,
  )
const update = (...args: string[]) => cluster.docker(n1, 'service', 'update', '-d', '--no-resolve-image', ...args)
const load = () => startLoad(lab, RATE, [`http://${n1.address}:${PORT}/`])

async function runningIds(service: string): Promise<readonly string[]> {
  const tasks = await tasksOf(cluster, n1, service)
  return tasks.flatMap(({ ID, Status }) => (Status.State === 'running' ? ID : [])).sort()
}

function untilUpdate(service: string, state: string): Promise<unknown> {
  const stateNow = async () => (await cluster.api<ServiceJson>(n1, 'GET', `/services/${service}`)).UpdateStatus?.State
  return cluster.waitFor(`the update is ${state}`, async () => (await stateNow()) === state, WAIT_MS)
}

quickTest('a drain of the node that has all replicas loses no request', async (t) => {
  await availability('pause', 'n1')
  await availability('pause', 'n3')
  const HEALTH = ['--health-cmd', 'healthy', '--health-interval', '2s', '--health-start-period', '2m']
  await create('web', '--replicas', '2', '-p', `${PORT}:8080`, '--update-monitor', '1s', ...HEALTH, 'hello:1')
  await availability('active', 'n1')
  await availability('active', 'n3')
  await cluster.waitFor('an answer', () => ask(lab, n1.address, PORT).catch(() => undefined), WAIT_MS)

  const clients = load()
  await availability('drain', 'n2')
  await cluster.waitFor('both run again', async () => (await runningIds('web')).length === 2, WAIT_MS)
  const { failures, sent } = await clients.stop()
  t.strictSame(failures, [], `none of ${sent} was lost`)
  await availability('active', 'n2')
})

quickTest('a rebalancing moves a replica to an empty node, and loses no request', async (t) => {
  const nodeIds = async () =>
    new Set(
      (await tasksOf(cluster, n1, 'web')).flatMap(({ NodeID, Status }) => (Status.State === 'running' ? NodeID : [])),
    )
  await availability('pause', 'n2')
  await availability('drain', 'n3')
  await cluster.waitFor(
    'both run on one node',
    async () => (await runningIds('web')).length === 2 && (await nodeIds()).size === 1,
    WAIT_MS,
  )
  for (const node of ['n2', 'n3']) await availability('active', node)
  const clients = load()
  await swarmctl('service', 'rebalance', 'web')
  t.equal((await nodeIds()).size, 2)
  t.strictSame((await clients.stop()).failures, [])
})

quickTest('an update with default settings loses no request', async (t) => {
  const before = await runningIds('web')
  const clients = load()
  await update('--image', 'hello:2', 'web')
  await untilUpdate('web', 'completed')
  const { failures, sent } = await clients.stop()
  t.strictSame(failures, [], `none of ${sent} was lost`)
  t.strictSame((await runningIds('web')).filter((id) => !before.includes(id)).length, 2)
  t.match(await ask(lab, n1.address, PORT), { version: '2' })
})

quickTest('an update to an image that does not exist stops no task', async (t) => {
  const before = await runningIds('web')
  const clients = load()
  await update('--image', 'hello:mistyped', '--update-parallelism', '0', 'web')
  await untilUpdate('web', 'paused')
  t.strictSame(await runningIds('web'), before)
  t.strictSame((await clients.stop()).failures, [])
})

soakTest('an update of a single replica without a health check loses no request', async (t) => {
  const program = ['--init', 'hello:1', 'sh', '-c', 'sleep 1; exec node /srv/hello.cjs']
  await create('one', '-p', `${PORT + 1}:8080`, '--update-monitor', '1s', ...program)
  const answer = () => ask(lab, n1.address, PORT + 1).catch(() => undefined)
  const { hostname } = await cluster.waitFor('an answer', answer, WAIT_MS)
  const clients = startLoad(lab, RATE, [`http://${n1.address}:${PORT + 1}/`])
  await update('--force', 'one')
  await cluster.waitFor(
    'the new task answers',
    async () => ((await answer()) ?? { hostname }).hostname !== hostname,
    WAIT_MS,
  )
  const { failures, sent } = await clients.stop()
  t.strictSame(failures, [], `none of ${sent} was lost`)
})

soakTest('a version that dies after its monitor period is rolled back while old tasks run', async (t) => {
  const settings = ['--replicas', '6', '--init', '--update-failure-action', 'rollback', '--update-monitor', '1s']
  const program = [
    '--health-cmd',
    'true',
    '--health-interval',
    '4s',
    '-e',
    'T=9999',
    'busybox',
    'sh',
    '-c',
    'sleep $T; exit 1',
  ]
  await create('late', ...settings, ...program)
  const before = await runningIds('late')
  await update('--env-add', 'T=8', 'late')
  await untilUpdate('late', 'rollback_completed')
  const after = await runningIds('late')
  t.equal(after.length, 6)
  t.ok(
    after.some((id) => before.includes(id)),
    'some tasks were never touched',
  )
})
