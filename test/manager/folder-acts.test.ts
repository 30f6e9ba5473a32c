// The deliberate acts that let a replica go on without its folder, and the changes that are no such acts.

import t from 'tap'
import type { Labels } from '../../src/api/spec.ts'
import { removeNode } from '../../src/manager/control/cluster/nodes.ts'
import { freshStartWarnings } from '../../src/manager/control/services/fresh-start-warnings.ts'
import { removeService } from '../../src/manager/control/services/services.ts'
import { forgetStackFolders } from '../../src/manager/control/volumes/forget-stack-folders.ts'
import { useVolume } from '../../src/manager/control/volumes/volume-choice.ts'
import { type MaintenanceContext, removeVolume } from '../../src/manager/control/volumes/volume-maintenance.ts'
import { bindDataProblems } from '../../src/manager/problems/bind-data.ts'
import { blockers, constrain, controlOf, database, finds, startDatabase, WIKI } from './support/database-cluster.ts'
import type { SmallCluster } from './support/small-cluster.ts'
import { keep, places, record, waitText } from './support/volume-cluster.ts'

/** It has no connection to a node, so an act that sent a command would fail. */
function maintenanceOf(c: SmallCluster): MaintenanceContext {
  const surveyor = { dropping: (work: () => Promise<void>) => work() }
  return { ...controlOf(c), surveyor, signal: new AbortController().signal } as MaintenanceContext
}

function request<T>(c: SmallCluster, answer: Promise<T>): Promise<T> {
  return c.clock.wait(answer, 20_000, 'a request')
}

function use(c: SmallCluster, input: string): Promise<unknown> {
  return request(c, useVolume(maintenanceOf(c), input))
}

function label(c: SmallCluster, nodeId: string, Labels: Labels): Promise<void> {
  return c.changeNode(nodeId, ({ spec }) => ({ spec: { ...spec, Labels } }))
}

async function remove(c: SmallCluster): Promise<void> {
  await places(c)
  await request(c, removeService(controlOf(c), 'db'))
  await places(c)
}

async function retire(c: SmallCluster, nodeId: string, force = false): Promise<void> {
  await c.takeDown(nodeId)
  await request(c, removeNode(controlOf(c), nodeId, force))
  await keep(c)
}

/** Returns the deployment's warnings, and the node of its replica. */
async function deploy(c: SmallCluster, Name: string, stack: string, ...Constraints: string[]): Promise<string[]> {
  const given = database({ stack, container: WIKI })
  const spec = { ...given, Name, TaskTemplate: { ...given.TaskTemplate, Placement: { Constraints } } }
  const warnings = freshStartWarnings(c.store, spec)
  await c.create(`new-${Name}`, spec)
  await keep(c)
  return [...warnings, await places(c, `new-${Name}`)]
}

t.test('a printed command quotes a folder with a space, which would otherwise name another volume', async (t) => {
  const Mounts = [{ Type: 'bind', Source: '/srv/team docs', Target: '/data' }] as const
  const c = await startDatabase(database({ container: { ...WIKI, Mounts } }))
  await c.takeDown('n1')
  await places(c)
  t.match(waitText(c), "swarmctl volume rm --force 'n1//srv/team docs'")
  t.notMatch(waitText(c), /`[^`']*team docs/)
})

t.test('the label `anywhere` ends the wait, and the new folder ties once the label is gone', async (t) => {
  const c = await startDatabase()
  await c.setAvailability('n1', 'drain')
  t.equal(await places(c), '')
  await c.update('db', (old) => ({ ...old, Labels: { ...old.Labels, 'io.swarmctl.binds': 'anywhere' } }))
  t.same([await places(c), blockers(c)], ['n2', ''])
  await finds(c, 'n2', 'copy')
  await c.setAvailability('n1', 'active')
  await c.update('db', (old) => ({ ...old, Labels: database().Labels ?? {} }))
  await c.force('db')
  t.equal(await places(c), 'n2')
})

t.test('`volume rm --force` ends the wait, and asks no node', async (t) => {
  for (const leave of ['drain', 'death', 'removal']) {
    const c = await startDatabase()
    await places(c)
    if (leave === 'removal') await retire(c, 'n1', true)
    else await (leave === 'drain' ? c.setAvailability('n1', 'drain') : c.takeDown('n1'))
    t.equal(await places(c), '')
    await t.rejects(request(c, removeVolume(maintenanceOf(c), 'n1//srv/pg', false)), /--force/)
    await request(c, removeVolume(maintenanceOf(c), 'n1//srv/pg', true))
    t.same([await places(c), record(c, 'n1', '/srv/pg')], ['n2', undefined], leave)
  }
})

t.test('`volume rm --force` takes a folder that is in use only while a replica waits for it', async (t) => {
  const c = await startDatabase(database({ container: WIKI }))
  await label(c, 'n1', { db: 'yes' })
  await constrain(c, 'node.labels.db==yes')
  await c.create('sidecar', database({ container: WIKI }))
  t.equal(await places(c, 'sidecar'), 'n1')
  await t.rejects(request(c, removeVolume(maintenanceOf(c), 'n1//srv/pg', true)), /in use/)
  await label(c, 'n2', { db: 'yes' })
  await label(c, 'n1', {})
  await c.kill(c.running('db')[0]!)
  t.equal(await places(c), '')
  await request(c, removeVolume(maintenanceOf(c), 'n1//srv/pg', true))
  t.same([await places(c), record(c, 'n1', '/srv/pg').slots.map(({ service }) => service)], ['n2', ['sidecar']])
})

t.test('a task that has failed long ago does not bring back a folder that was given up', async (t) => {
  const c = await startDatabase(database(), 'missing')
  await finds(c, 'n1', 'missing')
  await c.kill(c.running('db')[0]!)
  t.equal(await places(c), '')
  await request(c, removeVolume(maintenanceOf(c), 'n1//srv/pg', true))
  await places(c)
  await finds(c, 'n2', 'empty')
  t.same([await places(c), bindDataProblems(c.store)], ['n2', []])
})

t.test('`volume use` starts the replica on a copy, and it never returns to the old folder', async (t) => {
  for (const labels of [{}, { 'io.swarmctl.binds': 'stay' }]) {
    for (const leave of ['drain', 'death', 'removal']) {
      const c = await startDatabase(database({ labels }), 'copy')
      await places(c)
      if (leave === 'removal') await retire(c, 'n1', true)
      else await (leave === 'drain' ? c.setAvailability('n1', 'drain') : c.takeDown('n1'))
      t.equal(await places(c), '')
      for (const time of ['first', 'second'])
        t.same(await use(c, 'n3//srv/pg/'), { Used: ['n3//srv/pg'], Replaced: [] }, time)
      t.same([await places(c), blockers(c), bindDataProblems(c.store)], ['n3', '', []], leave)
      if (leave !== 'removal') await (leave === 'drain' ? c.setAvailability('n1', 'active') : c.bringBack('n1'))
      await finds(c, 'n2', 'empty')
      await c.setAvailability('n3', 'drain')
      t.equal(await places(c), '')
    }
  }
})

t.test('`volume use` refuses what cannot be a whole copy, but waits for the next report of the node', async (t) => {
  const c = await startDatabase(database(), 'copy')
  await t.rejects(use(c, 'n2//srv/pg'), /db still runs on n1\/\/srv\/pg.*scale it to 0/)
  await c.scale('db', 0)
  await places(c)
  await t.rejects(use(c, 'n2//srv/other'), /no replica has its data at that path/)
  await t.rejects(use(c, '/srv/pg'), /name the node/)
  await finds(c, 'n2', 'empty')
  await t.rejects(use(c, 'n2//srv/pg'), /it is empty/)
  await finds(c, 'n2', 'missing')
  await t.rejects(use(c, 'n2//srv/pg'), /it does not exist/)
  const answer = useVolume(maintenanceOf(c), 'n2//srv/pg')
  await c.clock.advance(9_000)
  await finds(c, 'n2', 'copy')
  await request(c, answer)
  await c.scale('db', 1)
  t.equal(await places(c), 'n2')
})

t.test(
  'of several replicas, `volume use` means the one that waits, and puts no two servers on one folder',
  async (t) => {
    const c = await startDatabase(database({ replicas: 2 }), 'copy')
    await c.takeDown('n1')
    await places(c)
    await t.rejects(use(c, 'n2//srv/pg'), /the database db.2 has its own data there/)
    await use(c, 'n3//srv/pg')
    t.equal(await places(c), 'n3 n2')
  },
)

t.test('a constraint that a deployment has changed releases the folder, and `status` names it', async (t) => {
  const c = await startDatabase()
  await constrain(c, 'node.id==n3')
  t.same([await places(c), blockers(c)], ['n3', ''])
  t.match(bindDataProblems(c.store), [{ Command: 'volume rm', Advice: 'lacks all that was written since' }])
  await finds(c, 'n3', 'copy')
  await constrain(c)
  await c.takeDown('n3')
  t.equal(await places(c), '', 'the folder that it has left is outdated')
})

t.test('a changed label of a node releases nothing, also if the constraint came later or the stack anew', async (t) => {
  const c = await startDatabase(database({ container: WIKI }))
  await label(c, 'n1', { db: 'yes' })
  await constrain(c, 'node.labels.db==yes')
  await places(c)
  await label(c, 'n2', { db: 'yes' })
  await label(c, 'n1', {})
  await c.kill(c.running('db')[0]!)
  t.equal(await places(c), '')
  t.match(waitText(c), /node.labels.db==yes: the node has none.*volume move n1\/\/srv\/pg/)
  await constrain(c, 'node.labels.db==yes', 'node.id!=n3')
  t.equal(await places(c), '', 'a further constraint that its node meets')
  await remove(c)
  t.strictSame(await deploy(c, 'db', 'shop', 'node.labels.db==yes'), [''])
})

t.test(
  'after `node rm --force`, a replica takes its rejoined machine, or a node that a constraint names',
  async (t) => {
    for (const way of ['rejoin', 'constraint']) {
      const c = await startDatabase(database({ container: WIKI }), 'copy')
      await t.rejects(retire(c, 'n1'), /directory \/srv\/pg/)
      await retire(c, 'n1', true)
      await constrain(c, 'node.id!=n2')
      t.equal(await places(c), '')
      await (way === 'rejoin' ? finds(c, 'n3', 'original') : constrain(c, 'node.id==n3'))
      t.equal(await places(c), 'n3', way)
    }
  },
)

t.test('a removed machine is known by its large folder when it joins again after a boot', async (t) => {
  const c = await startDatabase(database(), 'copy')
  const boots = (id: string, device: string) =>
    c.changeNode(id, ({ description }) => ({ description: { ...description, FolderDevices: { '/srv/pg': device } } }))
  await boots('n1', 'boot1-2049')
  await retire(c, 'n1', true)
  t.equal(await places(c), '')
  await boots('n3', 'boot2-2049')
  await finds(c, 'n3', 'original')
  t.equal(await places(c), 'n3')
})

t.test(
  'an emptied folder ties nothing after `node rm --force`, unless its node cannot tell a missing disk',
  async (t) => {
    for (const [over, place] of [[{}, 'n2'] as const, [{ olderLevel: 17 }, ''] as const]) {
      const c = await startDatabase()
      await c.changeNode('n1', () => over)
      await finds(c, 'n1', 'empty')
      await request(c, removeNode(controlOf(c), 'n1', true))
      t.equal(await places(c), place)
    }
  },
)

t.test('a service that is deployed again or renamed waits, and its node cannot be removed meanwhile', async (t) => {
  for (const name of ['db', 'renamed']) {
    const c = await startDatabase(database({ container: WIKI }))
    await remove(c)
    await c.takeDown('n1')
    t.strictSame(await deploy(c, name, 'shop'), [''])
    await t.rejects(retire(c, 'n1'), new RegExp(`${name} would lose all of this data`))
    await retire(c, 'n1', true)
    t.equal(await places(c, `new-${name}`), '')
  }
})

t.test('a new deployment starts afresh and says so, if `node rm` has let its folder go', async (t) => {
  for (const name of ['db', 'renamed']) {
    const c = await startDatabase()
    await remove(c)
    await retire(c, 'n1')
    const warning = `db had its data in /srv/pg on node n1, which was removed. ${name} starts afresh, unless another node has data there`
    t.strictSame([await deploy(c, name, 'shop'), bindDataProblems(c.store)], [[warning, 'n2'], []])
  }
})

t.test(
  'a new deployment passes over a folder that is deleted, ruled out, or of another stack and drained',
  async (t) => {
    for (const [stack, found, Constraints, isDown, place] of [
      ['shop', 'original', [], false, ''],
      ['shop', 'missing', [], false, 'n2'],
      ['shop', 'original', ['node.id==n2'], false, 'n2'],
      ['blog', 'original', [], false, 'n2'],
      ['blog', 'original', [], true, ''],
    ] as const) {
      const c = await startDatabase()
      await remove(c)
      await c.setAvailability('n1', 'drain')
      await finds(c, 'n1', found)
      if (isDown) await c.takeDown('n1')
      const said = await deploy(c, 'new', stack, ...Constraints)
      t.same([said.pop(), /new starts afresh/.test(said.join())], [place, place !== ''], `${stack}, ${found}`)
    }
  },
)

t.test('`stack rm --volumes` forgets the folders of that stack alone', async (t) => {
  const c = await startDatabase()
  await remove(c)
  await c.takeDown('n1')
  await request(c, forgetStackFolders(controlOf(c), 'blog'))
  t.equal(record(c, 'n1', '/srv/pg').slots.length, 1)
  await request(c, forgetStackFolders(controlOf(c), 'shop'))
  t.strictSame([await deploy(c, 'db', 'shop'), record(c, 'n1', '/srv/pg')], [['n2'], undefined])
})
