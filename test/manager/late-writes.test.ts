// The hint about kept data with writes that its replacement lacks. test/soak/volumes/volume-copies.test.ts shows it with a real resume.

import { PassThrough } from 'node:stream'
import t, { type Test } from 'tap'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { atOnce } from '../../src/lib/async/slices.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { dismissNotices } from '../../src/manager/control/volumes/dismiss-notices.ts'
import { useVolume } from '../../src/manager/control/volumes/volume-choice.ts'
import { removeVolume } from '../../src/manager/control/volumes/volume-maintenance.ts'
import { whyService } from '../../src/manager/control/why/why-service.ts'
import { clusterStatus } from '../../src/manager/problems/find-problems.ts'
import { lateWriteLines } from '../../src/manager/problems/late-write-hints.ts'
import { updated } from '../../src/manager/volumes/claims/binding.ts'
import { lossyBeginning } from '../support/lossy-advice.ts'
import { RestoreCluster } from './support/restore-cluster.ts'
import { COPIED, DATA, places, record, spec } from './support/volume-cluster.ts'

async function start(t: Test, mount = DATA): Promise<RestoreCluster> {
  const r = await RestoreCluster.start(t)
  await r.c.create('db', spec([mount], 1, { [STACK_LABEL]: 'shop' }))
  await r.backUp('a')
  return r
}

/** Sets the time of the last write that n1 will report for `data`. */
function writeOnN1(r: RestoreCluster, aheadMs = 0): void {
  const stored = r.disk('n1').volumes.get('data')!
  stored.lineage = { ...stored.lineage!, writtenAt: formatTime(r.c.clock.wallMs() + aheadMs) }
}

/** These nodes have no links, so the test transfers the data. */
async function copyToN2(r: RestoreCluster): Promise<void> {
  const [{ id, stamp, lineage }, untilMs] = [record(r.c), r.c.clock.wallMs()]
  const bytes = new PassThrough().end(JSON.stringify(r.disk('n1').volumes.get('data')!.writes))
  const sender = { bytes, changesSince: async () => ({ paths: undefined, untilMs, lineage }), onProgress: () => {} }
  const command = { kind: 'receive', volume: { id, name: 'data', stamp }, keep: 0, isLive: false } as const
  await r.disk('n2').receive(command, sender, new AbortController().signal)
  await r.disk('n2').seal({ kind: 'seal', id, generation: 1 })
  const copy = { nodeId: 'n2', generation: 1, takenAt: formatTime(untilMs), pauseMs: 0 }
  await r.c.write([updated(record(r.c), { copies: [copy] })])
}

async function bringBackN1(r: RestoreCluster): Promise<void> {
  await r.c.bringBack('n1')
  await places(r.c)
}

function status({ c }: RestoreCluster, stacks?: readonly string[]) {
  const facts = { nowMs: c.clock.wallMs(), hasLeader: true, reachability: () => 'reachable' as const }
  const { Problems, Hints = [] } = atOnce(clusterStatus(c.store, facts, stacks))
  return {
    problems: Problems.filter(({ Kind }) => Kind !== 'backup'),
    hints: Hints.filter(({ Summary }) => Summary.includes('old data')),
  }
}

const keptData = ({ c }: RestoreCluster) => c.store.volumesKeptFrom('data').filter(({ nodeId }) => nodeId === 'n1')

t.test('status and why name the data that was used after a restore elsewhere, until it is removed', async (t) => {
  const r = await start(t)
  await r.c.takeDown('n1')
  await r.restore({ Name: 'data' })
  writeOnN1(r)
  await bringBackN1(r)
  const { id, spec: kept } = keptData(r)[0]!
  const { problems, hints } = status(r)
  t.same([problems, hints.length], [[], 1])
  t.match(hints[0], {
    Summary: `those writes are only in n1/${kept.Name}`,
    Advice: `\`swarmctl volume rm --force n1/${kept.Name}\``,
    Command: `swarmctl volume backup -o ${kept.Name}.tar n1/${kept.Name}`,
  })
  t.same([status(r, ['shop']).hints, status(r, ['other']).hints], [hints, []])
  const options = { nowMs: r.c.clock.wallMs(), limit: 1 }
  const { Because } = whyService(r.c.store, r.c.store.get('service', 'db')!, undefined, options)
  const line = Because.find((one) => one.startsWith(hints[0]!.Summary))
  t.match(line, hints[0]!.Command)
  t.same([lossyBeginning(line!), lossyBeginning(hints[0]!.Advice)], [undefined, undefined])
  await r.request((context) => removeVolume(context, id, true))
  t.same(status(r).hints, [])
})

t.test('so they do after a copy has taken over, also if a restore has followed', async (t) => {
  const r = await start(t, COPIED)
  await copyToN2(r)
  await r.c.takeDown('n1')
  await r.c.until(() => r.c.store.volumesNamed('data').some(({ recovery }) => recovery), 'the takeover', 600_000)
  await r.c.clock.advance(10_000)
  writeOnN1(r)
  await r.restore({ Name: 'data' })
  await bringBackN1(r)
  t.match(status(r).hints, { length: 1, 0: { Summary: /only in n1\/data\.lost-/ } })
})

t.test('choosing that data ends the hint, and the data that gives way gets none', async (t) => {
  const r = await start(t)
  await r.c.takeDown('n1')
  await r.restore({ Name: 'data' })
  writeOnN1(r)
  await bringBackN1(r)
  t.equal(status(r).hints.length, 1)
  await r.request((context) => useVolume(context, keptData(r)[0]!.id))
  t.same([await places(r.c), status(r).hints], ['n1', []])
})

t.test('they name the data of a node that was off, until a dismissal that keeps it', async (t) => {
  const r = await start(t)
  await r.c.takeDown('n1')
  await r.restore({ Name: 'data' })
  await bringBackN1(r)
  const { Name } = keptData(r)[0]!.spec
  const { problems, hints } = status(r)
  t.same([problems, hints.length], [[], 1])
  t.match(hints[0], {
    Summary: `node n1 is back with the old data; any later writes are only in n1/${Name}`,
    Advice: `\`swarmctl volume dismiss n1/${Name}\` ends this hint`,
  })
  t.match(lateWriteLines(r.c.store, r.c.store.get('service', 'db')!), [hints[0]!.Summary])
  await r.request((context) => dismissNotices(context, `n1/${Name}`))
  await r.c.takeDown('n1')
  await bringBackN1(r)
  t.same([status(r).hints, r.disk('n1').volumes.has(Name)], [[], true])
})

t.test('so they do after a takeover', async (t) => {
  const r = await start(t, COPIED)
  await copyToN2(r)
  await r.c.takeDown('n1')
  await r.c.until(() => r.c.store.volumesNamed('data').some(({ recovery }) => recovery), 'the takeover', 600_000)
  await bringBackN1(r)
  t.match(status(r).hints, { length: 1, 0: { Summary: /any later writes are only in n1\/data\.lost-/ } })
})

t.test('there is no hint if no service has used the data since the snapshot', async (t) => {
  const r = await start(t)
  await r.c.write([{ kind: 'remove', objectKind: 'service', id: 'db' }])
  await r.c.clock.advance(120_000)
  await r.backUp('b')
  await r.c.takeDown('n1')
  await r.restore({ Name: 'data' })
  await bringBackN1(r)
  t.same([keptData(r).length, status(r).hints], [1, []])
})

t.test('nor if the node was up and has stopped its task, even if its clock is ahead', async (t) => {
  const r = await start(t)
  r.before = (_, { kind }) => kind === 'install' && writeOnN1(r, 20_000)
  await r.restore({ Name: 'data' })
  t.same([keptData(r).length, status(r).hints], [1, []])
})
