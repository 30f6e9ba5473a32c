// What a worker tells the managers about a task that it holds back.

import t from 'tap'
import type { Assigned } from '../../src/api/messages/dispatcher.ts'
import type { Task } from '../../src/api/objects.ts'
import { SERVICE } from '../../src/api/settings/services.ts'
import { world } from './agent-world.ts'
import { makeTask } from './task-factory.ts'

const assigned = (task: Task): Assigned => ({ kind: 'task', task })
const WRITER = { ContainerSpec: { Image: 'db', Mounts: [{ Source: 'data', Target: '/data' }] } }
const hook = (more = {}): string => JSON.stringify([{ command: ['sh', '-c', 'sleep 20'], ...more }])

t.test('a task that another writer holds back names it and the volume, until that one has ended', async (t) => {
  const { manager, startAgent, until, clock } = world({ behaviour: () => ({ startMs: 1_500 }) })
  const m1 = manager('m1')
  m1.assigned = [assigned(makeTask({ id: 'old', spec: WRITER }))]
  const { stop } = startAgent([m1])
  await until(() => m1.state('old') === 'running', 'the old task')
  m1.assign([assigned({ ...makeTask({ id: 'new', spec: WRITER }), serviceId: 'other', soleWriterOf: ['data'] })])
  await clock.advance(1_500)
  t.equal(m1.statuses.get('new')?.wait, undefined, 'a short wait is not worth a write')
  await clock.advance(3_000)
  t.same(m1.statuses.get('new')?.wait, { For: 'writer', TaskID: 'old', Data: 'data' })
  const reports = m1.heardOf('status').length
  await clock.advance(60_000)
  t.equal(m1.heardOf('status').length, reports, 'it says so once')
  m1.assign([], [{ kind: 'task', id: 'old' }])
  await until(() => m1.statuses.get('new')?.wait === undefined, 'the end of the wait')
  t.equal(m1.state('new'), 'starting', 'the reason goes with its cause')
  await stop()
})

t.test('a hook, a missing secret and a slow owner are named', async (t) => {
  const { manager, startAgent, clock } = world()
  const m1 = manager('m1')
  const Secrets = [{ SecretID: 'late', SecretName: 'late' }]
  const tasks = [
    makeTask({ id: 'pre', serviceLabels: { [SERVICE.preStart.label]: hook({ per_replica: true }) } }),
    makeTask({ id: 'post', serviceLabels: { [SERVICE.postStart.label]: hook() } }),
    makeTask({ id: 'secret', spec: { ContainerSpec: { Image: 'box', Secrets } } }),
    { ...makeTask({ id: 'joiner' }), joinedTaskId: 'pre' },
  ]
  m1.assigned = tasks.slice(0, -1).map(assigned)
  const { stop } = startAgent([m1])
  await clock.advance(3_000)
  m1.assign(tasks.slice(-1).map(assigned))
  await clock.advance(10_000)
  t.same(
    tasks.map(({ id }) => m1.statuses.get(id)?.wait),
    [{ For: 'hook', Phase: 'pre_start' }, { For: 'hook', Phase: 'post_start' }, { For: 'secrets' }, { For: 'owner' }],
  )
  await clock.advance(40_000)
  await stop()
})

t.test('a slow pull and a slow health check cost no report, because the status implies them', async (t) => {
  const { manager, startAgent, until } = world({
    behaviour: () => ({ pullMs: 20_000, health: [{ afterMs: 20_000, verdict: 'healthy' }] }),
  })
  const m1 = manager('m1')
  const spec = { ContainerSpec: { Image: 'box', Healthcheck: { Test: ['CMD', 'true'] } } }
  m1.assigned = [assigned(makeTask({ id: 'a', spec }))]
  const { stop } = startAgent([m1])
  await until(() => m1.state('a') === 'running', 'the task')
  const statuses = m1.heardOf('status').flatMap(({ updates }) => updates.map(({ status }) => status))
  t.same(
    statuses.map(({ state, wait }) => wait?.For ?? state),
    ['preparing', 'starting', 'running'],
  )
  await stop()
})
