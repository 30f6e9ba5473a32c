// A database server waits for the folder with its data, and who notices nothing of that rule.

import t from 'tap'
import { atOnce } from '../../src/lib/async/slices.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { drainOf } from '../../src/manager/control/cluster/drain.ts'
import { removeNode } from '../../src/manager/control/cluster/nodes.ts'
import { freshStartWarnings } from '../../src/manager/control/services/fresh-start-warnings.ts'
import { removeService } from '../../src/manager/control/services/services.ts'
import { removeVolume } from '../../src/manager/control/volumes/volume-maintenance.ts'
import { stateOf } from '../../src/manager/control/volumes/volumes.ts'
import { WatchedSources } from '../../src/manager/dispatcher/watched-sources.ts'
import { bindDataProblems } from '../../src/manager/problems/bind-data.ts'
import { findProblems } from '../../src/manager/problems/find-problems.ts'
import { serversNeeding } from '../../src/manager/tasks/database-folder.ts'
import { updated } from '../../src/manager/volumes/claims/binding.ts'
import { ownData } from '../../src/worker/tasks/own-data.ts'
import {
  blockers,
  constrain,
  controlOf,
  type DatabaseOptions,
  database,
  digests,
  FOLDER,
  finds,
  startDatabase,
} from './support/database-cluster.ts'
import type { SmallCluster } from './support/small-cluster.ts'
import { DATA, keep, places, record, report, waitText } from './support/volume-cluster.ts'

t.test('other programs, replicas of a cluster and `binds=anywhere` leave a drained node', async (t) => {
  const cases: Readonly<Record<string, DatabaseOptions>> = {
    'a sidecar with the image of the server': { container: { Command: ['sh', '-c', 'pg_dump shop'] } },
    'an application': { container: { Image: 'shop' } },
    'a server that binds only its dumps': { container: { Mounts: [{ ...FOLDER, Target: '/dumps' }] } },
    'the label': { labels: { 'io.swarmctl.binds': 'anywhere' } },
    replicas: { replicas: 2 },
    'replicas without a stack': { replicas: 2, stack: '' },
  }
  for (const [name, options] of Object.entries(cases)) {
    const c = await startDatabase(database(options))
    await c.setAvailability('n1', 'drain')
    t.same([blockers(c), await places(c)], ['', options.replicas ? 'n3 n2' : 'n2'], name)
  }
})

t.test('a member of a database cluster starts on an empty folder, which the others refill', async (t) => {
  const c = await startDatabase()
  await c.create(
    'standby',
    database({ container: { Image: 'postgres:16', Mounts: [{ ...FOLDER, Source: '/srv/b' }] } }),
  )
  await places(c)
  await c.setAvailability('n1', 'drain')
  t.same([blockers(c), await places(c)], ['', 'n3'])
})

t.test('a server follows its constraint to a copy of its folder', async (t) => {
  const c = await startDatabase()
  await finds(c, 'n3', 'copy')
  await constrain(c, 'node.id==n3')
  t.same([await places(c), blockers(c)], ['n3', ''])
  t.match(bindDataProblems(c.store), [{ Command: 'volume rm', Advice: 'lacks all that was written since' }])
})

t.test('a server on shared storage leaves a drained node, and later a dead one', async (t) => {
  for (const found of ['network', 'original'] as const) {
    const c = await startDatabase(database(), found)
    await c.setAvailability('n1', 'drain')
    t.same([blockers(c), await places(c)], ['', 'n2'], found)
    t.same(bindDataProblems(c.store), [], 'no data stays behind')
    await c.setAvailability('n1', 'active')
    await c.takeDown('n2')
    await c.clock.advance(300_000)
    t.same([await places(c), blockers(c, 'n2')], ['n1', ''], found)
  }
})

t.test('a server that has written nothing moves', async (t) => {
  const c = await startDatabase(database(), 'empty', 'empty')
  await constrain(c, 'node.id==n3')
  t.equal(await places(c), 'n3')
})

t.test('a server waits for its drained node, whatever the others have in that folder', async (t) => {
  for (const found of ['empty', 'missing', 'lost+found', 'just changed', 'copy', 'empty share'] as const) {
    const c = await startDatabase(database(), found)
    await c.setAvailability('n1', 'drain')
    t.equal(await places(c), '', found)
    t.match(waitText(c), /it is in \/srv\/pg on node n1, which is drained: make that node active.*binds=anywhere/)
    t.match(blockers(c), /directory \/srv\/pg: .*db would lose all of this data\n.*--availability active n1/)
    t.equal(stateOf(c.store, record(c, 'n1', '/srv/pg'), false), 'idle')
    await c.setAvailability('n1', 'active')
    t.equal(await places(c), 'n1')
  }
})

t.test('`status` names the folder as soon as the drain has stopped the server', async (t) => {
  const c = await startDatabase()
  await c.setAvailability('n1', 'drain')
  await c.until(() => c.running('db').length === 0, 'the server stops')
  const facts = { nowMs: c.clock.wallMs(), hasLeader: true, reachability: () => 'reachable' as const }
  t.match(atOnce(findProblems(c.store, facts)), [
    { Severity: 'critical', Cause: '/srv/pg on node n1, which is drained' },
  ])
})

t.test('earlier crashes do not hide the folder in `status`', async (t) => {
  const c = await startDatabase()
  for (let crashes = 0; crashes < 3; crashes++) {
    await c.kill(c.running('db')[0]!)
    await c.untilRunning('db', 1)
  }
  await c.setAvailability('n1', 'drain')
  await c.clock.advance(5_000)
  const facts = { nowMs: c.clock.wallMs(), hasLeader: true, reachability: () => 'reachable' as const }
  t.match(atOnce(findProblems(c.store, facts)), [{ Cause: '/srv/pg on node n1, which is drained' }])
})

t.test('the label `anywhere` ends the wait', async (t) => {
  const c = await startDatabase()
  await c.setAvailability('n1', 'drain')
  t.equal(await places(c), '')
  await c.update('db', (old) => ({ ...old, Labels: { ...old.Labels, 'io.swarmctl.binds': 'anywhere' } }))
  t.same([await places(c), blockers(c)], ['n2', ''])
})

t.test('a server runs on while its constraint leads to a folder without a database', async (t) => {
  for (const found of ['empty', 'lost+found', 'just changed'] as const) {
    const c = await startDatabase(database(), found)
    await constrain(c, 'node.id==n3')
    t.equal(await places(c), 'n1', found)
    t.match(waitText(c), 'on node n1, which the constraints exclude. No node that they allow has a database in /srv/pg')
  }
})

t.test('a server keeps its claim on a dead node, and does not return to the folder that it has left', async (t) => {
  const c = await startDatabase()
  await finds(c, 'n3', 'copy')
  await constrain(c, 'node.id==n3')
  await places(c)
  await constrain(c)
  await c.takeDown('n3')
  await c.clock.advance(3_600_000)
  t.same([await places(c), record(c, 'n3', '/srv/pg').slots.length], ['', 1])
  await c.clock.wait(removeNode(controlOf(c), 'n3', true), 10_000, 'a request')
  await keep(c)
  t.equal(await places(c), '')
})

t.test('after `node rm --force`, a server waits until a node has its data', async (t) => {
  const c = await startDatabase()
  await c.takeDown('n1')
  await t.rejects(c.clock.wait(removeNode(controlOf(c), 'n1', false), 10_000, 'a request'), /directory \/srv\/pg/)
  await c.clock.wait(removeNode(controlOf(c), 'n1', true), 10_000, 'a request')
  await keep(c)
  t.equal(await places(c), '')
  t.match(waitText(c), /a node that was removed.*`swarmctl volume rm --force n1\/\/srv\/pg`/)
  await finds(c, 'n3', 'copy')
  t.equal(await places(c), 'n3')
  await keep(c)
  t.notOk(record(c, 'n1', '/srv/pg'))
})

t.test('a server that is deployed again or renamed waits, also if its node was removed meanwhile', async (t) => {
  for (const name of ['db', 'renamed']) {
    const c = await startDatabase()
    await places(c)
    await c.clock.wait(removeService(controlOf(c), 'db'), 10_000, 'a request')
    await places(c)
    await c.clock.wait(removeNode(controlOf(c), 'n1', true), 10_000, 'a request')
    await keep(c)
    await c.create(name, database())
    await keep(c)
    t.equal(await places(c, name), '', name)
  }
})

t.test('a server waits for a node whose disk is not mounted', async (t) => {
  const c = await startDatabase(database(), 'empty')
  await finds(c, 'n3', 'copy')
  await c.setAvailability('n1', 'drain')
  await places(c)
  await finds(c, 'n1', 'empty')
  t.equal(await places(c), '')
})

t.test('only a running server of the same repository, stack and network makes a cluster', async (t) => {
  const Mounts = [{ ...FOLDER, Source: '/srv/b' }]
  const cases: Readonly<Record<string, DatabaseOptions>> = {
    stack: { stack: 'blog' },
    network: { network: 'front' },
    stopped: { replicas: 0 },
    repository: { container: { Mounts, Image: 'postgis/postgis' } },
    spelling: { container: { Mounts, Image: 'docker.io/library/postgres:16' } },
    sidecar: { container: { Mounts, Command: ['pg_dump'] } },
  }
  for (const [name, options] of Object.entries(cases)) {
    const c = await startDatabase()
    await c.create('other', database({ container: { Mounts }, ...options }))
    await c.setAvailability('n1', 'drain')
    t.equal(await places(c), '', name)
  }
})

t.test('a one-shot service that only prepares the folder makes no cluster of its server', async (t) => {
  const c = await startDatabase()
  await c.create('init', database({ container: { Command: ['sh', '-c', 'test -e PG_VERSION || postgres --single'] } }))
  await c.update('db', (old) => ({ ...old, Labels: { ...old.Labels, 'io.swarmctl.depends-on': 'init:completed' } }))
  await places(c)
  await c.setAvailability('n1', 'drain')
  await places(c)
  t.strictSame(
    serversNeeding(c.store, record(c, 'n1', '/srv/pg')).map(({ slot }) => slot.serviceName),
    ['db'],
  )
})

t.test('a drain leaves the volumes of a server beside its folder', async (t) => {
  const c = await startDatabase(database({ container: { Mounts: [FOLDER, DATA] } }))
  await report(c, 'n1', {})
  await c.setAvailability('n1', 'drain')
  await keep(c)
  t.equal(record(c).move, undefined)
  t.match(record(c).problem?.message, /n2, n3: the database db does not start there without its directory \/srv\/pg/)
})

t.test('the records and reports of 0.6.0 protect a server, and it does not restart', async (t) => {
  const c = await startDatabase()
  const before = c.running('db')
  await c.stop()
  for (const id of ['n1', 'n2', 'n3'])
    await c.changeNode(id, ({ description: { LargeFolders: _new, ...description } }) => ({ description }))
  await c.write([updated(record(c, 'n1', '/srv/pg'), { hasDatabase: undefined })])
  t.match(blockers(c), '/srv/pg')
  c.elect()
  await places(c)
  t.same(c.running('db'), before)
  await c.setAvailability('n1', 'drain')
  t.equal(await places(c), '')
})

t.test('nodes watch a folder whose path is a template, and a worker knows it without a manager', async (t) => {
  const c = await startDatabase(database({ container: { Mounts: [{ ...FOLDER, Source: '/srv/pg{{.Task.Slot}}' }] } }))
  const watched = new WatchedSources(c.store)
  watched.lead()
  t.same(watched.lists.comparedSources, ['/srv/pg1'])
  t.same(ownData(c.tasks('db'), []), [{ name: '/srv/pg1', serviceName: 'db' }])
})

t.test('a new server waits for the folder of a removed one only if that can be its data', async (t) => {
  for (const [stack, found, Constraints, place] of [
    ['blog', 'original', ['node.id==n2'], 'n2'],
    ['blog', 'original', [], 'n2'],
    ['shop', 'original', [], ''],
    ['blog', 'missing', [], 'n2'],
    ['shop', 'original', ['node.id==n2'], ''],
    ['shop', 'empty', ['node.id==n2'], 'n2'],
  ] as const) {
    const c = await startDatabase()
    await places(c)
    await c.clock.wait(removeService(controlOf(c), 'db'), 10_000, 'a request')
    await c.setAvailability('n1', 'drain')
    await finds(c, 'n1', found)
    const spec = database({ stack })
    await c.create('new', { ...spec, TaskTemplate: { ...spec.TaskTemplate, Placement: { Constraints } } })
    t.equal(await places(c, 'new'), place, `${stack}, ${found}`)
  }
})

t.test('only a copy of the data directory counts, whether the spec or only the node shows the server', async (t) => {
  for (const container of [{ Env: [`PGDATA=${FOLDER.Target}/own`] }, { Image: 'shop-db' }]) {
    const c = await startDatabase(database({ container }), 'copy')
    const task = c.running('db')[0]!
    const status = {
      ...task.status,
      timestamp: formatTime(c.clock.wallMs()),
      databaseTarget: FOLDER.Target!,
      databasePath: 'own',
    }
    if (container.Image) await c.write([{ kind: 'task-status', taskId: task.id, status }])
    await finds(c, 'n1', 'original', '/srv/pg/own')
    await places(c)
    const watched = new WatchedSources(c.store)
    watched.lead()
    t.same(watched.lists.comparedSources, ['/srv/pg', '/srv/pg/own'])
    await c.scale('db', 0)
    await places(c)
    await constrain(c, 'node.id==n3')
    await c.scale('db', 1)
    t.equal(await places(c), '')
    await finds(c, 'n3', 'copy', '/srv/pg/own')
    t.equal(await places(c), 'n3')
  }
})

/** A dismissal asks no node, so it needs only a part of this. */
type Maintenance = Parameters<typeof removeVolume>[0]

async function remove(c: SmallCluster): Promise<void> {
  await places(c)
  await c.clock.wait(removeService(controlOf(c), 'db'), 10_000, 'a request')
  await places(c)
}

function drain(c: SmallCluster, nodeId: string): Promise<void> {
  const drainedAt = formatTime(c.clock.wallMs())
  return c.changeNode(nodeId, ({ spec }) => ({ spec: { ...spec, Availability: 'drain' }, drainedAt }))
}

/** Takes the server to each of these nodes by a constraint, and removes that. */
async function visit(c: SmallCluster, ...nodeIds: readonly string[]): Promise<void> {
  for (const id of nodeIds) {
    await constrain(c, `node.id==${id}`)
    await places(c)
  }
  await constrain(c)
}

async function retire(c: SmallCluster, nodeId: string): Promise<void> {
  await c.takeDown(nodeId)
  await c.clock.wait(removeNode(controlOf(c), nodeId, false), 10_000, 'a request')
  await keep(c)
}

/** Returns the deployment's warnings, and the node of the server. */
async function deploy(c: SmallCluster, Name: string, stack: string, ...Constraints: string[]): Promise<string[]> {
  const given = database({ stack })
  const spec = { ...given, Name, TaskTemplate: { ...given.TaskTemplate, Placement: { Constraints } } }
  const warnings = freshStartWarnings(c.store, spec)
  await c.create(`new-${Name}`, spec)
  await keep(c)
  return [...warnings, await places(c, `new-${Name}`)]
}

t.test('a replica that was scaled away holds no node, unless it was the last; a drain names its folder', async (t) => {
  const c = await startDatabase(database({ replicas: 2 }), 'copy')
  await places(c)
  await c.scale('db', 1)
  t.equal(await places(c), 'n1')
  await c.setAvailability('n2', 'drain')
  const { Holds, Folders } = drainOf(c.store, c.store.get('node', 'n2')!, c.clock.wallMs())
  t.strictSame([Holds, Folders], [[], [{ Path: '/srv/pg', Replicas: ['db.2'] }]])
  await c.scale('db', 0)
  await places(c)
  t.match(blockers(c), 'directory /srv/pg')
})

t.test('a server starts on the copy with its data if its folder is gone from its drained node', async (t) => {
  for (const isRetired of [false, true]) {
    const c = await startDatabase()
    await c.scale('db', 0)
    await places(c)
    await digests(c, 'n1', 'StoppedFolders')
    for (const id of ['n2', 'n3']) await finds(c, id, 'copy')
    await digests(c, 'n2', 'FolderCopies', 'monday')
    await digests(c, 'n3', 'FolderCopies')
    await finds(c, 'n1', 'missing')
    t.match(blockers(c), '/srv/pg', 'its disk may only be unmounted')
    await drain(c, 'n1')
    await places(c)
    t.equal(blockers(c), '')
    if (isRetired) await retire(c, 'n1')
    await c.scale('db', 1)
    t.equal(await places(c), 'n3')
  }
})

t.test('a server whose folder is gone takes no database that may be another', async (t) => {
  const cases: Readonly<Record<string, (c: SmallCluster) => Promise<unknown>>> = {
    'its node was down before the drain': (c) => c.takeDown('n1'),
    'of another service': (c) => deploy(c, 'blog', 'blog', 'node.id==n3'),
    'of a removed service': async (c) => {
      await deploy(c, 'blog', 'blog', 'node.id==n3')
      await c.clock.wait(removeService(controlOf(c), 'new-blog'), 10_000, 'a request')
    },
  }
  for (const [name, before] of Object.entries(cases)) {
    const c = await startDatabase()
    await finds(c, 'n3', 'copy')
    await digests(c, 'n1', 'StoppedFolders')
    await digests(c, 'n3', 'FolderCopies')
    await before(c)
    await places(c)
    await finds(c, 'n1', 'missing')
    await drain(c, 'n1')
    t.equal(await places(c), '', name)
    t.match(waitText(c), 'That node finds no database there now')
  }
})

t.test('a server waits beside a copy that may be outdated, says why, and follows a constraint to it', async (t) => {
  for (const [recorded, found, why] of [
    ['tuesday', 'monday', /The copy on n3 is not the same data.* copy it again with `rsync -a --delete --numeric-ids`/],
    ['tuesday', '', /The copy on n3 may be outdated: no digest of it is known/],
    ['tuesday', undefined, /The copy on n3 may be outdated: no digest of it is known/],
    [undefined, undefined, /The copy on n3 may be outdated: there is no record of the folder as db has left it/],
  ] as const) {
    const c = await startDatabase()
    await drain(c, 'n1')
    await finds(c, 'n3', 'copy')
    if (recorded) await digests(c, 'n1', 'StoppedFolders', recorded)
    if (found !== undefined) await digests(c, 'n3', 'FolderCopies', found)
    await finds(c, 'n1', 'missing')
    t.equal(await places(c), '')
    t.match(waitText(c), why)
    t.match(waitText(c), '(`rsync -a --delete --numeric-ids`), constrain it to that node with node.hostname==NAME')
    t.match(blockers(c), '/srv/pg')
    await constrain(c, 'node.id==n3')
    t.equal(await places(c), 'n3')
  }
})

t.test('a server returns to a folder that it has left, once that has its data again', async (t) => {
  const c = await startDatabase()
  await finds(c, 'n3', 'copy')
  await visit(c, 'n3', 'n1')
  await drain(c, 'n1')
  await digests(c, 'n1', 'StoppedFolders')
  await digests(c, 'n3', 'FolderCopies', 'monday')
  await finds(c, 'n1', 'missing')
  t.equal(await places(c), '')
  await digests(c, 'n3', 'FolderCopies')
  t.equal(await places(c), 'n3')
})

t.test('after `node rm --force`, a server takes no folder that it has left and that was dismissed', async (t) => {
  const c = await startDatabase()
  await finds(c, 'n3', 'copy')
  await visit(c, 'n3', 'n1')
  const context = controlOf(c) as Maintenance
  await c.clock.wait(removeVolume(context, record(c, 'n3', '/srv/pg').id, false), 10_000, 'a request')
  await keep(c)
  await c.clock.wait(removeNode(controlOf(c), 'n1', true), 10_000, 'a request')
  t.equal(await places(c), '')
})

t.test('nodes read their copies only while a server has lost its folder', async (t) => {
  const c = await startDatabase()
  await drain(c, 'n1')
  await digests(c, 'n1', 'StoppedFolders')
  const sought = (): unknown => {
    const watched = new WatchedSources(c.store)
    watched.lead()
    return watched.lists.soughtFolders
  }
  t.equal(sought(), undefined)
  await finds(c, 'n1', 'missing')
  t.strictSame(sought(), ['/srv/pg'])
  await finds(c, 'n3', 'copy')
  await digests(c, 'n3', 'FolderCopies')
  t.strictSame([await places(c), sought()], ['n3', undefined])
})

t.test('a sidecar that has left the drained node first does not make the copy its own', async (t) => {
  const c = await startDatabase()
  await c.create('dump', database({ container: { Command: ['pg_dump'] } }))
  t.equal(await places(c, 'dump'), 'n1')
  await c.setAvailability('n3', 'pause')
  await c.setAvailability('n1', 'drain')
  t.equal(await places(c, 'dump'), 'n2')
  t.match(bindDataProblems(c.store), [{ Command: /--constraint-add node.id==n1 dump$/ }], 'it is advised to go back')
  await finds(c, 'n2', 'copy')
  await digests(c, 'n1', 'StoppedFolders')
  await digests(c, 'n2', 'FolderCopies')
  await finds(c, 'n1', 'missing')
  t.equal(await places(c), 'n2')
})

t.test('a new deployment starts afresh and says so, if `node rm` has let its folder go', async (t) => {
  for (const name of ['db', 'renamed']) {
    const c = await startDatabase()
    await remove(c)
    await retire(c, 'n1')
    const warning = `db had its database in /srv/pg on node n1, which was removed. ${name} starts afresh, unless another node has a database there`
    t.strictSame(await deploy(c, name, 'shop'), [warning, 'n2'])
  }
})

t.test(
  'a service that is deployed again starts afresh only if its folder is gone and its node ruled out',
  async (t) => {
    for (const [found, Constraints, isDown, place] of [
      ['missing', ['node.id==n2'], false, 'n2'],
      ['missing', ['node.id==n2'], true, ''],
      ['original', ['node.id==n2'], false, ''],
      ['missing', [], false, ''],
    ] as const) {
      const c = await startDatabase()
      await remove(c)
      await finds(c, 'n1', found)
      if (isDown) await c.takeDown('n1')
      const said = await deploy(c, 'db', 'shop', ...Constraints)
      t.equal(said.pop(), place, `${found}, ${Constraints.join()}`)
      t.equal(/If that folder was deleted, db starts afresh/.test(said.join()), Constraints.length > 0)
    }
  },
)

t.test(
  'another stack passes over the folder of a drained node and names it, but waits for one that is down',
  async (t) => {
    for (const isDown of [false, true]) {
      const c = await startDatabase()
      await remove(c)
      await c.setAvailability('n1', 'drain')
      if (isDown) await c.takeDown('n1')
      const warning =
        'db had its database in /srv/pg on node n1, which is drained. blog starts afresh, unless another node has a database there'
      t.strictSame(await deploy(c, 'blog', 'blog'), isDown ? [''] : [warning, 'n2'])
    }
  },
)

t.test('a new deployment takes a copy of the folder that was given up, but none that it has left', async (t) => {
  const container = { Mounts: [{ ...FOLDER, BindOptions: { CreateMountpoint: true } }] }
  for (const hasCopy of [true, false]) {
    const c = await startDatabase(database({ container }))
    await finds(c, 'n2', 'copy')
    await visit(c, 'n2')
    await remove(c)
    if (hasCopy) await finds(c, 'n3', 'copy')
    await retire(c, 'n2')
    await c.setAvailability('n3', hasCopy ? 'active' : 'pause')
    await c.create('again', { ...database({ container }), Name: 'db' })
    await keep(c)
    t.equal(await places(c, 'again'), hasCopy ? 'n3' : '')
    if (!hasCopy) t.match(waitText(c, 'again'), '/srv/pg on node n1 has an outdated database, which db has left')
  }
})

t.test('`node rm` refuses while a renamed server waits for the folder', async (t) => {
  const c = await startDatabase()
  await remove(c)
  await c.takeDown('n1')
  t.strictSame(await deploy(c, 'renamed', 'shop'), [''])
  await t.rejects(retire(c, 'n1'), /the database renamed does not start without it/)
})

t.test('after `node rm --force`, a server takes its rejoined machine, and no other database', async (t) => {
  const c = await startDatabase()
  await finds(c, 'n2', 'copy')
  await visit(c, 'n2')
  await finds(c, 'n3', 'copy')
  await deploy(c, 'blog', 'blog', 'node.id==n3')
  await c.clock.wait(removeNode(controlOf(c), 'n2', true), 10_000, 'a request')
  t.equal(await places(c), '')
  await c.addNode('n4')
  await finds(c, 'n4', 'copy')
  t.equal(await places(c), 'n4')
})

t.test('after `node rm --force`, a server starts on a folder that the operator has restored', async (t) => {
  const dismiss = (c: SmallCluster): Promise<void> =>
    c.clock.wait(removeVolume(controlOf(c) as Maintenance, record(c, 'n1', '/srv/pg').id, false), 10_000, 'a request')
  for (const isDeleted of [true, false]) {
    const c = await startDatabase()
    await finds(c, 'n2', 'copy')
    await visit(c, 'n2')
    if (isDeleted) await finds(c, 'n1', 'missing')
    await dismiss(c)
    await c.clock.wait(removeNode(controlOf(c), 'n2', true), 10_000, 'a request')
    await finds(c, 'n1', 'original')
    t.equal(await places(c), isDeleted ? 'n1' : '', 'a new folder is no outdated one')
    await constrain(c, 'node.id!=n3')
    t.equal(await places(c), isDeleted ? 'n1' : '', 'a constraint that only leaves n1 chooses nothing')
    await constrain(c, 'node.id==n1')
    t.equal(await places(c), 'n1', 'a constraint that names the node chooses any')
  }
})

t.test('a renamed server whose folder was emptied takes no old copy', async (t) => {
  const c = await startDatabase()
  await remove(c)
  await finds(c, 'n1', 'empty')
  await finds(c, 'n3', 'copy')
  await c.create(
    'renamed',
    database({ container: { Mounts: [{ ...FOLDER, BindOptions: { CreateMountpoint: true } }] } }),
  )
  t.equal(await places(c, 'renamed'), 'n1')
})
