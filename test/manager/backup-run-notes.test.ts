// What a restore says about its run, from the repository alone.

import t, { type Test } from 'tap'
import { type FailedInRun, MAX_FAILED_VOLUMES } from '../../src/api/backups/run-outcome.ts'
import { parseSnapshot, tagsOf } from '../../src/api/backups/snapshot-tags.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { RestoreCluster } from './support/restore-cluster.ts'

const FILES: FailedInRun = { stack: 'shop', node: 'n1', name: 'shop_files', migration: 'shop_web' }
const POSTS: FailedInRun = { stack: 'blog', node: 'n2', name: 'blog_posts', migration: '' }

/** `shop` has the volumes `shop_orders` and `shop_files`, and one good run. */
async function start(t: Test) {
  const r = await RestoreCluster.start(t)
  const Labels = { [STACK_LABEL]: 'shop' }
  for (const Source of ['shop_orders', 'shop_files']) {
    const ContainerSpec = { Image: 'ok', Mounts: [{ Source, Target: '/data', VolumeOptions: { Labels } }] }
    const TaskTemplate = { ContainerSpec, Placement: { Constraints: ['node.id==n1'] } }
    await r.c.create(Source, { Labels, TaskTemplate, Mode: { Replicated: { Replicas: 1 } } })
  }
  const good = (await r.backUp('a')).map((id) => id.slice(0, 8))
  r.storesStates = false
  const notes = async (request = {}, rights?: Parameters<typeof r.begin>[1]): Promise<string> =>
    (await r.begin({ Name: 'shop', DryRun: true, ...request }, rights)).Notes.join('\n')
  return { r, good, notes }
}

t.test('a restore names the volumes for which its run had failed, and the last good run', async (t) => {
  const { r, good, notes } = await start(t)
  t.equal(await notes(), '')
  const [id] = await r.backUp('b')
  const state = r.storeState({ outcome: { hasFailed: true, failed: [POSTS, FILES] } })
  const At = formatTime(r.c.clock.wallMs())
  const said = await notes()
  t.match(said, /^WARNING: this run had failed for n1\/shop_files\.\nWARNING: .*half-done migration.*\(shop_web\)/)
  const [, advised] = /`--at (\w+)` takes the last good run/.exec(said) ?? []
  t.same([good.includes(advised!), await notes({ Snapshot: advised })], [true, ''])
  t.equal(await notes({}, { role: 'deployer', stacks: ['shop'] }), said)
  await r.backUp('c')
  r.storeState()
  t.equal(await notes(), '')
  for (const request of [{ At }, { Snapshot: id }, { Snapshot: state }]) t.equal(await notes(request), said)
  t.match(await notes({ At, Name: 'shop_files', To: 'shop_old' }), 'had failed for n1/shop_files')
  t.match(await notes({ At, Name: 'shop_orders', To: 'shop_old' }), 'had failed, but not for these volumes')
})

t.test('so does a cluster that has not stored the run', async (t) => {
  const { r, notes } = await start(t)
  await r.backUp('b', ({ spec }) => spec.Name === 'shop_orders' && {}, 'lost')
  r.storeState({ outcome: { hasFailed: true, failed: [FILES] } }, 'lost')
  t.match(await notes({ Cluster: 'lost' }), /^WARNING: this run had failed for n1\/shop_files\.$/m)
})

t.test('a run is not called good if the repository does not say so', async (t) => {
  const { r, notes } = await start(t)
  const [Snapshot] = await r.backUp('b')
  t.match(await notes(), /^WARNING: this run has stored no state.*takes the last good run/s)
  await r.backUp('c')
  r.storeState({})
  t.match(await notes(), /^A version before 0\.10\.0 has stored this run/)
  await r.backUp('d')
  r.storeState({ outcome: { hasFailed: true, failed: new Array(MAX_FAILED_VOLUMES + 1).fill(POSTS) } })
  t.match(await notes(), /^WARNING: this run had failed for many volumes/)
  await r.backUp('e', () => ({ earlierMs: 72 * 3_600_000 }))
  t.match(await notes(), /^The repository no longer has the state of this run/)
  t.match(await notes({ Snapshot }), 'has stored no state')
})

t.test('a restore of a stack gives the times of volumes that were not read at one moment', async (t) => {
  const { r, notes } = await start(t)
  for (const [earlierMs, expected] of [
    [3_000, /^The volumes of shop were read 3 seconds apart\.$/],
    [600_000, /^WARNING: .* 10 minutes apart, .*: n1\/shop_files at \S+Z; n1\/shop_orders at \S+Z\.$/],
  ] as const) {
    await r.backUp('b', ({ spec }) => (spec.Name === 'shop_files' ? { earlierMs } : {}))
    r.storeState()
    t.match(await notes(), expected)
    t.equal(await notes({ Name: 'shop_files' }), '')
  }
})

t.test('an outcome fits beside the other tags, and a wrong one leaves its state usable', async (t) => {
  const origin = { clusterId: 'c', writer: 'c', runId: 'r', number: 1 }
  const parsed = (tags: readonly string[]) => parseSnapshot({ id: 'a'.repeat(64), time: formatTime(1), tags })
  const long = { ...FILES, name: `/${'€,'.repeat(200)}\u001b`, stack: 's'.repeat(9_999) }
  const outcome = { hasFailed: true, failed: [FILES, ...new Array(500).fill(long)] }
  const tags = tagsOf(origin, { kind: 'state', uses: new Array(1_900).fill('0123abcd'), outcome })
  t.match(parsed(tags), { outcome: { hasFailed: true, failed: [FILES] } })
  const plain = tagsOf(origin, { kind: 'state', uses: [] })
  t.same(parsed([...plain, 'outcome=2', 'run-failed=true']), parsed(plain))
  t.match(parsed([...plain, 'outcome=1', 'failed-volume=%ff', 'failed-volume=%1b']), {
    outcome: { failed: [{ stack: '' }, { stack: '?' }] },
  })
})
