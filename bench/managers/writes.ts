/**
 * Measures how many services a second the API creates after a warm-up, and how much processor time that takes. The services have no
 * replicas, so that only the writes count.
 *
 * The clusters take short turns, so that both meet the same changes of the machine's speed. A figure is the total of all turns: a median
 * would leave out snapshots, major garbage collections and the trimming of the audit log, which fall into few of them.
 */
import type { BenchCluster } from '../support/bench-cluster.ts'
import { type Bench, type Figure, type Measure, rounds, type Sample, sampleOf, sides } from '../support/measure.ts'
import { ratioError } from '../support/ratio-error.ts'
import { removeServices, serviceSpec } from '../support/services.ts'
import { sum } from '../support/usage.ts'
import { load } from './load.ts'

/**
 * A turn takes about a second. A full audit log is trimmed after every 2,000 records, and each service leaves two. So the counts of a round
 * must not add up to a multiple of 1,000, or the trimming would always fall into the same part of it.
 */
const LOADS = [
  { clients: 1, count: 300 },
  { clients: 8, count: 650 },
  { clients: 32, count: 900 },
] as const
const ROUNDS_PER_RUN = 4
/**
 * Brings swarmd to the state in which it stays: the audit log is full, and V8 has optimised the code. The code for an entry needs thousands
 * of entries for that, so a single client writes too.
 */
const WARM_UP_CLIENTS = [8, 32, 32, 32, 32, 32, 32, 8, 1, 1, 8] as const
const WARM_UP_COUNT = 1000
const TARGET_AGAINST_BUILD = 0.9

/** The times are those of one write. */
interface Turn {
  readonly cluster: BenchCluster
  readonly clients: number
  readonly elapsedMs: number
  readonly cpuMs: number
}

async function write(cluster: BenchCluster, clients: number, count: number): Promise<Turn> {
  const socketPath = cluster.socket(await cluster.leader())
  const requests = Array.from({ length: count }, (_, index) => ({
    method: 'POST',
    path: '/services/create',
    body: serviceSpec(`w${String(index).padStart(6, '0')}`, { replicas: 0 }),
  }))
  const cpuMs = cluster.cpuMs()
  const { elapsedMs } = await load({ socketPath, clients, requests })
  const turn = { cluster, clients, elapsedMs: elapsedMs / count, cpuMs: (cluster.cpuMs() - cpuMs) / count }
  await removeServices(cluster)
  return turn
}

async function warmUp(bench: Bench): Promise<void> {
  const [first, ...more] = WARM_UP_CLIENTS
  for (const cluster of sides(bench, 0)) await write(cluster, first, bench.quick ? 500 : WARM_UP_COUNT)
  if (bench.quick) return
  for (const [at, clients] of more.entries()) {
    for (const cluster of sides(bench, at).filter(({ to }) => to === 'swarmd'))
      await write(cluster, clients, WARM_UP_COUNT)
  }
}

/** @param inUnit turns the milliseconds of one write into the figure's unit */
function figureOf(
  { theirs }: Bench,
  about: Omit<Figure, 'ours' | 'reference'>,
  [oursMs = [], theirsMs = []]: readonly (readonly number[])[],
  inUnit: (ms: number) => number,
): Figure {
  const sample = (ms: readonly number[]): Sample => ({
    ...sampleOf(ms.map(inUnit)),
    overall: inUnit(sum(ms) / ms.length),
  })
  if (!theirs) return { ...about, ours: sample(oursMs) }
  const error = ratioError(oursMs, theirsMs)
  const reference = { what: theirs.title, sample: sample(theirsMs), ...(error !== undefined && { ratioError: error }) }
  return { ...about, ours: sample(oursMs), reference }
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  await warmUp(bench)
  const turns: Turn[] = []
  const term = bench.ours.raftTerm()
  // Each round measures all numbers of clients. So they are affected equally if the time runs out or the machine gets
  // slower.
  for (const round of rounds(bench, bench.runs * ROUNDS_PER_RUN)) {
    for (const { clients, count } of LOADS) {
      for (const cluster of sides(bench, round)) {
        const turn = await write(cluster, clients, count)
        turns.push(turn)
        bench.say(
          `${cluster.title}, ${clients} clients: ${(1000 / turn.elapsedMs).toFixed(0)} services/s, ` +
            `${turn.cpuMs.toFixed(2)} CPU-ms each`,
        )
      }
    }
  }
  const elections: Figure = {
    ...{ name: 'elections while writes were measured', unit: '', better: 'lower' },
    ...{ ours: sampleOf([bench.ours.raftTerm() - term]), target: 0 },
  }
  const figures = LOADS.flatMap(({ clients }) => {
    const who = `${clients} client${clients > 1 ? 's' : ''}`
    const bySide = (field: 'elapsedMs' | 'cpuMs'): readonly (readonly number[])[] =>
      sides(bench, 0).map((cluster) =>
        turns.filter((turn) => turn.cluster === cluster && turn.clients === clients).map((turn) => turn[field]),
      )
    const rate = {
      name: `services created, ${who}`,
      unit: '/s',
      better: 'higher',
      ...(bench.theirs?.to === 'swarmd' && { target: TARGET_AGAINST_BUILD }),
    } as const
    const cpu = { name: `CPU of all hosts a write, ${who}`, unit: 'ms', better: 'lower' } as const
    return [
      figureOf(bench, rate, bySide('elapsedMs'), (ms) => 1000 / ms),
      figureOf(bench, cpu, bySide('cpuMs'), (ms) => ms),
    ]
  })
  return [...figures, elections]
}

export const writes: Measure = { name: 'writes', minutes: 2, run }
