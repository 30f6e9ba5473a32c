// Raft with all faults of the simulator. Repeat a failing seed with `make sim SEED=n`; see docs/design/raft.md.

import { readFileSync } from 'node:fs'
import t from 'tap'
import { SAFETY_RULES } from '../../../src/raft/rules.ts'
import { ScriptCluster } from '../../raft/script-cluster.ts'
import { type Property, Violation } from './raft-checkers.ts'
import { BROKEN_RULES, type BrokenRule, breakRule, LAGGING, provoke } from './raft-faults.ts'
import { simulate } from './raft-simulation.ts'

t.setTimeout(0) // limited by events, because a busy machine is no failure

t.test('a fixed seed keeps all guarantees and recovers', async (t) => {
  const { failure, acknowledged } = simulate({ seed: 1 })
  t.equal(failure, undefined)
  t.ok(acknowledged > 0, 'the seed does something')
})

t.test('members with damaged disks are replaced, and all guarantees hold', async (t) => {
  for (const damage of ['files', 'set back'] as const) {
    const runs = [1, 2, 3, 4].map((seed) => simulate({ seed, damage, profile: { durationMs: 10_000 } }))
    for (const { failure } of runs) t.equal(failure, undefined, damage)
    t.ok(runs.some(({ damaged }) => damaged > 0))
  }
})

t.test('the checkers detect a member that was set back and votes at once', async (t) => {
  const run = (seed: number, startWaitTicks: number) =>
    simulate({ seed, damage: 'set back', profile: { ...LAGGING, limits: { startWaitTicks } } }).failure
  for (let seed = 1; seed < 200; seed++) {
    if (!(run(seed, 0) instanceof Violation)) continue
    t.equal(run(seed, 30), undefined, `seed ${seed} is innocent when the member waits`)
    return
  }
  t.fail('by no seed')
})

t.test('a seed repeats its run exactly', async (t) => {
  const first = simulate({ seed: 3 })
  t.same(simulate({ seed: 3 }), first)
  t.not(simulate({ seed: 4 }).digest, first.digest)
})

/** The first seed of each search, so that it is short, and the guarantees whose violation may be detected. */
const CAUGHT: Readonly<Record<BrokenRule, { readonly from: number; readonly by: readonly Property[] } | undefined>> = {
  'votes twice a term': { from: 8, by: ['one leader a term'] },
  'answers before the sync': { from: 59, by: ['leader completeness', 'state machine safety', 'linearizable'] },
  'applies a snapshot over newer state': { from: 31, by: ['state machine safety'] },
  'counts a removed voter': { from: 78, by: ['leader completeness', 'state machine safety', 'one leader a term'] },
  // Too rare for random runs: a test below plays figure 8 of the paper.
  'commits an older term by count': undefined,
}

for (const broken of BROKEN_RULES) {
  const caught = CAUGHT[broken]
  if (!caught) continue
  t.test(`the checkers detect a member that ${broken}`, async (t) => {
    for (let seed = caught.from; seed < caught.from + 200; seed++) {
      const { failure } = simulate({ seed, profile: provoke(broken), ...breakRule(broken) })
      if (!(failure instanceof Violation) || !caught.by.includes(failure.property)) continue
      t.pass(`by seed ${seed}: ${failure.message.slice(0, 200)}`)
      t.equal(simulate({ seed, profile: provoke(broken) }).failure, undefined, 'and is innocent when it keeps the rule')
      return
    }
    t.fail('by no seed')
  })
}

t.test('the checkers detect a member that commits an older term by count', async (t) => {
  const commands = readFileSync('test/raft/transcripts/figure-8.md', 'utf8').split('\n')
  const play = (cluster: ScriptCluster) => {
    for (const line of commands) if (line.startsWith('> ')) cluster.run(line.slice(2))
  }
  t.doesNotThrow(() => play(new ScriptCluster()))
  const broken = new ScriptCluster(() => ({ ...SAFETY_RULES, mayCommit: () => true }))
  let failure: unknown
  try {
    play(broken)
  } catch (error) {
    failure = error
  }
  t.match(failure, { name: 'Violation', property: 'leader completeness' })
})
