// The label `io.swarmctl.database` makes any program a database, and users can see each service's role.

import t from 'tap'
import { databaseRole } from '../../src/api/database/role.ts'
import { databaseLabelProblem, serviceLabelProblem } from '../../src/api/label-checks.ts'
import type { Labels, MountSpec, ServiceSpec } from '../../src/api/spec.ts'
import type { StackPlan } from '../../src/api/stacks/stack-plan.ts'
import { lastingBlockers } from '../../src/api/volumes/retirement.ts'
import { planText } from '../../src/cli/commands/stack/plan-text.ts'
import { drainOf } from '../../src/manager/control/cluster/drain.ts'
import { roleLine } from '../../src/manager/control/services/role-line.ts'
import { specWarnings } from '../../src/manager/control/services/services.ts'
import { planStackDeployment } from '../../src/manager/control/stacks/stack-plan.ts'
import { whyService } from '../../src/manager/control/why/why-service.ts'
import { AssignmentSet } from '../../src/manager/dispatcher/assignment-set.ts'
import { slotOf } from '../../src/manager/tasks/mount-settings.ts'
import { withPresentRole } from '../../src/manager/tasks/service-role.ts'
import { isSoleServer } from '../../src/manager/tasks/sole-server.ts'
import { database, FOLDER, startDatabase } from './support/database-cluster.ts'
import type { SmallCluster } from './support/small-cluster.ts'
import { places } from './support/volume-cluster.ts'

const PG = '/var/lib/postgresql/data'
const LABEL = 'io.swarmctl.database'
const DECLARED: Labels = { [LABEL]: PG }
const REDIS = { Image: 'redis:7', Args: ['redis-server'] }

function relabel(c: SmallCluster, labels: Labels): Promise<void> {
  return c.update('db', (old) => ({ ...old, Labels: database({ labels }).Labels ?? {} }))
}

function plan(c: SmallCluster, ...specs: readonly ServiceSpec[]): StackPlan {
  const Services = specs.map((Spec) => ({ Spec, Secrets: [], Configs: [], KeepImage: false }))
  return planStackDeployment(c.store, '', { Networks: [], Secrets: [], Configs: [], Services, Prune: false })
}

t.test('the label decides, and leaves no doubt', async (t) => {
  const doubtful = { Args: ['sh', '-c', 'true || mongod --config /a'], Mounts: [FOLDER] }
  t.has(databaseRole(doubtful, { [LABEL]: `${PG}/a/` }, { isOneShot: () => true }), {
    saidBy: 'label',
    directory: `${PG}/a`,
    place: { path: 'a' },
    isConditional: false,
    mayBeElsewhere: false,
  })
  const reported = () => ({ mount: FOLDER, path: '' })
  t.equal(databaseRole({ Image: 'postgres', Mounts: [FOLDER] }, { [LABEL]: 'none' }, { reported }), undefined)
})

t.test('a directory on no writable mount is refused', async (t) => {
  const on = (...Mounts: readonly MountSpec[]): ServiceSpec => database({ labels: DECLARED, container: { Mounts } })
  t.equal(databaseLabelProblem(on({ ...FOLDER, Target: '/var/lib/' })), undefined)
  for (const spec of [
    on(),
    on({ ...FOLDER, ReadOnly: true }),
    on({ ...FOLDER, Target: `${PG}/below` }),
    on({ ...FOLDER, Target: '/var' }, { Type: 'tmpfs', Target: PG }),
  ])
    t.match(databaseLabelProblem(spec, on(FOLDER)), /is on no writable mount/)
  t.equal(databaseLabelProblem(on(), on()), undefined, 'a stored label blocks no other change')
  for (const text of ['', 'data', 'true', '/a/../b']) t.match(serviceLabelProblem({ [LABEL]: text }), LABEL)
})

t.test('a new label reaches the running task without a restart, and so does its removal', async (t) => {
  const c = await startDatabase(database({ container: REDIS }))
  const { id } = c.running('db')[0]!
  const assignments = new AssignmentSet('n1', { get: () => undefined })
  const sent = () =>
    assignments
      .difference(c.store, [id])
      .set.flatMap((one) => (one.kind === 'task' ? [one.task.serviceLabels[LABEL]] : []))
  const stopsFirst = (): boolean => isSoleServer(c.store, c.store.byName('service', 'db')!.spec)
  t.strictSame([sent(), stopsFirst()], [[undefined], false])
  await relabel(c, DECLARED)
  t.strictSame([await places(c), sent(), stopsFirst()], ['n1', [PG], true])
  await relabel(c, {})
  t.strictSame([await places(c), sent(), stopsFirst()], ['n1', [undefined], false])
  t.equal(c.running('db')[0]?.id, id)
})

t.test('a one-off command is a server only if it runs the same program', async (t) => {
  const c = await startDatabase(database({ container: REDIS, labels: DECLARED }))
  const standsFor = slotOf(c.store.byName('service', 'db')!, 1)
  const labelOf = (Args: readonly string[]): string | undefined => {
    const job = slotOf({ id: 'job', spec: database({ container: { ...REDIS, Args } }) }, 1)
    return withPresentRole(c.store, { ...job, standsFor }).serviceLabels[LABEL]
  }
  t.strictSame([REDIS.Args, [], ['redis-cli']].map(labelOf), [PG, PG, undefined])
})

t.test('a replica borrows a folder unless the label or the guess says that it is a database', async (t) => {
  for (const [container, labels, place] of [
    [REDIS, DECLARED, 'n2'],
    [{}, { [LABEL]: 'none' }, 'n2 n2'],
  ] as const) {
    const c = await startDatabase(database({ container, labels, replicas: 2 }), 'copy')
    await c.setAvailability('n1', 'drain')
    t.equal(await places(c), place)
  }
})

t.test('a drain fails for the folder only when the server has stopped', async (t) => {
  const c = await startDatabase(database({ container: REDIS, labels: DECLARED }))
  const blocking = (): readonly string[] => {
    const { Holds } = drainOf(c.store, c.store.get('node', 'n1')!, c.clock.wallMs())
    return lastingBlockers(Holds, Holds).map(({ Subject }) => Subject)
  }
  t.same(blocking(), [])
  await c.setAvailability('n1', 'drain')
  await places(c)
  t.same(blocking(), ['directory /srv/pg'])
})

t.test('the plan and the first deployment state the role', async (t) => {
  const c = await startDatabase()
  const line = (labels: Labels): string | undefined => roleLine(c.store, { ...database({ labels }), Name: 'db' })
  t.equal(
    line({}),
    `db is a database with its data in ${PG}, guessed from its image and command: one server at a time; updates are stop-first`,
  )
  t.match(line(DECLARED), `says its label ${LABEL}: one server`)
  t.match(line({ [LABEL]: 'none' }), 'db is no database')
  t.equal(roleLine(c.store, database({ container: REDIS })), undefined)
  const pair = ['a', 'b'].map((Name) => ({ ...database({ stack: 'new' }), Name }))
  const text = planText(plan(c, ...pair))
  t.same(
    [/^ +[ab] is a database/gm, /^ +[ab] has no failover .*\/srv\/pg/gm].map((one) => text.match(one)?.length),
    [2, 2],
  )
  t.match(specWarnings(c.store, pair[0]!).join('\n'), /^a is a database/)
  t.same(specWarnings(c.store, pair[0]!, pair[0]), [], 'a later deployment is silent')
})

t.test(
  'the plan warns of two start-first writers in its text, and a newer image adds nothing to standard error',
  async (t) => {
    const c = await startDatabase()
    const spec: ServiceSpec = {
      ...database({ container: REDIS }),
      Name: 'queue',
      UpdateConfig: { Order: 'start-first' },
    }
    const warning = /! with start-first, the old and the new task of queue/
    t.match(planText(plan(c, spec)), warning)
    await c.create('queue', spec)
    await places(c, 'queue')
    const newer = { ...spec, ...database({ container: { ...REDIS, Image: 'redis:8' } }) }
    t.match(planText(plan(c, newer)), warning)
    t.same(plan(c, newer).Warnings, plan(c, spec).Warnings)
  },
)

t.test('`why` states the role', async (t) => {
  const c = await startDatabase()
  const roles = (): readonly string[] =>
    whyService(c.store, c.service('db'), undefined, { nowMs: c.clock.wallMs(), limit: 9 }).Because.filter((line) =>
      / is (a|no) database/.test(line),
    )
  t.match(roles().join('\n'), /^db is a database .* guessed from .* updates are stop-first$/)
  await relabel(c, { [LABEL]: 'none' })
  t.same(roles(), [`db is no database, says its label ${LABEL}`])
})
