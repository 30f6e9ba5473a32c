// A worker whose only manager is gone restarts crashed replicas as the same containers, and the manager keeps them when it returns.

import t from 'tap'
import { SERVICE } from '../../../src/api/settings/services.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { ask } from '../../e2e/support/outside.ts'
import { tasksOf, wantedTasks } from '../../e2e/support/workload.ts'

const WAIT_MS = 180_000
const PORT = 8080

const name = process.env.SWARMCTL_E2E_NAME ?? 'e2enoleader'
t.setTimeout(600_000)
const lab = await namedLab(t, name, { managers: 1, workers: 1, log: (line) => t.comment(line) })
const cluster = await Cluster.form(lab)
const [n1, n2] = [lab.host('n1'), lab.host('n2')]

const create = (service: string, ...flags: readonly string[]) =>
  cluster.docker(
    n1,
    ...['service', 'create', '-d', '--no-resolve-image', '--label', 'io.swarmctl.pull-policy=never', '--name', service],
    ...['--constraint', 'node.hostname==n2', ...flags, 'hello:1'],
  )
// A filter by name would also match the letters of another task's random id.
const containerOf = async (service: string) =>
  (await n2.docker(['ps', '-q', '-f', `label=com.docker.swarm.service.name=${service}`])).stdout.trim()
const serving = async (service: string) =>
  wantedTasks(await tasksOf(cluster, n1, service)).find(({ Status }) => Status.State === 'running')?.ID

await cluster.docker(n1, 'network', 'create', '-d', 'overlay', 'back')
const inStack = ['--label', 'com.docker.stack.namespace=pod']
const mark = JSON.stringify([{ command: ['sh', '-c', 'echo started >> /tmp/hooks'] }])
await create('pod_web', '--publish', `${PORT}:8080`, ...inStack, '--label', `${SERVICE.postStart.label}=${mark}`)
await create('pod_side', '--env', 'PORT=9090', ...inStack, '--label', 'io.swarmctl.network-of=pod_web')
// The delay is longer than a node keeps a network without containers.
await create('late', '--network', 'back', '--restart-delay', '30s')
await create('db', '--restart-delay', '0s', '--mount', 'src=data,dst=/d,volume-label=io.swarmctl.writers=1')
await cluster.waitFor('db runs', () => serving('db'), WAIT_MS)
const webTask = await cluster.waitFor('web runs', () => serving('pod_web'), WAIT_MS)
await cluster.waitFor('side runs', () => serving('pod_side'), WAIT_MS)
await cluster.waitFor('late runs', () => serving('late'), WAIT_MS)
const answers = async () => (await ask(lab, n2.address, PORT)).hostname
await cluster.waitFor('the port is open', answers, WAIT_MS)
const [web, late] = [await containerOf('pod_web'), await containerOf('late')]

t.test('crashed replicas return without a manager, also after a restart of swarmd', async (t) => {
  await n1.killSwarmd()
  await n2.docker(['kill', web, late])
  t.equal(await cluster.waitFor('web answers', answers, WAIT_MS), web)
  await n2.killSwarmd()
  await n2.docker(['kill', web])
  await n2.startSwarmd()
  t.equal(await cluster.waitFor('web answers again', answers, WAIT_MS), web)
  t.equal(await cluster.waitFor('late runs again', () => containerOf('late'), WAIT_MS), late)
  t.equal(
    (await n2.docker(['exec', web, 'cat', '/tmp/hooks'])).stdout,
    'started\n'.repeat(3),
    'post_start follows each start',
  )
  const joiner = await n2.docker(['exec', web, 'wget', '-qO-', 'http://127.0.0.1:9090/'])
  t.match(joiner.stdout, /^hello/, 'the joiner is in the new network namespace')
  const { code, stdout } = await n2.swarmctl(['status'])
  t.equal(code, 1)
  t.match(
    stdout,
    /no leader since .*\nlate.1 +\w+ .* 1 +task: non-zero exit \(137\)\npod_side.1 .*\npod_web.1 +Running .* 2 /s,
  )
})

t.test('logs, exec and status print docker commands that work without a manager', async (t) => {
  const follow = async (...words: readonly string[]) => {
    const { code, stdout, stderr } = await n2.swarmctl(words)
    t.equal(code, 1)
    const [, printed = ''] = /^ {2}docker (.*)/m.exec(stdout + stderr) ?? []
    const command = words.slice(words.indexOf('--') + 1)
    const ran = await n2.docker(printed.split(' ').flatMap((word) => (word === 'COMMAND' ? command : word)))
    return ran.stdout + ran.stderr
  }
  t.equal(await follow('exec', 'pod_web', '--', 'head', '-1', '/tmp/hooks'), 'started\n')
  const { stdout, stderr } = await n2.docker(['logs', web])
  t.equal(await follow('compose', '-p', 'pod', 'logs', 'web'), stdout + stderr)
  t.match(await follow('status'), web)
})

t.test(
  'a container stays stopped after docker stop, and none restarts beside another writer of its volume',
  async (t) => {
    const db = await containerOf('db')
    const says = (text: string) => async () => (await n2.swarmctl(['status'])).stdout.includes(text)
    await n2.docker(['stop', db])
    await cluster.waitFor('the node holds it', says('stopped by hand'), WAIT_MS)
    t.equal(await containerOf('db'), '')
    await n2.docker(['start', db])
    await n2.docker([
      'run',
      '-d',
      '--pull',
      'never',
      '--name',
      'rescue',
      '--network',
      'none',
      '-v',
      'data:/d',
      'hello:1',
    ])
    await n2.docker(['kill', db])
    await cluster.waitFor('the node waits for the volume', says('another container has its volume'), WAIT_MS)
    t.equal(await containerOf('db'), '')
    await n2.docker(['rm', '-f', 'rescue'])
    t.equal(await cluster.waitFor('it runs again', () => containerOf('db'), WAIT_MS), db)
  },
)

t.test('the returning manager keeps the task, and shows its restarts', async (t) => {
  await n1.startSwarmd()
  const shown = async (...words: readonly string[]) => (await n1.swarmctl(words)).stdout
  const isTold = async () => (await shown('service', 'ps', 'pod_web')).includes('restarted 2 times by its node')
  await cluster.waitFor('service ps shows the restarts', isTold, WAIT_MS)
  t.match(
    await shown('why', 'pod_web'),
    /pod_web.1 was restarted 2 times by its node, which had no leader: task: non-zero exit/,
  )
  t.same([await serving('pod_web'), await answers()], [webTask, web])
})
