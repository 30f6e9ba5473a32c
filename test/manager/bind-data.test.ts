// Where tasks with bind mounts go, and what `status` says when their data stays behind.

import t from 'tap'
import { OLDEST_LEVEL } from '../../src/api/feature-levels.ts'
import { EMPTY_FOLDER } from '../../src/api/mounts/bind-sources.ts'
import type { ProblemJson } from '../../src/api/observe/problems.ts'
import type { BindSourceState, MountSpec, ServiceSpec } from '../../src/api/spec.ts'
import { atOnce } from '../../src/lib/async/slices.ts'
import { createOneOff, oneOffJson } from '../../src/manager/control/services/one-offs.ts'
import { volumeRenderer } from '../../src/manager/control/volumes/volumes.ts'
import { waitingFolders } from '../../src/manager/placement/waiting-folders.ts'
import { findProblems } from '../../src/manager/problems/find-problems.ts'
import { movableTasks } from '../../src/manager/rebalance/rebalance-rules.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { updated } from '../../src/manager/volumes/claims/binding.ts'
import { tasksMounting } from '../../src/manager/volumes/records/volume-users.ts'
import { SmallCluster } from './support/small-cluster.ts'
import { keep, places, random, record, spec, waitText } from './support/volume-cluster.ts'

const BIND: MountSpec = { Type: 'bind', Source: '/srv/db', Target: '/data' }
const READ: MountSpec = { ...BIND, ReadOnly: true }
const LOCAL = ['local', 'local', 'local'] as const

function report(c: SmallCluster, nodeId: string, state: BindSourceState | 'nothing', path = '/srv/db'): Promise<void> {
  const states = state === 'nothing' ? {} : { [path]: state }
  return c.changeNode(nodeId, ({ description }) => ({
    description: { ...description, BindSources: { ...description.BindSources, ...states } },
  }))
}

/** @param states what n1, n2 and n3 report; `old`: a stored description without such a report */
async function start(
  given: ServiceSpec,
  states: readonly (BindSourceState | 'nothing' | 'old')[],
): Promise<SmallCluster> {
  const c = await SmallCluster.start()
  const path = given.TaskTemplate?.ContainerSpec?.Mounts?.[0]?.Source
  for (const [at, state] of states.entries()) if (state !== 'old') await report(c, `n${at + 1}`, state, path)
  await c.create('db', given)
  return c
}

function leftBehind(c: SmallCluster): readonly ProblemJson[] {
  const facts = { nowMs: c.clock.wallMs(), hasLeader: true, reachability: () => 'reachable' as const }
  return atOnce(findProblems(c.store, facts)).filter(({ Kind }) => Kind === 'volume')
}

function constrain(c: SmallCluster, Constraints: readonly string[], Image = 'ok'): Promise<void> {
  return c.update('db', (old) => ({
    ...old,
    TaskTemplate: { ContainerSpec: { ...old.TaskTemplate?.ContainerSpec, Image }, Placement: { Constraints } },
  }))
}

t.test('a task waits for a node with its source, and takes one on which it appears', async (t) => {
  const c = await start(spec([{ ...BIND, ReadOnly: true }], 2), ['missing', 'missing', 'missing'])
  t.equal(await places(c), '')
  t.equal(waitText(c), 'no suitable node (bind source path does not exist on 3 nodes: /srv/db)')
  await report(c, 'n3', 'local')
  t.equal(await places(c), 'n3 n3')
})

t.test('a node without a report on folders, and an engine that creates the source, get the task', async (t) => {
  t.equal(await places(await start(spec([BIND]), ['missing', 'old', 'missing'])), 'n2')
  const created = { ...BIND, BindOptions: { CreateMountpoint: true } }
  t.equal(await places(await start(spec([created]), ['missing', 'missing', 'missing'])), 'n1')
})

t.test('the first tasks wait for the reports of all nodes, but not for a silent node', async (t) => {
  const c = await start(spec([BIND], 2), ['nothing', 'nothing', 'nothing'])
  for (const [id, state] of [
    ['n2', 'local'],
    ['n1', 'missing'],
    ['n3', 'local'],
  ] as const) {
    await c.clock.advance(200)
    await report(c, id, state)
  }
  t.equal(await places(c), 'n2 n3')
  t.equal(await places(await start(spec([BIND]), ['missing', 'nothing', 'missing'])), 'n2')
})

t.test('a writer stays through updates, restarts, elections, a scale to 0 and a reboot', async (t) => {
  const c = await start(spec([BIND]), ['missing', 'missing', 'local'])
  t.equal(await places(c), 'n3')
  for (const id of ['n1', 'n2']) await report(c, id, 'local')
  await c.force('db')
  t.equal(await places(c), 'n3', 'update')
  await c.kill(c.running('db')[0]!)
  c.elect()
  t.equal(await places(c), 'n3', 'restart')
  await c.scale('db', 0)
  await places(c)
  await c.scale('db', 1)
  t.equal(await places(c), 'n3', 'scale')
  t.same(movableTasks(c.store, c.service('db')), [], 'rebalancing')
  await c.takeDown('n3')
  t.equal(await places(c), '')
  t.match(waitText(c), 'waiting for node n3, which has the directory /srv/db')
  await c.bringBack('n3')
  await report(c, 'n3', 'missing')
  t.equal(await places(c), 'n3', 'reboot')
  await c.kill(c.running('db')[0]!)
  t.equal(await places(c), '', 'a disk that is not mounted yet is no reason to leave')
  t.same(leftBehind(c), [])
})

t.test("the claim on a folder names the image of the slot's last task", async (t) => {
  const c = await start(spec([BIND]), LOCAL)
  await places(c)
  await constrain(c, [], 'ok:2')
  t.equal(await places(c), 'n1')
  t.match(record(c, 'n1', '/srv/db').slots, [{ image: 'ok:2' }])
})

t.test('only data on a disk of the node ties a task', async (t) => {
  const cases: readonly (readonly [string, ServiceSpec, BindSourceState])[] = [
    ['read-only', spec([{ ...BIND, ReadOnly: true }]), 'local'],
    ['socket', spec([BIND]), 'special'],
    ['NFS', spec([BIND]), 'network'],
    ['time zone', spec([{ ...BIND, Source: '/etc/localtime' }]), 'local'],
    ['label', spec([BIND], 1, { 'io.swarmctl.binds': 'anywhere' }), 'local'],
  ]
  for (const [name, given, state] of cases) {
    const c = await start(given, [state, state, state])
    t.equal(await places(c), 'n1')
    await c.takeDown('n1')
    t.same([await places(c), leftBehind(c)], ['n2', []], name)
  }
})

t.test('a writer that a constraint has sent away says where its data is, and can go back', async (t) => {
  const c = await start(spec([BIND]), LOCAL)
  t.equal(await places(c), 'n1')
  await constrain(c, ['node.id==n2'])
  t.equal(await places(c), 'n2')
  await constrain(c, [])
  await c.setAvailability('n1', 'drain')
  await keep(c)
  t.match(leftBehind(c), [
    {
      Summary: 'db has left its data in /srv/db on node n1',
      Advice: /^To go back, make n1 active and run .*`swarmctl volume rm n1\/\/srv\/db` then dismisses/,
      Command: /^swarmctl service update --constraint-add '?node.id==n1'? db$/,
    },
  ])
  await c.setAvailability('n1', 'active')
  await c.force('db')
  t.equal(await places(c), 'n2', 'it does not change its data again by itself')
  await constrain(c, ['node.id==n1'])
  t.equal(await places(c), 'n1')
  t.same(
    leftBehind(c).map(({ Summary }) => Summary),
    ['db has left its data in /srv/db on node n2'],
  )
  t.match(leftBehind(c)[0]?.Command, /--constraint-rm '?node.id==n1'? --constraint-add '?node.id==n2'? db$/)
})

t.test('the rollback of an update that has moved a writer returns to the data', async (t) => {
  const c = await start(spec([BIND]), ['missing', 'missing', 'local'])
  await places(c)
  for (const id of ['n1', 'n2']) await report(c, id, 'local')
  await contain(c, EMPTY_FOLDER, EMPTY_FOLDER, 'a')
  await constrain(c, ['node.id==n2'], 'crash')
  await c.untilUpdate('db', 'paused')
  await c.rollBack('db')
  t.equal(await places(c), 'n3')
  t.same(leftBehind(c), [])
})

t.test('a scale down keeps the replica with the oldest data', async (t) => {
  const c = await start(spec([BIND]), ['missing', 'missing', 'local'])
  await places(c)
  await report(c, 'n1', 'local')
  await c.scale('db', 3)
  await places(c)
  await c.scale('db', 1)
  await places(c)
  t.match(c.running('db'), [{ slot: 1, nodeId: 'n3' }])
})

/** @param digests what n1, n2 and n3 have at /srv/db; undefined: the node does not tell */
async function contain(c: SmallCluster, ...digests: readonly (string | undefined)[]): Promise<void> {
  for (const [at, digest] of digests.entries()) {
    const BindContents = digest === undefined ? {} : { '/srv/db': digest }
    await c.changeNode(`n${at + 1}`, ({ description }) => ({ description: { ...description, BindContents } }))
  }
}

t.test('a writer leaves a dead node at once only for one with the same contents', async (t) => {
  const cases: readonly (readonly [string, readonly (string | undefined)[], string])[] = [
    ['the same', ['a', 'b', 'a'], 'n3'],
    ['nothing written', [EMPTY_FOLDER, EMPTY_FOLDER, EMPTY_FOLDER], 'n2'],
    ['others', ['a', 'b', EMPTY_FOLDER], ''],
    ['large, or just changed', ['', '', ''], ''],
    ['not reported', [undefined, undefined, undefined], ''],
  ]
  for (const [name, digests, place] of cases) {
    const c = await start(spec([BIND]), LOCAL)
    await places(c)
    await contain(c, ...digests)
    await c.takeDown('n1')
    t.same([await places(c), leftBehind(c)], [place, []], name)
  }
  const c = await start(spec([BIND, { ...BIND, Source: '/srv/rows', Target: '/rows' }]), LOCAL)
  await places(c)
  await contain(c, 'a', 'a', 'a')
  await c.takeDown('n1')
  t.equal(await places(c), '', 'every source must be the same')
})

t.test('a node that returns with later writes is listed, but the writes of the new task are not', async (t) => {
  const c = await start(spec([BIND]), LOCAL)
  await places(c)
  await contain(c, 'a', 'a')
  await c.takeDown('n1')
  t.equal(await places(c), 'n2')
  await c.bringBack('n1')
  await contain(c, 'a', 'b')
  t.same(leftBehind(c), [])
  await contain(c, 'c', 'b')
  t.match(leftBehind(c), [{ Summary: 'db has left its data in /srv/db on node n1' }])
})

t.test(
  'a writer prefers its node to one with the same contents, and an empty folder ties it while it runs',
  async (t) => {
    for (const [digest, place] of [
      ['a', 'n1'],
      [EMPTY_FOLDER, 'n3'],
    ]) {
      const c = await startOnLast()
      await contain(c, digest, '', digest)
      await c.force('db')
      t.equal(await places(c), 'n3')
      await c.setAvailability('n3', 'pause')
      await c.force('db')
      t.equal(await places(c), place)
    }
  },
)

t.test('a job does not wait for a node whose contents another one has too', async (t) => {
  const c = await startOnLast()
  await contain(c, 'b', 'a', 'a')
  await c.setAvailability('n3', 'pause')
  t.equal(await placeOfJob(c, 'backup', spec([READ])), 'n2')
})

t.test('a writer goes to the data of a removed service', async (t) => {
  const c = await startOnLast()
  await c.write([{ kind: 'remove', objectKind: 'service', id: 'db' }])
  await c.clock.advance(60_000)
  await c.create('renamed', spec([BIND]))
  t.equal(await places(c, 'renamed'), 'n3')
})

/** Starts `db` on n3. All nodes then have the directory, its parent and a subdirectory. */
async function startOnLast(): Promise<SmallCluster> {
  const c = await start(spec([BIND]), ['missing', 'missing', 'local'])
  await places(c)
  for (const id of ['n1', 'n2', 'n3'])
    for (const path of ['/srv', '/srv/db', '/srv/db/sub']) await report(c, id, 'local', path)
  await c.create('busy', {
    ...spec([], 2),
    TaskTemplate: { ContainerSpec: { Image: 'ok' }, Placement: { Constraints: ['node.id==n3'] } },
  })
  await places(c)
  return c
}

/** Creates a one-off command of the service, and returns the id of its job. */
async function run(c: SmallCluster, service = 'db'): Promise<string> {
  const context = { view: c.store, proposer: c.log, clock: c.clock, random, objectId: random.id() }
  const id = await c.clock.wait(createOneOff(context, service, { Cmd: ['ls'] }), 10_000, 'a request')
  await c.clock.advance(10_000)
  return id
}

/** Creates a job, and returns its node or why it has none. */
async function placeOfJob(
  c: SmallCluster,
  name: string,
  given: ServiceSpec,
  Constraints: readonly string[] = [],
): Promise<string> {
  const TaskTemplate = { ...given.TaskTemplate, Placement: { Constraints } }
  const Mode = { ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 1 } }
  await c.create(name, { ...given, TaskTemplate, Mode })
  await c.clock.advance(10_000)
  const { nodeId, status } = c.tasks(name)[0]!
  return nodeId || status.error
}

t.test('a one-off command waits for the node with the data, and names both', async (t) => {
  const c = await startOnLast()
  await c.scale('db', 0)
  await places(c)
  await c.setAvailability('n3', 'drain')
  t.match(oneOffJson(c.store, await run(c)).Reason, /node n3, which has the directory \/srv\/db.*drain/)
  await c.takeDown('n3')
  await c.clock.advance(400_000)
  t.match(oneOffJson(c.store, await run(c)).Reason, /node n3, which has the directory \/srv\/db.*comes back/)
  const running = await startOnLast()
  t.equal(running.tasks(await run(running))[0]?.nodeId, 'n3')
  await running.takeDown('n3')
  t.match(
    oneOffJson(running.store, await run(running)).Reason,
    /node n3, which has the directory \/srv\/db.*comes back/,
  )
})

t.test('the first replica finds what a one-off command has written', async (t) => {
  const c = await start(spec([BIND], 0), ['missing', 'missing', 'local'])
  await run(c)
  await places(c)
  for (const id of ['n1', 'n2']) await report(c, id, 'local')
  await c.scale('db', 1)
  t.equal(await places(c), 'n3')
})

t.test('a writer stays when its source becomes a subdirectory or the parent', async (t) => {
  for (const Source of ['/srv/db/sub', '/srv', '/srv//db/.']) {
    const c = await startOnLast()
    await c.update('db', (old) => ({ ...old, ...spec([{ ...BIND, Source }]) }))
    t.equal(await places(c), 'n3', Source)
  }
})

t.test("a job runs on the data of another service's bind mount, or says why it waits", async (t) => {
  const c = await startOnLast()
  const parent = spec([{ ...READ, Source: '/srv' }])
  t.equal(await placeOfJob(c, 'same', spec([READ])), 'n3')
  t.equal(await placeOfJob(c, 'parent', parent), 'n3')
  t.equal(await placeOfJob(c, 'rest', parent, ['node.id==n1']), 'n1')
  t.equal(await placeOfJob(c, 'pinned', spec([BIND]), ['node.id==n1']), 'n1')
  t.same(
    ['same', 'pinned'].map((name) => c.tasks(name)[0]?.volumeNotice),
    [undefined, 'runs without the data that another service has in /srv/db on node n3'],
  )
  t.match(oneOffJson(c.store, await run(c, 'pinned')), { State: 'created', Reason: /^runs without the data/ })
  t.equal(await placeOfJob(c, 'free', spec([READ], 1, { 'io.swarmctl.binds': 'anywhere' }), ['node.id==n1']), 'n1')
  await c.scale('db', 0)
  await c.takeDown('n3')
  await c.clock.advance(400_000)
  t.match(await placeOfJob(c, 'late', spec([READ])), 'has written to /srv/db on node n3, which is down')
  await report(c, 'n2', 'network')
  t.equal(await placeOfJob(c, 'mounted', spec([READ])), 'n2')
})

t.test("a job does not run on an empty folder after the removal of the writer's node", async (t) => {
  const c = await startOnLast()
  await c.write([updated(record(c, 'n3', '/srv/db'), { hadContents: true })])
  await c.takeDown('n3')
  await c.write([{ kind: 'remove', objectKind: 'node', id: 'n3' }])
  for (const id of ['n1', 'n2'])
    await c.changeNode(id, ({ description }) => ({
      description: { ...description, BindContents: { '/srv/db': EMPTY_FOLDER } },
    }))
  t.match(await placeOfJob(c, 'dump', spec([READ])), '/srv/db on a node that was removed')
})

t.test('a job that binds a parent waits while the disk of the folder is missing', async (t) => {
  const c = await startOnLast()
  await c.changeNode('n3', ({ description }) => ({ description: { ...description, MissingDisks: ['/srv/db'] } }))
  t.match(await placeOfJob(c, 'parent', spec([{ ...READ, Source: '/srv' }])), 'on node n3, whose disk is missing')
})

t.test('a reader and a second writer join the writer if they can', async (t) => {
  const c = await startOnLast()
  await c.create('reader', spec([READ], 2))
  await c.create('second', spec([BIND]))
  t.same([await places(c, 'reader'), await places(c, 'second')], ['n3 n3', 'n3'])
  t.same(movableTasks(c.store, c.service('reader')), [], 'rebalancing')
  await c.setAvailability('n3', 'pause')
  await c.force('reader')
  t.equal((await places(c, 'reader')).split(' ').length, 2, 'a reader does not wait for a mirror')
})

t.test("a reader waits for the writer's node rather than start on an empty folder", async (t) => {
  const c = await startOnLast()
  await contain(c, EMPTY_FOLDER, EMPTY_FOLDER, 'a')
  await c.create('reader', spec([READ]))
  t.equal(await places(c, 'reader'), 'n3')
  await c.takeDown('n3')
  await c.clock.advance(400_000)
  t.equal(await places(c, 'reader'), '')
  t.match(waitText(c, 'reader'), /has written to \/srv\/db on node n3, which is down: .*binds=anywhere/)
  await c.create('free', spec([READ], 1, { 'io.swarmctl.binds': 'anywhere' }))
  t.not(await places(c, 'free'), '')
  await contain(c, EMPTY_FOLDER, 'a mirror', 'a')
  t.equal(await places(c, 'reader'), 'n2')
})

t.test('before the upgrade is finished, the readers that will wait are listed', async (t) => {
  const c = await startOnLast()
  await c.write([updateTo({ ...c.store.cluster()!, featureLevel: OLDEST_LEVEL })])
  await contain(c, EMPTY_FOLDER, EMPTY_FOLDER, 'a')
  await c.create('reader', spec([READ], 2))
  await c.create('free', spec([READ], 1, { 'io.swarmctl.binds': 'anywhere' }))
  const listed = async (): Promise<readonly string[]> => {
    await places(c)
    return waitingFolders(c.store).map(({ service, record }) => `${service.spec.Name} ${record.nodeId}`)
  }
  t.same(await listed(), ['db n3', 'reader n3'])
  await contain(c, EMPTY_FOLDER, 'older', 'a')
  t.same(await listed(), ['db n3'])
})

t.test('a reader needs no emptied folder and no logs, and may restart where it has run', async (t) => {
  const emptied = await startOnLast()
  await contain(emptied, EMPTY_FOLDER, EMPTY_FOLDER, 'a')
  await places(emptied)
  await contain(emptied, EMPTY_FOLDER, EMPTY_FOLDER, EMPTY_FOLDER)
  const logs = await start(spec([{ ...BIND, Target: '/var/log/db' }]), ['missing', 'missing', 'local'])
  await places(logs)
  for (const id of ['n1', 'n2']) await report(logs, id, 'local')
  await contain(logs, EMPTY_FOLDER, EMPTY_FOLDER, 'a')
  for (const c of [emptied, logs]) {
    await c.setAvailability('n3', 'pause')
    await c.create('reader', spec([READ]))
    t.equal(await places(c, 'reader'), 'n1')
  }
  await contain(emptied, EMPTY_FOLDER, EMPTY_FOLDER, 'b')
  await emptied.force('reader')
  t.same([await places(emptied, 'reader'), emptied.tasks('reader').length], ['n1', 2])
})

t.test("a project's replicas share their folder, unless each node has files of its own", async (t) => {
  const OF_UP = { 'io.swarmctl.first-start': '10m', 'io.swarmctl.image-volumes': 'keep' }
  const EMPTY = [EMPTY_FOLDER, EMPTY_FOLDER, EMPTY_FOLDER]
  const cases: Readonly<Record<string, readonly [ServiceSpec, readonly string[], string]>> = {
    empty: [spec([BIND], 3, OF_UP), EMPTY, 'n1 n1 n1'],
    'files on one node': [spec([BIND], 3, OF_UP), [EMPTY_FOLDER, 'a', EMPTY_FOLDER], 'n2 n2 n2'],
    'files on each': [spec([BIND], 3, OF_UP), ['a', 'a', ''], 'n1 n2 n3'],
    logs: [spec([{ ...BIND, Target: '/var/log/db' }], 3, OF_UP), EMPTY, 'n1 n2 n3'],
    anywhere: [spec([BIND], 3, { ...OF_UP, 'io.swarmctl.binds': 'anywhere' }), EMPTY, 'n1 n2 n3'],
    'a stack': [spec([BIND], 3), EMPTY, 'n1 n2 n3'],
  }
  for (const [name, [given, digests, expected]] of Object.entries(cases)) {
    const c = await SmallCluster.start()
    for (const id of ['n1', 'n2', 'n3']) await report(c, id, 'local')
    await contain(c, ...digests)
    await c.create('db', given)
    t.equal(await places(c), expected, name)
  }
})

t.test('services that are created together share a node, unless the directory is on the network', async (t) => {
  for (const [state, nodes] of [
    ['local', 1],
    ['network', 2],
  ] as const) {
    const c = await start(spec([READ]), [state, state, state])
    await c.create('writer', spec([BIND]))
    t.equal(new Set([await places(c), await places(c, 'writer')]).size, nodes, state)
  }
})

t.test("a reader's replicas stay together until the writer has a node, unless they find files", async (t) => {
  const cases = [
    ['local', EMPTY_FOLDER, 'n1 n1'],
    ['local', 'a mirror', 'n1 n2'],
    ['network', EMPTY_FOLDER, 'n1 n2'],
  ] as const
  for (const [state, digest, expected] of cases) {
    const c = await start(spec([BIND], 0), [state, state, state])
    await contain(c, digest, digest, digest)
    await c.create('reader', spec([READ], 2))
    t.equal(await places(c, 'reader'), expected, `${state}, ${digest}`)
    await c.scale('db', 1)
    if (state === 'local') t.equal(await places(c), 'n1')
  }
})

t.test('a directory is in use however its mount names it', async (t) => {
  const DriverConfig = { Options: { type: 'none', o: 'bind', device: '/srv/db' } }
  const volume: MountSpec = { Type: 'volume', Source: 'data', Target: '/data', VolumeOptions: { DriverConfig } }
  for (const mount of [{ ...BIND, Source: '/srv/db/' }, volume]) {
    const c = await start(spec([mount]), [])
    await report(c, 'n1', 'local')
    t.equal(await places(c), 'n1')
    t.equal(volumeRenderer(c.store, () => undefined, 0)(record(c, 'n1', '/srv/db')).State, 'in use')
    t.equal(tasksMounting(c.store, 'n1', ['/srv/db']).length, 1)
  }
})
