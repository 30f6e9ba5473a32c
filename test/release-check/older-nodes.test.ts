// What features do beside a node of the commit FROM, which lacks them, and after its upgrade. First the manager n1 is old, then the
// worker n2.

import { mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { PROXY_IMAGE } from '../../lab/images.ts'
import { Lab } from '../../lab/lab.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { defaultLabDir } from '../../lab/layout.ts'
import type { UsageJson } from '../../src/api/observe/usage.ts'
import type { VolumeCheckJson } from '../../src/api/volumes/json.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { bytesInto, shell, volumeDirectory } from '../e2e/support/volume-lab.ts'
import { Web } from '../e2e/support/web.ts'
import { releasedBuild } from '../support/released-build.ts'

const LONG = { timeout: 600_000 }
const ROLE = 'io.swarmctl.docker-socket.role'
const PULL_NEVER = '--label=io.swarmctl.pull-policy=never'
const DATA_BYTES = 16 * 2 ** 20

const name = 'e2eoldnodes'
const dir = defaultLabDir(name)
t.setTimeout(1_800_000)
t.teardown(() => Lab.down({ name, dir }))
const older = { program: join(await releasedBuild(process.env.FROM ?? '57b85b2'), 'swarmd.mjs') }
const lab = await Lab.up({ name, dir, managers: 1, workers: 2, images: 'https' })
await lab.loadImages()
const [n1, n2, n3] = lab.hosts as [LabHost, LabHost, LabHost]
await n1.restartSwarmd(older)
const cluster = await Cluster.form(lab)
const web = new Web(cluster)

const swarmctl = (line: string, ...more: readonly string[]) => web.swarmctl(...line.split(' '), ...more)
const logs = (...words: readonly string[]) => n1.swarmctl(['service', 'logs', '--raw', ...words])
const containerOf = async (service: string) => (await n2.docker(['ps', '-aq', `--filter=name=^/${service}\\.`])).stdout
const shows = (service: string, text: RegExp) =>
  web.waitFor(`${service} shows ${text}`, async () => text.test(await swarmctl(`service ps --no-trunc ${service}`)))
const check = () => cluster.api<VolumeCheckJson>(n1, 'GET', '/swarmd/volume-check')

function createOnN2(service: string, flags: readonly string[], ...command: readonly string[]): Promise<string> {
  const fixed = '-d --no-resolve-image --restart-condition=none --constraint=node.hostname==n2'
  return swarmctl(`service create ${fixed} --name=${service}`, ...flags, ...command)
}

/** Moves a new volume from n3 to n2. @returns the bytes that the leader has received */
async function move(volume: string): Promise<number> {
  await web.waitFor('all nodes answer', async () => (await check()).Nodes.every(({ Problem }) => Problem === ''))
  await n3.docker(['volume', 'create', volume])
  const sum = await shell(n3, `head -c ${DATA_BYTES} /dev/urandom | tee ${volumeDirectory(n3, volume)}/file | cksum`)
  await swarmctl('volume ls')
  const bytes = await bytesInto(n1, () => swarmctl(`volume move ${volume} n2`))
  if ((await shell(n2, `cksum <${volumeDirectory(n2, volume)}/file`)) !== sum) throw new Error('the data differs')
  return bytes
}

/** The engine of n1 builds. */
function deployBuilt(manager: LabHost) {
  const folder = join(n1.paths.dir, 'built')
  mkdirSync(folder, { recursive: true })
  writeFileSync(join(folder, 'Dockerfile'), 'FROM busybox\nENV BUILT=1\n')
  writeFileSync(join(folder, 'compose.yml'), 'services: {web: {build: ., deploy: {mode: global}}}')
  const deploy = ['stack', 'deploy', '-d', '--build', '-c', join(folder, 'compose.yml'), 'built']
  return manager.swarmctl(['-H', `unix://${manager.paths.swarmdSocket}`, ...deploy], { env: n1.clientEnv('engine') })
}

let elder = ''

t.test('an older leader gets the kept log of a stored task, and --grep says that it cannot', LONG, async (t) => {
  await createOnN2('once', [PULL_NEVER], 'busybox', 'sh', '-c', 'echo one; echo two')
  const kept = join(n2.paths.swarmdData, 'swarm', 'logs')
  await web.waitFor('its log is kept', async () => readdirSync(kept).some((file) => file.endsWith('.log')))
  await n2.docker(['container', 'prune', '-f'])
  t.equal(await containerOf('once'), '')
  t.equal((await logs('--tail=1', 'once')).stdout, 'two\n')
  t.match(await logs('--grep=one', 'once'), { code: 1, stdout: /^$/, stderr: /does not know --grep/ })
})

t.test('the leader searches the log for an older worker', LONG, async (t) => {
  await n1.restartSwarmd({})
  await n2.restartSwarmd(older)
  await createOnN2(
    'elder',
    [PULL_NEVER],
    'busybox',
    'sh',
    '-c',
    'seq 30; trap "echo bye; exit" TERM; sleep 9999 & wait',
  )
  await web.waitFor('it has counted', async () => (await logs('elder')).stdout.includes('30\n'))
  const warning = /^warning: kept logs are missing from n2: its swarmd is too old/
  t.match(await logs('--grep=^1', '--tail=2', 'elder'), { code: 0, stdout: /^18\n19\n$/, stderr: warning })
  elder = await containerOf('elder')
})

t.test('an older worker gets no task with a hook, or with a role for the socket', LONG, async (t) => {
  const hook = '--label=io.swarmctl.pre-start=[{"command":["true"],"per_replica":true}]'
  await createOnN2('hooked', [PULL_NEVER, hook], 'busybox')
  const socket = '--mount=type=bind,source=/var/run/docker.sock,target=/api.sock,readonly'
  await createOnN2('viewer', [PULL_NEVER, `--label=${ROLE}=viewer`, socket], 'busybox')
  await shows('hooked', /swarmd too old for io.swarmctl.pre-start on 1 node/)
  await shows('viewer', new RegExp(`swarmd too old for ${ROLE} on 1 node`))
  t.same([await containerOf('hooked'), await containerOf('viewer')], ['', ''])
})

t.test('stats names an older worker, and its own answer gives a clear message', LONG, async (t) => {
  const usage = () => cluster.api<UsageJson>(n1, 'GET', '/swarmd/stats?since=1h')
  await web.waitFor('n2 is too old', async () => (await usage()).Missing[0]?.Reason.includes('too old'))
  t.match(await n2.swarmctl(['stats']), { code: 1, stderr: /it is an older swarmd/ })
})

t.test('an older worker closes the guarded routes, and serves the others', LONG, async (t) => {
  await web.set(`image=${PROXY_IMAGE}`, 'traefik-labels=on')
  await web.create('auth', '--constraint=node.hostname==n1')
  await web.create('app', '-l', 'io.swarmctl.http=app.test', '-l', 'io.swarmctl.http.forward-auth=http://auth:8080/')
  await web.create(
    'weak',
    '--label=traefik.http.routers.weak.rule=Host(`weak.test`)',
    '--label=traefik.http.routers.weak.middlewares=weak',
    '--label=traefik.http.middlewares.weak.basicauth.users=bob:$apr1$abcdefgh$M6iygawm05mFb0y4lNi270',
  )
  await web.create('open', '-l', 'io.swarmctl.http=open.test', '-l', 'io.swarmctl.http.hsts=on')
  await web.tasks('swarmctl_proxy', 3)
  web.trust(await swarmctl('route ca'))
  await web.until(200, 'https://app.test', [], n1)
  await web.until(401, 'https://weak.test', [], n1)
  await web.until(200, 'https://open.test', [], n2)
  for (const host of ['app', 'weak']) t.equal((await web.ask(`https://${host}.test`, [], n2)).status, 503)
  await web.waitFor('why names the node', async () => (await swarmctl('why app')).includes('on n2'))
})

t.test('an older worker gets its volumes through the leader', LONG, async (t) => {
  t.ok((await move('early')) >= DATA_BYTES)
  t.match((await check()).Notes?.join(), /through the leader.*too old for a direct connection/)
})

t.test('an older worker gets built images with the deployment, and says when it lacks one', LONG, async (t) => {
  await createOnN2('absent', [], `swarmctl.invalid/none/web:${'0'.repeat(25)}`)
  await shows('absent', /swarmd is too old to get it from another node/)
  t.match(await deployBuilt(n1), { code: 0 })
  await shows('built_web', / n2 +Running +Running/)
})

t.test('the upgrade restarts no task, and the worker has all features at once', LONG, async (t) => {
  await n2.restartSwarmd({})
  await web.waitFor('the worker keeps logs', async () => (await logs('elder')).stderr === '')
  t.equal(await containerOf('elder'), elder)
  t.equal((await logs('--grep=^1', '--tail=2', 'elder')).stdout, '18\n19\n')
  await swarmctl('service rm elder')
  await web.waitFor('its container is gone', async () => (await containerOf('elder')) === '')
  t.equal((await logs('--tail=2', 'elder')).stdout, '30\nbye\n')

  for (const service of ['hooked', 'viewer']) await web.tasks(service, 1)
  await web.until(200, 'https://app.test', [], n2)
  t.ok((await move('late')) < DATA_BYTES / 16, 'a volume goes directly')
})

t.test('an older manager refuses --build before the build', LONG, async (t) => {
  await cluster.swarmctl(n2, 'swarm', 'leave', '--force')
  await n2.restartSwarmd(older)
  await cluster.swarmctl(n2, 'swarm', 'init', '--advertise-addr', n2.address)
  t.match(await deployBuilt(n2), { code: 1, stderr: /^--build needs a newer swarmd/ })
})
