// Restores from the repository, on the real store and controllers.

import t, { type Test } from 'tap'
import type { Release } from '../../src/api/objects.ts'
import type { Rights } from '../../src/api/rbac/rights.ts'
import type { Labels, MountSpec, ServiceSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { stopRestore } from '../../src/manager/control/backups/restore.ts'
import { snapshotsJson } from '../../src/manager/control/backups/snapshots.ts'
import { clusterEvent } from '../../src/manager/control/events/events.ts'
import { useVolume } from '../../src/manager/control/volumes/volume-choice.ts'
import { removeVolume } from '../../src/manager/control/volumes/volume-maintenance.ts'
import { moveVolume, volumeRenderer } from '../../src/manager/control/volumes/volumes.ts'
import { newHistory } from '../../src/manager/membership/new-history.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { updated } from '../../src/manager/volumes/claims/binding.ts'
import { restoreText } from '../../src/manager/volumes/restores/restore-step.ts'
import { isRestoring, withRestore } from '../../src/manager/volumes/restores/restores.ts'
import { surveyCopies } from '../../src/manager/volumes/survey/survey-copies.ts'
import { UNSTORED } from '../support/objects.ts'
import { RestoreCluster } from './support/restore-cluster.ts'
import { places, record, waitText } from './support/volume-cluster.ts'

const ANN: Rights = { role: 'deployer', stacks: ['shop'] }

function mount(Source: string, more: Partial<MountSpec> = {}, stack = 'shop'): MountSpec {
  return { Type: 'volume', Source, Target: `/${Source}`, VolumeOptions: { Labels: { [STACK_LABEL]: stack } }, ...more }
}

const DATA = mount('shop_data')

function service(Mounts: readonly MountSpec[], constraint = '', Replicas = 1, labels: Labels = {}): ServiceSpec {
  return {
    Labels: { [STACK_LABEL]: 'shop', ...labels },
    TaskTemplate: {
      ContainerSpec: { Image: 'ok', Mounts },
      Placement: { Constraints: constraint ? [constraint] : [] },
    },
    Mode: { Replicated: { Replicas } },
  }
}

/** `shop_db` runs on n1, and has the backups `a` and `b`, and later writes. */
async function start(t: Test, spec = service([DATA])) {
  const r = await RestoreCluster.start(t)
  await r.c.create('shop_db', spec)
  const first = await r.backUp('a')
  const between = formatTime(r.c.clock.wallMs())
  const second = await r.backUp('b')
  r.mark('late')
  return { r, c: r.c, first, second, between }
}

const data = (r: RestoreCluster, nodeId = 'n1') => record(r.c, nodeId, 'shop_data')

async function removeService(r: RestoreCluster, id: string): Promise<void> {
  await r.c.write([{ kind: 'remove', objectKind: 'service', id }])
  await r.c.clock.advance(30_000)
}

async function removeVolumes(r: RestoreCluster): Promise<void> {
  for (const { id } of r.c.store.list('volume')) await r.request((context) => removeVolume(context, id, true))
}

t.test('the service runs during the download, starts on the snapshot, and `volume use` undoes that', async (t) => {
  const { r, c, between } = await start(t)
  const [before] = c.running('shop_db')
  t.match(await r.begin({ Name: 'shop_data', At: between }), { State: 'begun', Volumes: [{ Name: 'n1/shop_data' }] })
  await c.clock.advance(4_000)
  t.equal(c.running('shop_db')[0]?.id, before?.id)
  t.match(await r.begin({ Name: 'shop', At: between }), { State: 'running' })
  await t.rejects(r.begin({ Name: 'shop' }), /it is being restored/)
  await t.rejects(
    r.request((context) => moveVolume(context, 'shop_data', 'n2')),
    /it is being restored/,
  )
  await r.settle()
  const { restored, rivals } = data(r)
  t.same(
    [r.marks('n1', 'shop_data'), r.marks('n1', restored!.keptAs), rivals],
    ['a@n1', 'a@n1 b@n1 late@n1', undefined],
  )
  t.match(c.running('shop_db'), [{ nodeId: 'n1', volumeNotice: /^runs on a restored backup/ }])
  t.equal(c.events.filter((event) => clusterEvent(c.store, event, 0)?.action === 'restore').length, 1)
  t.same(await r.downloads('n1'), [])
  r.mark('new')
  t.match(await r.restore({ Name: 'shop', At: between }), { State: 'done' })
  t.equal(r.marks('n1', 'shop_data'), 'a@n1 new@n1')
  await c.scale('shop_db', 0)
  await c.clock.advance(30_000)
  await r.request((context) => useVolume(context, restored!.keptAs))
  await c.scale('shop_db', 1)
  t.same([await places(c, 'shop_db'), r.marks('n1', 'shop_data')], ['n1', 'a@n1 b@n1 late@n1'])
  t.match(await r.restore({ Name: 'shop', At: between }), { State: 'begun' })
})

t.test('a marked snapshot is restored only by its id, and is not listed beside its proved version', async (t) => {
  const { r, first, second } = await start(t)
  r.keepMarkedTwin()
  const [marked] = await r.backUp('torn', () => ({ mark: 'inconsistent' }))
  const { snapshots: listed } = await r.request((context) => snapshotsJson(context, 'shop'))
  t.same(
    listed.map(({ ID }) => ID),
    [...first, ...second, marked],
  )
  t.same(
    listed.map(({ Kind }) => Kind),
    ['volume', 'volume', 'inconsistent'],
  )
  await r.restore({ Name: 'shop' })
  t.equal(r.marks('n1', 'shop_data'), 'a@n1 b@n1')
  t.match(await r.restore({ Name: 'shop_data', Snapshot: marked! }), { Notes: [/is inconsistent/] })
  t.match(r.marks('n1', 'shop_data'), /torn@n1$/)
})

t.test('a disturbed read is not listed if its run has stored the volume after all', async (t) => {
  const { r, first, second } = await start(t)
  r.keepMarkedTwin(5_000)
  const { snapshots: listed } = await r.request((context) => snapshotsJson(context, 'shop'))
  t.same(
    listed.map(({ ID }) => ID),
    [...first, ...second],
  )
})

t.test('without room for both, the data goes only after the repository has it, and a new leader goes on', async (t) => {
  const { r, c } = await start(t)
  r.large.add('shop_data')
  r.before = (_, { kind }) => {
    if (kind === 'store-volumes') throw new CodedError('REPOSITORY_FULL', 'the store is full')
  }
  await r.restore({ Name: 'shop' })
  t.match(data(r).problem?.message, 'the store is full')
  t.same([await places(c, 'shop_db'), r.marks('n1', 'shop_data')], ['n1', 'a@n1 b@n1 late@n1'])
  r.before = () => undefined
  await r.begin({ Name: 'shop' })
  await c.until(() => !r.disk('n1').volumes.has('shop_data'), 'the deletion')
  t.same(c.running('shop_db'), [])
  r.elect()
  await r.settle()
  t.same([await places(c, 'shop_db'), r.marks('n1', 'shop_data')], ['n1', 'a@n1 b@n1'])
  await r.restore({ Name: 'shop_data', Snapshot: data(r).restored!.replacedId! })
  t.equal(r.marks('n1', 'shop_data'), 'a@n1 b@n1 late@n1')
})

for (const rights of [undefined, ANN])
  t.test(
    `after ${rights ? 'a deployer' : 'an admin'} stops a restore in place, all advice begins with the newest data`,
    async (t) => {
      const { r, c } = await start(t)
      r.large.add('shop_data')
      r.before = (_, command) => {
        if (command.kind !== 'download-volume' || !command.deletes) return
        r.disk('n1').volumes.delete('shop_data')
        throw new CodedError('CONFLICT', 'the store is away')
      }
      await r.begin({ Name: 'shop' })
      await c.until(() => data(r).problem !== undefined, 'the failure')
      const Snapshot = data(r).restore!.replacedId!.slice(0, 8)
      const advice = new RegExp(`^[^\`]*\`swarmctl backup restore n1/shop_data --at ${Snapshot}\``)
      // Unlike real workers, these would start a task without its volume before the next survey.
      await c.setAvailability('n1', 'pause')
      t.match(await r.request((context) => stopRestore(context, { Name: 'shop' }), rights), { Notes: [advice] })
      r.before = () => undefined
      r.elect()
      await r.settle()
      t.match(waitText(c, 'shop_db'), advice)
      await c.setAvailability('n1', 'active')
      t.match(await r.begin({ Name: 'shop', DryRun: true }), { Notes: [advice] })
      t.same((await r.restore({ Name: 'n1/shop_data', Snapshot }, rights)).Notes, [])
      t.same([await places(c, 'shop_db'), r.marks('n1', 'shop_data')], ['n1', 'a@n1 b@n1 late@n1'])
      t.equal(data(r).stoppedRestore, undefined)
    },
  )

t.test('a time never selects a later snapshot, and bad requests change nothing', async (t) => {
  const { r, c, first, second } = await start(t)
  const chosen = async (more: object) =>
    (await r.begin({ Name: 'shop_data', DryRun: true, ...more })).Volumes[0]?.Snapshot
  const { index } = c.store
  t.same(
    [
      await chosen({}),
      await chosen({ AgoMs: 60_000 }),
      await chosen({ AgoMs: 60_001 }),
      await chosen({ Snapshot: first[0]!.slice(0, 8) }),
    ],
    [second[0], second[0], first[0], first[0]],
  )
  await t.rejects(chosen({ AgoMs: 180_001 }), /has no backup from .* or earlier: its oldest is from/)
  await t.rejects(chosen({ Snapshot: '00000000' }), /has no snapshot 00000000/)
  await t.rejects(chosen({ At: 'yesterday' }), /RFC 3339/)
  await t.rejects(chosen({ To: '../x' }), /not the name of a volume/)
  await t.rejects(r.begin({ Name: 'shop', To: 'other' }), /--to takes one volume/)
  await t.rejects(r.begin({ Name: 'nothing' }), /no snapshot belongs to/)
  t.equal(c.store.index, index)
})

t.test('a stack comes from one whole run, and volumes that were read together come back together', async (t) => {
  const r = await RestoreCluster.start(t)
  await r.c.create('shop_db', service([DATA, mount('shop_wal')], 'node.id==n1'))
  await r.c.create('shop_files', service([mount('shop_files')], 'node.id==n2'))
  await r.backUp('a')
  await r.backUp('b', ({ nodeId }) => nodeId === 'n1' && {})
  r.mark('late')
  const all = () => [r.marks('n1', 'shop_data'), r.marks('n1', 'shop_wal'), r.marks('n2', 'shop_files')]
  t.same((await r.restore({ Name: 'shop_wal' })).Notes, [
    'n1/shop_data was backed up at the same moment, and is restored too.',
  ])
  t.same(all(), ['a@n1 b@n1', 'a@n1 b@n1', 'a@n2 b@n2 late@n2'])
  t.match((await r.restore({ Name: 'shop' })).Notes, [/lacks n2\/shop_files, so an earlier one is taken/])
  t.same(all(), ['a@n1', 'a@n1', 'a@n2'])
})

t.test('each replica gets its own data, also after its stack and volumes were removed', async (t) => {
  const { r, c, between } = await start(t, service([DATA], '', 3))
  const all = () => ['n1', 'n2', 'n3'].map((nodeId) => r.marks(nodeId, 'shop_data'))
  await r.restore({ Name: 'n2/shop_data', At: between })
  t.same(all(), ['a@n1 b@n1 late@n1', 'a@n2', 'a@n3 b@n3 late@n3'])
  await t.rejects(r.begin({ Name: 'shop_data', To: 'shop_old' }), /3 nodes have a volume shop_data/)
  const before = await places(c, 'shop_db')
  await removeService(r, 'shop_db')
  await removeVolumes(r)
  await r.begin({ Name: 'shop' })
  await c.create('again', { ...service([DATA], '', 3), Name: 'shop_db' })
  await c.clock.advance(2_000)
  t.match(
    waitText(c, 'again'),
    /^waiting for the volume shop_data to be restored from the backup of .*: node n\d downloads it$/,
  )
  await r.settle()
  t.same([await places(c, 'again'), all()], [before, ['a@n1 b@n1', 'a@n2 b@n2', 'a@n3 b@n3']])
})

t.test('a failure on one node leaves all services of the stack on their data', async (t) => {
  const { r, c } = await start(t, service([DATA], '', 2))
  const ids = () => c.running('shop_db').map(({ id }) => id)
  const before = ids()
  r.disk('n2').isDiskFull = true
  await r.restore({ Name: 'shop' })
  t.same([ids(), r.marks('n1', 'shop_data'), await r.downloads('n1')], [before, 'a@n1 b@n1 late@n1', []])
  t.equal(data(r).problem?.message, 'node n2 could not restore shop_data: not enough disk space')
  r.disk('n2').isDiskFull = false
  r.before = (nodeId, { kind }) => {
    if (nodeId === 'n2' && kind === 'hold') throw new CodedError('CONFLICT', 'the container x writes to the volume')
  }
  await r.restore({ Name: 'shop' })
  t.same([await places(c, 'shop_db'), r.marks('n1', 'shop_data')], ['n1 n2', 'a@n1 b@n1 late@n1'])
})

t.test('the answer warns of a migration that is newer than the data', async (t) => {
  const { r, c, between } = await start(t)
  const steps = [{ service: 'shop_db', action: 'update', state: 'done', runsPreStart: true }]
  const fields = { stack: 'shop', number: 2, cause: 'deploy', state: 'succeeded', revisionIds: [], steps }
  const release = { kind: 'release', id: 'r1', meta: UNSTORED, baseIndex: c.store.index, ...fields }
  await c.write([{ kind: 'create', object: release as unknown as Release }])
  t.match((await r.begin({ Name: 'shop', At: between, DryRun: true })).Notes, [/^The migration shop_db has run since/])
  await r.backUp('c')
  t.same((await r.begin({ Name: 'shop', DryRun: true })).Notes, [])
})

t.test('a restore survives a new leader and its node’s absence at each command', async (t) => {
  for (const step of ['download-volume', 'hold', 'install'])
    for (const fault of ['leader', 'node']) {
      const { r, c } = await start(t, service([DATA, mount('shop_wal')], 'node.id==n1'))
      let hasReached = false
      r.before = (_, { kind }) => {
        if (kind !== step || hasReached) return undefined
        hasReached = true
        return new Promise(() => {})
      }
      await r.begin({ Name: 'shop' })
      await c.until(() => hasReached, step)
      if (fault === 'leader') r.elect()
      else {
        await c.takeDown('n1')
        await c.clock.advance(60_000)
        await c.bringBack('n1')
      }
      await r.settle()
      const found = [await places(c, 'shop_db'), r.marks('n1', 'shop_data'), r.marks('n1', 'shop_wal')]
      t.same(found, ['n1', 'a@n1 b@n1', 'a@n1 b@n1'], `${fault} at ${step}`)
    }
})

t.test('a restore can be stopped until the data is replaced', async (t) => {
  for (const step of ['download-volume', 'hold', 'install']) {
    const { r, c } = await start(t)
    let hasReached = false
    r.before = (_, { kind }) => {
      hasReached ||= kind === step
      return kind === step && new Promise(() => {})
    }
    await r.begin({ Name: 'shop' })
    await c.until(() => hasReached, step)
    const stopping = r.request((context) => stopRestore(context, { Name: 'shop' }), ANN)
    if (step === 'install') await t.rejects(stopping, /its data is being replaced/)
    else {
      t.same(await stopping, { Stopped: ['shop_data'] })
      t.same(
        [await places(c, 'shop_db'), r.marks('n1', 'shop_data'), await r.downloads('n1')],
        ['n1', 'a@n1 b@n1 late@n1', []],
      )
    }
  }
})

t.test('readers restart, and a running job is awaited and does not run again', async (t) => {
  const { r, c } = await start(t)
  await c.create('shop_web', service([{ ...DATA, ReadOnly: true }]))
  const TaskTemplate = { ContainerSpec: { Image: 'exit=100000', Mounts: [DATA] } }
  const jobStatus = { iteration: 0, lastExecution: '' }
  await c.create(
    'shop_job',
    { TaskTemplate, Mode: { ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 1 } } },
    { jobStatus },
  )
  await c.clock.advance(10_000)
  const [reader] = c.running('shop_web')
  await r.begin({ Name: 'shop' })
  await c.clock.advance(60_000)
  t.same([c.running('shop_web')[0]?.id, c.running('shop_db').length], [reader?.id, 1])
  await r.settle()
  t.same(
    c.tasks('shop_job').map(({ status }) => status.state),
    ['complete'],
  )
  t.not(c.running('shop_web')[0]?.id, reader?.id)
  t.same([await places(c, 'shop_web'), r.marks('n1', 'shop_data')], ['n1', 'a@n1 b@n1'])
})

t.test('with its node down, the volume goes elsewhere, and the old data is only kept', async (t) => {
  const { r, c } = await start(t)
  await c.takeDown('n1')
  await r.restore({ Name: 'shop_data' })
  await c.bringBack('n1')
  const nodeId = await places(c, 'shop_db')
  const { restored, rivals } = data(r, nodeId)
  t.same(
    [r.marks(nodeId, 'shop_data'), r.marks('n1', restored!.keptAs), rivals],
    ['a@n1 b@n1', 'a@n1 b@n1 late@n1', undefined],
  )
  t.equal(c.store.volumesNamed('shop_data').length, 1)
})

t.test('a volume that is missing on its node comes back there, and a failed download is repeated', async (t) => {
  const { r, c } = await start(t)
  r.disk('n1').volumes.clear()
  await c.kill(c.running('shop_db')[0]!)
  await c.until(() => data(r).presence === 'missing', 'the survey')
  r.before = (_, { kind }) => {
    if (kind === 'download-volume') throw new CodedError('REPOSITORY_UNREACHABLE', 'the store does not answer')
  }
  await r.begin({ Name: 'shop_data' })
  await c.force('shop_db')
  await c.clock.advance(20_000)
  t.match(
    waitText(c, 'shop_db'),
    'the last attempt has failed: node n1 could not restore shop_data: the store does not',
  )
  r.before = () => undefined
  await r.settle()
  t.same([await places(c, 'shop_db'), r.marks('n1', 'shop_data')], ['n1', 'a@n1 b@n1'])
})

t.test('no copy of the replaced data is listed again, whichever swarmd has made it', async (t) => {
  const { r, c } = await start(t)
  const { id, lineage } = data(r)
  const copy = { nodeId: 'n2', generation: 7, takenAt: formatTime(c.clock.wallMs()), pauseMs: 0 }
  await c.takeDown('n2')
  await c.write([updated(data(r), { copies: [copy] })])
  await r.restore({ Name: 'shop' })
  t.same(data(r).copies, [])
  for (const details of [[{ takenAt: '' }], [{ takenAt: copy.takenAt, lineage }]]) {
    const { listed, orphans } = surveyCopies(c.store, 'n2', [{ id, generations: [7], details }])
    t.same([listed.get(id), orphans], [undefined, []])
  }
})

t.test('a service that is not tied to its volume still starts on the restored data', async (t) => {
  const { r, c } = await start(t, service([DATA], '', 1, { 'io.swarmctl.volumes': 'anywhere' }))
  await c.create('other', service([], 'node.id==n1', 3))
  await r.restore({ Name: 'shop' })
  t.same([await places(c, 'shop_db'), r.marks('n1', 'shop_data')], ['n1', 'a@n1 b@n1'])
})

t.test('after the loss of all nodes, tasks wait for a node that suits them with their companions', async (t) => {
  const r = await RestoreCluster.start(t)
  const { c } = r
  await c.changeNode('n1', ({ spec }) => ({ spec: { ...spec, Labels: { web: 'yes' } } }))
  await c.create('shop_web', service([{ ...DATA, ReadOnly: true }], 'node.labels.web==yes'))
  await c.create('shop_db', service([DATA, mount('shop_wal')]))
  await c.create('shop_agent', { ...service([mount('shop_agent')]), Mode: { Global: {} } })
  const ids = await r.backUp('a')
  const volumes = c.store.list('volume')
  const at = formatTime(c.clock.wallMs())
  for (const id of ['n1', 'n2', 'n3']) await c.takeDown(id)
  await c.clock.advance(10_000)
  await c.write([
    ...volumes.map(({ id }, n) =>
      updateTo(withRestore(c.store.get('volume', id)!, { id, snapshotId: ids[n]!, takenAt: at, requestedAt: at })),
    ),
    ...['n1', 'n2', 'n3'].map((id) => ({ kind: 'remove', objectKind: 'node', id }) as const),
  ])
  await r.addNode('m1')
  await c.clock.advance(90_000)
  t.match(waitText(c, 'shop_db'), 'no node can take it yet (m1: not all of shop_db, shop_web can run there)')
  t.match([await places(c, 'shop_agent'), r.marks('m1', 'shop_agent')], ['m1', /^a@n\d$/])
  await r.addNode('m2', { web: 'yes' })
  t.same([await places(c, 'shop_db'), await places(c, 'shop_web')], ['m2', 'm2'])
  t.same([r.marks('m2', 'shop_data'), r.marks('m2', 'shop_wal')], ['a@n1', 'a@n1'])
  t.match(r.marks('m2', 'shop_agent'), /^a@n\d$/)
})

t.test('a global service stops for its restore, and starts again', async (t) => {
  const { r, c } = await start(t, { ...service([DATA]), Mode: { Global: {} } })
  await r.restore({ Name: 'shop' })
  t.same(
    [c.running('shop_db').length, r.marks('n1', 'shop_data'), r.marks('n3', 'shop_data')],
    [3, 'a@n1 b@n1', 'a@n3 b@n3'],
  )
})

t.test('a restored state does not repeat a user’s restore, and data that returns beats its snapshot', async (t) => {
  const { r, c, first } = await start(t)
  r.before = (_, { kind }) => kind === 'download-volume' && new Promise(() => {})
  await r.begin({ Name: 'shop' })
  await c.clock.advance(1_000)
  for (const transaction of newHistory(c.store, 'h')) await c.write(transaction)
  t.equal(data(r).restore, undefined)
  await c.clock.advance(10_000)
  await c.takeDown('n1')
  const at = formatTime(c.clock.wallMs())
  await c.write([updateTo(withRestore(data(r), { id: 'x', snapshotId: first[0]!, takenAt: at, requestedAt: at }))])
  await c.clock.advance(10_000)
  await c.bringBack('n1')
  await r.settle()
  t.same([await places(c, 'shop_db'), r.marks('n1', 'shop_data')], ['n1', 'a@n1 b@n1 late@n1'])
})

t.test('--to restores beside the volume, touches no task, and overwrites nothing', async (t) => {
  const { r, c } = await start(t)
  const [before] = c.running('shop_db')
  r.disk('n3').fill('shop_unknown', {})
  for (const To of ['shop_data', 'shop_unknown'])
    await t.rejects(r.begin({ Name: 'shop_data', To }), /overwrites nothing/)
  const progress: string[] = []
  c.store.subscribe(() => {
    for (const volume of c.store.list('volume').filter(isRestoring)) progress.push(restoreText(c.store, volume))
  })
  await r.restore({ Name: 'shop_data', To: 'shop_old' }, ANN)
  t.match(progress.join(), 'node n1 is about to switch to it')
  t.notMatch(progress.join(), 'tasks')
  t.same([r.marks('n1', 'shop_old'), c.running('shop_db')[0]?.id], ['a@n1 b@n1', before?.id])
  t.match(record(c, 'n1', 'shop_old'), { rivals: undefined, spec: { Labels: { [STACK_LABEL]: 'shop' } } })
  t.strictSame(record(c, 'n1', 'shop_old')?.slots, [])
  t.match(await r.begin({ Name: 'shop_data', To: 'shop_old' }), { State: 'done' })
})

const restoredJson = (r: RestoreCluster, nodeId = 'n1') =>
  volumeRenderer(r.c.store, () => undefined, 0)(data(r, nodeId)).Restored

t.test('a restore names the replaced data as soon as it ends, and only if there was any', async (t) => {
  const { r, c, between } = await start(t)
  r.before = (_, { kind }) =>
    kind === 'list' && (data(r).restore?.reached === 'stopped' || data(r).restored) && new Promise(() => {})
  await r.restore({ Name: 'shop' })
  t.same(
    [restoredJson(r)?.Replaced, restoredJson(r)?.KeptAs],
    [{ Node: 'n1', Name: data(r).restored?.keptAs }, undefined],
  )
  r.before = () => undefined
  r.elect()
  await c.scale('shop_db', 0)
  await c.clock.advance(30_000)
  r.disk('n1').volumes.get('shop_data')!.writes.length = 0
  t.match(await r.restore({ Name: 'shop', At: between }), { State: 'begun' })
  t.equal(restoredJson(r)?.Replaced, undefined)
})

t.test('a restore warns if it takes the data of a volume that was created again, or an empty snapshot', async (t) => {
  const { r, c, second } = await start(t)
  const notes = async (more = {}) => (await r.begin({ Name: 'shop', DryRun: true, ...more })).Notes
  const older = `--at ${second[0]!.slice(0, 8)}`
  t.same(await notes(), [])
  await r.backUp('c', () => ({ sizeBytes: 0, isEmpty: true }))
  t.match(await notes(), [new RegExp(`n1/shop_data is empty.*${older}`)])
  await removeService(r, 'shop_db')
  await removeVolumes(r)
  await c.create('again', { ...service([DATA], 'node.id==n2'), Name: 'shop_db' })
  const [fresh] = await r.backUp('fresh')
  t.match(await notes(), [new RegExp(`n2/shop_data was created again.*${older}`)])
  t.same(await notes({ Snapshot: fresh }), [])
  await r.restore({ Name: 'shop', Snapshot: second[0]! })
  t.equal(r.marks('n2', 'shop_data'), 'a@n1 b@n1')
})

t.test('a stack’s restore does not bring back a removed volume that no service uses', async (t) => {
  const { r, c } = await start(t)
  await r.restore({ Name: 'shop_data', To: 'shop_old' })
  await r.backUp('c', () => ({ stack: 'shop' }))
  await r.request((context) => removeVolume(context, record(c, 'n1', 'shop_old').id, true))
  const { Volumes, Notes } = await r.begin({ Name: 'shop', DryRun: true })
  t.same(
    Volumes.map(({ Name }) => Name),
    ['n1/shop_data'],
  )
  t.match(Notes, [/^shop_old was removed/])
  const { snapshots: listed } = await r.request((context) => snapshotsJson(context, 'n1/shop_data'))
  t.equal(listed.length, 3)
})

t.test('the id of a state selects its run', async (t) => {
  const { r, second } = await start(t)
  const Snapshot = r.storeState()
  await r.backUp('c')
  t.match(await r.begin({ Name: 'shop', Snapshot, DryRun: true }), { Volumes: [{ Snapshot: second[0] }] })
})

t.test('a deployer lists and restores his own stack’s data, and nothing else', async (t) => {
  const r = await RestoreCluster.start(t)
  const { c } = r
  const ofStack = (stack: string, name: string, node: string): ServiceSpec =>
    service([mount(name, {}, stack)], `node.id==${node}`, 1, { [STACK_LABEL]: stack })
  await c.create('shop_db', ofStack('shop', 'shop_v2_data', 'n1'))
  await c.create('blog_db', ofStack('blog', 'blog_data', 'n2'))
  await c.create('shop_cache', ofStack('shop', 'shop_cache', 'n3'))
  const labels = { [STACK_LABEL]: 'shop', 'io.swarmctl.kept-from': 'blog_data', 'io.swarmctl.unknown': '1', own: 'x' }
  await r.backUp('a', ({ nodeId }) => (nodeId === 'n3' ? { labels } : {}))
  const listed = async (rights: Rights) =>
    (await r.request((context) => snapshotsJson(context, ''), rights)).snapshots.map(({ Name }) => Name).sort()
  t.same(await listed(ANN), ['shop_cache', 'shop_v2_data'])
  for (const Name of ['blog', 'blog_data', 'n2/blog_data'])
    await t.rejects(r.begin({ Name, DryRun: true }, ANN), { code: 'NO_SUCH_OBJECT' })
  for (const To of ['blog_new', 'other'])
    await t.rejects(r.begin({ Name: 'shop_cache', To }, ANN), { code: 'FORBIDDEN' })
  await t.rejects(r.begin({ Name: 'shop' }, { ...ANN, role: 'operator' }), { code: 'FORBIDDEN' })
  await r.begin({ Name: 'blog' })
  t.same(await r.request((context) => stopRestore(context, { Name: 'blog' }), ANN), { Stopped: [] })
  await r.settle()
  const unchecked = updated(record(c, 'n3', 'shop_cache'), { nodeId: 'n2' })
  await t.rejects(
    r.request(({ proposer }) => proposer.propose([unchecked]), ANN),
    /only an admin may change a volume/,
  )

  for (const id of ['shop_db', 'blog_db', 'shop_cache']) await removeService(r, id)
  await removeVolumes(r)
  await c.create('shop_v2_db', ofStack('shop_v2', 'shop_v2_data', 'n1'))
  await c.clock.advance(30_000)
  r.mark('new')
  const successor: Rights = { role: 'deployer', stacks: ['shop_v2'] }
  t.same(await listed(successor), [], 'a name brings no rights to its earlier data')
  await t.rejects(r.begin({ Name: 'shop_v2_data' }, ANN), /other data has its name/)
  await r.restore({ Name: 'shop' }, ANN)
  t.equal(r.marks('n1', 'shop_v2_data'), 'new@n1')
  t.same(
    [r.marks('n3', 'shop_cache'), record(c, 'n3', 'shop_cache').spec.Labels],
    ['a@n3', { [STACK_LABEL]: 'shop', own: 'x' }],
  )
})

t.test('an admin lists and restores the snapshots of another cluster, and only when he names it', async (t) => {
  const r = await RestoreCluster.start(t)
  await r.c.create('shop_db', service([DATA], '', 2))
  const [first] = await r.backUp('prod', ({ nodeId }) => ({ node: `p${nodeId}`, line: `of-${nodeId}` }), 'production')
  r.mark('staging')
  const clusters = async (rights?: Rights, withOthers = true) =>
    (await r.request((context) => snapshotsJson(context, 'shop', withOthers), rights)).snapshots.map(
      ({ Cluster }) => Cluster,
    )
  t.same(
    [await clusters(), await clusters(undefined, false), await clusters(ANN)],
    [['production', 'production'], [], []],
  )
  const offer = /--cluster production +# last backup \S+; hosts pn1.* pn2; stack shop$/
  await t.rejects(r.begin({ Name: 'shop' }), offer)
  await t.rejects(r.begin({ Name: 'shop', Cluster: 'other' }), offer)
  await t.rejects(r.begin({ Name: 'shop' }, ANN), { message: /backup ls`$/ })
  await t.rejects(r.begin({ Name: 'shop', Cluster: 'production' }, ANN), { code: 'FORBIDDEN' })
  const [own] = await r.backUp('own')
  const chosen = async (request: object) =>
    (await r.begin({ Name: 'shop', DryRun: true, ...request })).Volumes.map(({ Snapshot }) => Snapshot)
  t.ok((await chosen({})).includes(own!))
  t.ok((await chosen({ Cluster: 'production' })).includes(first!))
  t.equal((await chosen({ Name: 'pn2/shop_data', Cluster: 'production' })).length, 1)
  await r.restore({ Name: 'shop', Cluster: 'production' })
  t.same([r.marks('n1', 'shop_data'), r.marks('n2', 'shop_data')], ['prod@n1', 'prod@n2'])
  t.equal(r.marks('n1', data(r).restored!.keptAs), 'prod@n1 staging@n1 own@n1')
})

t.test('a volume comes back alone if the user says so, and never with more than he has agreed to', async (t) => {
  const { r, second } = await start(t, service([DATA, mount('shop_wal')], 'node.id==n1'))
  t.same((await r.begin({ Name: 'shop_wal', DryRun: true })).Unnamed, ['n1/shop_data'])
  t.same((await r.begin({ Name: 'shop', DryRun: true })).Unnamed, [])
  await t.rejects(r.begin({ Name: 'shop_wal', Agreed: second.slice(1) }), /have changed since you confirmed them/)
  const { Unnamed, Notes } = await r.restore({ Name: 'shop_wal', Only: true })
  t.same([Unnamed, r.marks('n1', 'shop_wal'), r.marks('n1', 'shop_data')], [[], 'a@n1 b@n1', 'a@n1 b@n1 late@n1'])
  t.match(Notes, [/^WARNING: n1\/shop_data was backed up at the same moment, but is not restored/])
})

t.test("the restore of a removed node's volume does not name unrelated volumes", async (t) => {
  const { r, c } = await start(t)
  await c.create('blog_db', service([mount('blog_data', {}, 'blog')], 'node.id==n2', 1, { [STACK_LABEL]: 'blog' }))
  await r.backUp('c')
  await c.takeDown('n1')
  await c.write([{ kind: 'remove', objectKind: 'node', id: 'n1' }])
  t.notMatch((await r.begin({ Name: 'shop_data', DryRun: true })).Notes.join('\n'), 'blog_data')
})

t.test("a restore names the task's volume that has no snapshot of that moment", async (t) => {
  const { r } = await start(t, service([DATA, mount('shop_wal')], 'node.id==n1'))
  for (const lack of [{ mark: 'inconsistent' }, false] as const) {
    await r.backUp('c', ({ spec }) => (spec.Name === 'shop_wal' ? lack : {}))
    const { Notes } = await r.begin({ Name: 'shop_data', DryRun: true })
    t.match(Notes, [/^WARNING: n1\/shop_wal .* has no snapshot of that moment/])
  }
  t.same((await r.begin({ Name: 'shop_data', To: 'shop_old', DryRun: true })).Notes, [])
})

t.test('a deployer gets the same refusal whether or not another stack has a volume of that name', async (t) => {
  const { r, c } = await start(t, service([DATA], 'node.id==n1'))
  await c.create('blog_db', service([mount('blog_data', {}, 'blog')], 'node.id==n1', 1, { [STACK_LABEL]: 'blog' }))
  await r.backUp('c')
  const requests = (name: string) => [
    { Name: name },
    { Name: `n1/${name}`, Only: true },
    { Name: 'shop_data', To: name },
    { Name: 'shop_data', To: name, DryRun: true },
  ]
  const answers = async (name: string) => {
    const texts: string[] = []
    for (const request of requests(name)) texts.push(await r.begin(request, ANN).then(() => 'accepted', String))
    return texts.join('\n').replaceAll(name, 'NAME')
  }
  t.equal(await answers('blog_data'), await answers('blog_none'))
  t.notMatch(await answers('blog_none'), 'accepted')
  r.before = (_, { kind }) => kind === 'download-volume' && new Promise(() => {})
  await r.begin({ Name: 'shop' })
  const refused = await r.request((context) => stopRestore(context, { Name: 'shop' }), ANN).catch(String)
  t.match(refused, 'Only an admin may stop it')
  t.notMatch(refused, 'blog')
})

t.test('the cluster remembers the damage that a restore meets, and a partial restore goes on', async (t) => {
  const { r } = await start(t)
  r.before = (_, command) => {
    if (command.kind === 'download-volume' && !command.isPartial)
      throw new CodedError('REPOSITORY_DAMAGED', 'a bad pack')
  }
  await r.restore({ Name: 'shop_data' })
  t.match(r.c.store.list('repository'), [{ damage: { message: 'a bad pack' } }])
  t.match(r.c.store.volumesNamed('shop_data'), [{ problem: { message: '--partial' }, restored: undefined }])
  await r.restore({ Name: 'shop_data', Partial: true })
  t.ok(r.c.store.volumesNamed('shop_data')[0]?.restored)
})

t.test('a download that a repair has overtaken is repeated, and its damage does not count', async (t) => {
  const { r, c } = await start(t)
  r.before = async (_, { kind }) => {
    const repository = c.store.list('repository')[0]!
    if (kind !== 'download-volume' || repository.repairCount) return
    await c.log.propose([updateTo({ ...repository, repairCount: 1 })])
    throw new CodedError('REPOSITORY_DAMAGED', 'a bad pack')
  }
  await r.restore({ Name: 'shop_data' })
  t.equal(c.store.list('repository')[0]?.damage, undefined)
  t.ok(c.store.volumesNamed('shop_data')[0]?.restored)
})
