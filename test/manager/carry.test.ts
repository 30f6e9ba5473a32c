// A carry between Compose's folder and a volume, wherever it is interrupted, and the outdated folders of projects that were moved earlier.

import t from 'tap'
import type { NodeCommand } from '../../src/api/messages/node-command.ts'
import type { ComposeFolder } from '../../src/api/rbac/moved-in.ts'
import type { MountSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import type { CarryJson, CheckedSides } from '../../src/api/volumes/carry.ts'
import { keptName } from '../../src/api/volumes/commands.ts'
import { KEPT_LABEL } from '../../src/api/volumes/labels.ts'
import { firstLineage } from '../../src/api/volumes/lineage.ts'
import { formatTime, parseTime } from '../../src/lib/time/clock.ts'
import { removeService } from '../../src/manager/control/services/services.ts'
import { startService, stopService } from '../../src/manager/control/services/stop-service.ts'
import { carryData, planCarries } from '../../src/manager/control/stacks/carry-data.ts'
import { noteMovedIn } from '../../src/manager/control/stacks/moved-in.ts'
import { dismissNotices } from '../../src/manager/control/volumes/dismiss-notices.ts'
import type { MaintenanceContext } from '../../src/manager/control/volumes/volume-maintenance.ts'
import { newHistory } from '../../src/manager/membership/new-history.ts'
import { outdatedFolderProblems } from '../../src/manager/problems/outdated-folders.ts'
import { foldersOfStack } from '../../src/manager/tasks/compose-folders.ts'
import { isLeftByCarry } from '../../src/manager/volumes/records/leftovers.ts'
import { outdatedFolderChanges, sourceQueries } from '../../src/manager/volumes/survey/outdated-folders.ts'
import { Surveyor } from '../../src/manager/volumes/survey/surveyor.ts'
import { controlOf, database, FOLDER, startDatabase } from './support/database-cluster.ts'
import type { SmallCluster } from './support/small-cluster.ts'
import { places, random, record, waitText } from './support/volume-cluster.ts'

const Labels = { [STACK_LABEL]: 'shop' }
const VOLUME: MountSpec = { Type: 'volume', Source: 'shop_dir-pg', Target: '/data', VolumeOptions: { Labels } }
const TO_VOLUME: CarryJson = {
  ...{ Name: './pg', Path: '/srv/pg', NodeID: 'n1', IsFile: false, Volume: 'shop_dir-pg', IsToVolume: true },
  ...{ Labels, Writers: ['db'], KeepsFolder: false, LeavesVolume: false },
}
const TO_FOLDER: CarryJson = { ...TO_VOLUME, IsToVolume: false }

type Node = (command: NodeCommand) => Promise<unknown> | undefined

/** @param node may fail a command, or do something meanwhile */
function contextOf(
  c: SmallCluster,
  node: Node = () => undefined,
  found: Partial<CheckedSides> = {},
): MaintenanceContext {
  const checked = { realPath: '/srv/pg', hasFolder: true, hasVolume: true, sizeBytes: 9, fixed: '', busy: '', ...found }
  const call = async (_nodeId: string, command: NodeCommand): Promise<unknown> => {
    await node(command)
    return command.kind === 'check-carry' ? checked : undefined
  }
  const surveyor = { dropping: (work: () => Promise<void>) => work(), survey: async () => undefined }
  return { ...controlOf(c), surveyor, commands: { call }, signal: new AbortController().signal } as never
}

function request<T>(c: SmallCluster, answer: Promise<T>): Promise<T> {
  return c.clock.wait(answer, 200_000, 'a request')
}

async function carry(c: SmallCluster, Carries: readonly CarryJson[], node?: Node): Promise<readonly string[]> {
  await request(c, stopService(controlOf(c), 'db'))
  await c.clock.advance(5_000)
  return await request(c, carryData(contextOf(c, node), 'shop', { Carries, Services: ['db'] }))
}

/** Starts `db` with this mount, and returns its node. */
async function startOn(c: SmallCluster, mount: MountSpec): Promise<string> {
  await c.update('db', (old) => ({ ...old, TaskTemplate: database({ container: { Mounts: [mount] } }).TaskTemplate! }))
  await request(c, startService(controlOf(c), 'db'))
  return await places(c)
}

const failing =
  (kind: NodeCommand['kind']): Node =>
  (command) =>
    command.kind === kind ? Promise.reject(new Error('the node has rebooted')) : undefined
const entry = (c: SmallCluster): ComposeFolder => foldersOfStack(c.store, 'shop')[0]!
const claimed = (c: SmallCluster): readonly string[] =>
  c.store.volumesOfService('db').map(({ nodeId, spec }) => `${nodeId}/${spec.Name}`)

t.test('the claim follows the data, and a task of an earlier spec waits', async (t) => {
  const c = await startDatabase()
  t.match(await carry(c, [TO_VOLUME]), [/^The outdated \/srv\/pg is kept as \/srv\/pg.moved-\S+ on n1$/])
  t.equal(await startOn(c, FOLDER), '')
  t.match(waitText(c), 'mounts /srv/pg, whose data is in the volume shop_dir-pg now')
  t.same(claimed(c), ['n1/shop_dir-pg'])
  t.equal(await startOn(c, VOLUME), 'n1')

  await carry(c, [TO_FOLDER])
  t.equal(await startOn(c, VOLUME), '')
  t.match(waitText(c), 'mounts the volume shop_dir-pg, whose data is in /srv/pg now')
  t.same(claimed(c), ['n1//srv/pg'])
  t.equal(await startOn(c, FOLDER), 'n1')
})

t.test('no task starts on a volume that an old client has put in place of the folder', async (t) => {
  const c = await startDatabase()
  await t.rejects(carry(c, [TO_VOLUME], failing('carry')))
  t.equal(await startOn(c, VOLUME), '')
  t.match(waitText(c), 'mounts the volume shop_dir-pg, whose data is in /srv/pg now')
})

t.test('a restored cluster learns from the volume that its folder has been carried', async (t) => {
  const cases = {
    'written later': [60_000, 'db', ''],
    'written before': [-60_000, 'db', 'n1'],
    'never used': [60_000, '', 'n1'],
  } as const
  for (const [name, [afterMs, service, place]] of Object.entries(cases)) {
    const c = await startDatabase()
    await t.rejects(carry(c, [TO_VOLUME], failing('carry')))
    const writtenAt = formatTime(parseTime(record(c, 'n1', '/srv/pg').usedAt) + afterMs)
    const lineage = { ...firstLineage('shop_dir-pg', 's'), writers: service ? [{ service, slot: 1 }] : [], writtenAt }
    const volume = { name: 'shop_dir-pg', stamp: 's', storage: 'plain', labels: Labels, sizeBytes: 9, lineage }
    const call = async (nodeId: string) => ({ volumes: nodeId === 'n1' ? [volume] : [], copies: [] })
    for (const transaction of newHistory(c.store, 'restored')) await c.write(transaction)
    const surveyor = new Surveyor({ ...c.context(random), commands: { call } as never })
    for (const id of ['n1', 'n2', 'n3']) await request(c, surveyor.survey(id, 0, new AbortController().signal))
    t.equal(await startOn(c, FOLDER), place, name)
    if (place) continue
    t.match(waitText(c), 'mounts /srv/pg, whose data is in the volume shop_dir-pg now')
    t.equal(await startOn(c, VOLUME), 'n1')
  }
})

t.test('after a failed copy, the service goes on with the source', async (t) => {
  const c = await startDatabase()
  await t.rejects(carry(c, [TO_VOLUME], failing('carry')), /cannot carry .\/pg .* the node has rebooted/)
  t.equal(entry(c).IsInVolume, false)
  t.equal(await startOn(c, FOLDER), 'n1')
})

t.test('a task that has run during the copy keeps the copy from becoming the data', async (t) => {
  const c = await startDatabase()
  const runMeanwhile = async (): Promise<void> => {
    const sleep = (): Promise<void> => new Promise((resolve) => c.clock.setTimer(20_000, resolve))
    await startService(controlOf(c), 'db').then(sleep)
    await stopService(controlOf(c), 'db').then(sleep)
  }
  await t.rejects(
    carry(c, [TO_VOLUME], ({ kind }) => (kind === 'carry' ? runMeanwhile() : undefined)),
    /db runs on that data/,
  )
  t.equal(entry(c).IsInVolume, false)
})

t.test('a folder that could not be renamed is a problem, until the next request renames it', async (t) => {
  const c = await startDatabase()
  t.match(await carry(c, [TO_VOLUME], failing('rename')), [/^WARNING: could not rename/])
  t.equal(await startOn(c, VOLUME), 'n1')
  t.match(outdatedFolderProblems(c.store), [{ Summary: '/srv/pg on node n1 is outdated', Advice: /up` renames it/ }])
  t.match(await request(c, carryData(contextOf(c), 'shop', {})), [/is kept as/])
  t.same(outdatedFolderProblems(c.store), [])
})

t.test('a client with an older reading of the record does not undo a carry', async (t) => {
  const c = await startDatabase()
  await carry(c, [TO_VOLUME])
  const { Volume: _, CarriedAt, ...given } = entry(c)
  await request(c, noteMovedIn(controlOf(c), 'shop', { Folders: [{ ...given, IsInVolume: false }] }))
  t.match(entry(c), { IsInVolume: true, CarriedAt })
})

t.test('a carry is refused if a service is left behind, a node is unfit, or the request is invalid', async (t) => {
  const c = await startDatabase()
  const plan = (one: CarryJson, Services = ['db']): Promise<unknown> =>
    request(c, planCarries(contextOf(c), 'shop', { Carries: [one], Services }))
  t.match(await plan(TO_VOLUME), [{ Node: 'n1', Users: ['db'], SizeBytes: 9 }])
  await t.rejects(plan(TO_VOLUME, []), /the service db uses it too/)
  await t.rejects(plan({ ...TO_VOLUME, Path: 'pg' }), /an absolute Path/)
  await t.rejects(plan({ ...TO_VOLUME, Volume: '../x' }), /a Volume of its own/)
  await c.changeNode('n1', () => ({ olderLevel: 17 }))
  await t.rejects(plan(TO_VOLUME), /node n1 cannot do that now: upgrade its swarmd/)
  t.same(foldersOfStack(c.store, 'shop'), [], 'a plan changes nothing')
})

t.test("an earlier project's folder is a problem once a node has found it, and only once", async (t) => {
  const c = await startDatabase(database({ container: { Mounts: [VOLUME] } }))
  const found = { volume: 'shop_dir-pg', path: '/srv/shop/pg', realPath: '/srv/shop/pg', name: './pg', exists: true }
  const problemsAfter = async (answer: unknown): Promise<number> => {
    const changes = outdatedFolderChanges(c.store, c.store.get('node', 'n2')!, answer, { nowMs: 0, random })
    if (changes.length > 0) await c.write(changes)
    return outdatedFolderProblems(c.store).length
  }
  t.match(sourceQueries(c.store, c.store.get('node', 'n2')!), [{ volume: 'shop_dir-pg', project: 'shop' }])
  for (const answer of [[], 'nonsense', [null], [{ ...found, path: '/etc' }]]) t.equal(await problemsAfter(answer), 0)
  t.equal(await problemsAfter([found]), 1)
  t.match(entry(c), { Name: './pg', Path: '/srv/shop/pg', NodeID: 'n2', IsInVolume: true })
  await request(c, dismissNotices(controlOf(c), 'n2//srv/shop/pg'))
  t.equal(await problemsAfter([found]), 0)
})

t.test('a side that was never created is refused with a way out, which renames nothing', async (t) => {
  const c = await startDatabase()
  const none = contextOf(c, undefined, { hasFolder: false, hasVolume: false })
  const ask = (one: CarryJson): Promise<readonly string[]> =>
    request(c, carryData(none, 'shop', { Carries: [one], Services: ['db'] }))
  await t.rejects(
    request(c, planCarries(none, 'shop', { Carries: [TO_VOLUME], Services: ['db'] })),
    /run `swarmctl down` first/,
  )
  await request(c, removeService(controlOf(c), 'db'))
  await c.clock.advance(30_000)
  await t.rejects(ask(TO_VOLUME), /does not exist on node n1: bring it back, or create it empty/, 'at the move')
  const folder = { Name: './pg', Path: '/srv/pg', RealPath: '/srv/pg', NodeID: 'n1', FolderID: '' }
  const Folders = [{ ...folder, IsFile: false, IsReadOnly: false, IsLocking: false, IsInVolume: false }]
  await request(c, noteMovedIn(controlOf(c), 'shop', { Folders }))
  t.same(await ask(TO_VOLUME), [], 'after down')
  await t.rejects(ask(TO_FOLDER), /does not exist on node n1: .* --leave-volume shop_dir-pg/)
  await ask({ ...TO_FOLDER, LeavesVolume: true })
  t.notOk(c.store.volumeAt('n1', '/srv/pg')!.hadContents)
})

t.test('a folder whose disk is missing is not carried', async (t) => {
  const c = await startDatabase()
  await c.changeNode('n1', ({ description }) => ({ description: { ...description, MissingDisks: ['/srv/pg'] } }))
  await t.rejects(carry(c, [TO_VOLUME]), /the disk of \/srv\/pg is missing on node n1/)
})

t.test('what a carry has set aside is not newer than a backup, unlike what a recovery sets aside later', async (t) => {
  const c = await startDatabase()
  await carry(c, [TO_VOLUME])
  const volume = c.store.volumeAt('n1', 'shop_dir-pg')!
  const isOld = (afterMs: number): boolean => {
    const Name = keptName('shop_dir-pg', 'replaced', formatTime(parseTime(entry(c).CarriedAt!) + afterMs))
    return isLeftByCarry(c.store, { ...volume, spec: { Name, Labels: { [KEPT_LABEL]: 'shop_dir-pg' } } })
  }
  t.same([-5_000, 0, 5_000].map(isOld), [true, true, false])
})

t.test("a service that only reads Compose's folder runs on its node, also without a writer", async (t) => {
  const c = await startDatabase()
  const folder = { Name: './in', Path: '/srv/in', RealPath: '/srv/in', NodeID: 'n3', FolderID: '' }
  const Folders = [{ ...folder, IsFile: false, IsReadOnly: true, IsLocking: false, IsInVolume: false }]
  await request(c, noteMovedIn(controlOf(c), 'shop', { Folders }))
  const Mounts: MountSpec[] = [{ Type: 'bind', Source: '/srv/in', Target: '/in', ReadOnly: true }]
  await c.create('reader', {
    Labels,
    TaskTemplate: { ContainerSpec: { Image: 'ok', Mounts } },
    Mode: { Replicated: { Replicas: 2 } },
  })
  await c.untilRunning('reader', 2)
  t.same(
    c.running('reader').map(({ nodeId }) => nodeId),
    ['n3', 'n3'],
  )
})
