// What happens to an ordinary server: a nightly prune of images, and a start on a full disk or without an engine.

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { silentLog } from '../../../src/lib/log.ts'
import { SystemClock } from '../../../src/lib/time/clock.ts'
import { BuiltImageSweep } from '../../../src/worker/docker/built-image-sweep.ts'
import { EngineClient } from '../../../src/worker/docker/engine-client.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { mustDocker } from '../../e2e/support/registry.ts'

const WAIT_MS = 180_000
t.setTimeout(1_800_000)
const lab = await namedLab(t, 'e2echores', { managers: 1, workers: 1 })
const [n1, n2] = lab.hosts as [LabHost, LabHost]
const root = n1.paths.swarmdData

async function onManager(script: string): Promise<void> {
  const { code, stderr } = await n1.exec(['sh', '-c', script])
  if (code !== 0) throw new Error(stderr)
}

await n1.stopSwarmd()
await onManager(`mount -t tmpfs -o size=96m tmpfs ${root}`)
await n1.startSwarmd({ args: ['--disk-reserve', '16m', '--disk-pressure', '8m'] })
const cluster = await Cluster.form(lab)

/** @returns the id of the service's running container on the host, other than `not` */
function runs(service: string, host: LabHost, not = ''): Promise<string> {
  const find = async (): Promise<string | false> => {
    const id = (await mustDocker(host, ['ps', '-q', '-f', `label=com.docker.swarm.service.name=${service}`])).trim()
    return id !== '' && id !== not && id
  }
  return cluster.waitFor(`${service} runs on ${host.name}`, find, WAIT_MS)
}

function statusSays(host: LabHost, text: RegExp): Promise<unknown> {
  const says = async (): Promise<boolean> => {
    const { stdout, stderr } = await host.swarmctl(['status'])
    return text.test(stdout + stderr)
  }
  return cluster.waitFor(`status says ${text}`, says, WAIT_MS)
}

const isOnWorker = async (image: string): Promise<boolean> =>
  (await n2.docker(['image', 'inspect', image], { to: 'engine' })).code === 0

/** Gives the worker's image a second tag that sorts last, so that a prune takes the first. */
async function pruneTag(image: string): Promise<void> {
  await mustDocker(n2, ['tag', image, 'zz.invalid/last:1'])
  await mustDocker(n2, ['image', 'prune', '-af'])
  if (await isOnWorker(image)) throw new Error(`the prune has kept ${image}`)
}

t.test('a service on a local image starts again after a prune has taken its tag', { timeout: 600_000 }, async (t) => {
  await mustDocker(n2, ['tag', 'busybox', 'local:1'])
  const flags = ['--no-resolve-image', '--label=io.swarmctl.pull-policy=never', '--constraint=node.hostname==n2']
  await cluster.swarmctl(n1, 'service', 'create', '-d', '--name=local', ...flags, 'local:1', 'sleep', '9999')
  const first = await runs('local', n2)
  await pruneTag('local:1')
  await mustDocker(n2, ['kill', first])
  t.ok(await runs('local', n2, first))
})

t.test('a built image gets its tag back: in time, after a crash, and for a drain', { timeout: 600_000 }, async (t) => {
  const folder = join(n1.paths.dir, 'shop')
  const file = join(folder, 'compose.yaml')
  mkdirSync(folder)
  writeFileSync(join(folder, 'Dockerfile'), 'FROM busybox\nCMD ["sleep", "9999"]\n')
  writeFileSync(file, 'services: {web: {build: ., stop_grace_period: 1s}}')
  await cluster.swarmctl(n1, 'node', 'update', '--availability=pause', 'n1')
  const deploy = ['-H', n1.clientEnv('swarmd').DOCKER_HOST!, 'stack', 'deploy', '-d', '--build', '-c', file, 'shop']
  const env = { DOCKER_HOST: n1.clientEnv('engine').DOCKER_HOST }
  t.match(await n1.swarmctl(deploy, { env, timeoutMs: WAIT_MS }), { code: 0 })
  const first = await runs('shop_web', n2)
  const image = (await mustDocker(n2, ['inspect', '-f', '{{.Config.Image}}', first])).trim()
  await mustDocker(n1, ['image', 'prune', '-af'])

  await pruneTag(image)
  const engine = new EngineClient(`unix://${n2.paths.engineSocket}`)
  t.teardown(() => engine.close())
  const sweep = new BuiltImageSweep({ engine, needed: () => [image], clock: new SystemClock(), log: silentLog })
  await sweep.pass(new AbortController().signal)
  t.ok(await isOnWorker(image))

  await pruneTag(image)
  await mustDocker(n2, ['kill', first])
  t.ok(await runs('shop_web', n2, first))

  await pruneTag(image)
  await cluster.swarmctl(n1, 'node', 'update', '--availability=active', 'n1')
  await cluster.swarmctl(n1, 'node', 'update', '--availability=drain', 'n2')
  t.ok(await runs('shop_web', n1))
})

t.test(
  'on a full disk, a manager starts with its reserve, or says what it waits for',
  { timeout: 600_000 },
  async (t) => {
    const startOnFullDisk = async (): Promise<void> => {
      await n1.killSwarmd()
      // LevelDB deletes its old text log when it opens, which would free a block.
      await onManager(`rm -f ${root}/swarm/*/LOG*; ! cat /dev/zero >>${root}/filler`)
      await n1.startSwarmd()
    }
    const hasReserve = async (): Promise<boolean> => (await n1.exec(['test', '-f', `${root}/swarm/reserve`])).code === 0
    await cluster.waitFor('the reserve is made', hasReserve, WAIT_MS)
    await startOnFullDisk()
    t.ok(await statusSays(n1, /n1 is short of disk/))
    t.notOk(await hasReserve())
    await startOnFullDisk()
    t.ok(await statusSays(n1, /still starting, and waits for free disk space/))
    t.match(await n1.swarmctl(['swarm', 'leave']), { code: 1, stderr: /erases all current state.*--force/ })
    t.match(await n1.swarmctl(['service', 'ls']), { code: 1, stderr: /waits for free disk space/ })
    await onManager(`rm ${root}/filler`)
    t.ok(await statusSays(n1, /Nodes ready: 2\/2/))
  },
)

t.test('a node that starts without its engine says so', { timeout: 600_000 }, async (t) => {
  for (const host of [n2, n1]) {
    await host.killSwarmd()
    await host.killEngine()
    await host.startSwarmd()
    // A manager whose tasks run on gets a session without its engine, and then lists the engine as a problem.
    t.ok(await statusSays(host, /waits for its Docker Engine|n1 has a Docker Engine that does not answer/))
  }
})
