// A replica finds its way back to its own folder, and is not held by one that is not its data.

import t from 'tap'
import { LEVELS, OLDEST_LEVEL } from '../../src/api/feature-levels.ts'
import type { Volume } from '../../src/api/objects.ts'
import type { Labels } from '../../src/api/spec.ts'
import { removeService } from '../../src/manager/control/services/services.ts'
import { bindDataProblems } from '../../src/manager/problems/bind-data.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { updated } from '../../src/manager/volumes/claims/binding.ts'
import { constrain, controlOf, database, FOLDER, finds, startDatabase, WIKI } from './support/database-cluster.ts'
import type { SmallCluster } from './support/small-cluster.ts'
import { DATA, keep, places, record, report, spec, waitText } from './support/volume-cluster.ts'

function setLevel(c: SmallCluster, featureLevel: number): Promise<unknown> {
  return c.write([updateTo({ ...c.store.cluster()!, featureLevel })])
}

/** Makes n1 the last choice of a task that has no preference. */
async function crowd(c: SmallCluster): Promise<void> {
  const given = spec([], 2)
  const Placement = { Constraints: ['node.id==n1'] }
  await c.create('other', { ...given, TaskTemplate: { ...given.TaskTemplate, Placement } })
  await places(c)
}

async function remove(c: SmallCluster, id: string): Promise<void> {
  await places(c, id)
  await c.clock.wait(removeService(controlOf(c), id), 20_000, 'a request')
  await places(c, id)
}

/** The claims of the folder on n1, as 0.9.0 stores them. */
function oldClaims(c: SmallCluster): Volume['slots'] {
  return record(c, 'n1', '/srv/pg').slots.map(({ constraints: _new, ...claim }) => claim)
}

function reportUnknown(c: SmallCluster, nodeId: string): Promise<void> {
  const facts = { BindSources: { '/srv/pg': 'unknown' }, BindContents: {}, LargeFolders: {} } as const
  return c.changeNode(nodeId, ({ description }) => ({ description: { ...description, ...facts } }))
}

t.test('the rollback of a constraint returns to the folder that the replica has left last', async (t) => {
  for (const container of [{}, WIKI]) {
    const c = await startDatabase(database({ container }))
    await crowd(c)
    await constrain(c, 'node.id!=n2')
    await places(c)
    await constrain(c, 'node.id==n2')
    t.equal(await places(c), 'n2')
    await finds(c, 'n2', 'copy')
    await finds(c, 'n3', 'small')
    await places(c)
    await c.rollBack('db')
    t.equal(await places(c), 'n1')
  }
})

t.test('a stopped service waits for the folder that it has lost to the five minutes of level 17', async (t) => {
  const c = await startDatabase(database({ container: WIKI }))
  await setLevel(c, OLDEST_LEVEL)
  await c.scale('db', 0)
  await places(c)
  await c.takeDown('n1')
  await c.clock.advance(360_000)
  t.same(record(c, 'n1', '/srv/pg').slots, [])
  await setLevel(c, LEVELS.folderData)
  await places(c)
  await c.scale('db', 1)
  t.equal(await places(c), '')
  t.match(waitText(c), 'volume rm --force n1//srv/pg')
  await c.bringBack('n1')
  t.equal(await places(c), 'n1')
})

t.test('a constraint that has not released a database at level 17 does not at level 18', async (t) => {
  const c = await startDatabase()
  await setLevel(c, OLDEST_LEVEL)
  await constrain(c, 'node.id==n2')
  await places(c)
  await setLevel(c, LEVELS.folderData)
  t.not(await places(c), 'n2')
})

t.test('a node that fails one constraint, and later another that it had met, releases no folder', async (t) => {
  const c = await startDatabase()
  const label = (id: string, Labels: Labels) => c.changeNode(id, (node) => ({ spec: { ...node.spec, Labels } }))
  for (const id of ['n1', 'n2']) await label(id, { a: 'yes', b: 'yes' })
  await constrain(c, 'node.labels.a==yes')
  await places(c)
  await label('n1', { b: 'yes' })
  await constrain(c, 'node.labels.a==yes', 'node.labels.b==yes')
  await places(c)
  await label('n1', {})
  await c.kill(c.running('db')[0]!)
  t.equal(await places(c), '')
})

t.test('a replica prefers the node with its logs, and leaves it without a note', async (t) => {
  const logs = { ...FOLDER, Target: '/var/log/wiki', BindOptions: { CreateMountpoint: true } }
  const c = await startDatabase(database({ container: { ...WIKI, Mounts: [logs] } }))
  await crowd(c)
  await c.force('db')
  t.equal(await places(c), 'n1')
  await c.scale('db', 0)
  await places(c)
  await c.scale('db', 1)
  t.equal(await places(c), 'n1')
  await c.takeDown('n1')
  t.same([await places(c), bindDataProblems(c.store)], ['n2', []])
})

t.test("a project's readers of a volume that nobody writes share it if they can, and never wait for it", async (t) => {
  const labels = {
    'io.swarmctl.volumes': 'stay',
    'io.swarmctl.first-start': '10m',
    'io.swarmctl.image-volumes': 'keep',
  }
  for (const MaxReplicas of [0, 1]) {
    const given = spec([{ ...DATA, ReadOnly: true }], 1, labels)
    const c = await startDatabase({ ...given, TaskTemplate: { ...given.TaskTemplate, Placement: { MaxReplicas } } })
    await report(c, 'n1', {})
    await c.scale('db', 2)
    t.equal(await places(c), MaxReplicas ? 'n1 n2' : 'n1 n1')
    await c.takeDown('n1')
    t.match(await places(c), /^n[23] n[23]$/)
  }
})

t.test("of a removed service's claim from 0.9.0, only a constraint that no node can change rules out", async (t) => {
  for (const Name of ['db', 'renamed']) {
    for (const [constraint, place] of [['node.id==n2', 'n2'] as const, ['node.labels.db==yes', ''] as const]) {
      const c = await startDatabase(database({ container: WIKI }))
      await c.changeNode('n2', (node) => ({ spec: { ...node.spec, Labels: { db: 'yes' } } }))
      await remove(c, 'db')
      await c.write([updated(record(c, 'n1', '/srv/pg'), { slots: oldClaims(c) })])
      const given = database({ container: WIKI })
      const TaskTemplate = { ...given.TaskTemplate, Placement: { Constraints: [constraint] } }
      await c.create('new', { ...given, Name, TaskTemplate })
      t.equal(await places(c, 'new'), place, `${Name}, ${constraint}`)
    }
  }
})

t.test('a replica with data that gets another mount inherits no distant folder of another stack', async (t) => {
  const c = await startDatabase(database({ container: WIKI, stack: 'gone' }))
  const own = { ...FOLDER, Source: '/srv/own', Target: '/own' }
  await c.create('wiki', database({ container: { ...WIKI, Mounts: [own] } }))
  t.equal(await places(c, 'wiki'), 'n2')
  await finds(c, 'n2', 'copy', '/srv/own')
  await remove(c, 'db')
  await c.update('wiki', (old) => ({ ...old, ...database({ container: { ...WIKI, Mounts: [own, FOLDER] } }) }))
  t.same([await places(c, 'wiki'), c.service('wiki').updateStatus?.State], ['n2', 'completed'])
})

t.test('a database that gets another mount does not start without the distant folder of another stack', async (t) => {
  const c = await startDatabase(database({ stack: 'gone' }))
  await c.create('next', database({ container: { Mounts: [DATA] } }))
  t.equal(await places(c, 'next'), 'n2')
  await remove(c, 'db')
  await c.update('next', (old) => ({ ...old, ...database({ container: { Mounts: [DATA, FOLDER] } }) }))
  await places(c, 'next')
  t.match(waitText(c, 'next'), '/srv/pg')
})

t.test('a borrower returns, although it has written to a second folder', async (t) => {
  const second = { ...FOLDER, Source: '/srv/tmp', Target: '/uploads' }
  const c = await startDatabase(database({ container: { ...WIKI, Mounts: [FOLDER, second] }, replicas: 2 }), 'copy')
  for (const id of ['n1', 'n2', 'n3']) await finds(c, id, 'empty', '/srv/tmp')
  await finds(c, 'n3', 'empty')
  await c.takeDown('n1')
  t.equal(await places(c), 'n2 n2')
  await finds(c, 'n2', 'copy', '/srv/tmp')
  await places(c)
  await c.bringBack('n1')
  await places(c)
  await keep(c)
  t.equal(await places(c), 'n1 n2')
})

t.test('a path that does not answer ties nothing if it is a share elsewhere, and never had local files', async (t) => {
  for (const [before, elsewhere, place] of [
    ['empty share', 'empty share', 'n2'],
    ['original', 'empty share', ''],
    ['empty', 'empty', ''],
  ] as const) {
    const c = await startDatabase(database({ container: WIKI }), elsewhere, before)
    await places(c)
    await reportUnknown(c, 'n1')
    await places(c)
    await c.takeDown('n1')
    t.same([await places(c), bindDataProblems(c.store)], [place, []], before)
  }
})

t.test('a replica borrows no folder while its node is only paused, or lacks the source', async (t) => {
  for (const cause of ['pause', 'source']) {
    const c = await startDatabase(database({ container: WIKI, replicas: 2 }), 'copy')
    await (cause === 'pause' ? c.setAvailability('n1', 'pause') : finds(c, 'n1', 'missing'))
    await c.kill(c.running('db').find(({ nodeId }) => nodeId === 'n1')!)
    t.equal(await places(c), 'n2', cause)
    t.match(waitText(c), '/srv/pg')
    await (cause === 'pause' ? c.setAvailability('n1', 'active') : finds(c, 'n1', 'original'))
    t.equal(await places(c), 'n1 n2')
  }
})

t.test('a replica borrows no folder with the label of a database, or with its slot in the path', async (t) => {
  const perSlot = { ...FOLDER, Source: '/srv/pg{{.Task.Slot}}' }
  for (const options of [
    { container: WIKI, labels: { 'io.swarmctl.database': FOLDER.Target! } },
    { container: { ...WIKI, Mounts: [perSlot] } },
  ]) {
    const c = await startDatabase(database({ ...options, replicas: 2 }), 'copy')
    await finds(c, 'n1', 'original', '/srv/pg1')
    await finds(c, 'n2', 'copy', '/srv/pg2')
    await c.takeDown('n1')
    t.equal(await places(c), 'n2')
  }
})

t.test('after each node has rebooted, each replica is on its own folder', async (t) => {
  const c = await startDatabase(database({ container: WIKI, replicas: 2 }), 'copy')
  await finds(c, 'n3', 'empty')
  for (const id of ['n1', 'n2']) {
    await c.takeDown(id)
    await places(c)
    await c.bringBack(id)
    await places(c)
    await keep(c)
    t.equal(await places(c), 'n1 n2', id)
  }
})
