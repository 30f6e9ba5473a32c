// What becomes of the folders that no label includes when a recovery brings them to a new machine, on the real store and controllers.

import t, { type Test } from 'tap'
import { parseSnapshot } from '../../src/api/backups/snapshot-tags.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { bindReason } from '../../src/manager/backups/coverage.ts'
import type { StateSnapshot } from '../../src/manager/backups/last-states.ts'
import { recoveredState } from '../../src/manager/backups/recovered-state.ts'
import { requireRepository } from '../../src/manager/backups/repository.ts'
import { dismissNotices } from '../../src/manager/control/volumes/dismiss-notices.ts'
import { useFolder } from '../../src/manager/control/volumes/use-folder.ts'
import { problemsOfVolumes } from '../../src/manager/problems/volumes.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { defaultFolders, labelledFolders } from '../../src/manager/tasks/default-folders.ts'
import { isLive, isRunning } from '../../src/manager/tasks/slots.ts'
import { updated } from '../../src/manager/volumes/claims/binding.ts'
import { RestoreCluster } from './support/restore-cluster.ts'
import { random, record } from './support/volume-cluster.ts'

const PATH = '/srv/my shop'
const OLD_NODES = ['n1', 'n2', 'n3']
const GLOBAL = { Mode: { Global: {} } }
const THREE = { Mode: { Replicated: { Replicas: 3 } } }

function binding(Source: string, more: ServiceSpec = {}): ServiceSpec {
  return {
    TaskTemplate: { ContainerSpec: { Image: 'ok', Mounts: [{ Type: 'bind', Source, Target: '/data' }] } },
    Mode: { Replicated: { Replicas: 1 } },
    ...more,
  }
}

function report(r: RestoreCluster, nodeId: string): Promise<void> {
  const found = { BindSources: { [PATH]: 'local' }, BindContents: { [PATH]: `of ${nodeId}` } } as const
  return r.c.changeNode(nodeId, ({ description }) => ({ description: { ...description, ...found } }))
}

/** The only machine is then m1. */
async function recovered(
  t: Test,
  more: ServiceSpec,
  files?: 'replaceable' | 'fixed',
  Hostname = 'm1',
): Promise<RestoreCluster> {
  const r = await RestoreCluster.start(t)
  const { c } = r
  for (const id of OLD_NODES) {
    await report(r, id)
    r.disk(id).fill(PATH, {})
  }
  await c.create('web', binding(PATH, more))
  await c.clock.advance(30_000)
  await r.backUp('a')
  const listed = r.listed().flatMap((one) => parseSnapshot(one) ?? [])
  for (const one of listed.filter((snapshot) => snapshot.kind === 'volume')) {
    const sizes = { sizeBytes: 1, addedBytes: 1, pauseMs: 0 }
    const stored = { runId: one.runId, snapshotId: one.id, takenAt: formatTime(one.timeMs), index: 1, ...sizes }
    await c.write([updated(record(c, one.node, PATH), { backup: { repositoryId: 'r', stored } })])
  }
  const { access } = requireRepository(c.store)
  const options = { listed, access, isRehearsal: false, wallMs: c.clock.wallMs(), random }
  const { objects } = recoveredState(c.store, { ...options, snapshot: listed.at(-1) as StateSnapshot })
  for (const id of OLD_NODES) await c.takeDown(id)
  await c.write([
    ...objects.flatMap((one) =>
      one.kind === 'volume' ? updateTo({ ...one, meta: c.store.get('volume', one.id)!.meta }) : [],
    ),
    ...objects.flatMap((one) =>
      one.kind === 'repository' ? updateTo({ ...requireRepository(c.store), recovery: one.recovery! }) : [],
    ),
    ...OLD_NODES.map((id) => ({ kind: 'remove', objectKind: 'node', id }) as const),
  ])
  if (files) {
    r.occupied.set(PATH, files)
    r.disk('m1').fill(PATH, {})
  }
  // The machine can run tasks before it can restore.
  await c.addNode('m1')
  await report(r, 'm1')
  await c.clock.advance(30_000)
  t.equal(running(r), 0, 'no task starts before its restore')
  await c.changeNode('m1', ({ description }) => ({
    description: { ...description, Hostname, VolumeProblem: '', ResticProblem: '' },
  }))
  await c.clock.advance(120_000)
  return r
}

function running({ c }: RestoreCluster): number {
  return c.store.list('task').filter((task) => task.nodeId === 'm1' && isLive(task) && isRunning(task)).length
}

function status({ c }: RestoreCluster): string {
  return problemsOfVolumes(c.store, c.clock.wallMs())
    .map(({ Summary, Cause, Advice }) => `${Summary}: ${Cause}. ${Advice}`)
    .join('\n')
}

t.test("only a label includes the system's files and users' keys", async (t) => {
  const { c } = await RestoreCluster.start(t)
  const named = async (name: string, spec: ServiceSpec) => {
    await c.create(name, spec)
    return c.store.byName('service', name)
  }
  const paths = ['/etc/systemd/network/x.network', '/etc/ssh', '/etc/fstab', '/usr/bin/docker', '/root/.ssh']
  for (const [at, path] of paths.entries()) {
    t.same(defaultFolders(await named(`plain${at}`, binding(path)), 1), [], path)
    t.match(bindReason(c.store, 'n1', path), /only the label/)
    const labelled = await named(`labelled${at}`, binding(path, { Labels: { 'io.swarmctl.backup.binds': 'true' } }))
    t.same(labelledFolders(c.store, labelled, 1), [path])
  }
  await named('typo', binding('/srv/typo', { Labels: { 'io.swarmctl.backup.binds': '/data' }, ...GLOBAL }))
  await c.clock.advance(10_000)
  t.match(bindReason(c.store, 'n1', '/srv/typo'), 'io.swarmctl.backup.binds=/data')
  t.same(defaultFolders(await named('app', binding('/etc/shop')), 1), ['/etc/shop'])
})

t.test('a global task starts on its restored folder', async (t) => {
  const r = await recovered(t, GLOBAL)
  t.equal(running(r), 1)
  t.match(r.marks('m1', PATH), /^a@/)
})

t.test('replicas that run anywhere share the one folder that has found a node', async (t) => {
  const r = await recovered(t, { ...THREE, Labels: { 'io.swarmctl.binds': 'anywhere' } })
  t.same([running(r), status(r)], [3, ''])
})

t.test('status names the files that the backup has replaced, and the way back', async (t) => {
  const r = await recovered(t, {}, 'replaceable')
  t.equal(running(r), 1)
  t.match(status(r), /m1 had files at .*mv -T '\/srv\/my shop\.replaced-[\d-]+' '\/srv\/my shop'`.*--force web`/)
  const folder = record(r.c, 'm1', PATH)
  const keptAs = '/srv.replaced-20270101-000000/my shop'
  await r.c.write([updated(folder, { restored: { ...folder.restored!, keptAs } })])
  t.match(status(r), `\`test -e '${keptAs}' && mv -T '${PATH}' `, 'within an outer folder')
  await r.request((context) => dismissNotices(context, folder.id))
  t.equal(status(r), '')
})

t.test('status names the files of an old machine that joins after its folder was restored', async (t) => {
  const r = await recovered(t, {})
  await r.addNode('m2')
  t.equal(status(r), '')
  await report(r, 'm2')
  t.match(status(r), `m2 has files at ${PATH} that the recovered cluster does not use`)
  t.match(status(r), `volume use 'm2/${PATH}'`)
})

t.test('a machine with a former host name gets the folder that it has had', async (t) => {
  const r = await recovered(t, THREE, undefined, 'n3')
  t.equal(r.marks('m1', PATH), 'a@n3')
})

t.test('a replica waits beside files that must stay, until the printed command chooses them', async (t) => {
  const r = await recovered(t, THREE, 'fixed')
  t.equal(running(r), 0)
  t.match(status(r), "`swarmctl volume use 'm1//srv/my shop'` starts on them")
  await r.request((context) => useFolder(context, `m1/${PATH}`))
  await r.c.clock.advance(60_000)
  t.same([running(r), r.marks('m1', PATH)], [1, ''])
})

t.test('the backup comes once such files are moved away', async (t) => {
  const r = await recovered(t, {}, 'fixed')
  r.occupied.clear()
  await r.settle()
  t.equal(running(r), 1)
  t.match(r.marks('m1', PATH), /^a@/)
})

t.test('a global task starts on files that must stay, and the printed command takes the backup', async (t) => {
  const r = await recovered(t, GLOBAL, 'fixed')
  t.same([running(r), r.marks('m1', PATH)], [1, ''])
  const [, Snapshot] = /backup restore 'm1\/\/srv\/my shop' --only --at (\w+)`/.exec(status(r)) ?? []
  await r.begin({ Name: `m1/${PATH}`, Only: true, Snapshot: Snapshot! })
  await r.c.clock.advance(120_000)
  t.match(r.marks('m1', PATH), /^a@/)
})
