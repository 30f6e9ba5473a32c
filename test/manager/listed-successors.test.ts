// What clients conclude from the task list while a stop-first update prepares successors beside the tasks that serve.

import t from 'tap'
import { progressTracker } from '../../src/api/convergence/progress.ts'
import type { TaskJson } from '../../src/api/responses/docker-json.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { groupBy } from '../../src/lib/collections/group-by.ts'
import { listTasks } from '../../src/manager/control/services/tasks.ts'
import { serviceJson, taskJson } from '../../src/manager/render/render.ts'
import { imageOf, nanos, replicatedSpec, SmallCluster } from './support/small-cluster.ts'

const REPLICAS = 3
/** The orchestrator needs two writes for it. The provider looks first after 7 s. */
const FIRST_SUCCESSOR_MS = 100

async function start(test: Pick<typeof t, 'teardown'>, over: ServiceSpec = {}): Promise<SmallCluster> {
  const c = await SmallCluster.start()
  test.teardown(() => c.stop())
  await c.create('web', replicatedSpec(REPLICAS, over))
  await c.untilRunning('web', REPLICAS)
  return c
}

const listed = (c: SmallCluster, filter: string, value: string): readonly TaskJson[] =>
  listTasks(c.store, new Map([[filter, [value]]])).map((task) => taskJson(task))

/** Terraform's provider counts the slots in which the least advanced task with the desired state `running` runs. */
function looksConverged(c: SmallCluster): boolean {
  const slots = groupBy(listed(c, 'desired-state', 'running'), ({ Slot, NodeID }) => Slot ?? NodeID)
  return [...slots.values()].filter((own) => own.every(({ Status }) => Status.State === 'running')).length === REPLICAS
}

/** Traefik routes to the running tasks of the same list. */
const routedTo = (c: SmallCluster): readonly TaskJson[] =>
  listed(c, 'desired-state', 'running').filter(({ Status }) => Status.State === 'running')

const CASES: Readonly<Record<string, ServiceSpec>> = {
  'one replica at a time': {},
  'with a delay between the replicas': { UpdateConfig: { Parallelism: 1, Delay: nanos(30_000) } },
  'all replicas at once': { UpdateConfig: { Parallelism: 0 } },
  'a global service': { Mode: { Global: {} } },
}

for (const [name, spec] of Object.entries(CASES)) {
  t.test(`an update looks converged only when no old task is left: ${name}`, async (t) => {
    const c = await start(t, spec)
    const seen = new Set<string>()
    await c.setImage('web', 'ok:v=2')
    await c.until(() => c.tasks('web').length > REPLICAS, 'the first successor', FIRST_SUCCESSOR_MS)
    c.store.subscribe(() => {
      const keepsOld = c.running('web').some((task) => imageOf(task) === 'ok')
      seen.add(`${keepsOld ? 'old' : 'new'} tasks ${looksConverged(c) ? 'look' : 'do not look'} converged`)
      if (routedTo(c).length !== c.running('web').length) seen.add('a task that serves is hidden')
    })
    await c.untilUpdate('web', 'completed')
    t.same(
      [...seen],
      ['old tasks do not look converged', 'new tasks do not look converged', 'new tasks look converged'],
    )
  })
}

t.test('while its node pulls, the successor is listed beside the tasks that serve', async (t) => {
  const c = await start(t)
  for (const node of ['n1', 'n2', 'n3']) c.stallOn(node)
  await c.setImage('web', 'ok:v=2')
  await c.clock.advance(7_000)
  const successor = c.tasks('web').find((task) => imageOf(task) === 'ok:v=2')!
  t.equal(successor.desiredState, 'ready', 'its worker must not start it yet')
  t.match(
    listed(c, 'desired-state', 'running').find(({ ID }) => ID === successor.id),
    { DesiredState: 'running', Status: { State: 'assigned' } },
  )
  t.same(listed(c, 'desired-state', 'ready'), [])
  t.equal(routedTo(c).length, REPLICAS)
})

t.test('an update that waits for a node does not look converged', async (t) => {
  for (const [name, over] of Object.entries(CASES)) {
    const c = await start(t, over)
    const Resources = { Reservations: { NanoCPUs: 5e9 } }
    await c.update('web', (spec) => ({ ...spec, TaskTemplate: { ...spec.TaskTemplate, Resources } }))
    await c.clock.advance(60_000)
    t.same([looksConverged(c), routedTo(c).length], [false, REPLICAS], name)
    t.match(c.service('web').updateStatus?.Message, /^update waits: no suitable node/)
    await c.rollBack('web')
    await c.untilUpdate('web', 'rollback_completed')
    t.same([looksConverged(c), routedTo(c).length], [true, REPLICAS])
  }
})

t.test('the progress of a waiting command is the same as with the stored desired states', async (t) => {
  for (const act of [(c: SmallCluster) => c.force('web'), (c: SmallCluster) => c.setAvailability('n1', 'drain')]) {
    const c = await start(t)
    const activeNodes = new Set(['n1', 'n2', 'n3'])
    const progressOf = (tasks: readonly TaskJson[]) => {
      const service = serviceJson(c.service('web'))
      const { lines, converged } = progressTracker(service)!.next({ service, tasks, activeNodes, rollback: false })
      return { lines, converged }
    }
    const [shown, stored]: [unknown[], unknown[]] = [[], []]
    c.store.subscribe(() => {
      const tasks = listed(c, '_up-to-date', 'true')
      const asStored = tasks.map((task) => ({ ...task, DesiredState: c.store.get('task', task.ID)!.desiredState }))
      if (tasks.every((task, at) => task.DesiredState === asStored[at]!.DesiredState)) return
      shown.push(progressOf(tasks))
      stored.push(progressOf(asStored))
    })
    await act(c)
    await c.clock.advance(30_000)
    t.not(shown.length, 0)
    t.same(shown, stored)
  }
})
