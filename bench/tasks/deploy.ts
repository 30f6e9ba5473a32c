/**
 * Measures the time from creating a service until all replicas run, and how soon containers are gone after scaling down
 * or removing a service. The results are compared with Docker Swarm and with the engines alone.
 */
import { availableParallelism } from 'node:os'
import { type BenchCluster, until } from '../support/bench-cluster.ts'
import { type Bench, type Figure, type Measure, rounds, sides, Values } from '../support/measure.ts'
import { containers, createAndRun, removeServices, serviceSpec } from '../support/services.ts'
import { bareRun } from './bare.ts'

const ENGINE = 'engine alone'
/** by the number of replicas */
const TARGETS_SWARM: Readonly<Record<number, { readonly target: number }>> = {
  10: { target: 0.9 },
  50: { target: 0.95 },
  100: { target: 1 },
}
const TARGET_ENGINE = { one: 1.1, several: 1.05 } as const
const TARGET_STOP = 0.6
/**
 * The numbers of replicas that are measured in each round. Small numbers occur several times, because they take little
 * time.
 */
const SIZES: readonly number[] = [1, 10, 1, 50, 10, 1]
const QUICK_SIZES: readonly number[] = [1, 10, 50]
const REMOVED = 50
const SCALED = { from: 100, to: 10 } as const

interface Deployed {
  readonly runMs: number
  /** processor time of the daemons of all hosts in that time */
  readonly cpuMs: number
  /** time to scale down; undefined if the service was removed without scaling it down first */
  readonly scaleMs: number | undefined
  readonly removeMs: number
}

async function measureOnce(
  cluster: BenchCluster,
  replicas: number,
  more: Readonly<Record<string, unknown>>,
): Promise<Deployed> {
  const leader = await cluster.leader()
  const spec = serviceSpec('deployed', { replicas, more })
  const beforeMs = cluster.cpuMs()
  const { id, runMs } = await createAndRun(cluster, leader, spec)
  const cpuMs = cluster.cpuMs() - beforeMs
  const scaleMs =
    replicas === SCALED.from
      ? await scaledMs(cluster, id, { ...spec, Mode: { Replicated: { Replicas: SCALED.to } } })
      : undefined
  return { runMs, cpuMs, scaleMs, removeMs: await removeServices(cluster) }
}

/**
 * Scales the service down, and waits until the engines, rather than the cluster, report that the other containers have
 * stopped.
 */
async function scaledMs(cluster: BenchCluster, id: string, spec: unknown): Promise<number> {
  const leader = await cluster.leader()
  const path = `/services/${id}`
  const { Version } = await cluster.api<{ Version: { Index: number } }>(leader, 'GET', path)
  const startedMs = performance.now()
  await cluster.api(leader, 'POST', `${path}/update?version=${Version.Index}`, spec)
  await until(`${SCALED.to} run`, async () => (await containers(cluster, 'running')) === SCALED.to)
  return performance.now() - startedMs
}

/** Milliseconds from the request until all replicas run. @param more additional fields of the spec */
export async function deployed(
  cluster: BenchCluster,
  replicas: number,
  more: Readonly<Record<string, unknown>> = {},
): Promise<number> {
  return (await measureOnce(cluster, replicas, more)).runMs
}

async function run(bench: Bench, sizes: readonly number[], turns: Iterable<number>): Promise<readonly Figure[]> {
  const starts = new Map([...new Set(sizes)].toSorted((a, b) => a - b).map((size) => [size, new Values()]))
  const shares = new Map([...starts.keys()].map((size) => [size, new Values()]))
  const scaled = new Values()
  const removed = new Values()
  const measure = async (cluster: BenchCluster, replicas: number): Promise<void> => {
    const { runMs, cpuMs, scaleMs, removeMs } = await measureOnce(cluster, replicas, {})
    starts.get(replicas)?.add(cluster.title, runMs / 1000)
    // Swarm's own work cannot be told from that of its engines
    if (cluster === bench.ours) shares.get(replicas)?.add(cluster.title, (100 * cpuMs) / runMs / availableParallelism())
    if (scaleMs !== undefined) scaled.add(cluster.title, scaleMs / 1000)
    if (replicas === REMOVED) removed.add(cluster.title, removeMs / 1000)
    const scale = scaleMs === undefined ? '' : `scaled to ${SCALED.to} in ${(scaleMs / 1000).toFixed(2)} s, `
    bench.say(
      `${cluster.title}, ${replicas} replicas: ${(runMs / 1000).toFixed(2)} s, ${scale}` +
        `removed in ${(removeMs / 1000).toFixed(2)} s`,
    )
  }
  const measureEngine = async (replicas: number): Promise<void> => {
    const bare = await bareRun(bench.ours.lab, replicas, replicas === SCALED.from ? SCALED.from - SCALED.to : 0)
    starts.get(replicas)?.add(ENGINE, bare.startMs / 1000)
    if (replicas === SCALED.from) scaled.add(ENGINE, bare.stopMs / 1000)
    if (replicas === REMOVED) removed.add(ENGINE, bare.removeMs / 1000)
  }
  for (const round of turns) {
    for (const [at, replicas] of sizes.entries()) {
      for (const cluster of sides(bench, round + at)) await measure(cluster, replicas)
      if (round === 0 || bench.hasTime()) await measureEngine(replicas)
    }
  }
  const figures = [...starts].flatMap(([replicas, values]) => {
    const about = { name: `create → all Running, ${replicas}`, unit: 's', better: 'lower' } as const
    return [
      values.figure(bench, { ...about, ...TARGETS_SWARM[replicas] }),
      values.figure(
        bench,
        { ...about, name: `${about.name}: engine alone`, target: TARGET_ENGINE[replicas === 1 ? 'one' : 'several'] },
        ENGINE,
      ),
    ]
  })
  for (const [replicas, values] of shares)
    figures.push(
      values.figure(bench, { name: `all swarmd, of all cores, starting ${replicas}`, unit: '%', better: 'lower' }),
    )
  const ends = [
    { name: `scale ${SCALED.from} → ${SCALED.to}, stopped`, values: scaled },
    { name: `remove ${REMOVED}, gone`, values: removed },
  ].filter(({ values }) => values.sample(bench.ours.title))
  const about = { unit: 's', better: 'lower' } as const
  for (const { name, values } of ends) {
    figures.push(values.figure(bench, { ...about, name, target: TARGET_STOP }))
    figures.push(values.figure(bench, { ...about, name: `${name}: engine alone` }, ENGINE))
  }
  return figures
}

export const deploy: Measure = {
  name: 'deploy',
  minutes: 4,
  run: (bench) => run(bench, bench.quick ? QUICK_SIZES : SIZES, rounds(bench)),
}

/** Its rounds differ so much that all of them run, even if the time is over. */
export const hundred: Measure = {
  name: 'hundred',
  partOf: 'deploy',
  minutes: 3,
  run: async (bench) => (bench.quick ? [] : run(bench, [SCALED.from], Array(bench.runs).keys())),
}
