// Records that no change carries, on virtual time: how they are folded, where they go, and what bounds them.

import t from 'tap'
import { type AuditRecord, type IdentifiedRecord, UNKNOWN_USER } from '../../src/api/cluster/audit.ts'
import { FOLD_MS } from '../../src/daemon/api/audit/folding.ts'
import { Recorder } from '../../src/daemon/api/audit/recorder.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { silentLog } from '../../src/lib/log.ts'
import { compareRecords } from '../../src/manager/audit/surplus.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { ApiCluster } from '../support/api-cluster.ts'

function record(over: Partial<AuditRecord>): AuditRecord {
  const common = { Time: '', User: 'ci', From: '10.0.0.9', Node: 'm1', Objects: [] }
  return { ...common, Action: 'deploy', Request: 'POST /build', Outcome: 'refused', ...over }
}

async function started() {
  const clock = new VirtualClock()
  const cluster = await ApiCluster.inSwarm()
  const inFile: IdentifiedRecord[] = []
  const file = { add: (each: IdentifiedRecord) => void inFile.push(each), follow: () => {}, close: async () => {} }
  const recorder = new Recorder({ cluster, file, clock, random: cluster.random, log: silentLog })
  const stored = (): readonly AuditRecord[] =>
    cluster.store
      .list('audit')
      .toSorted(compareRecords)
      .map(({ json }) => JSON.parse(json) as AuditRecord)
  const loseQuorum = (): void => {
    cluster.beforeApply = () => {
      throw new CodedError('NO_LEADER', 'no leader')
    }
  }
  return { clock, cluster, recorder, inFile, stored, loseQuorum }
}

t.test('repeated refusals and reads become one more record; repeated execs stay single', async (t) => {
  const { clock, recorder, stored } = await started()
  const exec = record({ Outcome: 'done', Request: 'POST /containers/a/exec' })
  for (let at = 0; at < 500; at++)
    for (const each of [record({}), record({ Outcome: 'done', Request: 'GET /swarm' })]) recorder.add(each)
  for (const each of [exec, exec]) recorder.add(each)
  await clock.advance(1000)
  t.equal(stored().length, 4)
  await clock.advance(FOLD_MS)
  t.match(stored().slice(4), {
    length: 2,
    0: { Request: 'POST /build', Count: 499 },
    1: { Request: 'GET /swarm', Count: 499 },
  })
})

t.test('a flood of different refusals is bounded for each user, and leaves room for others', async (t) => {
  const { clock, recorder, stored } = await started()
  for (let at = 0; at < 3000; at++) {
    recorder.add(record({ User: UNKNOWN_USER, From: `2001:db8::${at}` }))
    recorder.add(record({ Request: `DELETE /services/${at}` }))
  }
  recorder.add(record({ User: 'ann' }))
  await clock.advance(FOLD_MS + 1000)
  const counts = (user: string): readonly number[] =>
    stored().flatMap(({ User, Count = 1 }) => (User === user ? [Count] : []))
  t.same(counts(UNKNOWN_USER), [1, 1, 1, 1, 1, 2995])
  t.same(counts('ci'), [...Array(100).fill(1), 2900])
  t.same(counts('ann'), [1])
})

t.test('without a quorum all records go to the file once, and 1,000 are committed later', async (t) => {
  const { clock, cluster, recorder, inFile, stored, loseQuorum } = await started()
  loseQuorum()
  for (let at = 0; at < 700; at++) recorder.add(record({ User: `user${at}` }))
  for (let at = 0; at < 700; at++) recorder.add(record({ Outcome: 'done' }))
  await t.rejects(recorder.commit(record({ Outcome: 'done' }), 'exec'), { code: 'UNAVAILABLE' })
  await clock.advance(10_000)
  t.same([inFile.length, new Set(inFile.map(({ id }) => id)).size, stored().length], [1400, 1400, 0])
  cluster.beforeApply = () => {}
  await clock.advance(10_000)
  t.same(
    [inFile.length, stored().length, stored().filter(({ Outcome }) => Outcome === 'done').length],
    [1400, 1000, 500],
  )
})

t.test('a record that waits never reaches another cluster', async (t) => {
  const { clock, cluster, recorder, inFile, stored, loseQuorum } = await started()
  loseQuorum()
  recorder.add(record({}))
  await clock.advance(100)
  cluster.store.restore(9, [{ ...cluster.store.cluster()!, id: 'other' }])
  cluster.beforeApply = () => {}
  await clock.advance(10_000)
  t.same([inFile.length, stored().length], [1, 0])
})

t.test('on a worker and at the end, records go to the file', async (t) => {
  const { clock, cluster, recorder, inFile, stored } = await started()
  cluster.current = { kind: 'worker', nodeId: 'w', nodeAddress: '', managers: [] }
  recorder.add(record({}))
  recorder.add(record({ Outcome: 'done' }))
  recorder.add(record({}))
  await clock.advance(1000)
  await recorder.close()
  t.match(inFile, { length: 3, 2: { json: /"Count":1/ } })
  t.same(stored(), [])
})
