// Which stopping tasks hold back a task on their node.

import t from 'tap'
import type { ContainerSpec, MountSpec } from '../../src/api/spec.ts'
import type { AssignedTask } from '../../src/api/worker-task.ts'
import { conflictingWriters } from '../../src/worker/volumes/conflicting-writer.ts'
import { makeTask } from './task-factory.ts'

const MOUNTS: readonly MountSpec[] = [
  { Type: 'volume', Source: 'data', Target: '/data' },
  { Type: 'bind', Source: '/srv/data', Target: '/data' },
]
const ONE_WRITER = { serviceLabels: { 'io.swarmctl.writers': '1' } }

for (const mount of MOUNTS) {
  const places = [mount.Source!]
  const running = (container: ContainerSpec): Partial<AssignedTask> => ({
    spec: { ContainerSpec: { Mounts: [mount], ...container } },
  })
  const server = (directory: string): Partial<AssignedTask> => running({ Args: ['postgres', '-D', directory] })
  const waits = (next: Partial<AssignedTask>, old: Partial<AssignedTask>, isAssigned = true): boolean => {
    const task = { ...makeTask({ id: 'next' }), ...running({}), ...next }
    const other = { ...makeTask({ id: 'old', desiredState: 'remove' }), ...running({}), ...old }
    return conflictingWriters(task, () => [{ task: other, isStopping: true, isAssigned }]).length > 0
  }

  t.test(`${mount.Type}: without the leader's word, a task waits`, async (t) => {
    t.ok(waits({}, {}))
    t.ok(waits({}, { serviceId: 'other' }))
    t.ok(waits({}, { sharedPlaces: places }), 'a task shares its data only with other services')
    t.ok(waits({ besideTaskIds: ['earlier'] }, {}))
  })

  for (const [title, next, old] of [
    ['a task of another service that has replicas', {}, { serviceId: 'other', sharedPlaces: places }],
    ['a task that the slot has run beside', { besideTaskIds: ['old'] }, {}],
  ] as const) {
    t.test(`${mount.Type}: ${title} holds back only a sole writer or a second server`, async (t) => {
      t.notOk(waits(next, old))
      t.ok(waits(next, old, false), 'the managers have lost track of it')
      t.ok(waits({ ...next, ...ONE_WRITER }, old))
      t.ok(waits(next, { ...old, ...ONE_WRITER }))
      t.ok(waits(next, { ...old, soleWriterOf: places }))
      t.ok(waits({ ...next, ...server('/data/a') }, { ...old, ...server('/data/a') }))
      t.notOk(waits({ ...next, ...server('/data/a') }, { ...old, ...server('/data/b') }))
      t.notOk(waits(next, { ...old, ...server('/data') }))
    })
  }
}
