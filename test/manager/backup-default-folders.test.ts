// Runs and `status` for the folders that no label includes, on the real store and controllers.

import t, { type Test } from 'tap'
import { MAX_DEFAULT_BYTES } from '../../src/api/backups/folder-look.ts'
import { parseSnapshot } from '../../src/api/backups/snapshot-tags.ts'
import type { Labels, MountSpec, NodeDescription } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { sleep } from '../../src/lib/time/clock.ts'
import { foldersJson, surveyFolders } from '../../src/manager/control/backups/folders.ts'
import type { MaintenanceContext } from '../../src/manager/control/volumes/volume-maintenance.ts'
import { backupProblems } from '../../src/manager/problems/backups.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { updated } from '../../src/manager/volumes/claims/binding.ts'
import { mounting, startBackups } from './support/backup-cluster.ts'
import { random } from './support/volume-cluster.ts'

const LABEL = 'io.swarmctl.backup.binds'
const [PG, MEDIA, NAS] = ['/srv/pg', '/srv/media', '/mnt/nas/files']
const LARGE = { kind: 'unfinished', sizeBytes: MAX_DEFAULT_BYTES + 1 } as const

const bind = (Source: string, Target = `/at${Source}`): MountSpec => ({ Type: 'bind', Source, Target })
const volume = (Source: string): MountSpec => ({ Type: 'volume', Source, Target: `/${Source}` })

async function start(t: Test) {
  const b = await startBackups(t)
  const { cluster, nodes } = b
  const { store, clock } = cluster
  const describe = (fields: Partial<NodeDescription>): Promise<void> =>
    cluster.changeNode('n1', ({ description }) => ({ description: { ...description, ...fields } }))
  const local = [PG, `${PG}/wal`, MEDIA, '/srv/logs', '/etc'].map((path) => [path, 'local'])
  await describe({ BindSources: { ...Object.fromEntries(local), [NAS]: 'network' } })
  const deploy = async (name: string, mounts: readonly MountSpec[], more: { Labels?: Labels; Mode?: object } = {}) => {
    await cluster.create(name, { ...mounting(...mounts), ...more })
    await clock.advance(30_000)
    const expected = store.list('volume').filter((one) => one.storage === 'plain' && one.presence === 'expected')
    for (const one of expected) await cluster.write([updated(one, { presence: 'present', stamp: one.id })])
  }
  const label = (name: string, value: string) => cluster.update(name, (old) => ({ ...old, Labels: { [LABEL]: value } }))
  const problems = () => backupProblems(store, clock.wallMs()).filter((one) => one.Object.Type === 'volume')
  const ask = <T>(handler: (context: MaintenanceContext) => Promise<T>): Promise<T> => {
    const context = { ...cluster.context(random), commands: nodes, signal: new AbortController().signal }
    return clock.wait(handler(context as unknown as MaintenanceContext), 60_000, 'a request')
  }
  const pinLevel = () => cluster.write([updateTo({ ...store.cluster()!, featureLevel: 17 })])
  return { ...b, describe, deploy, label, problems, ask, pinLevel }
}

const KINDS = {
  'a replica': {},
  'a replica that may run anywhere': { Labels: { 'io.swarmctl.binds': 'anywhere' } },
  'a global service': { Mode: { Global: {} } },
}
for (const [kind, more] of Object.entries(KINDS))
  t.test(`the folder of ${kind} is read at one moment with its volume`, async (t) => {
    const b = await start(t)
    await b.deploy('db', [bind(`${PG}/`), volume('wal')], more)
    if ('Mode' in more) await b.addVolume('n1', 'wal', { guest: { service: 'db', stack: '' } })
    t.notOk((await b.backUp()).hasFailed)
    t.same(b.nodes.stores, [`n1 ${PG},wal`])
    const marks = b.nodes.snapshots.map(parseSnapshot).map((one) => one?.kind === 'volume' && one.isByDefault)
    t.same(marks.map(String).sort(), ['true', 'undefined'])
  })

t.test('the folder behind a volume with `o: bind` is stored, with and without the label', async (t) => {
  const b = await start(t)
  const DriverConfig = { Name: 'local', Options: { type: 'none', o: 'bind', device: PG } }
  await b.deploy('db', [{ ...volume('pg'), VolumeOptions: { DriverConfig } }])
  await b.addVolume('n1', 'pg', { storage: 'fixed' })
  for (const value of [undefined, 'true']) {
    if (value) await b.label('db', value)
    await b.backUp()
    t.same(b.shown(), [`n1/${PG} stored`])
  }
})

t.test('what cannot be included is named and fails no run, and an empty folder is not named', async (t) => {
  const b = await start(t)
  await b.deploy('web', [bind(PG), bind(MEDIA), bind(NAS), bind('/etc'), bind('/srv/logs', '/var/log/web')])
  b.nodes.looks.set(PG, { kind: 'empty' }).set(MEDIA, { kind: 'unstorable', reason: 'it holds the repository' })
  t.notOk((await b.backUp()).hasFailed)
  t.match(b.shown(), [/etc skipped/, /nas.* skipped .*shared/, /logs skipped/, /media skipped it holds the repository/])
  t.equal(b.shown().length, 4)
  b.nodes.looks.delete(PG)
  await b.backUp()
  b.nodes.looks.set(PG, { kind: 'empty' })
  await b.backUp()
  t.same(b.nodes.stores, [`n1 ${PG}`, `n1 ${PG}`], 'it is stored once it has data, and when that is deleted')
})

t.test('below the level of the default, a run leaves folders out, and the list has what it will gain', async (t) => {
  const b = await start(t)
  await b.pinLevel()
  await b.deploy('db', [bind(PG), bind(`${PG}/wal`)])
  await b.deploy('agent', [bind(MEDIA), bind(PG)], { Mode: { Global: {} } })
  b.nodes.looks.set(MEDIA, LARGE).set(`${PG}/wal`, { kind: 'empty' })
  t.same([(await b.backUp()).hasFailed, b.nodes.stores], [false, []])
  const common = { Node: 'n1', ByDefault: true }
  t.same(await b.ask(foldersJson), [
    { ...common, Name: MEDIA, Services: ['agent'], SizeBytes: LARGE.sizeBytes, IsLowerBound: true, NeedsChoice: true },
    { ...common, Name: PG, Services: ['agent', 'db'], SizeBytes: 2048 },
  ])
})

for (const [choice, stored] of Object.entries({ true: `n1 ${MEDIA},library`, false: 'n1 library' }))
  t.test(`a large folder is a problem, and fails runs that store the rest, until the label is ${choice}`, async (t) => {
    const b = await start(t)
    await b.deploy('media', [bind(MEDIA), volume('library')])
    b.nodes.looks.set(MEDIA, LARGE)
    await b.ask(surveyFolders)
    const problem = { Summary: /srv\/media of node n1 is too large/, Command: `--label-add ${LABEL}=true media` }
    t.match(b.problems(), [problem], 'before the first run')
    t.same([(await b.backUp()).hasFailed, b.nodes.stores], [true, ['n1 library']])
    t.match(b.shown()[0], /media failed it has more than 50GiB: choose with/)
    await b.cluster.clock.advance(90_000)
    t.same([b.run().cause, b.nodes.stores.length], ['retry', 1], 'no retry pauses the service')
    await b.label('media', choice)
    t.same(b.problems(), [])
    t.same([(await b.backUp()).hasFailed, b.nodes.stores.at(-1), b.problems()], [false, stored, []])
  })

t.test('a shared folder that is left out does not put the volumes of its services into one moment', async (t) => {
  const b = await start(t)
  for (const name of ['a', 'b'])
    await b.deploy(name, [bind(MEDIA), volume(`${name}_conf`)], { Labels: { [LABEL]: 'false' } })
  await b.backUp()
  t.same(b.nodes.stores.toSorted(), ['n1 a_conf', 'n1 b_conf'])
  await b.cluster.update('a', (old) => ({ ...old, Labels: {} }))
  await b.backUp()
  t.same(b.nodes.stores.slice(2).sort(), [`n1 ${MEDIA}`, 'n1 a_conf', 'n1 b_conf'], 'nor if the default includes it')
  await b.label('a', 'true')
  await b.backUp()
  t.equal(b.nodes.stores.at(-1), `n1 ${MEDIA},a_conf,b_conf`, 'one service with the label links them')
})

t.test('a shared folder is read with the volumes of one stack, or of services that share a volume', async (t) => {
  const cases = [
    { stacks: ['x', 'x'], volumes: ['a_db', 'b_db'], stores: [`n1 ${MEDIA},a_db,b_db`] },
    { stacks: ['x', 'y'], volumes: ['a_db', 'b_db'], stores: [`n1 ${MEDIA}`, 'n1 a_db', 'n1 b_db'] },
    { stacks: ['', ''], volumes: ['db', 'db'], stores: [`n1 ${MEDIA},db`] },
  ]
  for (const { stacks, volumes, stores } of cases) {
    const b = await start(t)
    for (const [at, stack] of stacks.entries())
      await b.deploy(`s${at}`, [bind(MEDIA), volume(volumes[at]!)], { Labels: stack ? { [STACK_LABEL]: stack } : {} })
    await b.backUp()
    t.same(b.nodes.stores.toSorted(), stores)
  }
})

t.test('a folder that takes long to measure delays no other, also across a change of the leader', async (t) => {
  const b = await start(t)
  const { nodes, cluster } = b
  await b.deploy('media', [bind(MEDIA), volume('library')])
  await b.deploy('db', [bind(PG)])
  nodes.looks.set(MEDIA, { kind: 'unfinished', sizeBytes: 1 })
  nodes.before = async (_, command) => {
    if (command.kind !== 'measure-folders' || command.withinMs < 60_000) return
    await sleep(cluster.clock, 30_000, new AbortController().signal)
    nodes.looks.delete(MEDIA)
  }
  const id = await b.request()
  await cluster.clock.advance(10_000)
  t.same(nodes.stores.toSorted(), [`n1 ${PG}`, 'n1 library'])
  b.elect()
  t.same([(await b.ended(id)).hasFailed, nodes.stores.at(-1)], [false, `n1 ${MEDIA},library`])
})

t.test('a folder that no time suffices for fails with the choice', async (t) => {
  const b = await start(t)
  await b.deploy('media', [bind(MEDIA)])
  b.nodes.looks.set(MEDIA, { kind: 'unfinished', sizeBytes: 1 })
  t.ok((await b.backUp()).hasFailed)
  t.match(b.shown(), [/more than 20 minutes: choose with/])
})

t.test('a folder whose disk is missing fails alone, and is never stored as empty', async (t) => {
  const b = await start(t)
  await b.deploy('db', [bind(PG), volume('wal')])
  b.nodes.looks.set(PG, { kind: 'empty' })
  await b.describe({ MissingDisks: [PG] })
  t.same([(await b.backUp()).hasFailed, b.nodes.stores], [true, ['n1 wal']])
  t.match(b.problems(), [{ Cause: /its disk is missing on node n1/ }])
})

t.test(
  'a deleted folder stays due while a task needs it, and fails no run after its global service has left',
  async (t) => {
    const b = await start(t)
    await b.deploy('agent', [bind(PG)], { Mode: { Global: {} } })
    await b.backUp()
    await b.describe({ BindSources: { [PG]: 'missing' } })
    await b.backUp()
    t.equal(b.nodes.stores.length, 2)
    await b.cluster.changeNode('n1', ({ spec }) => ({ spec: { ...spec, Availability: 'drain' } }))
    await b.cluster.clock.advance(30_000)
    t.same([(await b.backUp()).hasFailed, b.nodes.stores.length], [false, 2])
  },
)

t.test('a node of 0.9.0 is not asked to measure, and stores a folder only with the label', async (t) => {
  const b = await start(t)
  await b.deploy('db', [bind(PG), bind(MEDIA)])
  await b.describe({ BindContents: { [MEDIA]: 'empty' } })
  await b.cluster.changeNode('n1', () => ({ olderLevel: 17 }))
  t.ok((await b.backUp()).hasFailed)
  t.match([b.shown().length, b.shown()[0]], [1, /pg failed node n1 is too old/])
  await b.label('db', PG)
  t.same([(await b.backUp()).hasFailed, b.nodes.stores], [false, [`n1 ${PG}`]])
  t.notOk(b.nodes.sent.some(({ command }) => command.kind === 'measure-folders'))
})
