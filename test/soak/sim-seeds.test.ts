// Every kind of simulation with a range of fixed seeds. SEED is the first one. A failure names the command that repeats its run alone.

import t from 'tap'
import { commandOf, objectionToRun, readPastFailures } from '../sim/past-failures.ts'
import { breachOf } from '../sim/run-trial.ts'
import { type Kind, SIMULATORS } from '../sim/simulators.ts'
import { runUntraced } from '../support/untraced.ts'

/** Together they take about five minutes of one processor. */
const RUNS: Readonly<Record<Kind, number>> = {
  raft: 20,
  nodes: 8,
  cluster: 8,
  data: 20,
  backups: 8,
  copies: 8,
  rbac: 4,
  damage: 2,
  hooks: 2,
  causes: 2,
  clocks: 2,
  resume: 2,
  floor: 6,
  public: 4,
  releases: 10,
  external: 4,
  certificates: 2,
  routes: 2,
  proxy: 2,
  paths: 8,
  schedules: 4,
  images: 2,
  logs: 3,
  notify: 3,
  usage: 3,
}
/** These share the simulator of `cluster`, which repeats its run for all of them. */
const LIKE_CLUSTER: readonly Kind[] = [
  'data',
  'backups',
  'copies',
  'rbac',
  'damage',
  'hooks',
  'causes',
  'clocks',
  'releases',
  'external',
  'resume',
  'floor',
  'public',
]

const first = Number(process.env.SEED ?? 1_000_000)
if (!Number.isSafeInteger(first)) throw new Error(`SEED must be a whole number, not "${process.env.SEED}"`)
const past = readPastFailures()

runUntraced(t)
t.setTimeout(0) // limited by seeds, because a busy machine is no failure

for (const kind of Object.keys(RUNS) as Kind[]) {
  t.test(`${kind} keeps all guarantees with ${RUNS[kind]} seeds from ${first}`, async (t) => {
    t.setTimeout(0)
    const digests: string[] = []
    for (let seed = first; seed < first + RUNS[kind]; seed++) {
      const outcome = await SIMULATORS[kind]({ seed })
      t.equal(objectionToRun(past, { kind, seed }, breachOf(outcome)), undefined, commandOf({ kind, seed }))
      digests.push(outcome.digest)
    }
    t.ok(new Set(digests).size > 1, 'the seeds give different runs')
    if (LIKE_CLUSTER.includes(kind)) return
    t.equal((await SIMULATORS[kind]({ seed: first })).digest, digests[0], `${kind}:${first} repeats its run`)
  })
}
