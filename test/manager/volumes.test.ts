// Where tasks with volumes go, and how records follow what nodes report.

import t from 'tap'
import type { NodeCommand } from '../../src/api/messages/node-command.ts'
import type { Tunnel } from '../../src/api/messages/tunnel.ts'
import type { Cluster } from '../../src/api/objects.ts'
import type { Labels, MountSpec, ServiceSpec } from '../../src/api/spec.ts'
import type { Inventory } from '../../src/api/volumes/commands.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { sleep } from '../../src/lib/time/clock.ts'
import { Links } from '../../src/manager/links/links.ts'
import { NodeCommands } from '../../src/manager/links/node-commands.ts'
import { KeyedLoop } from '../../src/manager/loop/keyed-loop.ts'
import { TurnBudget } from '../../src/manager/loop/turn-budget.ts'
import { newHistory } from '../../src/manager/membership/new-history.ts'
import { nodeInfoOf } from '../../src/manager/placement/cluster-map.ts'
import { newVolume, removed, updated } from '../../src/manager/volumes/claims/binding.ts'
import { Transfer } from '../../src/manager/volumes/moves/transfer.ts'
import type { VolumeStep } from '../../src/manager/volumes/next-step.ts'
import { filtersWithVolumes } from '../../src/manager/volumes/placement/volume-filter.ts'
import { parseInventory } from '../../src/manager/volumes/survey/inventory.ts'
import { surveyNode, unboundTasks } from '../../src/manager/volumes/survey/survey.ts'
import { Surveyor } from '../../src/manager/volumes/survey/surveyor.ts'
import { VolumeKeeper } from '../../src/manager/volumes/volume-keeper.ts'
import { LeaderLoops } from './support/leader-loops.ts'
import type { SmallCluster } from './support/small-cluster.ts'
import {
  COPIED,
  DATA,
  inventory,
  keep,
  labelled,
  places,
  random,
  record,
  report,
  reportWithCopies,
  spec,
  start,
  step,
  waitText,
} from './support/volume-cluster.ts'

const BIND: MountSpec = { Type: 'bind', Source: '/srv/db', Target: '/data' }

t.test('a database waits for its node, says so, and runs there again', async (t) => {
  const c = await start(spec([DATA]))
  await c.takeDown('n1')
  await c.clock.advance(150_000)
  t.equal(
    waitText(c),
    'waiting for node n1, which has the volume data (last used 2 minutes ago); if node n1 comes back, nothing else is needed: start it to keep all data; `swarmctl volume rm --force n1/data` starts without the data',
  )
  c.elect()
  await c.bringBack('n1')
  t.equal(await places(c), 'n1')
})

t.test('the wait ends when the volume is given up, or the service may run anywhere', async (t) => {
  const c = await start(spec([DATA]))
  await c.takeDown('n1')
  t.equal(await places(c), '')
  await c.write([removed(record(c))])
  t.equal(await places(c), 'n2')
  await c.takeDown('n2')
  t.equal(await places(c), '')
  await c.update('db', (old) => ({ ...old, Labels: { 'io.swarmctl.volumes': 'anywhere' } }))
  t.equal(await places(c), 'n3')
})

t.test('labels and the kind of mount decide whether a slot stays', async (t) => {
  const driver = (Name: string, Options: Labels): MountSpec => ({
    ...DATA,
    VolumeOptions: { DriverConfig: { Name, Options } },
  })
  const anywhere = { spec: { Labels: { 'io.swarmctl.volumes': 'anywhere' } } }
  const cases: readonly (readonly [string, boolean, ServiceSpec, Partial<Cluster>?])[] = [
    ['nfs', false, spec([driver('local', { type: 'NFS4', device: ':/x' })])],
    ['tmpfs', false, spec([driver('local', { type: 'tmpfs' })])],
    ['a device', true, spec([driver('local', { type: 'ext4', device: '/dev/sdb' })])],
    ['an anonymous volume', false, spec([{ Type: 'volume', Target: '/data' }])],
    ['a read-only mount', false, spec([{ ...DATA, ReadOnly: true }])],
    ['a name for each node', false, spec([{ ...DATA, Source: 'd-{{.Node.Hostname}}' }])],
    ['a bind mount', true, spec([BIND])],
    ['a bind mount for logs', false, spec([{ ...BIND, Target: '/var/log' }])],
    ['a bind mount that stays', true, spec([BIND], 1, { 'io.swarmctl.binds': 'stay' })],
    ['a cluster with the setting anywhere', false, spec([DATA]), anywhere],
    ['that cluster and a service that stays', true, spec([DATA], 1, { 'io.swarmctl.volumes': 'stay' }), anywhere],
    ['a volume with copies', true, spec([COPIED])],
  ]
  for (const [name, isKept, given, cluster] of cases) {
    const c = await start(given, cluster)
    await c.takeDown('n1')
    t.equal(await places(c), isKept ? '' : 'n2', name)
  }
})

/** A cluster as 0.1.0 has stored it: its task runs, and no record of the volume exists. */
async function withoutRecord(): Promise<SmallCluster> {
  const c = await start(spec([DATA]))
  await c.write([{ kind: 'remove', objectKind: 'volume', id: record(c).id }])
  return c
}

t.test('a running task whose volume has no record is due to get one', async (t) => {
  const c = await withoutRecord()
  t.same(unboundTasks(c.store, 'n1'), c.running('db'))
})

t.test('after a restore, a running task gets no claim before its node has reported', async (t) => {
  const c = await withoutRecord()
  for (const transaction of newHistory(c.store, 'h')) await c.write(transaction)
  t.equal(unboundTasks(c.store, 'n1').length, 0)
  await c.changeNode('n1', () => ({ surveyedIn: 'h' }))
  t.equal(unboundTasks(c.store, 'n1').length, 1)
})

t.test('replicas with one volume name share the nodes that have it, and new slots go anywhere', async (t) => {
  const c = await start(spec([DATA], 2))
  await c.force('db')
  t.equal(await places(c), 'n1 n2')
  await c.takeDown('n1')
  t.equal(await places(c), 'n2 n2')
  await c.scale('db', 6)
  t.same((await places(c)).split(' ').sort(), ['n2', 'n2', 'n2', 'n3', 'n3', 'n3'])
})

t.test('a replica of a database does not start on the data of another one', async (t) => {
  const c = await start(spec([DATA], 2, { 'io.swarmctl.database': '/data' }))
  await c.takeDown('n1')
  t.equal(await places(c), 'n2')
  t.match(waitText(c), 'waiting for node n1, which has the volume data ')
})

t.test('a borrower stops at once for the move of a volume whose own replica is down', async (t) => {
  const c = await start(spec([DATA], 2))
  await report(c, 'n2', {})
  await c.takeDown('n1')
  t.equal(await places(c), 'n2 n2')
  await c.update('db', (old) => ({ ...old, TaskTemplate: { ...old.TaskTemplate, Placement: { MaxReplicas: 1 } } }))
  await c.kill(c.running('db').find(({ slot }) => slot === 2)!)
  t.equal(await places(c), 'n2')
  await c.write([updated(record(c, 'n2'), { move: { id: 'm', toNodeId: 'n3', cause: 'user', phase: 'stopping' } })])
  await keep(c)
  t.equal(await places(c), '')
  t.match(step(c, record(c, 'n2')), { kind: 'move' })
})

t.test('replicas with a volume each keep their own', async (t) => {
  const c = await start(spec([{ ...DATA, Source: 'data-{{.Task.Slot}}' }], 3))
  await c.takeDown('n2')
  t.equal(await places(c), 'n1 n3')
  t.match(waitText(c), 'waiting for node n2, which has the volume data-2 ')
})

t.test('a stale volume of the same name does not attract the task', async (t) => {
  const c = await start(spec([DATA], 2))
  await c.scale('db', 1)
  await report(c, 'n3', { stamp: 'other' })
  await c.clock.advance(10_000)
  await c.takeDown('n1')
  t.equal(await places(c), '')
})

t.test('the pruned volume of a replica that was scaled away is forgotten', async (t) => {
  const c = await start(spec([DATA], 2))
  await report(c, 'n2', {})
  await c.scale('db', 1)
  t.equal(await places(c), 'n1')
  await report(c, 'n2')
  t.same(c.store.volumesOfNode('n2'), [])
})

t.test('a service that is removed and created again finds its data, and so does a reader', async (t) => {
  const c = await start(spec([DATA]))
  await c.create('reader', spec([{ ...DATA, ReadOnly: true }]))
  await c.write([{ kind: 'remove', objectKind: 'service', id: 'db' }])
  t.equal(await places(c, 'reader'), 'n1')
  await c.create('again', { ...spec([DATA]), Name: 'db' })
  t.equal(await places(c, 'again'), 'n1')
})

t.test('a drained task runs on while its volume can follow, and stops if it cannot', async (t) => {
  const c = await start(spec([DATA]))
  await c.setAvailability('n1', 'drain')
  t.equal(await places(c), 'n1')
  t.match(step(c), { transaction: [{ object: { move: { cause: 'drain', toNodeId: 'n2' } } }] })
  await c.changeNode('n1', ({ description }) => ({
    description: { ...description, VolumeProblem: 'rsync is not installed' },
  }))
  t.equal(await places(c), '')
  t.match(step(c), { transaction: [{ object: { problem: { message: /n1 cannot send it: rsync is not installed/ } } }] })
})

t.test('records follow what the node reports', async (t) => {
  const c = await start(spec([COPIED]))
  t.equal(step(c).kind, 'rest', 'no copy before the volume exists')
  await report(c, 'n1', {})
  t.match(record(c), { presence: 'present', stamp: 's1', sizeBytes: 9 })
  t.same(step(c), { kind: 'copy', nodeId: 'n2' })
  t.same(
    surveyNode(c.store, 'n1', inventory(), { index: 1 }, { nowMs: 0, random }),
    { changes: [], isOutdated: true, copiesToKeep: [] },
    'an old list changes nothing',
  )
  await report(c, 'n1', { stamp: 'new', isEmpty: true })
  t.equal(record(c).presence, 'missing')
  t.equal(step(c).kind, 'write', 'a new, empty volume is never copied over the copies')
  await c.takeDown('n1')
  await report(c, 'n3', {})
  t.equal(await places(c), 'n3', 'the same data under another node takes over')
  t.throws(() => parseInventory({ volumes: 1 }), { code: 'MALFORMED' })
})

t.test('the download of a folder on a node of 0.9.0 is listed', async (t) => {
  const { copies } = parseInventory({ ...inventory(), copies: [{ id: 'restore1', generations: [] }] })
  t.strictSame(copies, [{ id: 'restore1', generations: [], details: [] }])
})

t.test('a size that a node reports is kept if it is a number, and is unknown otherwise', async (t) => {
  const { volumes } = parseInventory(inventory({ sizeBytes: 9 }, { sizeBytes: Number.NaN }))
  t.strictSame(
    volumes.map(({ sizeBytes }) => sizeBytes),
    [9, -1],
  )
})

t.test('a node that is refused for a volume gets the name of its writer, or of the node that has it', async (t) => {
  const c = await start(spec([labelled({ writers: '1' })]))
  const [task] = c.running('db')
  const detail = (slot: number, nodeId: string): string | undefined =>
    filtersWithVolumes(c.store, { ...task!, id: 'next', slot, nodeId: '' })
      .at(-1)
      ?.detail?.(nodeInfoOf(c.store.get('node', nodeId)!, c.store))
  t.equal(detail(2, 'n1'), 'the task db.1 writes to it')
  t.equal(detail(1, 'n2'), 'data is on node n1')
})

t.test('the restore of a folder goes on when a running task that binds a part of it is deleted', async (t) => {
  const c = await start(spec([BIND]))
  const folder = newVolume('folder', {
    spec: { Name: '/srv', Labels: {} },
    nodeId: 'n1',
    storage: 'fixed',
    restore: { id: 'r', snapshotId: 's', takenAt: '', requestedAt: '', toNodeId: 'n1', reached: 'downloaded' },
    move: { id: 'm', toNodeId: 'n1', cause: 'restore', phase: 'stopping' },
  })
  const [task] = c.running('db')
  await c.write([{ kind: 'create', object: folder }])
  const options = { ...c.context(random), commands: new NodeCommands(() => Promise.reject(new Error()), c.clock) }
  const keeper = new VolumeKeeper({ ...options, links: new Links(options), surveyor: new Surveyor(options) })
  const restores = [...keeper.start(c.store)].at(-1)!
  keeper.reconcile(c.store, restores, { nowMs: c.clock.wallMs(), random })
  const event = { index: 0, kind: 'remove', objectKind: 'task', id: task!.id, old: task, new: undefined } as const
  t.ok([...keeper.affected(event, c.store)].includes('folder'))
})

t.test('data that a move has left behind on a node gets no record there', async (t) => {
  const c = await start(spec([DATA]))
  await report(c, 'n1', {})
  await c.write([updated(record(c), { leftBehind: [{ nodeId: 'n3', stamp: 'old', keepAs: 'data.moved' }] })])
  for (const nodeId of ['n2', 'n3']) await report(c, nodeId, { stamp: 'old' })
  t.strictSame([record(c, 'n2')?.stamp, record(c, 'n3')], ['old', undefined])
})

t.test('a survey forgets no copy if the node cannot list them, and adds none during a deletion', async (t) => {
  const c = await start(spec([COPIED]))
  await report(c, 'n1', {})
  const changes = (over: Partial<Inventory>, isDropping = false): number => {
    const [asked, context] = [
      { index: c.store.index, isDropping },
      { nowMs: c.clock.wallMs(), random },
    ]
    return surveyNode(c.store, 'n2', { ...inventory(), ...over }, asked, context).changes.length
  }
  const copies = [{ id: record(c).id, generations: [1], details: [] }]
  t.same([changes({ copies }), changes({ copies }, true)], [1, 0])
  await reportWithCopies(c, 'n2', [], copies)
  t.same([changes({}), changes({ problem: 'the engine does not answer' })], [1, 0])
})

t.test('a volume that the node calls shared frees its slot', async (t) => {
  const c = await start(spec([DATA]))
  await report(c, 'n1', { storage: 'shared', stamp: '' })
  await c.takeDown('n1')
  t.equal(await places(c), 'n2')
})

t.test('the newest copy takes over after the wait, unless the user has made it by hand or says never', async (t) => {
  const lose = async (given: ServiceSpec, downMs: number): Promise<VolumeStep> => {
    const c = await start(given)
    const copies = ['n2', 'n3'].map((nodeId, generation) => ({
      nodeId,
      generation,
      takenAt: record(c).usedAt,
      pauseMs: 0,
    }))
    await c.write([updated(record(c), { copies })])
    await c.takeDown('n1')
    await c.clock.advance(downMs)
    return step(c)
  }
  t.equal((await lose(spec([COPIED]), 299_000)).kind, 'rest')
  t.match(await lose(spec([COPIED]), 300_000), {
    transaction: [{ object: { move: { cause: 'failover', toNodeId: 'n3' } } }],
  })
  t.equal((await lose(spec([DATA]), 900_000)).kind, 'rest')
  t.equal((await lose(spec([COPIED], 1, { 'io.swarmctl.volumes.wait': 'never' }), 900_000)).kind, 'rest')
})

t.test('a copy that meets a starting or stopping task begins again five times before it shows a failure', async (t) => {
  const attemptsUntilFailure = async (code: string): Promise<number> => {
    const c = await start(spec([COPIED]))
    await report(c, 'n1', {})
    let attempts = 0
    const commands = new NodeCommands(async (_nodeId, { kind }) => {
      if (kind !== 'link') attempts++
      throw new CodedError(code, 'refused')
    }, c.clock)
    const options = { ...c.context(random), commands }
    const keeper = new VolumeKeeper({ ...options, links: new Links(options), surveyor: new Surveyor(options) })
    const loop = new KeyedLoop({ ...options, controller: keeper, budget: new TurnBudget(c.clock) })
    const loops = LeaderLoops.start(t, () => [keeper, loop])
    await c.until(() => record(c).problem?.message.endsWith('has failed: refused') === true, 'the failure', 30_000)
    await c.clock.wait(loops.stop(), 10_000, 'the end of the loop')
    return attempts
  }
  t.equal(await attemptsUntilFailure('WRITERS_CHANGED'), 6)
  t.equal(await attemptsUntilFailure('HOOK_FAILED'), 1, 'other failures show at once')
})

/** A transfer from n1 to n2 between scripted nodes. Each pass takes `passMs`, and the writers pause for 70 ms. */
async function scriptedTransfer(passMs: number) {
  const c = await start(spec([COPIED]))
  const { signal } = new AbortController()
  const asked: string[] = []
  const firstNotes: Readonly<Record<string, string>> = { hold: 'held', receive: 'ready', send: 'changes' }
  const dial = async (_nodeId: string, { kind }: NodeCommand): Promise<Tunnel> => {
    asked.push(kind)
    if (kind === 'send') await sleep(c.clock, passMs, signal)
    const notes = [{ kind: firstNotes[kind] ?? 'alive' }, { kind: 'done', result: 70 }]
    return { nextNote: async () => notes.shift(), sendNote: () => {}, destroy: () => {} } as unknown as Tunnel
  }
  const links: Pick<Links, 'during'> = { during: (_nodeIds, linked, work) => work({ link: 'link' }, linked) }
  const transfer = new Transfer({
    group: [record(c)],
    toNodeId: 'n2',
    history: '',
    commands: new NodeCommands(dial, c.clock),
    links: links as Links,
    onProgress: () => {},
    clock: c.clock,
    signal,
  })
  return { transfer, clock: c.clock, passes: () => asked.filter((kind) => kind === 'send').length }
}

t.test('a long pass over a running volume is repeated, up to three passes', async (t) => {
  for (const [passMs, wanted] of [
    [4_000, 1],
    [6_000, 3],
  ] as const) {
    const { transfer, clock, passes } = await scriptedTransfer(passMs)
    await clock.wait(transfer.approach(), 60_000)
    t.equal(passes(), wanted, `${passMs} ms`)
  }
})

t.test('a copy records for how long its writers were paused', async (t) => {
  const { transfer, clock } = await scriptedTransfer(10)
  t.match(await clock.wait(transfer.finish(5, 1_000), 60_000), { nodeId: 'n2', generation: 5, pauseMs: 70 })
})
