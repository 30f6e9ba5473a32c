// A database server stops while a release runs a step that may start a server on its data, and returns when the step has ended.

import t from 'tap'
import type { Task } from '../../src/api/objects.ts'
import { waitText } from '../../src/api/observe/task-wait.ts'
import { ADMIN } from '../../src/api/rbac/rights.ts'
import type { ContainerSpec, MountSpec, ServiceSpec } from '../../src/api/spec.ts'
import { planText } from '../../src/cli/commands/stack/plan-text.ts'
import { atOnce } from '../../src/lib/async/slices.ts'
import { withRelease } from '../../src/manager/control/stacks/release-plan.ts'
import { planStackDeployment } from '../../src/manager/control/stacks/stack-plan.ts'
import { startWait } from '../../src/manager/diagnosis/start-wait.ts'
import { findProblems } from '../../src/manager/problems/find-problems.ts'
import { stepVolumeWarnings } from '../../src/manager/specs/pre-start-warnings.ts'
import { isLive } from '../../src/manager/tasks/slots.ts'
import { after, ReleasedStack, shopJob, shopService } from './support/released-stack.ts'

const SCRIPT = ['sh', '-c', 'if test -e PG_VERSION; then postgres --single; fi']
const DATA: MountSpec = { Type: 'volume', Source: 'data', Target: '/var/lib/postgresql/data' }
const ONE = { Replicated: { Replicas: 1 } }
const Placement = { Constraints: ['node.id==n1'] }
const QUICK = 'ok:exit-500'
const SLOW = 'ok:exit-100000'

function step(image: string, container: ContainerSpec = {}, over: ServiceSpec = {}): ServiceSpec {
  const ContainerSpec = { Args: SCRIPT, Mounts: [DATA], ...container }
  const TaskTemplate = { ContainerSpec, Placement, RestartPolicy: { Condition: 'on-failure' as const } }
  return shopService('init', image, { Mode: ONE, TaskTemplate, ...over })
}

/** Its restart policy would not bring it back. */
function db(over = after('init:completed')): ServiceSpec {
  const ContainerSpec = { Args: ['postgres'], Mounts: [DATA] }
  const TaskTemplate = { ContainerSpec, Placement, RestartPolicy: { Condition: 'none' as const } }
  return shopService('db', 'ok:start-8000', { Mode: ONE, TaskTemplate, ...over })
}

const FORMS: Readonly<Record<string, (image: string) => readonly ServiceSpec[]>> = {
  'a one-shot service': (image) => [step(image), db()],
  'a one-shot service without a condition': (image) => [step(image, { Args: ['postgres', '--single'] }), db()],
  'a pre_start step': (image) => [
    db({ Labels: { 'io.swarmctl.pre-start': JSON.stringify([{ image, command: SCRIPT }]) } }),
  ],
}

async function deployed(test: Parameters<typeof ReleasedStack.start>[0], specs: readonly ServiceSpec[]) {
  const shop = await ReleasedStack.start(test)
  await shop.deploy(specs)
  const { cluster } = shop
  const from = cluster.events.length
  /** The starts and ends of programs since the first deployment. */
  const story = (): readonly string[] =>
    cluster.events.slice(from).flatMap(({ old, new: next }) => {
      if (old?.kind !== 'task' || next?.kind !== 'task' || old.status.state === next.status.state) return []
      const name = next.standsFor ? 'init' : next.serviceName
      if (next.status.state === 'starting') return `${name} starts`
      return ['starting', 'running'].includes(old.status.state) && next.status.state !== 'running' ? `${name} ends` : []
    })
  return {
    shop,
    cluster,
    story,
    server: (): Task => cluster.tasks(shop.service('db').id).find(isLive)!,
    untilStepRuns: () => cluster.until(() => story().includes('init starts'), 'the start of the step'),
    untilServes: () => cluster.untilRunning(shop.service('db').id, 1),
  }
}

function plan({ cluster: { store } }: ReleasedStack, specs: readonly ServiceSpec[]): string {
  const Services = specs.map((Spec) => ({ Spec, Secrets: [], Configs: [], KeepImage: false }))
  const wanted = { Services, Networks: [], Secrets: [], Configs: [], Prune: false }
  return planText(withRelease(store, ADMIN, wanted, planStackDeployment(store, 'shop', wanted)))
}

const GAP = ['db ends', 'init starts', 'init ends', 'db starts']
const NOTE = '! db stops while the step runs'

for (const [form, specs] of Object.entries(FORMS)) {
  t.test(`the server stops for ${form}, as the plan says, and runs again when the release is live`, async (t) => {
    const { shop, story, server } = await deployed(t, specs(QUICK))
    t.notMatch(plan(shop, specs(QUICK)), NOTE)
    const text = plan(shop, specs('ok:exit-600'))
    t.match(text, NOTE)
    t.equal(text.includes('io.swarmctl.database=none'), form !== 'a pre_start step', 'only a service takes the label')
    t.equal((await shop.deploy(specs('ok:exit-600'))).state, 'live')
    t.same([story(), server().status.state, server().failures], [GAP, 'running', undefined])
  })

  t.test(`${form} that fails gets one attempt, and one without an image stops no server`, async (t) => {
    const { shop, story, server } = await deployed(t, specs(QUICK))
    t.equal((await shop.deploy(specs('missing'))).state, 'failed')
    t.same(story(), [])
    t.equal((await shop.deploy(specs('ok:crash-500'))).state, 'failed')
    t.equal(server().status.state, 'running', 'the release has waited for the server')
    await shop.pass(30_000)
    t.same(story(), GAP)
  })

  t.test(`the gap of ${form} has a name, is no problem, and outlasts elections and a rollback`, async (t) => {
    const { shop, cluster, story, server, untilStepRuns } = await deployed(t, specs(QUICK))
    await shop.submit(specs(SLOW))
    await untilStepRuns()
    cluster.elect()
    await shop.pass(80_000)
    const nowMs = cluster.clock.wallMs()
    t.match(
      waitText(startWait(cluster.store, server(), nowMs)!),
      /^waiting for service (init|db-pre-start-1-\w+) to complete$/,
    )
    t.same(atOnce(findProblems(cluster.store, { nowMs, hasLeader: true, reachability: () => 'reachable' })), [])
    t.equal((await shop.rollBack()).state, 'live')
    t.same([story(), server().status.state], [GAP, 'running'])
  })

  t.test(`the server returns after ${form} although a later release has replaced its own`, async (t) => {
    const { shop, story, untilStepRuns } = await deployed(t, specs(QUICK))
    await shop.submit(specs('ok:exit-20000'))
    await untilStepRuns()
    t.equal((await shop.deploy(specs('ok:exit-600'))).state, 'live')
    // The job of an overtaken release is removed when it ends, so nothing tells that another step follows.
    const between = form === 'a pre_start step' ? ['db starts', 'db ends'] : []
    t.same(story(), [...GAP.slice(0, -1), ...between, ...GAP.slice(1)])
  })
}

t.test('a rollback while the server stops lets the step run, and the server return', async (t) => {
  const { shop, cluster, story, server } = await deployed(t, [step(QUICK), db()])
  await shop.submit([step('ok:exit-600'), db()])
  await cluster.until(() => server().desiredState === 'ready', 'the stop of the server')
  await shop.rollBack()
  t.same([story(), server().status.state], [GAP, 'running'])
})

t.test('after its pre_start steps, only the new version of the server starts', async (t) => {
  const hook = { image: QUICK, command: SCRIPT }
  const old = db({ Labels: { 'io.swarmctl.pre-start': JSON.stringify([hook, hook]) } })
  const { shop, story } = await deployed(t, [old])
  await shop.deploy([shopService('db', 'ok:v2', old)])
  t.same(story(), ['db ends', 'init starts', 'init ends', 'init starts', 'init ends', 'db starts'])
})

t.test('the old version returns after a pre_start step if the new one has no image', async (t) => {
  const old = db({ Labels: { 'io.swarmctl.pre-start': JSON.stringify([{ image: QUICK, command: SCRIPT }]) } })
  const { shop, story, untilServes } = await deployed(t, [old])
  t.equal((await shop.deploy([shopService('db', 'missing', old)])).state, 'failed')
  await untilServes()
  t.same(story(), GAP)
})

t.test('a release waits for the server after a pre_start step that has hit its time limit', async (t) => {
  const specs = (image: string): readonly ServiceSpec[] => [
    db({ Labels: { 'io.swarmctl.pre-start': JSON.stringify([{ image, command: SCRIPT, 'x-timeout': '20s' }]) } }),
  ]
  const { shop, story, server } = await deployed(t, specs(QUICK))
  t.match(await shop.deploy(specs('ok:stop-5000')), { state: 'failed', steps: [{ reason: /\(x-timeout\)$/ }] })
  t.same([story(), server().status.state], [GAP, 'running'])
})

t.test('no warning says that such a pre_start step writes beside the old task', async (t) => {
  const warnings = (command: readonly string[]): readonly string[] =>
    stepVolumeWarnings(db({ Labels: { 'io.swarmctl.pre-start': JSON.stringify([{ command }]) } }))
  t.same([warnings(SCRIPT).length, warnings(['chown', 'postgres', '.']).length], [0, 1])
})

t.test('a forced update of the server waits for the step too', async (t) => {
  const { shop, cluster, story, untilStepRuns, untilServes } = await deployed(t, [step(QUICK), db()])
  await shop.submit([step('ok:exit-20000'), db()])
  await untilStepRuns()
  await cluster.force(shop.service('db').id)
  await untilServes()
  t.same(story(), GAP)
})

t.test('two steps of one server run one after the other, and its clients are updated when it is back', async (t) => {
  const specs = (image: string, version: string): readonly ServiceSpec[] => [
    step(image),
    { ...step(image), Name: 'tune' },
    db(after('init:completed,tune:completed')),
    shopService('web', `ok:${version}`, { ...after('db:healthy'), Mode: ONE }),
  ]
  const { shop, cluster, story, server } = await deployed(t, specs(QUICK, 'v1'))
  const { release } = await shop.submit(specs('ok:exit-600', 'v2'))
  await cluster.until(() => shop.images.web === 'ok:v2', 'the update of web')
  t.equal(server().status.state, 'running')
  await shop.endOf(release)
  t.match(story().join(), /^db ends,(\w+) starts,\1 ends,(\w+) starts,\2 ends,db starts,web/)
})

t.test('a release that adds the step stops the server for it', async (t) => {
  const { shop, story } = await deployed(t, [db({})])
  await shop.deploy([step(QUICK), db()])
  t.same(story(), GAP)
})

t.test('no server stops for other work', async (t) => {
  const { TaskTemplate = {} } = step('')
  const cases: Readonly<Record<string, (image: string) => readonly ServiceSpec[]>> = {
    'the label none': (image) => [step(image, {}, { Labels: { 'io.swarmctl.database': 'none' } }), db()],
    'a job': (image) => [shopJob('init', image, { TaskTemplate }), db()],
    'a script without a server': (image) => [step(image, { Args: ['chown', '-R', 'postgres', '.'] }), db()],
    'a read-only mount': (image) => [step(image, { Mounts: [{ ...DATA, ReadOnly: true }] }), db()],
    'another volume': (image) => [step(image, { Mounts: [{ ...DATA, Source: 'other' }] }), db()],
    'a step that the server does not await': (image) => [
      step(image),
      db({}),
      shopService('web', 'ok', after('init:completed')),
    ],
  }
  for (const [name, specs] of Object.entries(cases)) {
    const { shop, story } = await deployed(t, specs(QUICK))
    t.notMatch(plan(shop, specs('ok:exit-600')), NOTE, name)
    await shop.deploy(specs('ok:exit-600'))
    t.same(story(), ['init starts', 'init ends'], name)
  }
})

t.test('a release that changes only labels of the step, or other services, makes no gap', async (t) => {
  const { shop, story } = await deployed(t, [step(QUICK), db()])
  const specs = [step(QUICK, {}, { Labels: { team: 'data' } }), db(), shopService('web', 'ok', { Mode: ONE })]
  t.notMatch(plan(shop, specs), NOTE)
  await shop.deploy(specs)
  t.same(story(), ['web starts'])
})

t.test('the server stops for each forced update of the step, and returns', async (t) => {
  const { shop, cluster, story, server } = await deployed(t, [step(QUICK), db()])
  for (const expected of [GAP, [...GAP, ...GAP]]) {
    await cluster.force(shop.service('init').id)
    cluster.elect()
    await shop.pass(30_000)
    t.same([story(), server().status.state], [expected, 'running'])
  }
})

t.test('another update of the step stops no server, and its node is told to keep the two apart', async (t) => {
  const { shop, cluster, story } = await deployed(t, [step(QUICK), db()])
  const { id } = shop.service('init')
  await cluster.setImage(id, 'ok:exit-600')
  await shop.pass(10_000)
  await cluster.scale(id, 0)
  await shop.pass(1_000)
  await cluster.scale(id, 1)
  await shop.pass(10_000)
  t.notOk(story().includes('db ends'))
  t.same(cluster.tasks(id).at(-1)?.serverStep, { stops: [] })
})

t.test('a release replaces a step that waits for the server outside a release', async (t) => {
  const { shop, cluster, story } = await deployed(t, [step(QUICK), db()])
  const { id } = shop.service('init')
  await cluster.setImage(id, 'ok:start-10000000')
  await cluster.until(() => story().includes('init starts'), 'the task')
  const { id: taskId, status } = cluster.tasks(id).find(isLive)!
  const cause = { OtherServer: { Container: 'db.1', IsAwaited: true } } as const
  await cluster.write([
    { kind: 'task-status', taskId, status: { ...status, cause, timestamp: '2026-02-01T00:00:00Z' } },
  ])
  t.equal((await shop.deploy([step('ok:exit-600'), db()])).state, 'live')
  t.same(story().slice(-4), GAP)
})
