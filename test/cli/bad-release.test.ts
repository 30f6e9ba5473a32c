// How long the new task of a release may fail its health check, and what a user reads meanwhile. The workers here stop no task, so these
// tests look at what the leader tells them; test/sim/ has real ones.

import t, { type Test } from 'tap'
import { LEVELS } from '../../src/api/feature-levels.ts'
import type { Task } from '../../src/api/objects.ts'
import { AssignmentSet } from '../../src/manager/dispatcher/assignment-set.ts'
import { isStarting } from '../../src/manager/tasks/slots.ts'
import { variants } from '../support/soak.ts'
import { type Services, virtualProject } from './virtual-project.ts'

const LABEL = 'io.swarmctl.first-start'
const ROLLBACK = '--rollback-on-failure'
const GOOD = 'image: "ok:listens-80"'
const BAD = 'image: "listens-80:ill-900"'
const PORT = 'ports: [{target: 80, published: 80, mode: host}]'
const SICK = 'image: "listens-80:sick-40000"'

async function project(t: Test, level?: number) {
  const { served, cluster, file, write, compose } = await virtualProject(t, level)
  const up = (services: Services, ...flags: readonly string[]) => {
    write(services)
    return served.swarmctl(['up', '-f', file, '--resolve-image=never', ...flags])
  }
  const starting = async (): Promise<Task> => {
    await served.pass(5_000)
    return cluster.store.list('task').find((task) => task.serviceName === 'shop_web' && isStarting(task))!
  }
  const assignedTime = async (): Promise<string | undefined> => {
    const { id } = await starting()
    const [one] = new AssignmentSet('n1', new Map() as never).difference(cluster.store, [id]).set.slice(-1)
    return one?.kind === 'task' ? one.task.serviceLabels[LABEL] : undefined
  }
  return { served, cluster, up, compose, starting, assignedTime }
}

const EXTERNAL = 'image: ok, deploy: {replicas: 0, labels: {io.swarmctl.external: db.example.net}}'
const CASES: readonly (readonly [string, boolean, string, Services?, (readonly string[])?])[] = [
  ['has no data', true, ''],
  ['writes to a volume', false, 'volumes: ["data:/data"]'],
  ['shares a network with a database server', false, '', { db: 'image: "postgres:17"' }],
  ['is not rolled back', false, '', {}, []],
  ['has a time of its own, even ten minutes', false, `deploy: {labels: {${LABEL}: 10m}}`],
  ['shares a network with an external service', false, '', { db: EXTERNAL }],
  ['is rolled back by its failure action', true, 'deploy: {update_config: {failure_action: rollback}}', {}, []],
  ['starts first, in one of three replicas', true, 'deploy: {replicas: 3, update_config: {order: start-first}}'],
  ['only reads a volume', true, 'volumes: ["data:/data:ro"]'],
  ['has other neighbours', true, '', { worker: 'image: ok, volumes: ["data:/data"]' }],
  ['depends on a service with a volume', false, 'depends_on: [store]', { store: 'image: ok, volumes: ["data:/data"]' }],
]

for (const [what, failsEarly, keys, others = {}, flags = [ROLLBACK]] of [
  ...CASES.slice(0, 4),
  ...variants(CASES.slice(4)),
])
  t.test(`a new task that ${what} ${failsEarly ? 'may fail on its old ports' : 'keeps its time'}`, async (t) => {
    const { up, starting, cluster } = await project(t)
    t.match(await up({ ...others, web: `${GOOD}, ${keys}` }), { exitCode: 0 })
    await up({ ...others, web: `${BAD}, ${keys}` }, '--detach', ...flags)
    cluster.elect()
    t.strictSame((await starting()).failsOnPorts, failsEarly ? [80] : undefined)
  })

t.test('ten minutes in a stack file are the user’s own time', async (t) => {
  const { served, write, file } = await virtualProject(t)
  for (const web of [GOOD, BAD]) {
    write({ web: `${web}, deploy: {labels: {${LABEL}: 10m}, update_config: {failure_action: rollback}}` })
    await served.swarmctl(['stack', 'deploy', '-c', file, '--resolve-image=never', `--detach=${web === BAD}`, 'shop'])
  }
  await served.pass(5_000)
  const tasks = served.cluster.store.list('task').filter(isStarting)
  t.strictSame(
    tasks.map(({ failsOnPorts }) => failsOnPorts),
    [undefined],
  )
})

t.test('a task keeps its time if its predecessor listened nowhere, or there is no release to return to', async (t) => {
  for (const first of ['image: "ok:listens-0"', 'image: "crash-500:listens-80"']) {
    const { up, starting } = await project(t)
    await up({ web: first })
    await up({ web: BAD }, '--detach', ROLLBACK)
    t.equal((await starting()).failsOnPorts, undefined, first)
  }
})

t.test('--first-start reaches a task that already waits, and no task of a rollback', async (t) => {
  const { up, starting, assignedTime, served, cluster } = await project(t)
  await up({ web: GOOD })
  await up({ web: BAD }, '--detach', ROLLBACK)
  const { id } = await starting()
  t.equal(await assignedTime(), '10m')
  await up({ web: BAD }, '--detach', ROLLBACK, '--first-start=90s')
  t.same([(await starting()).id, await assignedTime()], [id, '90000ms'])
  t.match(await served.swarmctl(['stack', 'rollback', 'shop']), { exitCode: 0 })
  t.equal(cluster.running(cluster.store.byName('service', 'shop_web')!.id)[0]!.givenFirstStartMs, undefined)
})

t.test('--first-start also ends the wait for a task that has no check, and does not listen', async (t) => {
  const { up, cluster } = await project(t)
  await up({ web: `${GOOD}, ${PORT}` })
  const startMs = cluster.clock.nowMs()
  const { stderr } = await up({ web: `image: "ok:listens-0", ${PORT}` }, ROLLBACK, '--first-start=20s')
  t.match(stderr, /has at most until \S+ to listen\..*has returned to release 1/s)
  t.ok(cluster.clock.nowMs() - startMs < 60_000)
})

t.test('a time in the file wins over the flag, and a new one reaches a task that already waits', async (t) => {
  const { up, assignedTime } = await project(t)
  const timed = (time: string): Services => ({ web: `${BAD}, deploy: {labels: {${LABEL}: ${time}}}` })
  await up(timed('30m'), '--detach', '--first-start=1m')
  t.equal(await assignedTime(), '30m')
  await up(timed('2m'), '--detach')
  t.equal(await assignedTime(), '120000ms')
})

t.test('a stated time that equals the default gets its new spelling only with a change of its service', async (t) => {
  const { up, cluster } = await project(t)
  const report = 'image: "ok:exit-100", deploy: {mode: replicated-job}'
  const stated = `${GOOD}, deploy: {labels: {${LABEL}: 10m}}`
  const labels = () => ['web', 'api'].map((key) => cluster.store.byName('service', `shop_${key}`)?.spec.Labels?.[LABEL])
  // This stores what 0.9.0 has stored for a stated time.
  await up({ web: GOOD, report })
  t.match(await up({ web: stated, report }), { exitCode: 0, stdout: 'is unchanged' })
  await up({ web: stated, api: stated, report })
  t.same(labels(), ['10m', '10m0s'])
  const changed = { web: `${stated}, user: a`, api: stated, report }
  await up(changed)
  t.same(labels(), ['10m0s', '10m0s'])
  t.match(await up(changed), { exitCode: 0, stdout: 'is unchanged' })
})

t.test('adding or dropping the flag makes no release, and runs no job', async (t) => {
  const { up, compose, cluster } = await project(t)
  const services = { web: GOOD, report: 'image: "ok:exit-100", deploy: {mode: replicated-job}' }
  await up(services)
  t.match(await compose('up', '-d', '--pull=never', '--first-start=1m'), { exitCode: 0, stdout: 'is unchanged' })
  await up({ ...services, web: `${GOOD}, user: a` }, '--first-start=1m')
  cluster.events.length = 0
  t.match(await up({ ...services, web: `${GOOD}, user: a` }), { exitCode: 0, stdout: 'is unchanged' })
  t.same(
    cluster.events.filter(({ objectKind }) => objectKind !== 'audit'),
    [],
  )
})

t.test('a time that is invalid, or that the managers would ignore, changes nothing', async (t) => {
  const { up, cluster } = await project(t, LEVELS.firstStartTimes - 1)
  for (const time of ['-1s', '25h', 'soon'])
    t.match((await up({ web: GOOD }, `--first-start=${time}`)).stderr, 'invalid')
  t.match(await up({ web: GOOD }, '--first-start=1m'), { exitCode: 1, stderr: 'needs feature level' })
  t.same(cluster.store.list('service'), [])
})

t.test('the wait says until when and how to shorten it, and advises no rollback that was asked for', async (t) => {
  const WAIT = /it has at most until \d{4}-\S+Z to pass its check\. To shorten this wait, .*--first-start/
  for (const [keys, flags, isAdvised] of [
    ['volumes: ["data:/data"]', [ROLLBACK], false],
    ['deploy: {update_config: {failure_action: rollback, order: start-first}}', [], false],
    ['', [], true],
  ] as const) {
    const { up } = await project(t)
    await up({ web: `${GOOD}, ${keys}` })
    const { stderr } = await up({ web: `${SICK}, ${keys}` }, ...flags)
    const [waiting = ''] = stderr.split(/^shop_web: /m)
    t.match(waiting, WAIT, keys)
    t.equal(waiting.includes('stack rollback'), isAdvised, keys)
  }
})
