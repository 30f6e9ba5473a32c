// What the leader tells workers about missing disks, and what users see and can do while a task waits for one.

import t from 'tap'
import type { NodeCommand } from '../../src/api/messages/node-command.ts'
import type { Labels, MountSpec } from '../../src/api/spec.ts'
import { atOnce } from '../../src/lib/async/slices.ts'
import { removeVolumeOrFolder } from '../../src/manager/control/volumes/missing-disk.ts'
import { clusterStatus } from '../../src/manager/problems/find-problems.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { aService, statusOf } from '../support/objects.ts'
import { Dispatched, node } from './support/dispatched.ts'
import { RestoreCluster } from './support/restore-cluster.ts'
import { SmallCluster } from './support/small-cluster.ts'
import { spec } from './support/volume-cluster.ts'

const PATH = '/srv/my pg'
const FOLDER: MountSpec = { Type: 'bind', Source: PATH, Target: '/data' }
const ANYWHERE = { 'io.swarmctl.binds': 'anywhere' }

function report(cluster: SmallCluster, id: string, MissingDisks: readonly string[]): Promise<void> {
  const sources = { BindSources: { [PATH]: 'local' }, BindContents: { [PATH]: '' }, MissingDisks } as const
  return cluster.changeNode(id, ({ description }) => ({ description: { ...description, ...sources } }))
}

t.test('workers hear which services do not wait, and nothing below the level', async (t) => {
  const leader = await Dispatched.start(node('w1'))
  const worker = await leader.session('w1')
  const told = async () => {
    await leader.clock.advance(100)
    return worker.heardOf('cluster').at(-1)?.diskWaits?.exceptServices
  }
  const create = (id: string, labels: Labels) =>
    leader.write([{ kind: 'create', object: aService(id, { spec: { ...spec([FOLDER], 1, labels), Name: id } }) }])
  const cluster = () => leader.store.cluster()!
  await create('db', { 'io.swarmctl.binds': 'stay' })
  await create('wiki', {})
  t.strictSame(await told(), [])
  await create('cache', ANYWHERE)
  t.strictSame(await told(), ['cache'])
  await leader.write([updateTo({ ...cluster(), spec: { Labels: ANYWHERE } })])
  t.strictSame(await told(), ['cache', 'wiki'])
  await leader.write([updateTo({ ...cluster(), featureLevel: 17 })])
  t.equal(await told(), undefined)
})

t.test('`status` names the folder, the file system and the ways to go on', async (t) => {
  const cluster = await SmallCluster.start({ nodes: 1 })
  t.teardown(() => cluster.stop())
  await report(cluster, 'n1', [PATH])
  cluster.stallOn('n1')
  await cluster.create('db', spec([FOLDER]))
  await cluster.until(() => cluster.tasks('db')[0]?.nodeId === 'n1', 'a node')
  const status = statusOf('preparing', { wait: { For: 'disk', Data: PATH, FileSystem: '/dev/sdb1 at /srv' } })
  await cluster.write([{ kind: 'task-status', taskId: cluster.tasks('db')[0]!.id, status }])
  await cluster.clock.advance(35_000)
  const facts = { nowMs: cluster.clock.wallMs(), hasLeader: true, reachability: () => 'reachable' as const }
  t.match(
    atOnce(clusterStatus(cluster.store, facts)).Problems[0]?.Cause,
    "db.1 is waiting for the missing disk of /srv/my pg on node n1: mount /dev/sdb1 at /srv, or start without that data by `swarmctl volume rm --force 'n1//srv/my pg'` or the service's label io.swarmctl.binds=anywhere",
  )
})

t.test('a replica that has no data yet avoids the node without the disk', async (t) => {
  for (const [without, other] of [['n1', 'n2'] as const, ['n2', 'n1'] as const]) {
    const cluster = await SmallCluster.start({ nodes: 2 })
    await report(cluster, without, [PATH])
    await report(cluster, other, [])
    await cluster.create('db', spec([FOLDER]))
    await cluster.untilRunning('db', 1)
    t.equal(cluster.running('db')[0]?.nodeId, other)
    await cluster.stop()
  }
})

t.test('`volume rm --force` reaches the node, with a task assigned and also without a record', async (t) => {
  const r = await RestoreCluster.start(t)
  for (const { id } of r.c.store.list('node')) await report(r.c, id, [])
  await r.c.create('db', spec([FOLDER]))
  await r.c.until(() => r.c.store.volumesNamed(PATH).length > 0, 'a claim')
  const { id, nodeId } = r.c.store.volumesNamed(PATH)[0]!
  const sent: [string, NodeCommand][] = []
  const remove = (name: string, force: boolean) =>
    r.request((context) => {
      const call = async (to: string, command: NodeCommand) => void sent.push([to, command])
      const commands = Object.assign(Object.create(context.commands) as typeof context.commands, { call })
      return removeVolumeOrFolder({ ...context, commands }, name, force)
    })
  await t.rejects(remove(`${nodeId}/${PATH}`, false), { message: /volume is in use/ })
  await report(r.c, nodeId, [PATH, '/srv/share'])
  await t.rejects(remove(`${nodeId}/${PATH}`, false), { message: /its disk is missing: mount it, or use --force/ })
  await t.rejects(remove(`${nodeId}//srv/other`, true), { code: 'NO_SUCH_OBJECT' })
  t.same(sent, [])
  await remove(`${nodeId}/${PATH}`, true)
  await remove(`${nodeId}//srv/share/`, true)
  t.equal(r.c.store.get('volume', id), undefined)
  t.same(
    sent,
    [PATH, '/srv/share'].map((name) => [nodeId, { kind: 'remove', name }]),
  )
})
