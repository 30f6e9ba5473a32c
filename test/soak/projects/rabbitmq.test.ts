// RabbitMQ files its queues under its host name. The real one keeps a durable queue through the move from Compose, a reboot and a drain.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { fromConda } from '../../../lab/image-sources.ts'
import { Lab } from '../../../lab/lab.ts'
import { defaultLabDir, projectRoot } from '../../../lab/layout.ts'
import { must } from '../../../lab/run.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { insideOf } from '../../e2e/support/inside.ts'

const composeProgram = fromConda('docker-compose')
if (!composeProgram) {
  t.plan(0, 'there is no Docker Compose: run "scripts/deps.sh --tests"')
  process.exit(0)
}

const WAIT_MS = 300_000
/** As in most projects, the data is in the image's `VOLUME`. */
const PROJECT = 'services: {mq: {image: "rabbitmq:3", pull_policy: never, restart: always, stop_grace_period: 1m}}'
const LISTENS = ['nc', '127.0.0.1', '5672', '-e', 'true']
const DECLARE =
  'rabbit_amqqueue:declare(rabbit_misc:r(<<"/">>, queue, <<"orders">>), true, false, [], none, <<"test">>).'

const name = 'e2erabbitmq'
const dir = defaultLabDir(name)
t.setTimeout(1_800_000)
const root = mkdtempSync(join(projectRoot, `.build/${name}-`))
t.teardown(async () => {
  await Lab.down({ name, dir })
  rmSync(root, { recursive: true })
})
const file = join(root, 'compose.yaml')
writeFileSync(file, PROJECT)
const lab = await Lab.up({ name, dir, managers: 1, workers: 1, images: 'rabbitmq' })
const cluster = await Cluster.form(lab)
const manager = cluster.manager()

function compose(...args: readonly string[]): Promise<string> {
  const env = { ...process.env, DOCKER_CONFIG: root, DOCKER_HOST: `unix://${manager.paths.engineSocket}` }
  return must([composeProgram!, '-p', 'shop', '-f', file, ...args], { env })
}

/** A broker on an empty folder listens too, so the wait says nothing about the queue. */
async function checkQueue(t: Test, node: string): Promise<void> {
  const listening = async () => {
    const [broker] = await insideOf(cluster, 'shop_mq')
    return broker?.host.name === node && (await broker.exec(...LISTENS)).code === 0 && broker
  }
  const broker = await cluster.waitFor(`the broker listens on ${node}`, listening, WAIT_MS)
  const { stdout } = await broker.exec('rabbitmqctl', '-s', 'list_queues', 'name', 'durable')
  t.same(stdout.trim().split(/\s+/), ['orders', 'true'])
}

t.test('the queue outlives the move from Compose', { timeout: 900_000 }, async (t) => {
  await compose('up', '-d')
  const listens = async (): Promise<boolean> => (await manager.docker(['exec', 'shop-mq-1', ...LISTENS])).code === 0
  await cluster.waitFor('the broker listens under Compose', listens, WAIT_MS)
  await cluster.docker(manager, 'exec', 'shop-mq-1', 'rabbitmqctl', 'eval', DECLARE)
  await compose('stop')
  await cluster.swarmctl(manager, 'up', '-p', 'shop', '-f', file, '--resolve-image', 'never')
  await checkQueue(t, 'n1')
})

t.test('and a reboot', { timeout: 600_000 }, async (t) => {
  await manager.powerOff()
  await manager.boot()
  await checkQueue(t, 'n1')
})

t.test('and a drain', { timeout: 600_000 }, async (t) => {
  await cluster.swarmctl(manager, 'node', 'update', '--availability', 'drain', 'n1')
  await checkQueue(t, 'n2')
})
