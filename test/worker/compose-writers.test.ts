// Which containers of Docker Compose a worker reports as second writers.

import t from 'tap'
import type { Task } from '../../src/api/objects.ts'
import { validKey } from '../../src/api/projects/compose-key.ts'
import type { MountSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import type { ComposeContainer } from '../../src/worker/executor.ts'
import { describeComposeWriters } from '../../src/worker/volumes/compose-writers.ts'
import { makeTask } from './task-factory.ts'

const ROWS: MountSpec = { Type: 'volume', Source: 'shop_rows', Target: '/d' }
const FORMER: ComposeContainer = { name: 'shop-db-1', project: 'shop', service: 'db', written: ['shop_rows'] }

function task(mount: MountSpec, more: Partial<Task> = {}): Task {
  const spec = { ContainerSpec: { Image: 'db', Mounts: [mount] } }
  return { ...makeTask({ id: 'a', spec, serviceLabels: { [STACK_LABEL]: 'shop' } }), serviceName: 'shop_db', ...more }
}

async function shared(own: Task, other: Partial<ComposeContainer> = {}): Promise<string | undefined> {
  return (await describeComposeWriters([own], async () => [{ ...FORMER, ...other }])).ComposeWriters?.[0]?.Data
}

t.test('a service’s former container on its volume or folder is a second writer', async (t) => {
  t.equal(await shared(task(ROWS)), 'shop_rows')
  t.equal(await shared(task(ROWS, { desiredState: 'ready' })), 'shop_rows', 'between two starts')
  t.equal(await shared(task({ Type: 'bind', Source: '/srv/db/', Target: '/d' }), { written: ['/srv/db'] }), '/srv/db')
  const renamed = task(ROWS, { serviceName: `shop_${validKey('shop', 'my.db')}` })
  t.equal(await shared(renamed, { service: 'my.db' }), 'shop_rows')
})

t.test('a backup, another project, other data and a stopped service are none', async (t) => {
  for (const other of [{ service: 'backup' }, { project: 'blog' }, { written: ['shop_rows2'] }])
    t.equal(await shared(task(ROWS), other), undefined)
  t.equal(await shared(task(ROWS, { desiredState: 'shutdown' })), undefined)
})

t.test('the engine is not asked unless a task of a stack writes to data', async (t) => {
  const tasks = [task({ ...ROWS, ReadOnly: true }), task(ROWS, { serviceLabels: {} })]
  t.same(await describeComposeWriters(tasks, () => Promise.reject(new Error('asked'))), {})
})
