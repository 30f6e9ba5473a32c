// Stacks of version 0.2.0 get their first release through an upgrade of all nodes at once, and no task restarts.

import t from 'tap'
import type { RunResult } from '../../lab/run.ts'
import { readState } from '../../lab/state.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { bareLab } from '../e2e/support/fresh-cluster.ts'
import { type Deployment, ReleaseLab, serving } from '../e2e/support/release-lab.ts'
import { releasedPrograms } from '../support/released-build.ts'
import { upgradeAtOnce } from './upgrade-at-once.ts'

const LIMIT_MS = 1_800_000
const PORTS = { shop: 8001, blog: 8002 } as const
type Stack = keyof typeof PORTS

const bare = await bareLab(t)
t.setTimeout(LIMIT_MS)
const current = readState(bare.dir)?.hosts[0]?.swarmd ?? {}
const released = await releasedPrograms('57b85b2')
const OLD = { program: released.client }
t.teardown(async () => {
  for (const host of bare.hosts) await host.restartSwarmd(current)
})
for (const host of bare.hosts) await host.restartSwarmd({ ...current, ...released })
const cluster = await Cluster.form(bare)
const lab = new ReleaseLab(cluster)

function deploy(stack: Stack, version: string, how: Omit<Deployment, 'files'> = {}): Promise<RunResult> {
  const file = `services:
  migrate:
    image: busybox
    command: 'true'
    deploy: {mode: replicated-job}
  web:
    ${serving('echo $$VERSION $$(cat /page) $$(cat /run/secrets/key)')}
    environment: {VERSION: ${version}}
    configs: [{source: page, target: /page}]
    secrets: [key]
    ports: ['${PORTS[stack]}:80']
    depends_on: {migrate: {condition: service_completed_successfully}}
    deploy: {replicas: 2, update_config: {monitor: 1s}}
  agent:
    image: busybox
    volumes: ['data:/data']
    deploy: {mode: global}
volumes: {data: {}}
configs: {page: {file: version}}
secrets: {key: {file: version}}`
  return lab.deploy(stack, { files: { 'stack.yml': file, version }, ...how })
}

/** All tasks of the stack, and its running containers with the times of their starts. */
async function tasks(stack: Stack): Promise<readonly string[]> {
  const lists = [await cluster.swarmctl(lab.manager, 'stack', 'ps', '--quiet', stack)]
  for (const host of bare.hosts) {
    const ids = (await host.docker(['ps', '-q', '-f', `name=${stack}_`])).stdout.trim().split('\n')
    lists.push((await host.docker(['inspect', '-f', '{{.Name}} {{.State.StartedAt}}', ...ids])).stdout)
  }
  return lists.join('').trim().split('\n').sort()
}

const first = [await deploy('shop', 'v0', OLD), await deploy('shop', 'v1', OLD), await deploy('blog', 'v1', OLD)]
const shopTasks = await tasks('shop')

t.test('the old version has deployed both stacks', async (t) => {
  t.match(first, [{ code: 0 }, { code: 0 }, { code: 0 }])
  t.equal(shopTasks.filter((line) => line.startsWith('/shop_')).length, 5)
})

t.test('each stack gets its first release, and keeps its tasks', { timeout: LIMIT_MS }, async (t) => {
  const blogTasks = await tasks('blog')
  await upgradeAtOnce(cluster, current)
  t.same([await lab.settled('shop'), await lab.settled('blog')], [['found live'], ['found live']])
  t.match(await deploy('shop', 'v1'), { code: 0, stdout: 'Stack shop is unchanged since release 1' })
  t.same([await tasks('shop'), await tasks('blog')], [shopTasks, blogTasks])
})

t.test('a later change can be rolled back to that release', { timeout: LIMIT_MS }, async (t) => {
  t.match(await lab.swarmctl(['service', 'update', '--env-add', 'VERSION=v2', 'shop_web']), { code: 0 })
  t.equal(await lab.page(PORTS.shop), 'v2 v1 v1')
  t.same(await lab.settled('shop', 1), ['change live'])
  t.match(await lab.swarmctl(['stack', 'history', 'shop']), { stdout: /^2 +live +change /m })
  t.match(await lab.swarmctl(['stack', 'rollback', 'shop']), { code: 0 })
  t.equal(await lab.page(PORTS.shop), 'v1 v1 v1')
  t.same(await lab.settled('shop'), ['found superseded', 'change superseded', 'rollback live'])
})
