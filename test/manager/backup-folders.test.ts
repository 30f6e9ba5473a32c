// Backups, restores and recoveries of the folders of bind mounts, on the real store and controllers. Real folders are in soak/volumes/binds.

import t, { type Test } from 'tap'
import type { BackupRun } from '../../src/api/backups/records.ts'
import { parseSnapshot, tagsOf } from '../../src/api/backups/snapshot-tags.ts'
import type { Volume } from '../../src/api/objects.ts'
import type { BindSourceState, Labels, MountSpec, ServiceSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { coverageOf } from '../../src/manager/backups/coverage.ts'
import { leftOut } from '../../src/manager/backups/left-out.ts'
import { recoveredService } from '../../src/manager/backups/recovered-services.ts'
import { recoveredVolume } from '../../src/manager/backups/recovered-volumes.ts'
import { volumeTurn } from '../../src/manager/backups/volume-turn.ts'
import { settingViolations } from '../../src/manager/rbac/rules/label-rules.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { updated } from '../../src/manager/volumes/claims/binding.ts'
import { RestoreCluster } from './support/restore-cluster.ts'
import { places, random, record, waitText } from './support/volume-cluster.ts'

const LABEL = 'io.swarmctl.backup.binds'
const STORED = { [LABEL]: 'true' }
const LEFT_OUT = { [LABEL]: 'false' }
const PATH = '/srv/shop'
const RUN = { id: 'run', fromIndex: 0 } as BackupRun

const bind = (Source: string, ReadOnly = false): MountSpec => ({
  Type: 'bind',
  Source,
  Target: `/at${Source}`,
  ReadOnly,
})

function service(Mounts: readonly MountSpec[], labels: Labels = {}): ServiceSpec {
  return {
    Labels: { [STACK_LABEL]: 'shop', ...labels },
    TaskTemplate: { ContainerSpec: { Image: 'ok', Mounts } },
    Mode: { Replicated: { Replicas: 1 } },
  }
}

function report(r: RestoreCluster, nodeId: string, state: BindSourceState): Promise<void> {
  const BindSources = Object.fromEntries([PATH, `${PATH}/part`, '/srv/media', '/etc'].map((path) => [path, state]))
  return r.c.changeNode(nodeId, ({ description }) => ({ description: { ...description, BindSources } }))
}

/** Only n1 has the folders. */
async function start(t: Test, spec = service([bind(PATH)], STORED)): Promise<RestoreCluster> {
  const r = await RestoreCluster.start(t)
  for (const id of ['n1', 'n2', 'n3']) await report(r, id, id === 'n1' ? 'local' : 'missing')
  r.disk('n1').fill(PATH, {})
  await r.c.create('shop_web', spec)
  await r.c.clock.advance(30_000)
  return r
}

const folder = (r: RestoreCluster): Volume => record(r.c, 'n1', PATH)

function due({ c }: RestoreCluster): readonly string[] {
  const volumes = c.store.list('volume').filter((volume) => coverageOf(c.store, volume).kind === 'due')
  return volumes.map(({ nodeId, spec }) => `${nodeId}:${spec.Name}`).sort()
}

t.test('the label includes the local folders that a service writes to, also if it comes later', async (t) => {
  const mounts = [bind(`${PATH}/`), bind('/srv/media'), bind(`${PATH}/part`, true), bind('/etc')]
  const r = await start(t, service(mounts))
  const label = async (value: string) => {
    await r.c.update('shop_web', (old) => ({ ...old, Labels: { ...old.Labels, [LABEL]: value } }))
    await r.c.clock.advance(30_000)
    return [
      due(r),
      leftOut(r.c.store, [])
        .map(({ Name }) => Name)
        .sort(),
    ]
  }
  const [task] = r.c.running('shop_web')
  t.same(await label('false'), [[], ['/etc', '/srv/media', PATH]])
  t.same(await label(`${PATH},/root`), [[`n1:${PATH}/`], ['/etc', '/srv/media']])
  t.same(await label('true'), [['n1:/srv/media', `n1:${PATH}/`], ['/etc']])
  t.equal(r.c.running('shop_web')[0]?.id, task?.id)
  await report(r, 'n1', 'network')
  t.match(await label('true'), [{ length: 0 }, { length: 3 }])
  t.equal(settingViolations('service', STORED).length, 1, 'a deployer may not set it')
})

t.test('a folder counts as left out only while a service uses it', async (t) => {
  const r = await start(t)
  await r.c.write([{ kind: 'remove', objectKind: 'service', id: 'shop_web' }])
  await r.c.clock.advance(30_000)
  t.same(
    [leftOut(r.c.store, []), volumeTurn(r.c.store, RUN, folder(r), { forNodes: true, forMigration: true })],
    [[], { kind: 'done' }],
  )
  await r.c.create('shop_other', service([bind(PATH)], LEFT_OUT))
  await r.c.clock.advance(30_000)
  t.match(leftOut(r.c.store, []), [{ Name: PATH }])
})

t.test('a subfolder is stored as a part of its folder, and does not count as left out', async (t) => {
  const r = await start(t, service([bind(`${PATH}/part`), bind(PATH)], STORED))
  await r.c.create('shop_other', service([bind(`${PATH}/part`)], LEFT_OUT))
  await r.c.clock.advance(30_000)
  t.same([due(r), leftOut(r.c.store, [])], [[`n1:${PATH}`], []])
})

t.test('a folder is read together with its task’s volumes', async (t) => {
  const r = await start(t, service([bind(PATH), { Type: 'volume', Source: 'shop_db', Target: '/db' }], STORED))
  const turn = volumeTurn(r.c.store, RUN, folder(r), { forNodes: true, forMigration: true })
  t.match(turn, { kind: 'store', group: { length: 2 } })
})

t.test('a restore stops all tasks that use the folder, and starts none before the switch', async (t) => {
  const r = await start(t)
  const { c } = r
  await c.create('shop_reader', service([bind(`${PATH}/part`, true)]))
  await c.create('shop_other', service([bind('/srv/media')], LEFT_OUT))
  await r.backUp('a')
  r.mark('late')
  const running: string[] = []
  r.before = async (_, command) => {
    if (command.kind === 'download-volume') t.equal(command.folder, PATH)
    if (command.kind !== 'install') return
    await new Promise<void>((resume) => c.clock.setTimer(20_000, resume))
    running.push(...['shop_web', 'shop_reader', 'shop_other'].filter((id) => c.running(id).length > 0))
  }
  await r.restore({ Name: `n1/${PATH}` })
  t.same([running, await places(c, 'shop_web'), await places(c, 'shop_reader')], [['shop_other'], 'n1', 'n1'])
  const { restored } = folder(r)
  t.same([r.marks('n1', PATH), restored?.keptOn, r.marks('n1', restored!.keptAs)], ['a@n1', 'n1', 'a@n1 late@n1'])
  t.match(await r.begin({ Name: 'shop' }), { State: 'done' })
  t.same(due(r), [`n1:${PATH}`])
})

t.test('the former contents of a symbolic link are named where they are, beside its target', async (t) => {
  const r = await start(t)
  r.links.set(PATH, '/mnt/far/away')
  await r.backUp('a')
  await r.restore({ Name: 'shop' })
  t.match(folder(r).restored?.keptAs, /^\/mnt\/far\/away\.replaced-\d+-\d+$/)
})

t.test('a container outside the cluster that writes to the folder ends the restore', async (t) => {
  const r = await start(t)
  await r.backUp('a')
  r.mark('late')
  r.before = (_, { kind }) => {
    if (kind === 'hold') throw new CodedError('CONFLICT', 'the container x writes to the volume')
  }
  await r.restore({ Name: 'shop' })
  t.same([await places(r.c, 'shop_web'), r.marks('n1', PATH)], ['n1', 'a@n1 late@n1'])
})

t.test('only an admin overwrites a folder, and only one that a service has backed up now', async (t) => {
  const r = await start(t)
  const deployer = { role: 'deployer', stacks: ['shop'] } as const
  await r.backUp('a')
  await t.rejects(r.begin({ Name: 'shop' }, deployer), /only an admin may restore the folder/)
  await r.restore({ Name: PATH, To: 'shop_old' }, deployer)
  t.equal(r.marks('n1', 'shop_old'), 'a@n1')
  await r.backUp('forged', ({ spec }) => spec.Name === PATH && { name: '/root/.ssh' })
  await t.rejects(r.begin({ Name: '/root/.ssh' }), /no service has the folder/)
  await r.c.update('shop_web', (old) => ({ ...old, Labels: { [STACK_LABEL]: 'shop', ...LEFT_OUT } }))
  await t.rejects(r.begin({ Name: PATH }), /no service has the folder/)
})

t.test('a replica waits for its folder, and a restore brings it to a node that lacks the path', async (t) => {
  const r = await start(t)
  await r.backUp('a')
  await r.c.takeDown('n1')
  await r.c.clock.advance(600_000)
  t.match(waitText(r.c, 'shop_web'), `waiting for node n1, which has the directory ${PATH}`)
  await r.restore({ Name: 'shop' })
  await report(r, 'n2', 'local')
  t.same([await places(r.c, 'shop_web'), r.marks('n2', PATH), due(r)], ['n2', 'a@n1', [`n2:${PATH}`]])
})

for (const Mode of [{ Replicated: { Replicas: 1 } }, { Global: {} }])
  t.test(`a recovery brings a folder back before its tasks start: ${Object.keys(Mode)}`, async (t) => {
    const created = { ...bind(PATH), BindOptions: { CreateMountpoint: true } }
    const r = await start(t, { ...service([bind(PATH)], STORED), Mode })
    const { c } = r
    await c.create('shop_cron', { ...service([created]), Mode: { Replicated: { Replicas: 'Global' in Mode ? 0 : 1 } } })
    const [id = ''] = await r.backUp('a')
    const time = formatTime(c.clock.wallMs())
    const stored = { runId: 'r', snapshotId: id, takenAt: time, index: 1, sizeBytes: 1, addedBytes: 1, pauseMs: 0 }
    await c.write([updated(folder(r), { backup: { repositoryId: 'r', stored } })])
    const identity = { name: PATH, line: 'l', stack: '', service: '', slot: 0, node: 'n1', labels: {} }
    const origin = { clusterId: 'c', writer: 'c', runId: 'r', number: 1 }
    const tags = tagsOf(origin, { ...identity, kind: 'volume', sizeBytes: 1, isEmpty: false })
    const snapshots = new Map([[id, parseSnapshot({ id, time, tags })!]])
    const { volume, notices } = recoveredVolume(c.store, folder(r), { snapshots, wallMs: c.clock.wallMs(), random })
    t.same(
      [notices, ...c.store.list('service').map((one) => recoveredService(c.store, one, false).notices)],
      [[], [], []],
    )
    for (const nodeId of ['n1', 'n2', 'n3']) await c.takeDown(nodeId)
    await c.write([
      updateTo({ ...volume!, meta: folder(r).meta }),
      ...['n1', 'n2', 'n3'].map((id) => ({ kind: 'remove', objectKind: 'node', id }) as const),
    ])
    const early: string[] = []
    c.store.subscribe(() => {
      const started = c.store.tasksOfNode('m1').filter(({ status }) => status.state === 'running')
      if (r.marks('m1', PATH) === '') early.push(...started.map(({ serviceName }) => serviceName))
    })
    await r.addNode('m1')
    await report(r, 'm1', 'missing')
    await r.settle()
    await report(r, 'm1', 'local')
    t.same([await places(c, 'shop_web'), r.marks('m1', PATH), early, due(r)], ['m1', 'a@n1', [], [`m1:${PATH}`]])
  })
