/** Measures what a worker with 20 tasks on an overlay network costs while nothing happens, and what the leader costs. */
import type { LabHost } from '../../lab/lab-host.ts'
import type { UsageJson } from '../../src/api/observe/usage.ts'
import { type BenchCluster, pause } from '../support/bench-cluster.ts'
import { type Bench, type Figure, type Measure, sides, Values } from '../support/measure.ts'
import { allRun, createService, removeServices } from '../support/services.ts'
import { cpuMs, privateMiB, residentMiB, wakeUps, withChildren } from '../support/usage.ts'
import { makeNetwork, onOverlay, removeNetwork } from './start.ts'

const TASKS = 20
/** V8 collects the garbage of the deployment and gives memory back for more than a minute after it. */
const SETTLE_MS = 90_000
/** For each run: the period of the data plane's audit. A single garbage collection adds a third to such a window. */
const WINDOW_MS = 60_000
const QUICK = 0.15

const ROWS = [
  { of: 'worker', key: 'cpu', name: 'idle worker: CPU', unit: '% of a core', limit: { median: 0.6 } },
  { of: 'worker', key: 'wakeUps', name: 'idle worker: wake-ups', unit: '/s' },
  { of: 'worker', key: 'resident', name: 'idle worker: resident memory', unit: 'MiB' },
  { of: 'worker', key: 'private', name: 'idle worker: private memory', unit: 'MiB' },
  { of: 'leader', key: 'cpu', name: 'idle leader: CPU', unit: '% of a core', target: 0.7 },
  { of: 'leader', key: 'wakeUps', name: 'idle leader: wake-ups', unit: '/s' },
] as const

type Used = Readonly<Record<(typeof ROWS)[number]['key'], number>>

function workerOf(cluster: BenchCluster): LabHost {
  const [worker] = cluster.lab.workers
  if (!worker) throw new Error('the lab has no workers')
  return worker
}

async function fill(cluster: BenchCluster): Promise<void> {
  await makeNetwork(cluster)
  const leader = await cluster.leader()
  const spec = onOverlay('bench-idle', cluster, TASKS)
  const Placement = { Constraints: [`node.hostname==${workerOf(cluster).name}`] }
  const placed = { ...spec, TaskTemplate: { ...spec.TaskTemplate, Placement } }
  await allRun(cluster, leader, await createService(cluster, leader, placed), TASKS)
}

async function watch(daemons: readonly number[], windowMs: number): Promise<Used> {
  const first = withChildren(daemons)
  const before = { cpuMs: cpuMs(first), wakeUps: wakeUps(first) }
  await pause(windowMs)
  const pids = withChildren(daemons)
  return {
    cpu: (100 * (cpuMs(pids) - before.cpuMs)) / windowMs,
    wakeUps: (1000 * (wakeUps(pids) - before.wakeUps)) / windowMs,
    resident: residentMiB(pids),
    private: privateMiB(pids),
  }
}

/** A worker that cannot read the kernel's files would look cheap. */
async function requireSampling(cluster: BenchCluster): Promise<void> {
  const path = '/swarmd/stats?service=bench-idle'
  const { Rows, Missing } = await cluster.api<UsageJson>(await cluster.leader(), 'GET', path)
  if (Rows[0]?.Tasks !== TASKS) throw new Error(`the worker does not sample its tasks: ${JSON.stringify(Missing)}`)
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const part = bench.quick ? QUICK : 1
  const windowMs = WINDOW_MS * (bench.quick ? QUICK : bench.runs)
  const clusters = sides(bench, 0)
  for (const cluster of clusters) await fill(cluster)
  await pause(SETTLE_MS * part)
  const seen = await Promise.all(
    clusters.map(async (cluster) => {
      const leading = watch(cluster.pids(await cluster.leader()), windowMs)
      const [worker, leader] = await Promise.all([watch(cluster.pids(workerOf(cluster)), windowMs), leading])
      return { title: cluster.title, worker, leader }
    }),
  )
  await requireSampling(bench.ours)
  for (const cluster of clusters) {
    await removeServices(cluster)
    await removeNetwork(cluster)
  }
  return ROWS.map(({ of, key, ...about }) => {
    const values = new Values()
    for (const used of seen) values.add(used.title, used[of][key])
    return values.figure(bench, { ...about, better: 'lower' })
  })
}

export const idle: Measure = { name: 'idle', minutes: 5, run }
