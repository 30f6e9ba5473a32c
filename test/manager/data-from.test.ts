// `--data-from` on the real store and controllers: the pairs, the refusals, and how a copy's release waits. The simulator and
// test/e2e/ read live volumes; here the data comes from a backup.

import t, { type Test } from 'tap'
import { writtenVolumeMount } from '../../src/api/mounts/written-volume.ts'
import type { ComposeFolder } from '../../src/api/rbac/moved-in.ts'
import type { Rights } from '../../src/api/rbac/rights.ts'
import type { DataFromJson, DataFromRequest } from '../../src/api/rbac/stack-copy.ts'
import type { MountSpec, ServiceSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { changedObjects } from '../../src/manager/audit/audited-objects.ts'
import { fillCopy } from '../../src/manager/control/copies/data-from.ts'
import { deployRelease } from '../../src/manager/control/stacks/store-release.ts'
import { storingCopy } from '../../src/manager/store/stack-record.ts'
import { isRunning } from '../../src/manager/tasks/slots.ts'
import { copyOf } from '../../src/manager/tasks/stack-copies.ts'
import { storingMovedIn } from '../../src/manager/volumes/records/compose-folder-edits.ts'
import { aCopy } from '../support/a-copy.ts'
import { CALLER, shopJob } from './support/released-stack.ts'
import { RestoreCluster } from './support/restore-cluster.ts'
import { waitText } from './support/volume-cluster.ts'

const LATEST = { AgoMs: 0 }

function volume(stack: string, name: string, Target = '/d', Subpath = ''): MountSpec {
  const VolumeOptions = { Labels: { [STACK_LABEL]: stack }, ...(Subpath && { Subpath }) }
  return { Type: 'volume', Source: `${stack}_${name}`, Target, VolumeOptions }
}

function service(stack: string, key: string, Mounts: readonly MountSpec[], node = '', Replicas = 1): ServiceSpec {
  const Placement = { Constraints: node ? [`node.id==${node}`] : [] }
  return {
    Name: `${stack}_${key}`,
    Labels: { [STACK_LABEL]: stack },
    TaskTemplate: { ContainerSpec: { Image: 'ok', Mounts }, Placement },
    Mode: { Replicated: { Replicas } },
  }
}

function services(stack: string, nodes: readonly [string, string]): readonly ServiceSpec[] {
  return [
    service(stack, 'db', [volume(stack, 'data')], nodes[0]),
    service(stack, 'web', [volume(stack, 'uploads')], nodes[1]),
  ]
}

const STAGING = services('staging', ['n3', 'n1'])
/** These services have no overlay, so nothing could close them. */
const ASKED = { Source: 'shop', Services: STAGING, AllowsOutside: true }

/** The stack "shop" with the backup `a`, and later writes. */
async function start(t: Test, specs = services('shop', ['n1', 'n2'])) {
  const r = await RestoreCluster.start(t)
  for (const spec of specs) await r.c.create(spec.Name!, spec)
  await r.backUp('a')
  r.mark('late')
  const fill = (request: DataFromRequest = {}, rights?: Rights, stack = 'staging'): Promise<DataFromJson> =>
    r.request((context) => fillCopy(context, stack, { ...ASKED, ...request }), rights)
  const deploy = (Services = STAGING, TimeoutMs = 0): Promise<unknown> =>
    r.request((context) =>
      deployRelease(context, CALLER, 'staging', { Services: Services.map((Spec) => ({ Spec })), TimeoutMs }),
    )
  const state = (): unknown => copyOf(r.c.store, 'staging')?.Fill
  const release = (): unknown => r.c.store.releasesOf('staging').at(-1)
  return { r, c: r.c, fill, deploy, state, release }
}

function pairsOf({ Pairs }: DataFromJson): readonly string[] {
  return Pairs.map(({ From, FromNode, To, ToNode }) => `${FromNode}/${From} ${ToNode}/${To}`).sort()
}

t.test("a copy's services start after all its data, on the nodes that suit them, under a new leader too", async (t) => {
  const { r, c, fill, deploy, state, release } = await start(t)
  const tasks = c.store.list('task').map(({ id }) => id)
  t.same(pairsOf(await fill({ ...LATEST, DryRun: true })), [
    'n1/shop_data n3/staging_data',
    'n2/shop_uploads n1/staging_uploads',
  ])
  t.same([c.store.list('stack'), c.store.volumesNamed('staging_data')], [[], []])
  t.match(await fill(LATEST), { State: 'begun' })
  // The time limit is shorter than the download.
  await deploy(STAGING, 3_000)
  await c.clock.advance(4_000)
  t.same(c.store.servicesOfStack('staging'), [])
  t.match(release(), { state: 'running', steps: [{ reason: 'waiting for the data of shop' }] })
  t.match(await fill(LATEST), { State: 'running' })
  await c.takeDown('n3')
  r.elect()
  await c.clock.advance(30_000)
  await c.bringBack('n3')
  await r.settle()
  t.match([state(), release()], [{ State: 'done', HasData: true }, { state: 'live' }])
  t.same([r.marks('n3', 'staging_data'), r.marks('n1', 'staging_uploads')], ['a@n1', 'a@n2'])
  t.ok(tasks.every((id) => c.store.get('task', id)?.status.state === 'running'))
})

t.test(
  'a repeated request keeps the data; Replace fills anew, keeps the former data, and runs the jobs again',
  async (t) => {
    const { r, c, fill, deploy } = await start(t)
    const specs = [...STAGING, shopJob('staging_migrate', 'exit-500', { Labels: { [STACK_LABEL]: 'staging' } })]
    const runs = (): number | undefined => c.store.byName('service', 'staging_migrate')?.jobStatus?.iteration
    await fill(LATEST)
    await deploy(specs)
    await r.settle()
    r.mark('test')
    t.match(await fill(LATEST), { State: 'kept' })
    await deploy(specs)
    await r.settle()
    t.same([r.marks('n3', 'staging_data'), runs()], ['a@n1 test@n3', 0])
    await fill({ ...LATEST, Replace: true })
    await deploy(specs)
    await c.clock.advance(2_000)
    t.equal(runs(), 0)
    await r.settle()
    const [kept] = c.store.volumesKeptFrom('staging_data')
    t.same([r.marks('n3', 'staging_data'), r.marks('n3', kept?.spec.Name ?? ''), runs()], ['a@n1', 'a@n1 test@n3', 1])
  },
)

t.test('a migration that has completed runs again on replaced data, and only then', async (t) => {
  const { r, c, fill, deploy, release } = await start(t)
  const migration = service('staging', 'migrate', [])
  const TaskTemplate = { ContainerSpec: { Image: 'exit-500' }, RestartPolicy: { Condition: 'none' } } as const
  const waits = { 'io.swarmctl.depends-on': 'staging_migrate:completed' }
  const specs = [
    { ...migration, TaskTemplate },
    ...STAGING.map((one) => ({ ...one, Labels: { ...one.Labels, ...waits } })),
  ]
  const runs: number[] = []
  for (const Replace of [false, false, true, false]) {
    await fill({ ...LATEST, Replace })
    await deploy(specs)
    await r.settle()
    runs.push(c.store.list('task').filter(({ serviceName }) => serviceName === 'staging_migrate').length)
  }
  t.same(runs, [1, 1, 2, 2])
  t.match(release(), { state: 'live' })
})

t.test('no service starts on replaced data before its migration and its pre_start steps have run', async (t) => {
  const { r, c, fill, deploy, release } = await start(t)
  const TaskTemplate = { ContainerSpec: { Image: 'exit-500' }, RestartPolicy: { Condition: 'none' } } as const
  const labelled = (spec: ServiceSpec, Labels: object): ServiceSpec => ({
    ...spec,
    Labels: { ...spec.Labels, ...Labels },
  })
  const specs = [
    { ...service('staging', 'migrate', []), TaskTemplate },
    labelled(STAGING[0]!, { 'io.swarmctl.pre-start': JSON.stringify([{ image: 'exit-500' }]) }),
    labelled(STAGING[1]!, { 'io.swarmctl.depends-on': 'staging_migrate:completed' }),
  ]
  const running = (): readonly string[] =>
    c.store
      .list('task')
      .flatMap((one) => (isRunning(one) && one.serviceName.startsWith('staging') ? one.serviceName : []))
      .sort()
  await fill(LATEST)
  await deploy(specs)
  await r.settle()
  await fill({ ...LATEST, Replace: true })
  await r.settle()
  t.same(running(), [])
  t.match(
    waitText(c, c.store.byName('service', 'staging_web')!.id),
    'the migration staging_migrate to run on the data of shop: deploy staging again',
  )
  await deploy(specs)
  await r.settle()
  t.same(running(), ['staging_db', 'staging_web'])
  t.match(release(), { state: 'live' })
})

t.test('a source without the service is asked for the folder that it has kept from Compose', async (t) => {
  const { c, fill } = await start(t, [service('shop', 'web', [])])
  const folder = {
    Name: './data',
    Path: '/srv/shop/data',
    RealPath: '/srv/shop/data',
    IsInVolume: false,
    IsFile: false,
  } as ComposeFolder
  await c.write(storingMovedIn(c.store, 'shop', { Folders: [folder] }, 'record', 0))
  const Services = [service('staging', 'db', [volume('staging', 'dir-data')])]
  await t.rejects(fill({ Services, DryRun: true }), /no node has \/srv\/shop\/data/)
})

t.test('after a failed fill no task of the copy starts, and the same request fills it', async (t) => {
  const { r, c, fill, deploy, state, release } = await start(t)
  r.before = (nodeId, { kind }) => {
    if (nodeId === 'n1' && kind === 'download-volume') throw new CodedError('VOLUME_DISK_FULL', 'the disk is full')
  }
  await fill(LATEST)
  await deploy()
  await r.settle()
  t.match(state(), { State: 'failed', HasData: false, Error: /n1.*the disk is full/ })
  t.match(release(), { state: 'failed', steps: [{ reason: /the disk is full.*--data-from/ }] })
  await c.create('staging_shell', service('staging', 'shell', []))
  await c.clock.advance(10_000)
  t.match(c.tasks('staging_shell'), [{ nodeId: '', status: { error: /was not copied/ } }])
  r.before = () => undefined
  await fill(LATEST)
  await deploy()
  await r.settle()
  t.match([state(), release(), c.running('staging_shell').length], [{ State: 'done' }, { state: 'live' }, 1])
})

t.test('a Replace waits five minutes for a node, and then leaves the copy on its former data', async (t) => {
  const { r, c, fill, deploy, state, release } = await start(t)
  await fill(LATEST)
  await deploy()
  await r.settle()
  r.mark('test')
  await fill({ ...LATEST, Replace: true })
  await deploy()
  await c.takeDown('n3')
  await c.clock.advance(240_000)
  t.match(state(), { State: 'running' })
  await c.clock.advance(70_000)
  t.match([state(), release()], [{ State: 'failed', HasData: true, Error: 'node n3 is down' }, { state: 'failed' }])
  t.equal(r.marks('n1', 'staging_uploads'), 'a@n2 test@n1')
  await deploy([STAGING[1]!])
  await r.settle()
  t.match(release(), { state: 'live' })
})

t.test('after a Replace, no task starts on its new data while another volume has the former one', async (t) => {
  const { r, c, fill, deploy, state } = await start(t)
  await fill(LATEST)
  await deploy()
  await r.settle()
  const running = (): number => c.running(c.store.byName('service', 'staging_web')!.id).length
  r.before = (nodeId, { kind }) => {
    if (nodeId === 'n3' && kind === 'install') throw new CodedError('ENGINE_UNAVAILABLE', 'the engine is down')
  }
  await fill({ ...LATEST, Replace: true })
  await c.clock.advance(60_000)
  t.equal(running(), 0)
  t.match(state(), { State: 'running', HasData: false })
  r.before = () => undefined
  await r.settle()
  t.match([state(), running()], [{ State: 'done', HasData: true }, 1])
})

t.test('each replica gets the data of its slot, also where the volumes have one name', async (t) => {
  const replicated = (stack: string, count: number): readonly ServiceSpec[] => [
    service(stack, 'own', [volume(stack, 'own.{{.Task.Slot}}')], '', count),
    service(stack, 'same', [volume(stack, 'same')], '', count),
  ]
  const { r, c, fill, deploy } = await start(t, replicated('shop', 2))
  const Services = replicated('staging', 3)
  const { Pairs, Notes } = await fill({ ...LATEST, Services })
  t.match(Notes, [/^staging_own\.3 \(\/d of staging_own\) gets no data/])
  await deploy(Services)
  await r.settle()
  const marksOf = (stack: string): readonly string[] =>
    Pairs.map(({ Service, Slot }) => {
      const [{ nodeId = '', spec = { Name: '' } } = {}] = c.store.volumesOfSlot(`${stack}_${Service}`, Slot)
      return r.marks(nodeId, spec.Name).split(' ')[0]!
    })
  t.equal(Pairs.length, 4)
  t.same(marksOf('staging'), marksOf('shop'))
  t.equal(new Set(marksOf('staging').slice(2)).size, 2)
})

t.test('the place decides and not the name, and the plan says what has no partner', async (t) => {
  const { fill } = await start(t)
  const Services = [
    service('staging', 'db', [volume('staging', 'other', '/d/'), volume('staging', 'cache', '/cache')], 'n3'),
    service('staging', 'reader', [{ ...volume('staging', 'other'), ReadOnly: true }]),
  ]
  const plan = await fill({ Services, DryRun: true })
  t.same(pairsOf(plan), ['n1/shop_data n3/staging_other'])
  t.same(plan.Notes, [
    'staging_cache (/cache of staging_db) gets no data: shop has no data at that place.',
    'shop_uploads (/d of shop_web) is not copied: the copy has no data at that place.',
  ])
})

t.test("a replica's written files have a partner, although a planned spec names no packs", async (t) => {
  const Mounts = [
    volume('shop', 'data'),
    writtenVolumeMount({ serviceName: 'shop_db', slot: 1 }, { [STACK_LABEL]: 'shop' }),
  ]
  const { c, fill } = await start(t, [service('shop', 'db', Mounts, 'n1')])
  await c.changeService('shop_db', () => ({ writtenSlots: [1] }))
  const plan = await fill({ Services: [STAGING[0]!], DryRun: true })
  t.same(pairsOf(plan), ['n1/shop_data n3/staging_data', 'n1/shop_db.written.1 n3/staging_db.written.1'])
})

t.test('a node without room is passed over, and the refusal says so if it is the only one', async (t) => {
  const { r, fill } = await start(t)
  r.before = (nodeId, { kind }) => {
    if (nodeId !== 'n2' && kind === 'check-folders') throw new CodedError('VOLUME_DISK_FULL', 'it has no room')
  }
  t.same(pairsOf(await fill({ Services: services('staging', ['', '']), DryRun: true })), [
    'n1/shop_data n2/staging_data',
    'n2/shop_uploads n2/staging_uploads',
  ])
  await t.rejects(fill(), /cannot fill the volume staging_data.*n3: it has no room/)
})

t.test('a refused request changes nothing', async (t) => {
  const { c, fill } = await start(t, [
    ...services('shop', ['n1', 'n2']),
    service('blog', 'db', [volume('blog', 'data')]),
  ])
  const both = [
    service('staging', 'db', [volume('staging', 'all')]),
    service('staging', 'web', [volume('staging', 'all')]),
  ]
  const deployer = (...stacks: readonly string[]): Rights => ({ role: 'deployer', stacks })
  for (const [refused, text] of [
    [
      () => fill({ Services: services('blog', ['', '']), Replace: true }, undefined, 'blog'),
      /blog is a stack and no copy/,
    ],
    [() => fill({ Source: 'staging' }), /cannot get its own data/],
    [() => fill({ Source: 'shopp' }), /nothing found in stack: shopp/],
    [() => fill({ Services: [service('staging', 'api', [volume('staging', 'x')])] }), /none of the data of shop/],
    [() => fill({ Services: both }), /divide their data differently/],
    [() => fill({ Services: [service('staging', 'db', [volume('shop', 'data')])] }), /would write to shop_data/],
    [() => fill({ AllowsOutside: false }), /could reach the outside/],
    [() => fill({ AgoMs: 86_400_000 }), /has no backup from/],
    [() => fill({}, deployer('staging')), /shop is none of your stacks/],
    [() => fill({}, deployer('shop')), /staging is none of your stacks/],
  ] as const)
    await t.rejects(refused(), text)
  t.same([c.store.list('stack'), c.store.volumesNamed('staging_data')], [[], []])
  t.match(await fill(LATEST, deployer('shop', 'staging')), { State: 'begun' })
})

t.test('the audit record of a fill belongs to both stacks', async (t) => {
  const { c } = await start(t)
  t.match(changedObjects(c.store, storingCopy(c.store, 'staging', aCopy(), 'mark', 0)), [
    { Stack: 'staging', Values: { 'data-from': 'shop' } },
    { Stack: 'shop' },
  ])
})
