// Hooks in tasks and secrets as variables, on real processes.

import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { Lab } from '../../../lab/lab.ts'
import { defaultLabDir, projectRoot } from '../../../lab/layout.ts'
import { Cluster } from '../../e2e/support/cluster.ts'

const LONG = { timeout: 600_000 }
const FIRST = 'first-value-4711'

const name = process.env.SWARMCTL_E2E_NAME ?? 'e2ehooks'
const dir = defaultLabDir(name)
t.setTimeout(1_800_000)
t.teardown(() => Lab.down({ name, dir }))
const folder = mkdtempSync(join(projectRoot, `.build/${name}-`))
t.teardown(() => rmSync(folder, { recursive: true }))
const shared = join(folder, 'shared')
mkdirSync(shared)
const lab = await Lab.up({ name, dir, managers: 1, workers: 1 })
const [n1, n2] = [lab.host('n1'), lab.host('n2')]
const cluster = await Cluster.form(lab)
const swarmctl = (...words: string[]) => cluster.swarmctl(n1, ...words)
const until = <T>(what: string, fact: () => Promise<T | false | undefined | ''>) => cluster.waitFor(what, fact, 180_000)
const ps = (service: string) => swarmctl('service', 'ps', '--no-trunc', service)
const shows = (service: string, text: string) => until(text, async () => (await ps(service)).includes(text))
const create = (service: string, ...flags: string[]) =>
  swarmctl(
    'service',
    'create',
    '-d',
    '--no-resolve-image',
    '--restart-condition=none',
    '--label=io.swarmctl.pull-policy=never',
    `--name=${service}`,
    ...flags,
    'hello:1',
  )

writeFileSync(join(shared, 'log'), '')
const log = (): readonly string[] => readFileSync(join(shared, 'log'), 'utf8').split('\n').filter(Boolean)
const reached = (line: string) => until(line, async () => log().includes(line))
const release = (gate: string): void => writeFileSync(join(shared, gate), '')
const isServed = async (): Promise<boolean> =>
  (await lab.client(['curl', '-s', '-m2', `http://${n1.address}:8080/`])).stdout.startsWith('hello')

/** Notes its beginning, waits for the test, and prints something when swarmd may be gone. */
const gated = (gate: string, note = ''): string =>
  JSON.stringify([
    'sh',
    '-c',
    `echo ${gate}${note} >> /shared/log; until [ -e /shared/${gate} ]; do sleep 0.2; done; seq 9999`,
  ])

function deploy(secret: string): Promise<string> {
  writeFileSync(join(folder, 'key'), `${secret}\n`)
  writeFileSync(
    join(folder, 'stack.yml'),
    `services:
  db: {image: "hello:1", pull_policy: never, deploy: {placement: {constraints: [node.hostname==n1]}}}
  web:
    image: hello:1
    pull_policy: never
    ports: ["8080:8080", {target: 8080, published: 8081, mode: host}]
    volumes: ["${shared}:/shared"]
    secrets: [{source: key, target: "env:KEY"}]
    deploy: {placement: {constraints: [node.hostname==n2]}}
    pre_start:
      - {per_replica: true, image: "hello:2", command: [node, -e, "require('http').get('http://db:8080', () => process.exit())"]}
      - {per_replica: true, command: ${gated('step', ' $$KEY')}}
    post_start: [{command: ${gated('post')}}]
    pre_stop: [{command: ${gated('stop')}, x-timeout: 5m}, {command: [sh, -c, "pidof node && echo alive >> /shared/log"]}]
secrets: {key: {file: key}}
`,
  )
  return swarmctl('stack', 'deploy', '-d', '--resolve-image=never', '-c', join(folder, 'stack.yml'), 'shop')
}

async function crash(gate: string): Promise<void> {
  await n2.killSwarmd()
  release(gate)
  await n2.startSwarmd()
}

t.test('a step reaches another service by its name, and has the secret', LONG, async (t) => {
  await swarmctl('node', 'update', '--availability=pause', 'n2')
  await deploy(FIRST)
  await until('db answers', async () => (await n1.swarmctl(['exec', 'shop_db.1', '--', 'healthy'])).code === 0)
  await swarmctl('node', 'update', '--availability=active', 'n2')
  t.ok(await reached(`step ${FIRST}`))
})

t.test('swarmd is killed in pre_start and post_start, and the task gets traffic only after both', LONG, async (t) => {
  await crash('step')
  await reached('post')
  await until('the program listens', async () => (await n2.exec(['curl', '-s', '-m2', `${n2.address}:8081`])).stdout)
  t.notOk(await isServed())
  t.match(await ps('shop_web'), 'Starting')
  await crash('post')
  await until('traffic', isServed)
  t.strictSame(log(), [`step ${FIRST}`, 'post'])
  t.notMatch(await cluster.docker(n2, 'ps', '-a'), 'pre-start')
})

t.test('the secret is a variable, and no answer or file of swarmd has its value', LONG, async (t) => {
  const id = (await cluster.docker(n2, 'ps', '-q', '--filter=name=shop_web')).trim()
  t.match(await cluster.docker(n2, 'exec', id, 'sh', '-c', 'echo "[$KEY]"'), `[${FIRST}]`)
  const inspected = [
    await cluster.docker(n2, 'inspect', id),
    (await n1.exec(['docker', '-H', 'unix:///run/swarmd/cluster.sock', 'inspect', id])).stdout,
  ]
  for (const text of inspected) t.match(text, /KEY=(<|\\u003c)hidden/)
  const others = [
    await swarmctl('service', 'inspect', 'shop_web'),
    await swarmctl('audit'),
    JSON.stringify(await cluster.api(n1, 'GET', '/tasks')),
  ]
  for (const text of [...inspected, ...others]) t.notMatch(text, FIRST)
  const places = [n2.paths.swarmdData, join(dir, 'n1/swarmd.log'), join(dir, 'n2/swarmd.log')]
  t.match(await n2.exec(['grep', '-rlF', FIRST, ...places]), { stdout: /^$/, stderr: /^$/ })
})

t.test('a rotation replaces the task, whose pre_stop runs without traffic and before the signal', LONG, async (t) => {
  await deploy('second')
  await reached('stop')
  t.notOk(await isServed())
  await crash('stop')
  await until('traffic', async () => log().length === 6 && isServed())
  t.strictSame(log().slice(2), ['stop', 'alive', 'step second', 'post'])
  await swarmctl('stack', 'rm', 'shop')
  t.ok(await until('pre_stop at the removal', async () => log().slice(6).join() === 'stop,alive'))
})

t.test('a failed hook fails the task with its output, but without a secret', LONG, async (t) => {
  writeFileSync(join(folder, 'key'), FIRST)
  await swarmctl('secret', 'create', 'key', join(folder, 'key'))
  await create('a', '--secret=source=key,target=env:KEY', '--label=io.swarmctl.post-start=echo "key $KEY" >&2; exit 3')
  await create('b', '--label=io.swarmctl.post-start=[{"command":["/missing"]}]')
  await create(
    'c',
    '--label=io.swarmctl.pre-start=[{"command":["sh","-c","echo slow; sleep 900"],"per_replica":true,"x-timeout":"10s"}]',
  )
  await create('d', '--label=io.swarmctl.pre-start=[{"image":"localhost:1/missing","per_replica":true}]')
  t.ok(await shows('a', 'post_start step 1 exited with 3; last output: key ***'))
  t.ok(await shows('b', '/missing: no such file'))
  t.ok(await shows('c', 'pre_start step 1 did not end within 10s; last output: slow'))
  t.ok(await shows('d', 'No such image: localhost:1/missing'))
  for (const host of [n1, n2]) t.notMatch(await cluster.docker(host, 'ps', '-a'), 'pre-start')
})
