// `service logs` and `job logs` with the production keepers of two nodes: which kept logs a caller gets, and in which form.

import t from 'tap'
import type { Task } from '../../src/api/objects.ts'
import { keptLogSettings } from '../../src/api/settings/cluster-settings.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { storingCopy } from '../../src/manager/store/stack-record.ts'
import { replicatedSpec } from '../manager/support/small-cluster.ts'
import { logLine } from '../sim/machine/simulated-logs.ts'
import { aCopy } from '../support/a-copy.ts'
import { ask } from '../support/api-client.ts'
import { aSecret, aTask } from '../support/objects.ts'
import { ServedCluster } from '../support/served-cluster.ts'
import { logNodes } from './support/log-nodes.ts'

const served = await ServedCluster.start(t)
const { cluster, access } = served
const { opened, writes } = logNodes(access)

/** The task writes lines at these seconds, and its container is removed. */
function lives(task: Task, lines: Readonly<Record<number, string>>): Promise<void> {
  return writes(
    task,
    Object.entries(lines).map(([second, text]) => logLine(Number(second) * 1000, text)),
  )
}

function forgotten(letter: string, serviceName: string, stack: string, over: Partial<Task> = {}): Task {
  const serviceLabels = { [STACK_LABEL]: stack }
  return aTask(letter.repeat(25), 'former', { serviceName, serviceLabels, nodeId: 'n1', slot: 1, ...over })
}

const logs = (...words: string[]) => served.swarmctl(['service', 'logs', ...words])
const texts = async (...words: string[]) =>
  (await logs(...words)).stdout
    .replace(/^.*\| /gm, '')
    .trim()
    .split('\n')

await cluster.create('web', replicatedSpec(1, { Labels: { [STACK_LABEL]: 'shop' } }))
await cluster.untilRunning('web', 1)
await cluster.addNode('n2')
const stored = cluster.tasks('web')[0]!
const { serviceId } = stored
await lives(forgotten('a', 'web', 'shop', { serviceId }), { 1: 'one', 3: 'three', 6: 'six' })
await lives(forgotten('b', 'web', 'shop', { serviceId, nodeId: 'n2', slot: 2 }), { 2: 'two', 5: 'five' })
await lives(forgotten('p', 'web', 'shop'), { 0: 'of a predecessor' })
await lives(forgotten('c', 'web', 'bank'), { 7: 'of the bank' })
await lives(forgotten('d', 'gone', 'shop'), { 1: 'farewell' })
await lives(stored, { 4: 'four', 8: 'eight' })

t.test('forgotten tasks are merged by time, each line once', async (t) => {
  opened.keptStreams = 0
  t.same(await texts('web'), ['one', 'two', 'three', 'four', 'five', 'six', 'eight'])
  t.equal(opened.keptStreams, 2, 'one stream for each node')
  t.match(
    (await logs('--details', '-t', 'web')).stdout,
    '00:00:02.000000000Z web.2.bbbbbbbbbbbb@n2    | env=hidden two\n',
  )
  t.same(await texts('--since=3', '--until=5', 'web'), ['three', 'four', 'five'])
})

t.test('--earlier adds the predecessors of the same stack', async (t) => {
  t.same(await texts('--earlier', '--grep=^o', 'web'), ['of a predecessor', 'one'])
  t.match(await logs('--earlier', '--no-kept', 'web'), { exitCode: 1, stderr: 'exclude each other' })
})

t.test('--tail counts each stored task, and all forgotten ones together', async (t) => {
  t.same(await texts('--tail=1', 'web'), ['six', 'eight'])
  t.same(await texts('--tail=2', 'web'), ['four', 'five', 'six', 'eight'])
  t.same(await texts('--tail=1', '--grep=^t', 'web'), ['three'])
  t.same(await texts('--tail=0', 'web'), [''])
})

t.test('without kept=1, a client gets only tasks that it can look up', async (t) => {
  t.same(await texts('--no-kept', 'web'), ['four', 'eight'])
  t.match(await ask(served.socket, 'GET', '/services/gone/logs?stdout=1'), { status: 404 })
})

t.test('a removed service is found by its name, and a forgotten task by its id or slot', async (t) => {
  t.equal((await logs('gone')).stdout, 'gone.1.dddddddddddd@n1    | farewell\n')
  for (const target of ['bbbbbbbbbbbb', 'web.2', 'web.2.b']) t.same(await texts(target), ['two', 'five'])
  t.match(await logs('never'), { exitCode: 1, stderr: 'no such task or service: never\n' })
})

t.test('a caller gets kept logs of his stacks only', async (t) => {
  for (const stack of ['shop', 'bank'])
    await served.swarmctl(['user', 'create', '--role=operator', `--stack=${stack}`, stack])
  const as = (user: string, ...words: string[]) => served.swarmctl(['--as', user, 'service', ...words])
  t.equal((await as('bank', 'logs', '--details', 'web')).stdout, 'web.1.cccccccccccc@n1    |  of the bank\n')
  for (const target of ['gone', 'aaaaaaaaaaaa', 'web.2'])
    t.match(await as('bank', 'logs', target), { stdout: '', stderr: `no such task or service: ${target}\n` })
  t.match((await as('shop', 'logs', 'gone')).stdout, 'farewell')
  t.match(await as('shop', 'prune-logs', 'gone'), { exitCode: 1 })
})

t.test('masked logs hide the secrets of a forgotten task, and leave it out once a secret is removed', async (t) => {
  const object = aSecret('pw', { spec: { Name: 'pw', Data: Buffer.from('hunter2').toString('base64') } })
  await cluster.write([{ kind: 'create', object }])
  const spec = { ContainerSpec: { Secrets: [{ SecretID: 'pw' }] } }
  await lives(forgotten('e', 'db', 'shop', { spec }), { 1: 'password hunter2' })
  const masked = async () => (await ask(served.socket, 'GET', '/services/db/logs?stdout=1&kept=1&masked=1')).text
  t.match(await masked(), 'password ***')
  await served.swarmctl(['secret', 'rm', 'pw'])
  t.notMatch(await masked(), 'password')
  t.match(await masked(), 'cannot be masked')
})

t.test('job logs finds a run whose tasks are forgotten', async (t) => {
  const flags = '--no-resolve-image --mode=replicated-job --label=io.swarmctl.schedule=@yearly'
  await served.swarmctl(`service create -d --name=backup ${flags} exit-100`.split(' '))
  for (let run = 1; run <= 5; run++) {
    await served.swarmctl(['job', 'run', '-d', 'backup'])
    await served.pass(2_000)
    const tasks = cluster.tasks(cluster.store.byName('service', 'backup')!.id)
    await lives(tasks.toSorted((a, b) => b.jobIteration! - a.jobIteration!)[0]!, { [run]: `run ${run}` })
  }
  t.same(await texts('--no-kept', 'backup'), ['run 3', 'run 4', 'run 5'])
  t.match(await served.swarmctl(['job', 'logs', 'backup', '1']), { exitCode: 0, stdout: /^run 1\n$/ })
})

t.test('the labels of the cluster set size and age, and a bad value is refused', async (t) => {
  const Labels = { 'io.swarmctl.logs.size': '1.5g', 'io.swarmctl.logs.age': '30d' }
  t.same(keptLogSettings({ Labels }), { sizeBytes: 1.5 * 2 ** 30, ageMs: 30 * 86_400_000 })
  const set = async (label: string) => (await served.swarmctl(['swarm', 'update', '--label-add', label])).stderr
  t.match(await set('io.swarmctl.logs.size=100'), 'a size from 1MiB to 10GiB')
  t.match(await set('io.swarmctl.logs.age=1s'), 'a duration from 10m to 366d')
})

t.test('prune-logs fails for a name that neither a service nor a kept log has', async (t) => {
  t.match(await served.swarmctl(['service', 'prune-logs', 'wbe']), {
    exitCode: 1,
    stderr: /no service or kept log has the name wbe/,
  })
})

t.test('a node that is down is named, and the other logs arrive', async (t) => {
  await cluster.takeDown('n2')
  const stderr = 'warning: kept logs are missing from n2: it is down\n'
  t.match(await logs('gone'), { exitCode: 0, stdout: /farewell/, stderr })
  t.match((await logs('never')).stderr, 'no such task or service: never; kept logs are missing from n2')
  await cluster.bringBack('n2')
})

t.test("down --volumes deletes the logs of a copy's removed services, and no others", async (t) => {
  await lives(forgotten('s', 'staging_db', 'staging', { nodeId: 'n2' }), { 1: 'a row of production' })
  await cluster.write(storingCopy(cluster.store, 'staging', aCopy(), 'mark', 0))
  t.same(await texts('staging_db'), ['a row of production'])
  t.match(await served.swarmctl(['down', '-p', 'staging', '--volumes']), { exitCode: 0 })
  t.same([await texts('staging_db'), await texts('gone')], [[''], ['farewell']])
})

t.test('prune-logs deletes on all nodes, also what a running task has written so far', async (t) => {
  t.match(await served.swarmctl(['service', 'prune-logs', 'web']), { stdout: 'deleted the kept logs of 5 tasks\n' })
  await lives(forgotten('f', 'web', 'shop', { serviceId }), {
    9: 'password',
    [Math.ceil(Date.now() / 1000) + 1]: 'later',
  })
  t.same(await texts('web'), ['later'])
  t.same(await texts('gone'), ['farewell'])
  access.keptLogs = () => {
    throw new Error('lost')
  }
  t.match(await served.swarmctl(['service', 'prune-logs', 'web']), { exitCode: 1, stderr: /n1: lost\n {2}n2: lost/ })
})
