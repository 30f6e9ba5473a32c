// A copy of a stack on real hosts: its tasks reach only each other until a flag allows more, and its ports and routes answer.

import { spawn } from 'node:child_process'
import t from 'tap'
import { PROXY_IMAGE } from '../../lab/images.ts'
import { projectRoot } from '../../lab/layout.ts'
import { quickTest, soakTest } from '../support/soak.ts'
import { freshCluster } from './support/fresh-cluster.ts'
import { type Inside, insideOf } from './support/inside.ts'
import { ask } from './support/outside.ts'
import { Web } from './support/web.ts'

const WAIT_MS = 120_000
const [SHOP_PORT, COPY_PORT, HOST_MODE_PORT, LISTENER_PORT] = [8080, 8081, 8082, 8090]
const REFUSED = 'refused'

const cluster = await freshCluster(t, { workers: ['n2'], outside: ['n3'] })
const { lab } = cluster
const [n1, n2, n3] = [lab.host('n1'), lab.host('n2'), lab.host('n3')]
const web = new Web(cluster)
const swarmctl = (line: string): Promise<string> => web.swarmctl(...line.split(' '))
const create = (stack: string, key: string, flags: string): Promise<string> =>
  swarmctl(
    `service create -d --no-resolve-image -l io.swarmctl.pull-policy=never -l com.docker.stack.namespace=${stack} --name ${stack}_${key} ${flags}`,
  )
const copy = (AllowsOutside: boolean): Promise<unknown> =>
  cluster.api(n1, 'POST', '/swarmd/stacks/staging/copy', { Source: 'shop', Services: [], AllowsOutside })
const taskOf = (name: string): Promise<Inside> =>
  cluster.waitFor(`${name} runs`, async () => (await insideOf(cluster, name))[0], WAIT_MS)

const hello = ['env', `PORT=${LISTENER_PORT}`, process.execPath, `${projectRoot}/lab/images/hello.cjs`]
// The program ends with its input, so that it cannot outlive this file.
const listeners = [n1, n3].map((host) => {
  const [command = '', ...args] = host.execArgv(['sh', '-c', '"$@" & read _; kill $!', 'sh', ...hello])
  return spawn(command, args, { stdio: ['pipe', 'ignore', 'ignore'] })
})
t.teardown(() => {
  for (const { stdin } of listeners) stdin.end()
})

await lab.loadImages('https')
await swarmctl('swarm update --label-add io.swarmctl.resume=true')
await web.set(`image=${PROXY_IMAGE}`, 'placement=node.hostname==n1')
for (const name of ['shared', 'staging_default']) await swarmctl(`network create -d overlay ${name}`)
await create('shop', 'web', `--network name=shared,alias=web -p ${SHOP_PORT}:8080 hello:1`)
await copy(false)
const own = (alias: string): string => `--network name=staging_default,alias=${alias}`
const route = '-l io.swarmctl.http=http://staging.test:8080'
await create(
  'staging',
  'app',
  `${own('app')} --network shared -p ${COPY_PORT}:8080 ${route} --constraint node.hostname==n1 hello:1`,
)
const hostMode = `-p mode=host,published=${HOST_MODE_PORT},target=8080`
await create('staging', 'db', `${own('db')} ${hostMode} --constraint node.hostname==n2 hello:1`)
await create('staging', 'mail', `${own('mail')} --replicas 0 -l io.swarmctl.external=${n3.address} unused`)
const [app, db] = await Promise.all([taskOf('staging_app'), taskOf('staging_db'), taskOf('shop_web')])

const OUTSIDE = [`${n1.address}:${LISTENER_PORT}`, `${n2.address}:${SHOP_PORT}`, `mail:${LISTENER_PORT}`]

/** `answers`, `refused`, or the error, for each target. */
async function reach(from: Inside, targets: readonly string[]): Promise<readonly string[]> {
  const script = 'for to; do timeout 5 wget -qO- "http://$to/" 2>&1 || true; echo .; done'
  const { stdout } = await from.exec('sh', '-c', script, 'sh', ...targets)
  const outcome = (text: string): string => (/^hello/.test(text) ? 'answers' : /refused/.test(text) ? REFUSED : text)
  return stdout.split(/^\.\n/m).slice(0, -1).map(outcome)
}

function until(from: Inside, targets: readonly string[], wanted: string): Promise<unknown> {
  const holds = async (): Promise<boolean> => {
    const outcomes = await reach(from, targets)
    if (outcomes.join() !== targets.map(() => wanted).join()) throw new Error(outcomes.join())
    return true
  }
  return cluster.waitFor(`${targets.join(', ')}: ${wanted}`, holds, WAIT_MS)
}

async function isClosed(): Promise<boolean> {
  const outcomes = [...(await reach(app, [...OUTSIDE, 'shop_web:8080'])), ...(await reach(db, OUTSIDE))]
  return outcomes.length === 2 * OUTSIDE.length + 1 && outcomes.every((one) => one === REFUSED)
}

quickTest('a copy reaches only itself and answers its clients, until it may reach the outside', async (t) => {
  await until(app, ['db:8080'], 'answers')
  await until(db, ['app:8080'], 'answers')
  await cluster.waitFor('production answers', () => ask(lab, n2.address, SHOP_PORT), WAIT_MS)
  t.ok(await isClosed())
  const oneOff = await n1.swarmctl(['run', 'staging_db', 'wget', '-qO-', `http://${OUTSIDE[0]}/`])
  t.match(oneOff.stderr, /refused/, 'also from its first moment, in a one-off command')
  for (const host of [n1, n2]) t.ok(await ask(lab, host.address, COPY_PORT))
  t.ok(await ask(lab, n2.address, HOST_MODE_PORT))
  await web.until(200, 'http://staging.test/')
  t.match(await swarmctl('why staging_app'), '--allow-outside')
  await copy(true)
  await until(app, [...OUTSIDE, 'shop_web:8080'], 'answers')
  await until(db, OUTSIDE, 'answers')
  t.pass('the same containers get out')
})

soakTest('a copy stays closed through a restart of swarmd, and a boot without a leader', async (t) => {
  await copy(false)
  await cluster.waitFor('the copy is closed', isClosed, WAIT_MS)
  await n2.restartSwarmd()
  t.ok(await isClosed())
  const outside = [`${n3.address}:${LISTENER_PORT}`]
  await n1.stopSwarmd()
  await n2.powerOff()
  await n2.boot()
  await cluster.waitFor('the task is resumed', async () => (await db.exec('true')).code === 0, WAIT_MS)
  t.same(await reach(db, outside), [REFUSED])
  await n1.startSwarmd()
  await cluster.waitFor('the copy is opened', () => copy(true), WAIT_MS)
  await until(await taskOf('staging_db'), outside, 'answers')
})
