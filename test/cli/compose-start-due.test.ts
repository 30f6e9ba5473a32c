// Which services a repeated `compose start` waits for.

import t from 'tap'
import type { NodeJson, ServiceJson, TaskJson } from '../../src/api/responses/docker-json.ts'
import type { TaskState } from '../../src/api/spec.ts'
import { hasMissingReplica } from '../../src/cli/commands/compose/has-missing-replica.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { aNode, aTask } from '../support/objects.ts'
import { project } from './up-project.ts'

const CreatedAt = '2026-01-01T00:00:00Z'
const NODES = ['ready', 'down'].map((State) => ({ ID: State, Spec: {}, Status: { State } }) as NodeJson)

function task(State: TaskState, DesiredState: TaskState, more: Partial<TaskJson> = {}): TaskJson {
  const place = { ServiceID: 's', Slot: 1, NodeID: 'ready' }
  return { ID: State, CreatedAt, ...place, DesiredState, Status: { State }, ...more } as TaskJson
}

function isDue(Replicas: number, ...tasks: readonly TaskJson[]): boolean {
  const service = { ID: 's', Spec: { Mode: { Replicated: { Replicas } } } } as ServiceJson
  return hasMissingReplica(service, tasks, NODES, Date.parse(CreatedAt) + 1_000)
}

t.test('a service is due while a replica is meant to run and does not', async (t) => {
  t.ok(isDue(1), 'no task yet')
  t.ok(isDue(1, task('shutdown', 'shutdown')), 'only the task that the stop has ended')
  t.ok(isDue(1, task('starting', 'running')))
  t.ok(isDue(1, task('failed', 'shutdown'), task('ready', 'ready')), 'between two attempts')
  t.ok(isDue(1, task('running', 'running', { Failures: 3 })), 'a crash loop')
  t.ok(isDue(1, task('running', 'running', { NodeID: 'down' })))
  t.ok(isDue(2, task('running', 'running')))
})

t.test('a service is not due if it runs, has no replicas, or has ended for good', async (t) => {
  t.notOk(isDue(1, task('running', 'running')))
  t.notOk(isDue(1, task('running', 'running', { Failures: 1 })))
  t.notOk(isDue(0))
  t.notOk(isDue(1, task('complete', 'shutdown')))
  t.notOk(isDue(1, task('failed', 'shutdown', { NodeID: 'down' })))
  t.notOk(isDue(2, task('running', 'running'), task('failed', 'shutdown', { Slot: 2 })))
})

t.test('start fails for a dependency that was not stopped, and does not come up', async (t) => {
  const file = `services:
  db: {image: db, deploy: {replicas: 0}}
  web: {image: web, depends_on: [db], deploy: {replicas: 0}}
`
  const { up, run, store, cluster } = await project(t, { 'compose.yaml': file })
  await up()
  t.match(await run('compose', 'start'), { exitCode: 0, stderr: /^$/ })
  const db = store.byName('service', 'myshop_db')!
  const node = aNode('n2')
  // One replica is due, and the other ends the wait at once.
  const due = aTask('due', db.id, { serviceLabels: db.spec.Labels ?? {}, nodeId: node.id })
  const status = { ...due.status, state: 'failed' as const }
  const failed = { ...due, id: 'failed', slot: 2, desiredState: 'shutdown' as const, status }
  cluster.apply([node, due, failed].map((object) => ({ kind: 'create', object })))
  cluster.apply([updateTo({ ...db, spec: { ...db.spec, Mode: { Replicated: { Replicas: 2 } } } })])
  t.match(await run('compose', 'start', 'web'), { exitCode: 1, stderr: 'myshop_db: a task failed' })
})
