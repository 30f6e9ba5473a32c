// Services that share volumes are placed together and move together, also through a third service or a job.

import t from 'tap'
import type { Volume } from '../../src/api/objects.ts'
import type { MountSpec, ServiceSpec, TaskSpec } from '../../src/api/spec.ts'
import { moveVolume } from '../../src/manager/control/volumes/volumes.ts'
import { isHeldByData } from '../../src/manager/rebalance/rebalance-volumes.ts'
import { updated } from '../../src/manager/volumes/claims/binding.ts'
import { completeMove } from '../../src/manager/volumes/moves/moves.ts'
import { groupOf } from '../../src/manager/volumes/records/volume-users.ts'
import { ReleasedStack, shopJob, shopService } from './support/released-stack.ts'
import { keep, random, record, report, step, waitText } from './support/volume-cluster.ts'

interface Options {
  readonly on?: string
  readonly after?: string
  readonly replicas?: number
  readonly memory?: number
  readonly policy?: string
}

/** @param mounts such as "va vb:ro" */
function mounting(mounts: string, { on, after, replicas = 1, memory, policy = 'stay' }: Options): ServiceSpec {
  const Mounts = mounts.split(' ').map((text): MountSpec => {
    const [Source = '', mode] = text.split(':')
    return { Type: 'volume', Source, Target: `/${Source}`, ReadOnly: mode === 'ro' }
  })
  const TaskTemplate: TaskSpec = {
    ContainerSpec: { Mounts },
    Placement: { Constraints: on ? [`node.id${on}`] : [] },
    ...(memory && { Resources: { Reservations: { MemoryBytes: memory * 2 ** 30 } } }),
  }
  const Labels = { 'io.swarmctl.volumes': policy, ...(after && { 'io.swarmctl.depends-on': after }) }
  return { Labels, TaskTemplate, Mode: { Replicated: { Replicas: replicas } } }
}

const service = (name: string, mounts: string, options: Options = {}): ServiceSpec =>
  shopService(name, 'ok', mounting(mounts, options))

const job = (name: string, mounts: string, options: Options = {}): ServiceSpec =>
  shopJob(name, 'ok:exit-500', { ...mounting(mounts, options), Mode: { ReplicatedJob: {} } })

async function start(test: Parameters<typeof ReleasedStack.start>[0]): Promise<ReleasedStack> {
  const shop = await ReleasedStack.start(test)
  for (const { id } of shop.cluster.store.list('node')) {
    const Resources = { NanoCPUs: 4e9, MemoryBytes: (id === 'n3' ? 8 : 4) * 2 ** 30 }
    await shop.cluster.changeNode(id, ({ description }) => ({
      description: { ...description, Resources, VolumeProblem: '' },
    }))
  }
  return shop
}

/** The nodes on which the services run, or on which a job has completed. */
async function places(shop: ReleasedStack, ...names: readonly string[]): Promise<string> {
  await shop.pass(30_000)
  const tasks = names.flatMap((name) => shop.cluster.tasks(shop.service(name).id))
  return tasks.flatMap(({ status, nodeId }) => (['running', 'complete'].includes(status.state) ? nodeId : [])).join(' ')
}

/** Each node reports the volumes that the store expects there. */
async function survey({ cluster }: ReleasedStack, sizes: Readonly<Record<string, number>> = {}): Promise<void> {
  for (const { id } of cluster.store.list('node')) {
    const found = cluster.store.volumesOfNode(id).map(({ spec: { Name: name }, stamp }) => ({
      name,
      stamp: stamp || `${id}-${name}`,
      sizeBytes: sizes[name] ?? 9,
    }))
    await report(cluster, id, ...found)
  }
}

function moves({ cluster }: ReleasedStack): readonly string[] {
  const text = ({ spec, move }: Volume): string | readonly string[] =>
    move ? `${spec.Name} ${move.cause} ${move.toNodeId}` : []
  return cluster.store.list('volume').flatMap(text).sort()
}

/** Does the part of the nodes in the current move. */
async function finishMove({ cluster }: ReleasedStack): Promise<void> {
  const group = groupOf(cluster.store, cluster.store.list('volume').find(({ move }) => move)!)
  await cluster.write(
    completeMove(cluster.store, group, group[0].move!, new Map(), { nowMs: cluster.clock.wallMs(), random }),
  )
  await keep(cluster)
}

const waiting = (shop: ReleasedStack, name: string): string | undefined => waitText(shop.cluster, shop.service(name).id)

const APART = [service('a', 'va'), service('b', 'vb')]

for (const [what, joiner] of [
  ['a writer', service('both', 'va vb', { after: 'a:started,b:started' })],
  ['a reader', service('both', 'va:ro vb:ro', { after: 'a:started,b:started' })],
  ['a job', job('both', 'va:ro vb:ro', { after: 'a:started,b:started' })],
] as const) {
  t.test(`services whose volumes ${what} joins start on one node, and leave it in one move`, async (t) => {
    const shop = await start(t)
    t.equal((await shop.deploy([...APART, joiner])).state, 'live')
    t.equal(await places(shop, 'a', 'b', 'both'), 'n1 n1 n1')
    await survey(shop)
    t.ok(isHeldByData(shop.cluster.store, shop.cluster.running(shop.service('a').id)[0]!), 'a rebalancing leaves them')
    await shop.cluster.setAvailability('n1', 'drain')
    await keep(shop.cluster)
    t.same(moves(shop), ['va drain n2', 'vb drain n2'])
  })

  t.test(`when ${what} joins volumes of two nodes, the smaller one moves`, async (t) => {
    const shop = await start(t)
    await shop.deploy(APART)
    t.equal(await places(shop, 'a', 'b'), 'n1 n2')
    await survey(shop, { va: 5, vb: 500 })
    await shop.submit([...APART, joiner])
    await shop.pass(5_000)
    await keep(shop.cluster)
    t.same(moves(shop), ['va gathering n2'])
    await shop.pass(1_000)
    t.equal(waiting(shop, 'both'), 'waiting for the volume va to move to node n2')
    await finishMove(shop)
    t.equal(await places(shop, 'a', 'b', 'both'), 'n2 n2 n2')
    await shop.request((context) => moveVolume(context, record(shop.cluster, 'n2', 'vb').id, 'n3'))
    t.same(moves(shop), ['va user n3', 'vb user n3'], '`volume move` takes both')
  })
}

t.test(
  'the first service goes where the whole chain can run, although the release creates the rest later',
  async (t) => {
    for (const last of [{ on: '==n3' }, { memory: 3 }]) {
      const shop = await start(t)
      const old = shopService('old', 'ok:v1')
      await shop.deploy([old])
      const chain = [
        service('ab', 'va vb', { after: 'old:started' }),
        service('bc', 'vb vc', { after: 'ab:started', ...last }),
      ]
      await shop.deploy([shopService('old', 'ok:v2'), service('a', 'va', { memory: 2 }), service('c', 'vc'), ...chain])
      t.equal(await places(shop, 'a', 'c', 'ab', 'bc'), 'n3 n3 n3 n3')
    }
  },
)

t.test('further replicas, and services that are not tied to their volumes, still spread', async (t) => {
  const shop = await start(t)
  await shop.deploy([
    service('a', 'va', { replicas: 3 }),
    service('both', 'va vb'),
    service('b', 'vb', { replicas: 3 }),
  ])
  for (const name of ['a', 'b']) t.same((await places(shop, name)).split(' ').sort(), ['n1', 'n2', 'n3'])
  const loose = await start(t)
  await loose.deploy([...APART, service('both', 'va vb', { policy: 'anywhere', after: 'a:started,b:started' })])
  t.equal(await places(loose, 'a', 'b'), 'n1 n2')
})

t.test('a reader that may not run beside the data does not keep volumes from coming together', async (t) => {
  const shop = await start(t)
  await shop.deploy(APART)
  await survey(shop, { va: 5, vb: 500 })
  const others = [...APART, service('reader', 'va:ro', { on: '==n3' })]
  await shop.submit(others)
  t.equal(await places(shop, 'a', 'b', 'reader'), 'n1 n2')
  await shop.submit([...others, service('both', 'va vb')])
  await shop.pass(5_000)
  await keep(shop.cluster)
  t.same(moves(shop), ['va gathering n2'])
})

t.test('a running reader takes its own volume to the data that a writer begins elsewhere, if it can', async (t) => {
  for (const hasOtherData of [false, true]) {
    const shop = await start(t)
    const reader = service('report', 'own uploads:ro')
    await shop.deploy([reader])
    await shop.deploy([reader, service('web', 'uploads', { on: '==n2' })])
    t.equal(await places(shop, 'report', 'web'), 'n1 n2')
    await survey(shop)
    if (hasOtherData) await report(shop.cluster, 'n2', { name: 'uploads', stamp: 'n2-uploads' }, { name: 'own' })
    await keep(shop.cluster)
    await shop.pass(5_000)
    await keep(shop.cluster)
    t.same(moves(shop), hasOtherData ? [] : ['own gathering n2'])
    if (!hasOtherData) {
      const own = record(shop.cluster, 'n1', 'own')
      await shop.cluster.write([updated(own, { move: { ...own.move!, phase: 'stopping' } })])
      await keep(shop.cluster)
      t.equal(await places(shop, 'report'), '', 'it stops for the last copy')
      await finishMove(shop)
    }
    t.equal(await places(shop, 'report', 'web'), hasOtherData ? 'n1 n2' : 'n2 n2')
  }
})

t.test('a running database is not stopped to follow a volume that it reads', async (t) => {
  const shop = await start(t)
  const plain = service('db', 'own certs:ro')
  const db = { ...plain, Labels: { ...plain.Labels, 'io.swarmctl.database': '/own' } }
  await shop.deploy([db])
  await shop.deploy([db, service('certbot', 'certs', { on: '==n2' })])
  await survey(shop)
  await keep(shop.cluster)
  t.equal(await places(shop, 'db', 'certbot'), 'n1 n2')
})

t.test('volumes that cannot come together stay, the task says why, and they move once one can', async (t) => {
  const shop = await start(t)
  const [a, b, both] = [
    service('a', 'va', { on: '==n1' }),
    service('b', 'vb', { on: '==n2' }),
    job('both', 'va:ro vb:ro'),
  ]
  await shop.deploy([a, b])
  await survey(shop)
  await shop.submit([a, b, both])
  await shop.pass(5_000)
  await keep(shop.cluster)
  t.same(moves(shop), [])
  t.match(
    waiting(shop, 'both'),
    /^waiting for volumes on different nodes \(n1\/va, n2\/vb\): vb cannot move: node n1 cannot take it: b cannot run there: scheduling constraints.*; va cannot move: .*volume move/,
  )
  await shop.submit([a, service('b', 'vb'), both])
  await shop.pass(20_000)
  await keep(shop.cluster)
  t.same(moves(shop), ['vb gathering n1'])
})

t.test('no volume moves by itself onto other data, or to a node that is down, and a failed move waits', async (t) => {
  const shop = await start(t)
  const { cluster } = shop
  const specs = [service('a', 'va', { on: '==n1' }), service('b', 'vb')]
  await shop.deploy(specs)
  await survey(shop)
  await report(cluster, 'n1', { name: 'va', stamp: 'n1-va' }, { name: 'vb', stamp: 'other' })
  await shop.submit([...specs, job('both', 'va:ro vb:ro')])
  await shop.pass(5_000)
  await keep(cluster)
  t.match([moves(shop), waiting(shop, 'both')], [{ length: 0 }, /node n1 has other data under the name vb/])
  await cluster.takeDown('n1')
  await report(cluster, 'n1', { name: 'va', stamp: 'n1-va' })
  await shop.pass(1_000)
  await keep(cluster)
  t.match([moves(shop), waiting(shop, 'both')], [{ length: 0 }, /^waiting for node n1, which has the volume va/])
  await cluster.bringBack('n1')
  const at = new Date(cluster.clock.wallMs()).toISOString()
  await cluster.write([
    updated(record(cluster, 'n2', 'vb'), { problem: { action: 'move', nodeId: 'n1', at, message: 'failed' } }),
  ])
  t.match(step(cluster, record(cluster, 'n2', 'vb')), { kind: 'rest', untilMs: Date.parse(at) + 30_000 })
})

t.test('the volume of a job moves to a running service, even if it is larger', async (t) => {
  const shop = await start(t)
  await shop.deploy([service('a', 'va'), job('backup', 'dumps', { on: '==n3' })])
  await survey(shop, { va: 5, dumps: 500 })
  await shop.submit([service('a', 'va'), job('backup', 'va:ro dumps')])
  await shop.pass(5_000)
  await keep(shop.cluster)
  t.same(moves(shop), ['dumps gathering n1'])
})

t.test('a drain takes the volume of a backup job along, to a node on which the job can run', async (t) => {
  const shop = await start(t)
  await shop.deploy([service('a', 'va'), job('backup', 'va:ro dumps', { on: '!=n2', after: 'a:started' })])
  await survey(shop)
  await shop.cluster.setAvailability('n1', 'drain')
  await keep(shop.cluster)
  t.same(moves(shop), ['dumps drain n3', 'va drain n3'])
})

t.test('a volume that cannot move does not keep the others on a drained node', async (t) => {
  const shop = await start(t)
  await shop.deploy([service('a', 'va'), job('backup', 'va:ro tape', { after: 'a:started' })])
  await report(shop.cluster, 'n1', { name: 'va' }, { name: 'tape', stamp: 's2', storage: 'fixed' })
  await shop.cluster.setAvailability('n1', 'drain')
  await keep(shop.cluster)
  t.same(moves(shop), ['va drain n2'])
})

for (const mount of ['va', 'va:ro']) {
  t.test(`a job with ${mount} runs beside the data, and waits if it is pinned elsewhere`, async (t) => {
    const shop = await start(t)
    const a = service('a', 'va', { on: '==n2' })
    await shop.deploy([a])
    await survey(shop)
    await shop.submit([a, job('backup', mount, { on: '==n3' }), job('free', mount, { policy: 'anywhere' })])
    await shop.pass(30_000)
    const [pinned, free] = ['backup', 'free'].map((name) =>
      shop.cluster.tasks(shop.service(name).id).find(({ status }) => status.state === 'complete'),
    )
    t.equal(pinned, undefined)
    t.match(waiting(shop, 'backup'), /^waiting for the volume va, which is on node n2: the constraint node.id==n3/)
    t.same([free?.nodeId, free?.volumeNotice], ['n2', undefined])
  })
}
