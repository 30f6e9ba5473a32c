// A replica that has changed its project files stays with them. The tests report for the nodes.

import t from 'tap'
import { hasWrittenVolume } from '../../src/api/mounts/written-volume.ts'
import type { Task } from '../../src/api/objects.ts'
import type { Labels, ServiceSpec } from '../../src/api/spec.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { keptFilesMark } from '../../src/manager/dispatcher/kept-files-mark.ts'
import { taskJson } from '../../src/manager/render/render.ts'
import { removed } from '../../src/manager/volumes/claims/binding.ts'
import { targetsOf } from '../../src/manager/volumes/moves/targets.ts'
import type { SmallCluster } from './support/small-cluster.ts'
import { keep, places, record, start, waitText } from './support/volume-cluster.ts'

const LABEL = 'io.swarmctl.written-files'

function spec(Replicas = 1, Labels: Labels = {}): ServiceSpec {
  const Secrets = [{ SecretID: 'pack', SecretName: 'pack', File: { Name: 'files:1/1:rw:/users' } }]
  return { Labels, TaskTemplate: { ContainerSpec: { Image: 'ok', Secrets } }, Mode: { Replicated: { Replicas } } }
}

async function reportWrite(c: SmallCluster, { id }: Task): Promise<void> {
  const status = {
    ...c.store.get('task', id)!.status,
    timestamp: formatTime(c.clock.wallMs()),
    hasWrittenFiles: true,
  } as const
  await c.write([{ kind: 'task-status', taskId: id, status }])
  await c.clock.advance(1_000)
}

const inSlot = (c: SmallCluster, slot: number): Task => c.running('db').find((one) => one.slot === slot)!

t.test('only the replica that has written is tied, without a restart, and clients see their own spec', async (t) => {
  const c = await start(spec(2))
  const [writer, other] = [inSlot(c, 1), inSlot(c, 2)]
  await reportWrite(c, writer)
  await c.scale('db', 3)
  await places(c)
  t.same([inSlot(c, 1).id, inSlot(c, 2).id], [writer.id, other.id])
  t.match(c.store.list('volume'), { length: 1, 0: { nodeId: writer.nodeId, slots: [{ service: 'db', slot: 1 }] } })
  t.notOk(taskJson(inSlot(c, 1)).Spec?.ContainerSpec?.Mounts)
  for (const { nodeId } of [writer, other]) await c.takeDown(nodeId)
  await places(c)
  t.same(
    c
      .running('db')
      .map(({ slot }) => slot)
      .sort((a, b) => a - b),
    [2, 3],
  )
  t.match(waitText(c), 'db.written.1')
})

t.test('a successor that has started elsewhere before the report returns to the files', async (t) => {
  const c = await start(spec())
  const writer = inSlot(c, 1)
  await c.setAvailability('n1', 'pause')
  await c.kill(writer)
  t.not(await places(c), 'n1')
  await c.setAvailability('n1', 'active')
  await reportWrite(c, writer)
  await keep(c)
  t.equal(await places(c), 'n1')
})

t.test('the removal of the volume frees the replica', async (t) => {
  const c = await start(spec())
  await reportWrite(c, inSlot(c, 1))
  await c.scale('db', 0)
  await places(c)
  await c.write([removed(record(c, 'n1', 'db.written.1'))])
  await c.scale('db', 1)
  await places(c)
  t.same([c.store.list('volume'), hasWrittenVolume(inSlot(c, 1).spec.ContainerSpec)], [[], false])
})

t.test('a replica that waits for its files starts when the mount is dropped', async (t) => {
  const c = await start(spec())
  await reportWrite(c, inSlot(c, 1))
  await c.takeDown('n1')
  t.equal(await places(c), '')
  await c.update('db', (own) => ({ ...own, Labels: { [LABEL]: '{"/users":"drop"}' } }))
  t.not(await places(c), '')
})

t.test('a node of 0.9.0 gets no replica with written files, and a dropped mount is not kept', async (t) => {
  const c = await start(spec())
  await reportWrite(c, inSlot(c, 1))
  for (const id of ['n1', 'n2']) await c.changeNode(id, () => ({ olderLevel: 17 }))
  t.same([...targetsOf(c.store, [record(c, 'n1', 'db.written.1')], 'move')], ['n3'])
  await c.kill(inSlot(c, 1))
  t.equal(await places(c), '')
  t.match(keptFilesMark(c.store, c.tasks('db')[0]!), { keptFiles: { volume: 'db.written.1', countsAfterMs: 5_000 } })
  t.same(keptFilesMark(c.store, { ...c.tasks('db')[0]!, serviceLabels: { [LABEL]: '{"/users":"drop"}' } }), {})
})

t.test('only a new choice between two versions replaces the task', async (t) => {
  const c = await start(spec())
  const replaces = async (Labels: Labels): Promise<boolean> => {
    const { id } = inSlot(c, 1)
    await c.update('db', (now) => ({ ...now, Labels }))
    await places(c)
    return inSlot(c, 1).id !== id
  }
  t.notOk(await replaces({ [LABEL]: '{"/users":"drop"}' }))
  t.ok(await replaces({ [LABEL]: '{"/users":"send"}' }))
  t.notOk(await replaces({}))
})

t.test('the volume remembers which mounts its service has last kept', async (t) => {
  const c = await start(spec())
  await reportWrite(c, inSlot(c, 1))
  t.same(record(c, 'n1', 'db.written.1').keptTargets, ['/users'])
  await c.update('db', (own) => ({ ...own, TaskTemplate: { ContainerSpec: { Image: 'ok' } } }))
  await places(c)
  t.same(record(c, 'n1', 'db.written.1').keptTargets, [])
})

t.test('a service from before the label keeps no writes until an `up` sets it, which restarts no task', async (t) => {
  const c = await start(spec())
  const task = inSlot(c, 1)
  t.same(keptFilesMark(c.store, task), {})
  await c.update('db', (own) => ({ ...own, Labels: { [LABEL]: '{}' } }))
  await places(c)
  t.equal(inSlot(c, 1).id, task.id)
  t.ok(keptFilesMark(c.store, task).keptFiles)
})
