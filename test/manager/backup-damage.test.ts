// The last snapshot of a volume or of the state is damaged or gone: what restores, runs and repairs make of that.

import t, { type Test } from 'tap'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { requireRepository } from '../../src/manager/backups/repository.ts'
import { runsJson } from '../../src/manager/control/backups/runs.ts'
import { backupWay } from '../../src/manager/volumes/advice/ways-back.ts'
import { updated } from '../../src/manager/volumes/claims/binding.ts'
import { BackedUp } from './support/backed-up.ts'
import { RestoreCluster } from './support/restore-cluster.ts'

const DAMAGE = 'critical backup: a part of the backups cannot be read'
const LOST = 'critical backup: the repository has lost snapshots'

/** `shop_orders` has three snapshots, and its record names the last. */
async function threeDays(t: Test) {
  const r = await RestoreCluster.start(t)
  const { store, clock } = r.c
  const Labels = { [STACK_LABEL]: 'shop' }
  const ContainerSpec = { Image: 'ok', Mounts: [{ Source: 'shop_orders', Target: '/data', VolumeOptions: { Labels } }] }
  const TaskTemplate = { ContainerSpec, Placement: { Constraints: ['node.id==n1'] } }
  await r.c.create('shop_db', { Labels, TaskTemplate, Mode: { Replicated: { Replicas: 1 } } })
  const record = async (snapshotId: string, isLost?: true): Promise<void> => {
    const figures = { index: 0, sizeBytes: 1, addedBytes: 1, pauseMs: 0 }
    const stored = { runId: 'run', snapshotId, takenAt: formatTime(clock.wallMs() - 60_000), ...figures }
    const backup = { repositoryId: requireRepository(store).access.id, ...(isLost ? { isLost } : { stored }) }
    await r.c.write([updated(store.list('volume')[0]!, { backup })])
  }
  await r.backUp('sunday')
  const [monday = ''] = await r.backUp('monday')
  const At = formatTime(clock.wallMs())
  const [tuesday = ''] = await r.backUp('tuesday')
  await record(tuesday)
  const notes = async (request = {}, rights?: Parameters<typeof r.begin>[1]): Promise<string> =>
    (await r.begin({ Name: 'shop_orders', DryRun: true, ...request }, rights)).Notes.join('\n')
  return { r, monday, tuesday, At, record, notes, damage: () => requireRepository(store).damage?.message }
}

t.test('a restore says that the last snapshot is damaged, and reports the damage also for a deployer', async (t) => {
  const { r, monday, tuesday, At, notes, damage } = await threeDays(t)
  t.same([await notes(), damage()], ['', undefined])
  r.lose(tuesday, 'unreadable')
  const said = await notes({}, { role: 'deployer', stacks: ['shop'] })
  t.match(
    said,
    new RegExp(`^WARNING: .* n1/shop_orders \\(${tuesday.slice(0, 8)} of \\S+Z\\) is damaged, so an earlier`),
  )
  t.match(damage(), tuesday.slice(0, 8))
  for (const request of [{ Name: 'shop' }, { To: 'shop_old' }, { AgoMs: 1 }]) t.equal(await notes(request), said)
  t.equal(await notes({ Snapshot: monday }), '')
  t.notMatch(await notes({ At }), 'the last snapshot')
  await t.rejects(notes({ Snapshot: tuesday }), { message: /has no snapshot.*\n.*1 unreadable snapshot/ })
  t.same((await r.restore({ Name: 'shop_orders' })).Notes, [said])
})

t.test('a restore says that the last snapshot is gone, also after a run has missed it', async (t) => {
  const { r, tuesday, At, record, notes, damage } = await threeDays(t)
  r.lose(tuesday, 'gone')
  t.match(await notes(), /^WARNING: the last snapshot .* is gone from the repository, so an earlier one is taken\.$/)
  await record(tuesday, true)
  t.match(await notes(), /^WARNING: the last snapshot of n1\/shop_orders is damaged or gone/)
  t.same([await notes({ At }), damage()], ['', undefined])
})

t.test('an older unreadable snapshot concerns only a restore that may have wanted it', async (t) => {
  const { r, monday, At, notes } = await threeDays(t)
  r.lose(monday, 'unreadable')
  t.equal(await notes(), '')
  t.match(await notes({ At }), `1 unreadable snapshot (${monday.slice(0, 8)}), so a later backup may be missing`)
})

t.test('a snapshot that a run stores after the listing is not called gone', async (t) => {
  const { r, record, notes } = await threeDays(t)
  await r.c.clock.advance(120_000)
  r.before = (_, { kind }) => kind === 'list-snapshots' && record('f'.repeat(64))
  t.equal(await notes(), '')
})

for (const name of ['shop_data', 'state'])
  for (const runsFirst of [true, false])
    t.test(
      `a damaged last snapshot of ${name} is no loss, ${runsFirst ? 'with' : 'without'} a run before the repair`,
      async (t) => {
        const shop = await BackedUp.start(t)
        await shop.daily(2)
        shop.repository.rot(shop.lastSnapshot(name))
        if (runsFirst) {
          t.match(await shop.daily(), { hasFailed: true })
          t.same([shop.problems(), runsJson(shop.c.store).Run?.Loss], [[DAMAGE], undefined])
        }
        t.match(await shop.repair(true), { hasFailed: false })
        t.match(await shop.daily(), { hasFailed: false })
        t.same(shop.problems(), [])
      },
    )

t.test('a last snapshot that a repair has removed is no loss, but one that is gone beside damage is', async (t) => {
  const shop = await BackedUp.start(t)
  await shop.addVolume('blog_data')
  await shop.daily()
  const snapshotId = shop.lastSnapshot('shop_data')
  await shop.daily()
  await shop.meetDamage(shop.lastSnapshot('shop_data'))
  // A run leaves out a volume that is being restored, so its last snapshot stays the damaged one.
  const restore = { id: 'r', snapshotId, takenAt: '', requestedAt: '', sizeBytes: 1, toNodeId: 'n1' }
  await shop.changeVolume('shop_data', { restore })
  t.match(await shop.repair(true), { hasFailed: false, steps: { check: { message: /^removed .*shop_data/ } } })
  await shop.changeVolume('shop_data', { restore: undefined })
  await shop.daily()
  t.same(shop.problems(), [])
  shop.repository.rot(shop.lastSnapshot('shop_data'))
  shop.lose('blog_data')
  await shop.daily()
  t.same(shop.problems().toSorted(), [DAMAGE, LOST])
  t.match(runsJson(shop.c.store).Run?.Loss, /the last snapshot of blog_data$/)
})

t.test('advice names the newest snapshot that is left, if a run cannot store the volume again', async (t) => {
  const shop = await BackedUp.start(t)
  const { store } = shop.c
  await shop.daily()
  const { snapshotId, takenAt } = store.get('volume', 'shop_data')!.backup!.stored!
  await shop.daily()
  shop.repository.rot(shop.lastSnapshot('shop_data'))
  shop.disk.volumes.delete('shop_data')
  await shop.daily()
  t.has(backupWay(store, store.get('volume', 'shop_data')!), {
    at: takenAt,
    command: `swarmctl backup restore n1/shop_data --at ${snapshotId.slice(0, 8)}`,
  })
})
