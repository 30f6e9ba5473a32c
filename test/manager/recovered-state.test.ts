// The cluster that `backup recover` makes of a stored state, with the leader's loops.

import t from 'tap'
import { isOwnSnapshot } from '../../src/api/backups/recovery.ts'
import type { Snapshot } from '../../src/api/backups/snapshot-tags.ts'
import type { Repository } from '../../src/api/objects.ts'
import { ADMIN } from '../../src/api/rbac/rights.ts'
import type { MountSpec, ServiceSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import type { StateSnapshot } from '../../src/manager/backups/last-states.ts'
import { recoveredState } from '../../src/manager/backups/recovered-state.ts'
import { requireRepository } from '../../src/manager/backups/repository.ts'
import { unplacedServices } from '../../src/manager/backups/unplaced-services.ts'
import { imageSources } from '../../src/manager/dispatcher/image-sources.ts'
import { updatedService } from '../../src/manager/specs/service-changes.ts'
import { storingCopy } from '../../src/manager/store/stack-record.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { backupWay } from '../../src/manager/volumes/advice/ways-back.ts'
import { lineageOf } from '../../src/manager/volumes/records/volume-users.ts'
import { aCopy } from '../support/a-copy.ts'
import { aRepository } from '../support/objects.ts'
import { replicatedSpec, SmallCluster } from './support/small-cluster.ts'
import { DATA, labelled, places, random, record, report, spec, waitText } from './support/volume-cluster.ts'

const access = { address: '/srv/backups', id: 'repository', password: 'p', environment: {} }
const ORIGIN = { clusterId: 'cluster', writer: 'cluster', runId: 'run', number: 2, timeMs: 5_000 }
const STATE: StateSnapshot = { ...ORIGIN, kind: 'state', id: 'state', uses: [] }

function snapshot(id: string, number = 2): Snapshot {
  const identity = { name: 'data', line: 'line', stack: '', service: 'db', slot: 1, node: 'n1', labels: {} }
  return { ...ORIGIN, ...identity, kind: 'volume', id, number, sizeBytes: 9, isEmpty: false }
}

async function original(fields: Partial<Repository> = {}): Promise<SmallCluster> {
  const c = await SmallCluster.start({ nodes: 1, cluster: { id: 'cluster' } })
  await c.write([{ kind: 'create', object: aRepository({ access, ...fields }) }])
  return c
}

/** The recovered cluster has the one node `new`. */
async function recover(c: SmallCluster, listed: readonly Snapshot[] = [], isRehearsal = false): Promise<SmallCluster> {
  await c.clock.advance(10_000)
  const next = new SmallCluster(2)
  await next.clock.advance(c.clock.wallMs() - next.clock.wallMs())
  const options = { snapshot: STATE, listed: [STATE, ...listed], access, isRehearsal, wallMs: c.clock.wallMs(), random }
  await c.stop()
  await c.write([updateTo({ ...c.store.cluster()!, volumesStay: false })])
  next.log.restore(recoveredState(c.store, options))
  await next.addNode('new', { role: 'manager' })
  next.elect()
  await next.clock.advance(10_000)
  return next
}

async function withVolume(mount: MountSpec, snapshotId?: string): Promise<SmallCluster> {
  const c = await original()
  await c.create('db', spec([mount]))
  await c.untilRunning('db', 1)
  await report(c, 'n1', {})
  const figures = { sizeBytes: 9, addedBytes: 9, pauseMs: 0, index: c.store.index }
  const stored = snapshotId ? { runId: 'run', snapshotId, takenAt: formatTime(5_000), ...figures } : undefined
  await c.write([updateTo({ ...record(c), backup: { repositoryId: access.id, stored } })])
  return c
}

const noticesOf = (c: SmallCluster): string => requireRepository(c.store).recovery?.notices.join('\n') ?? ''

t.test(
  'a service waits for the snapshot that the state names, not for a newer one that any node could write',
  async (t) => {
    const c = await recover(await withVolume(DATA, 'named'), [snapshot('named'), snapshot('newer', 3)])
    t.same(
      c.store.list('node').map(({ id }) => id),
      ['new'],
    )
    t.match(record(c).restore, { snapshotId: 'named', isForLoss: true })
    t.equal(await places(c), '', 'also in a cluster that 0.1.0 has created')
    t.same(c.store.cluster()?.spec.Labels, { 'io.swarmctl.volumes': 'stay' })
    t.match(waitText(c), 'waiting for the volume data to be restored')
    t.match(noticesOf(c), 'Volume data has a newer snapshot')
  },
)

t.test(
  'a volume comes back as it was at the last snapshot of another volume of its task, which has failed since',
  async (t) => {
    const before = await withVolume(DATA, 'last')
    const backup = record(before).backup!
    const matching = { ...backup.stored!, snapshotId: 'matching' }
    await before.write([updateTo({ ...record(before), backup: { ...backup, matching } })])
    const c = await recover(before, [snapshot('matching', 1), snapshot('last')])
    t.equal(record(c).restore?.snapshotId, 'matching')
    t.match(noticesOf(c), 'swarmctl backup restore data --only --at last')
  },
)

t.test(
  'if the last snapshot is damaged or gone, the notice and the waiting task name the newest one left',
  async (t) => {
    const before = await withVolume(DATA, 'damaged')
    const line = lineageOf(record(before))?.line ?? record(before).id
    const own = (id: string, number: number, more = {}): Snapshot =>
      ({ ...snapshot(id, number), line, ...more }) as Snapshot
    const listed = [
      own('sunday', 0),
      own('monday', 1, { timeMs: 2_000 }),
      own('torn', 2, { mark: 'inconsistent' }),
      snapshot('other'),
    ]
    const advice = 'left is from 1970-01-01T00:00:02Z: `swarmctl backup restore data --at monday` takes it.'
    const c = await recover(before, listed)
    t.match(noticesOf(c), `its snapshot of 1970-01-01T00:00:05Z is damaged or gone. The newest one ${advice}`)
    t.has(backupWay(c.store, record(c)), {
      at: formatTime(2_000),
      command: 'swarmctl backup restore n1/data --at monday',
    })
    const alone = await recover(before)
    t.equal(backupWay(alone.store, record(alone)), undefined)
    await before.write([updateTo({ ...record(before), backup: { repositoryId: access.id, isLost: true } })])
    t.match(noticesOf(await recover(before, listed)), `its last snapshot is damaged or gone. The newest one ${advice}`)
  },
)

t.test('a notice says which of the two snapshots of a volume with a failing partner is damaged or gone', async (t) => {
  const before = await withVolume(DATA, 'last')
  const backup = record(before).backup!
  await before.write([
    updateTo({ ...record(before), backup: { ...backup, matching: { ...backup.stored!, snapshotId: 'matching' } } }),
  ])
  t.match(
    noticesOf(await recover(before, [snapshot('matching', 1)])),
    /is not its last one, because .* damaged or gone\.$/,
  )
  t.match(noticesOf(await recover(before, [snapshot('last')])), /may not fit another volume .* damaged or gone\.$/)
})

t.test('a notice names the last snapshot with data, if the volume comes back empty', async (t) => {
  const empty = (id: string, number: number): Snapshot => ({ ...snapshot(id, number), sizeBytes: 0 }) as Snapshot
  const earlier = [snapshot('older', 0), snapshot('full', 1)]
  t.match(noticesOf(await recover(await withVolume(DATA, 'e'), [...earlier, empty('e', 2)])), /is empty, .*--at full`/)
  t.equal(noticesOf(await recover(await withVolume(DATA, 'e'), [empty('first', 1), empty('e', 2)])), '')
})

t.test('a notice names a state of a second cluster, which the recovered one has passed over', async (t) => {
  const theirs = { ...STATE, id: 'theirs', number: 1 }
  t.match(noticesOf(await recover(await original({ stateRun: 0 }), [theirs])), 'has stored the state theirs')
  t.equal(noticesOf(await recover(await original({ stateRun: 1 }), [theirs])), '')
})

t.test('a service whose volume is in no backup waits, and the notice says why', async (t) => {
  const cases = [
    ['it has opted out', await withVolume(labelled({ backup: 'false' }), 'outdated')],
    ['no run has stored it', await withVolume(DATA)],
    ['its snapshot of 1970-01-01T00:00:05Z is damaged or gone', await withVolume(DATA, 'removed')],
  ] as const
  for (const [reason, stored] of cases) {
    const c = await recover(stored, [snapshot('outdated')])
    t.equal(await places(c), '')
    t.match(
      noticesOf(c),
      `is not restored: ${reason}. db will wait for it: bring the data to a node if you have it; \`swarmctl volume rm --force n1/data\``,
    )
  }
})

t.test('a service whose folder is in no backup waits for it, and the notice has the ways out', async (t) => {
  const stored = await original()
  await stored.changeNode('n1', ({ description }) => ({
    description: { ...description, BindSources: { '/srv': 'local' } },
  }))
  await stored.create('db', spec([{ Type: 'bind', Source: '/srv', Target: '/data' }]))
  const c = await recover(stored)
  t.same([await places(c), c.store.get('service', 'db')?.hold], ['', undefined])
  t.match(
    noticesOf(c),
    /^The folder \/srv of n1 is in no backup. db will wait .*volume use NODE\/\/srv.*rm --force n1\/\/srv[^\n]*$/,
  )
})

t.test('below level 18, a service that has written to a folder waits until an update is forced', async (t) => {
  const stored = await original()
  await stored.write([updateTo({ ...stored.store.cluster()!, featureLevel: 17 })])
  await stored.changeNode('n1', ({ description }) => ({
    description: { ...description, BindSources: { '/srv': 'local' } },
  }))
  await stored.create('db', spec([{ Type: 'bind', Source: '/srv', Target: '/data' }]))
  const c = await recover(stored)
  const update = (change: ServiceSpec['TaskTemplate']): Promise<void> =>
    c.changeService('db', (db) => {
      const next = { ...db.spec, TaskTemplate: { ...db.spec.TaskTemplate, ...change } }
      return updatedService({ wallMs: 0, rights: ADMIN }, db, next, { registryAuth: '', registryAuthFrom: '' })
    })
  await update({ Placement: { Constraints: ['node.role==manager'] } })
  t.equal(await places(c), '')
  t.match(waitText(c), 'its data in /srv is in no backup')
  await update({ ForceUpdate: 1 })
  t.equal(await places(c), 'new')
})

t.test('servers start again whatever their restart policy says, and finished work does not', async (t) => {
  const stored = await original()
  const once = { RestartPolicy: { Condition: 'none' } } as const
  const job = { jobStatus: { iteration: 0, lastExecution: '' } }
  await stored.create('server', replicatedSpec(1, { TaskTemplate: once }))
  await stored.create('once', replicatedSpec(1, { image: 'exit=100', TaskTemplate: once }))
  await stored.create('everywhere', replicatedSpec(1, { image: 'exit=100', Mode: { GlobalJob: {} } }), job)
  await stored.create('halfway', replicatedSpec(1, { Mode: { ReplicatedJob: {} } }), job)
  const c = await recover(stored)
  await c.clock.advance(90_000)
  t.same(
    c.store.tasksOfNode('new').map(({ serviceId }) => serviceId),
    ['server'],
  )
  t.match(noticesOf(c), /^halfway had not finished, and is not resumed/)
})

t.test("only a rehearsal runs no schedule, and does not write to the original's file server", async (t) => {
  const stored = await original()
  const Labels = { 'io.swarmctl.schedule': '@every 1m' }
  const jobStatus = { iteration: 0, lastExecution: '', isIdle: true } as const
  await stored.create('tick', replicatedSpec(1, { image: 'exit=100', Labels, Mode: { ReplicatedJob: {} } }), {
    jobStatus,
  })
  await stored.create('db', spec([{ ...DATA, VolumeOptions: { DriverConfig: { Options: { type: 'nfs' } } } }]))
  for (const [isRehearsal, started] of [
    [true, []],
    [false, ['db', 'tick']],
  ] as const) {
    const c = await recover(stored, [], isRehearsal)
    await c.clock.advance(180_000)
    t.same([...new Set(c.store.tasksOfNode('new').map(({ serviceId }) => serviceId))].sort(), started)
  }
})

t.test('constraints that no node meets are named with their remedies', async (t) => {
  const stored = await original()
  const Constraints = ['node.role==manager', 'node.hostname == n1', 'node.labels.disk==ssd']
  await stored.create('db', replicatedSpec(1, { TaskTemplate: { Placement: { Constraints } } }))
  t.match(unplacedServices((await recover(stored)).store), [
    "db needs a node with node.hostname == n1: join such a machine, or run `swarmctl service update --detach --constraint-rm 'node.hostname == n1' db`.",
    'db needs a node with node.labels.disk==ssd: run `swarmctl node update --label-add disk=ssd NODE`, or',
  ])
})

t.test('a recovered image goes to the service that had it, and to no other', async (t) => {
  const stored = await original({ images: [{ name: 'ok', id: '', fingerprint: '', snapshotId: 'image' }] })
  await stored.create('own', replicatedSpec(1))
  const c = await recover(stored)
  await c.create('other', replicatedSpec(1))
  await c.untilRunning('other', 1)
  const kindFor = (id: string): string => imageSources(c.store, 'new', { taskId: c.running(id)[0]!.id }).kind
  t.same([kindFor('own'), kindFor('other')], ['allowed', 'refused'])
})

t.test('the history has what the original stored before the recovery, but nothing since', async (t) => {
  const { recovery } = requireRepository((await recover(await original())).store)
  const isOwn = (writer: string, timeMs: number): boolean => isOwnSnapshot({ writer, timeMs }, recovery, 'cluster')
  t.same([isOwn('cluster', 5_000), isOwn('cluster', 5_001), isOwn(recovery?.writer ?? '', 9_000)], [true, false, true])
})

t.test(
  'a copy comes back with its mark, but without services and volumes, and counts as lacking its data',
  async (t) => {
    const before = await original()
    const Labels = { [STACK_LABEL]: 'staging' }
    await before.create('db', spec([DATA], 1, Labels))
    await before.untilRunning('db', 1)
    await report(before, 'n1', {})
    await before.write(storingCopy(before.store, 'staging', aCopy(), 'mark', 0))
    const c = await recover(before)
    t.same([c.store.list('service'), c.store.list('volume')], [[], []])
    t.match(c.store.byName('stack', 'staging')?.copy, {
      AllowsOutside: false,
      Fill: { State: 'failed', HasData: false },
    })
    t.match(noticesOf(c), /^staging is a copy, and is not recovered: deploy it with `--data-from shop` again[^\n]*$/)
  },
)
