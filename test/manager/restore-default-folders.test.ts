// Restores and recoveries of the folders that no label includes, on the real store and controllers.

import t, { type Test } from 'tap'
import type { RestoreRequest } from '../../src/api/backups/restore-json.ts'
import { parseSnapshot, tagsOf, type VolumeSubject } from '../../src/api/backups/snapshot-tags.ts'
import type { Labels, MountSpec, ServiceSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import type { StateSnapshot } from '../../src/manager/backups/last-states.ts'
import { recoveredState } from '../../src/manager/backups/recovered-state.ts'
import { requireRepository } from '../../src/manager/backups/repository.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { updated } from '../../src/manager/volumes/claims/binding.ts'
import { RestoreCluster } from './support/restore-cluster.ts'
import { places, random, record } from './support/volume-cluster.ts'

const [PATH, PART] = ['/srv/shop', '/srv/shop/part']
const DEPLOYER = { role: 'deployer', stacks: ['shop'] } as const
const DB: MountSpec = {
  Type: 'volume',
  Source: 'shop_db',
  Target: '/db',
  VolumeOptions: { Labels: { [STACK_LABEL]: 'shop' } },
}
const ANYWHERE = { 'io.swarmctl.binds': 'anywhere' }

const bind = (Source: string): MountSpec => ({ Type: 'bind', Source, Target: `/at${Source}` })

function service(Mounts: readonly MountSpec[], labels: Labels = {}): ServiceSpec {
  return {
    Labels: { [STACK_LABEL]: 'shop', ...labels },
    TaskTemplate: { ContainerSpec: { Image: 'ok', Mounts } },
    Mode: { Replicated: { Replicas: 1 } },
  }
}

function report(r: RestoreCluster, nodeId: string, state: 'local' | 'missing'): Promise<void> {
  const BindSources = { [PATH]: state, [PART]: state }
  return r.c.changeNode(nodeId, ({ description }) => ({ description: { ...description, BindSources } }))
}

/** Only n1 has the folders. */
async function start(t: Test, ...specs: readonly ServiceSpec[]): Promise<RestoreCluster> {
  const r = await RestoreCluster.start(t)
  for (const id of ['n1', 'n2', 'n3']) await report(r, id, id === 'n1' ? 'local' : 'missing')
  for (const path of [PATH, PART]) r.disk('n1').fill(path, {})
  for (const [at, spec] of specs.entries()) await r.c.create(at === 0 ? 'shop_web' : 'shop_other', spec)
  await r.c.clock.advance(30_000)
  return r
}

async function backedUp(t: Test): Promise<RestoreCluster> {
  const r = await start(t, service([bind(PATH), DB]))
  await r.backUp('a')
  r.mark('late')
  return r
}

async function agreed(r: RestoreCluster, request: RestoreRequest): Promise<void> {
  const { Volumes } = await r.begin({ ...request, DryRun: true })
  await r.restore({ ...request, Agreed: Volumes.map(({ Snapshot }) => Snapshot) })
}

const marks = (r: RestoreCluster): readonly string[] => [r.marks('n1', PATH), r.marks('n1', 'shop_db')]

for (const Name of ['shop', 'shop_db'])
  t.test(`a restore of ${Name} replaces the folder only if the user has agreed`, async (t) => {
    const r = await backedUp(t)
    const plan = await r.begin({ Name, DryRun: true })
    t.same([plan.Folders, plan.Unnamed], [[`n1/${PATH}`], [`n1/${PATH}`]])
    await t.rejects(r.begin({ Name }), /would also replace n1\/\/srv\/shop: .*--yes/)
    await agreed(r, { Name })
    t.same(marks(r), ['a@n1', 'a@n1'])
    t.match(await r.begin({ Name }), { State: 'done' }, 'a repeated script needs no agreement')
  })

t.test('a folder that is named by its path needs no agreement', async (t) => {
  const r = await backedUp(t)
  await r.restore({ Name: `n1/${PATH}` })
  t.same(marks(r), ['a@n1', 'a@n1'])
})

t.test('a deployer restores no such folder, not even into a volume, but the volumes alone', async (t) => {
  const r = await backedUp(t)
  for (const request of [{ Name: 'shop' }, { Name: PATH }, { Name: PATH, To: 'shop_old' }])
    await t.rejects(r.begin({ ...request, DryRun: true }, DEPLOYER), /only an admin may restore the folder/)
  const { Notes } = await r.restore({ Name: 'shop', Only: true }, DEPLOYER)
  t.same([marks(r), Notes.length], [['a@n1 late@n1', 'a@n1'], 1])
  t.match(Notes[0], /WARNING: .*n1\/\/srv\/shop is not restored with --only/)
  await r.restore({ Name: PATH, To: 'shop_old' })
  t.equal(r.marks('n1', 'shop_old'), 'a@n1')
})

t.test('a folder that another stack uses too is restored only by its path', async (t) => {
  const r = await start(t, service([bind(PATH), DB]), service([bind(PATH)], { [STACK_LABEL]: 'blog' }))
  await r.backUp('a', ({ spec }) => (spec.Name === PATH ? { earlierMs: 1000 } : {}))
  r.mark('late')
  const { Notes } = await r.restore({ Name: 'shop' })
  t.match(Notes, [/not restored while other services use it too: .*`swarmctl backup restore n1\/\/srv\/shop`/])
  t.same(marks(r), ['a@n1 late@n1', 'a@n1'])
  t.same((await r.begin({ Name: 'shop', DryRun: true }, DEPLOYER)).Volumes.length, 1)
  await r.restore({ Name: `n1/${PATH}` })
  t.equal(r.marks('n1', PATH), 'a@n1')
})

t.test('the restore of a folder names the service whose inner folder it sets back', async (t) => {
  const r = await start(t, service([bind(PATH)]), service([bind(PART), DB]))
  await r.backUp('a', ({ spec }) => (spec.Name === PATH ? { earlierMs: 1000 } : {}))
  const { Notes } = await r.begin({ Name: `${PATH}/`, DryRun: true })
  t.match(Notes.join('\n'), `n1/${PART} is a part of it, so shop_other is set back too`)
})

t.test("a folder whose snapshot names another stack does not keep a deployer from the stack's volume", async (t) => {
  const r = await start(t, service([bind(PATH), DB]))
  await r.backUp('a', ({ spec }) => (spec.Name === PATH ? { stack: 'removed' } : {}))
  t.match(await r.begin({ Name: 'shop_db', Only: true }, DEPLOYER), { State: 'begun' })
})

t.test('a folder that the last run lacks does not set the volumes back to an earlier run', async (t) => {
  const r = await backedUp(t)
  await r.backUp('b', ({ spec }) => spec.Name !== PATH && {})
  t.match((await r.begin({ Name: 'shop', DryRun: true })).Notes.join(), /srv\/shop .* no snapshot/)
  await agreed(r, { Name: 'shop' })
  t.equal(r.marks('n1', 'shop_db'), 'a@n1 late@n1 b@n1')
})

t.test('a restore warns of a folder that was read at another moment than the volume', async (t) => {
  const r = await start(t, service([bind(PATH), DB]))
  await r.backUp('a', ({ spec }) => (spec.Name === PATH ? { earlierMs: 1000 } : {}))
  t.match((await r.begin({ Name: 'shop', DryRun: true })).Notes, [
    /read 1 second apart/,
    /srv\/shop was read at another moment than .*shop_db/,
  ])
})

t.test('the volumes of a removed stack are restored without its folder', async (t) => {
  const r = await backedUp(t)
  await r.c.write([{ kind: 'remove', objectKind: 'service', id: 'shop_web' }])
  await r.c.clock.advance(30_000)
  t.match((await r.restore({ Name: 'shop' })).Notes.join(), /not restored while no service has it backed up/)
  t.same(marks(r), ['a@n1 late@n1', 'a@n1'])
})

t.test('a restore brings a folder to a new disk, and warns that the old one is missing', async (t) => {
  const r = await backedUp(t)
  await r.c.changeNode('n1', ({ description }) => ({ description: { ...description, MissingDisks: [PATH] } }))
  r.before = (_, command) => {
    if (command.kind === 'hold' && command.volumes.some(({ name }) => name === PATH)) throw new Error('it is missing')
  }
  t.match((await r.restore({ Name: PATH })).Notes.join(), /WARNING: the disk of n1\/\/srv\/shop is missing/)
  t.equal(r.marks('n1', PATH), 'a@n1')
})

t.test('a single file is not restored by a node of 0.9.0', async (t) => {
  const r = await start(t, service([bind(PATH)]))
  await r.backUp('a', () => ({ isFile: true }))
  for (const id of ['n1', 'n2']) await r.c.changeNode(id, () => ({ olderLevel: 17 }))
  await t.rejects(r.begin({ Name: PATH }), /too old to restore a single file/)
  await r.c.takeDown('n1')
  const asked: unknown[] = []
  r.before = (nodeId, command) => command.kind === 'download-volume' && asked.push([nodeId, command.isFile])
  await r.restore({ Name: PATH })
  t.same(asked, [['n3', true]])
})

const INNER: Readonly<Record<string, readonly [Partial<VolumeSubject> & { earlierMs?: number }, readonly string[]]>> = {
  'of the same moment comes with it': [{}, [PATH]],
  'of another moment follows it': [{ earlierMs: 1_000 }, [PATH, PART]],
  'behind a link follows it': [{ isLinked: true }, [PATH, PART]],
}
for (const [fact, [amended, expected]] of Object.entries(INNER))
  t.test(`when a folder is restored, an inner one ${fact}`, async (t) => {
    const r = await start(t, service([bind(PART), bind(PATH)]))
    await r.backUp('a', ({ spec }) => (spec.Name === PART ? amended : {}))
    const installed = new Set<string>()
    r.before = (_, command) => command.kind === 'install' && installed.add(command.volume.name)
    await agreed(r, { Name: 'shop' })
    t.same([[...installed], await places(r.c, 'shop_web')], [expected, 'n1'])
    t.match(record(r.c, 'n1', PART).restored?.keptAs, /^\/srv\/shop\.replaced-[\d-]+\/part$/)
  })

for (const labels of [{}, ANYWHERE])
  t.test(`a recovery brings nested folders and a volume to one node first: ${Object.values(labels)}`, async (t) => {
    const r = await start(t, service([bind(PATH), DB], labels), service([bind(PART)], labels))
    const { c } = r
    await r.backUp('a', ({ spec }) => ({ earlierMs: spec.Name === PART ? 1_000 : 0 }))
    const listed = r.listed().flatMap((one) => parseSnapshot(one) ?? [])
    for (const one of listed.filter((snapshot) => snapshot.kind === 'volume')) {
      const sizes = { sizeBytes: 1, addedBytes: 1, pauseMs: 0 }
      const stored = { runId: one.runId, snapshotId: one.id, takenAt: formatTime(one.timeMs), index: 1, ...sizes }
      await c.write([updated(record(c, 'n1', one.name), { backup: { repositoryId: 'r', stored } })])
    }
    const snapshot = listed.at(-1) as StateSnapshot
    const { access } = requireRepository(c.store)
    const wallMs = c.clock.wallMs()
    const { objects } = recoveredState(c.store, { snapshot, listed, access, isRehearsal: false, wallMs, random })
    t.same(
      objects.flatMap((one) => (one.kind === 'service' && one.hold) || []),
      [],
    )
    t.same(objects.find((one) => one.kind === 'repository')?.recovery?.notices, [])
    for (const nodeId of ['n1', 'n2', 'n3']) await c.takeDown(nodeId)
    await c.write([
      ...objects.flatMap((one) =>
        one.kind === 'volume' ? updateTo({ ...one, meta: c.store.get('volume', one.id)!.meta }) : [],
      ),
      ...['n1', 'n2', 'n3'].map((id) => ({ kind: 'remove', objectKind: 'node', id }) as const),
    ])
    const installed: string[] = []
    r.before = (nodeId, command) => command.kind === 'install' && installed.push(`${nodeId}:${command.volume.name}`)
    for (const id of ['m1', 'm2']) {
      await r.addNode(id)
      await report(r, id, 'missing')
    }
    await r.settle()
    for (const id of ['m1', 'm2']) await report(r, id, 'local')
    const home = await places(c, 'shop_web')
    t.same(
      [...new Set(installed)].filter((one) => one.includes('/')),
      [`${home}:${PATH}`, `${home}:${PART}`],
    )
    t.same([await places(c, 'shop_other'), r.marks(home, PART), r.marks(home, 'shop_db')], [home, 'a@n1', 'a@n1'])
  })

t.test('0.9.0 knows none of the kinds of a single file and of a folder without a label', async (t) => {
  const origin = { clusterId: 'c', writer: 'c', runId: 'r', number: 1 }
  const identity = { name: PATH, line: 'l', stack: '', service: '', slot: 0, node: 'n1', labels: {} }
  const forms = {
    volume: { isLinked: true },
    folder: { isByDefault: true },
    file: { isFile: true },
    'marked-file': { isFile: true, isByDefault: true, mark: 'inconsistent' },
  } as const
  for (const [kind, form] of Object.entries(forms)) {
    const subject = { ...identity, kind: 'volume', sizeBytes: 1, isEmpty: false, ...form } as const
    const [id, tags] = ['a'.repeat(64), tagsOf(origin, subject)]
    t.ok(tags.includes(`kind=${kind}`))
    t.same(parseSnapshot({ id, time: formatTime(1_000), tags }), { id, timeMs: 1_000, ...origin, ...subject })
  }
})
