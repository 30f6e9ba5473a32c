// A service that replaces a removed one starts on its data, and only after its end.

import t from 'tap'
import type { MountSpec, ServiceSpec } from '../../src/api/spec.ts'
import { mayRun } from '../../src/manager/tasks/slots.ts'
import { type SmallCluster, withImage } from './support/small-cluster.ts'
import { DATA, places, report, spec, start, waitText } from './support/volume-cluster.ts'

const NFS: MountSpec = { ...DATA, VolumeOptions: { DriverConfig: { Options: { type: 'nfs' } } } }
const PLUGIN: MountSpec = { ...DATA, VolumeOptions: { DriverConfig: { Name: 'cloud' } } }
const BIND: MountSpec = { Type: 'bind', Source: '/mnt/db', Target: '/data' }
const EMPTY = { isEmpty: true, sizeBytes: 0 }

function on(node: string, mount = DATA, image = 'ok'): ServiceSpec {
  const given = spec([mount])
  const Placement = { Constraints: [`node.id==${node}`] }
  return { ...given, TaskTemplate: { ...withImage(given.TaskTemplate, image), Placement } }
}

async function remove(c: SmallCluster, ...ids: readonly string[]): Promise<void> {
  for (const id of ids) await c.write([{ kind: 'remove', objectKind: 'service', id }])
}

/** Starts `db` on n1. It needs 30 s to stop. */
async function startSlow(mount: MountSpec, state: 'network' | 'local' = 'network'): Promise<SmallCluster> {
  const c = await start(on('n1', mount, 'ok:stop=30000'))
  for (const id of ['n1', 'n2', 'n3'])
    await c.changeNode(id, ({ description }) => ({
      description: { ...description, BindSources: { '/mnt/db': state } },
    }))
  if (mount === DATA || mount === PLUGIN) await report(c, 'n1', { storage: 'shared' })
  return c
}

for (const [name, mount] of Object.entries({ NFS, plugin: PLUGIN, external: DATA, bind: BIND }))
  t.test(`${name}: a writer on another node starts when the removed one has ended`, async (t) => {
    const c = await startSlow(mount)
    await remove(c, 'db')
    await c.create('renamed', on('n2', mount))
    await c.clock.advance(10_000)
    t.equal(
      waitText(c, 'renamed'),
      `waiting for service db to stop, which is removed but still writes to ${mount.Source}`,
    )
    await c.until(() => c.running('renamed').length === 1, 'the new writer', 21_000)
    t.notOk(c.tasks('db').some(mayRun))
  })

t.test('a writer does not wait for a removed one whose node is down', async (t) => {
  const c = await startSlow(NFS)
  await remove(c, 'db')
  await c.create('renamed', on('n2', NFS))
  await c.clock.advance(2_000)
  await c.takeDown('n1')
  await c.clock.advance(2_000)
  t.equal(c.running('renamed').length, 1)
})

t.test('a removed writer holds up no reader, no service that shared its place, and no other disk', async (t) => {
  const c = await startSlow(NFS)
  await c.create('other', on('n2', NFS))
  await c.untilRunning('other', 1)
  await remove(c, 'db')
  await c.scale('other', 2)
  await c.create('reader', on('n2', { ...NFS, ReadOnly: true }))
  await c.clock.advance(2_000)
  t.same([c.running('other').length, c.running('reader').length], [2, 1])

  const local = await startSlow(BIND, 'local')
  await remove(local, 'db')
  await local.create('renamed', on('n2', BIND))
  await local.clock.advance(2_000)
  t.equal(local.running('renamed').length, 1)
})

/** Starts `db` on n1, and later `helper` with a volume of the same name on n2. */
async function startWithHelper(ofDb: object, ofHelper: object): Promise<SmallCluster> {
  const c = await start(on('n1'))
  await c.create('helper', on('n2'))
  await c.untilRunning('helper', 1)
  await report(c, 'n1', ofDb)
  await report(c, 'n2', { stamp: 's2', ...ofHelper })
  return c
}

for (const [name, ofDb, ofHelper, node] of [
  ['the one volume with data', {}, EMPTY, 'n1'],
  ['any volume if all are empty', EMPTY, EMPTY, 'n2'],
  ['no volume if two have data', {}, {}, ''],
] as const)
  t.test(`the successor of two services takes ${name}, as their nodes report after their end`, async (t) => {
    const c = await startWithHelper(EMPTY, EMPTY)
    await remove(c, 'db', 'helper')
    await c.create('renamed', spec([DATA]))
    t.equal(await places(c, 'renamed'), '')
    await report(c, 'n2', { stamp: 's2', ...ofHelper })
    await report(c, 'n1', ofDb)
    t.equal(await places(c, 'renamed'), node)
    if (node === '') t.match(waitText(c, 'renamed'), 'swarmctl volume use n1/data')
  })

t.test('a renamed service prefers its data to the empty volume of a service that stays', async (t) => {
  const c = await startWithHelper({}, EMPTY)
  await remove(c, 'db')
  await c.create('renamed', spec([DATA]))
  t.equal(await places(c, 'renamed'), 'n1')
})

t.test('data without a claim wins over the empty volume of a removed service', async (t) => {
  const c = await start(on('n1'))
  await remove(c, 'db')
  await c.clock.advance(10_000)
  await report(c, 'n1', EMPTY)
  await report(c, 'n3', { stamp: 's3' })
  await c.create('renamed', spec([DATA]))
  t.equal(await places(c, 'renamed'), 'n3')
})

t.test('two renamed services whose constraints say which data they mean do not wait', async (t) => {
  const c = await startWithHelper({}, {})
  await remove(c, 'db', 'helper')
  await c.create('db2', on('n1'))
  await c.create('helper2', on('n2'))
  t.same([await places(c, 'db2'), await places(c, 'helper2')], ['n1', 'n2'])
})
