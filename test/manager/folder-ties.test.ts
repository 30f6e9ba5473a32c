// A replica waits for the folder with its data, whatever its program is, and which folders tie nothing.

import t from 'tap'
import { OLDEST_LEVEL } from '../../src/api/feature-levels.ts'
import type { ProblemJson } from '../../src/api/observe/problems.ts'
import { atOnce } from '../../src/lib/async/slices.ts'
import { drainOf } from '../../src/manager/control/cluster/drain.ts'
import { failoverLine } from '../../src/manager/control/services/failover-line.ts'
import { stateOf } from '../../src/manager/control/volumes/volumes.ts'
import { WatchedSources } from '../../src/manager/dispatcher/watched-sources.ts'
import { waitingFolders } from '../../src/manager/placement/waiting-folders.ts'
import { bindDataProblems } from '../../src/manager/problems/bind-data.ts'
import { findProblems } from '../../src/manager/problems/find-problems.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { updated } from '../../src/manager/volumes/claims/binding.ts'
import { ownData } from '../../src/worker/tasks/own-data.ts'
import {
  blockers,
  constrain,
  type DatabaseOptions,
  database,
  FOLDER,
  finds,
  startDatabase,
  WIKI,
} from './support/database-cluster.ts'
import type { SmallCluster } from './support/small-cluster.ts'
import { DATA, keep, places, record, report, waitText } from './support/volume-cluster.ts'

const LOG = { ...FOLDER, Target: '/var/log/wiki' }

function problems(c: SmallCluster): readonly ProblemJson[] {
  return atOnce(findProblems(c.store, { nowMs: c.clock.wallMs(), hasLeader: true, reachability: () => 'reachable' }))
}

function pin(c: SmallCluster): Promise<unknown> {
  return c.write([updateTo({ ...c.store.cluster()!, featureLevel: OLDEST_LEVEL })])
}

t.test('any program waits for its drained node, whatever the others have in that folder', async (t) => {
  for (const container of [{}, WIKI]) {
    for (const found of ['empty', 'missing', 'small', 'just changed', 'copy', 'empty share'] as const) {
      const c = await startDatabase(database({ container }), found)
      await c.setAvailability('n1', 'drain')
      t.equal(await places(c), '', found)
      t.equal(stateOf(c.store, record(c, 'n1', '/srv/pg'), false), 'idle')
      await c.setAvailability('n1', 'active')
      t.equal(await places(c), 'n1')
    }
  }
})

t.test(
  'the drain, the task and `status` name the commands that go on, as soon as the replica has stopped',
  async (t) => {
    const c = await startDatabase(database({ container: WIKI }), 'empty', 'small')
    for (let crashes = 0; crashes < 3; crashes++) {
      await c.kill(c.running('db')[0]!)
      await c.untilRunning('db', 1)
    }
    await c.setAvailability('n1', 'drain')
    await c.clock.advance(5_000)
    const commands =
      /\/srv\/pg.*--availability active n1`.*volume move n1\/\/srv\/pg NODE`.*volume use NODE\/\/srv\/pg`.*volume rm --force n1\/\/srv\/pg`.*binds=anywhere/s
    t.match(blockers(c), commands)
    t.match(waitText(c), commands)
    t.match(problems(c), [{ Severity: 'critical', Cause: commands }])
  },
)

t.test('a replica waits for a dead node without a time limit, also under a new leader', async (t) => {
  const c = await startDatabase(database({ container: WIKI }), 'empty', 'just changed')
  await c.takeDown('n1')
  await c.clock.advance(3_600_000)
  c.elect()
  t.equal(await places(c), '')
  t.match(waitText(c), /comes back.*volume use NODE\/\/srv\/pg`.*volume rm --force n1\/\/srv\/pg`/)
  await c.bringBack('n1')
  t.equal(await places(c), 'n1')
})

t.test('a folder on which its node has not reported yet ties its replica', async (t) => {
  const container = { ...WIKI, Mounts: [{ ...FOLDER, BindOptions: { CreateMountpoint: true } }] }
  const c = await startDatabase(database({ container }), 'empty', 'missing')
  await c.takeDown('n1')
  t.equal(await places(c), '')
})

t.test('two databases of one stack both wait, and a replica of one borrows no folder', async (t) => {
  const c = await startDatabase(database({ replicas: 2 }), 'copy')
  await c.create('logins', database({ container: { Mounts: [{ ...FOLDER, Source: '/srv/b' }] } }))
  await places(c)
  await c.setAvailability('n1', 'drain')
  t.equal(await places(c), 'n2')
  await c.update('db', (old) => ({ ...old, Labels: { ...old.Labels, 'io.swarmctl.binds': 'stay' } }))
  t.equal(await places(c), 'n2', 'with the label `stay`')
})

t.test('a replica of another program borrows, says so, and returns to its own folder', async (t) => {
  const c = await startDatabase(database({ container: WIKI, replicas: 2 }), 'copy')
  await c.takeDown('n1')
  t.equal(await places(c), 'n2 n2')
  t.match(c.running('db').find(({ slot }) => slot === 1)?.volumeNotice, 'that stays in n1//srv/pg')
  await c.bringBack('n1')
  await places(c)
  await c.force('db')
  t.equal(await places(c), 'n1 n2')
})

t.test('an empty folder, the same small contents, shared storage, logs and `anywhere` tie nothing', async (t) => {
  const cases: Readonly<Record<string, readonly [DatabaseOptions, ...Parameters<typeof startDatabase>[1][]]>> = {
    empty: [{}, 'copy', 'empty'],
    same: [{}, 'small', 'small'],
    'served by the node': [{}, 'network'],
    'the same folder': [{}, 'original'],
    'on a share': [{}, 'empty', 'network'],
    logs: [{ container: { ...WIKI, Mounts: [LOG] } }],
    label: [{ labels: { 'io.swarmctl.binds': 'anywhere' } }],
  }
  for (const [name, [options, elsewhere, atHome]] of Object.entries(cases)) {
    for (const leave of ['drain', 'death']) {
      const c = await startDatabase(database(options), elsewhere, atHome)
      await (leave === 'drain' ? c.setAvailability('n1', 'drain') : c.takeDown('n1'))
      t.same([blockers(c), await places(c), bindDataProblems(c.store)], ['', 'n2', []], `${name}, ${leave}`)
    }
  }
})

t.test('a large folder on a cloned disk is not the same folder', async (t) => {
  for (const [device, place] of [
    ['boot1-2049', 'n2'],
    ['boot2-2049', ''],
  ] as const) {
    const c = await startDatabase(database(), 'original')
    for (const id of ['n1', 'n2', 'n3']) {
      const FolderDevices = { '/srv/pg': id === 'n1' ? 'boot1-2049' : device }
      await c.changeNode(id, ({ description }) => ({ description: { ...description, FolderDevices } }))
    }
    await c.setAvailability('n1', 'drain')
    t.equal(await places(c), place, device)
  }
})

t.test('`stay` and `backup.binds=true` tie even logs, and no constraint releases them', async (t) => {
  for (const labels of [{ 'io.swarmctl.binds': 'stay' }, { 'io.swarmctl.backup.binds': 'true' }]) {
    const c = await startDatabase(database({ labels, container: { ...WIKI, Mounts: [LOG] } }), 'empty', 'empty')
    await constrain(c, 'node.id==n3')
    t.not(await places(c), 'n3')
    t.match(waitText(c), '`swarmctl volume move n1//srv/pg NODE`')
  }
})

t.test('a program that writes only when it stops keeps that data in a drain', async (t) => {
  const c = await startDatabase(database({ container: WIKI }), 'empty', 'empty')
  await places(c)
  await c.setAvailability('n1', 'drain')
  await c.until(() => c.tasks('db').some(({ status }) => status.state === 'shutdown'), 'the task stops')
  await c.clock.advance(1_000)
  await finds(c, 'n1', 'small')
  t.equal(await places(c), '')
})

t.test('an emptied folder lets its replica start afresh, but on no old copy', async (t) => {
  const c = await startDatabase(database(), 'copy')
  await c.setAvailability('n1', 'drain')
  await places(c)
  await finds(c, 'n1', 'empty')
  t.equal(await places(c), '')
  await finds(c, 'n3', 'empty')
  t.equal(await places(c), 'n3')
})

t.test('an empty folder may lack only its disk, if 0.9.0 was the last to run a task on it', async (t) => {
  for (const old of ['worker', 'record']) {
    const c = await startDatabase()
    await c.setAvailability('n1', 'drain')
    await places(c)
    if (old === 'worker') await c.changeNode('n1', () => ({ olderLevel: OLDEST_LEVEL }))
    else await c.write([updated(record(c, 'n1', '/srv/pg'), { hasDatabase: true })])
    await finds(c, 'n1', 'empty')
    t.equal(await places(c), '', old)
  }
})

t.test('a drain leaves the volumes of a replica beside its folder', async (t) => {
  const c = await startDatabase(database({ container: { ...WIKI, Mounts: [FOLDER, DATA] } }))
  await report(c, 'n1', {})
  await c.setAvailability('n1', 'drain')
  await keep(c)
  t.equal(record(c).move, undefined)
  t.match(blockers(c), 'volume move n1//srv/pg NODE')
})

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

t.test(
  'after each node has rebooted, all replicas run and no problem is left to hold up `cluster reboot`',
  async (t) => {
    for (const options of [{ container: WIKI }, { container: WIKI, replicas: 2 }, { replicas: 2 }]) {
      const c = await startDatabase(database(options), 'copy')
      await finds(c, 'n3', 'empty')
      for (const id of ['n1', 'n2', 'n3']) {
        await c.takeDown(id)
        await c.clock.advance(600_000)
        await c.bringBack(id)
        await places(c)
        t.same([c.running('db').length, problems(c)], [options.replicas ?? 1, []], id)
      }
    }
  },
)

t.test('a global service holds no node', async (t) => {
  const c = await startDatabase({ ...database({ container: WIKI }), Mode: { Global: {} } })
  await c.setAvailability('n1', 'drain')
  await places(c)
  t.same([blockers(c), c.running('db').length], ['', 2])
})

t.test('nodes watch a folder whose path is a template, and a worker knows it without a manager', async (t) => {
  const container = { ...WIKI, Mounts: [{ ...FOLDER, Source: '/srv/pg{{.Task.Slot}}' }] }
  const c = await startDatabase(database({ container }))
  const watched = new WatchedSources(c.store)
  watched.lead()
  t.same(watched.lists.comparedSources, ['/srv/pg1'])
  t.same(ownData(c.tasks('db'), []), [{ name: '/srv/pg1', serviceName: 'db' }])
})

t.test('below level 18, only a database waits; another program leaves a dead node after five minutes', async (t) => {
  for (const [container, place] of [[WIKI, 'n2'] as const, [{}, ''] as const]) {
    for (const leave of ['drain', 'death']) {
      const c = await startDatabase(database({ container }))
      await pin(c)
      t.match(waitingFolders(c.store), [{ service: { id: 'db' }, record: { nodeId: 'n1' } }])
      await (leave === 'drain' ? c.setAvailability('n1', 'drain') : c.takeDown('n1'))
      t.same([blockers(c) === '', await places(c)], [place !== '', leave === 'drain' ? place : ''])
      await c.clock.advance(300_000)
      t.equal(await places(c), place)
    }
  }
})

t.test('a replica that runs at the upgrade is tied without a restart', async (t) => {
  const c = await startDatabase(database({ container: WIKI }))
  const before = c.running('db')
  await c.stop()
  const old = record(c, 'n1', '/srv/pg')
  const slots = old.slots.map(({ constraints: _new, ...claim }) => claim)
  await c.write([updated(old, { hadContents: undefined, slots })])
  c.elect()
  await places(c)
  t.same(c.running('db'), before)
  const folder = record(c, 'n1', '/srv/pg')
  t.strictSame([folder.hadContents, folder.slots.map(({ constraints }) => constraints)], [true, [[]]])
})

t.test('one line says that a service has no failover, unless every node has the same files', async (t) => {
  const spec = { ...database({ container: WIKI }), Name: 'db' }
  const c = await startDatabase(spec)
  t.match(failoverLine(c.store, spec), /^db has no failover once it has data in \/srv\/pg .*binds=anywhere$/)
  t.match(failoverLine(c.store, { ...spec, Labels: { 'io.swarmctl.binds': 'stay' } }), /^db has no failover: /)
  t.equal(failoverLine(c.store, { ...spec, Labels: { 'io.swarmctl.binds': 'anywhere' } }), undefined)
  t.equal(failoverLine(c.store, { ...spec, Mode: { Global: {} } }), undefined)
  t.equal(failoverLine((await startDatabase(spec, 'small', 'small')).store, spec), undefined)
})
