/**
 * Measures three real managers with 100 to 1,000 workers and 30 tasks for each worker. The workers are real agents with
 * simulated engines (crowd-program.ts). Each size gets a new lab, so that its memory says nothing of the size before.
 */
import { Lab } from '../lab/lab.ts'
import type { LabHost } from '../lab/lab-host.ts'
import { parseTime } from '../src/lib/clock.ts'
import { BenchCluster, CONTROL_PORT, pause, until } from './bench-cluster.ts'
import { Crowd } from './crowd.ts'
import { load } from './load.ts'
import { type Bench, type Figure, type Measure, sampleOf } from './measure.ts'
import { plot } from './plot.ts'
import { saveBesideResults } from './results.ts'
import { serviceSpec, type TaskObject } from './services.ts'
import { cpuMs, residentMiB, sum } from './usage.ts'

export const SCALE_LAB = 'benchscale'
const SIZES = [100, 300, 1000] as const
const SERVICES_PER_WORKER = 3
const REPLICAS = 10
const LOST_PART = 0.01
const CLIENTS = 16
const REST_MS = 5000
/** Every worker sends a heartbeat within this time. */
const HEARTBEAT_MS = 1000

const ROWS = {
  joinS: { name: 'all have joined', unit: 's' },
  joinCpuS: { name: "leader's CPU for the joins", unit: 's' },
  deployS: { name: 'all tasks run', unit: 's', target: 60 },
  deployCpuS: { name: "leader's CPU until all run", unit: 's' },
  restCpu: { name: "leader's CPU at rest", unit: '% of a core' },
  memoryMiB: { name: "leader's memory", unit: 'MiB' },
  restHeartbeatMs: { name: 'slowest heartbeat at rest', unit: 'ms' },
  listS: { name: 'first list of all tasks', unit: 's', target: 1 },
  listHeartbeatMs: { name: 'slowest heartbeat during the list', unit: 'ms', target: 200 },
  replaceS: { name: '1 % lost → their tasks run elsewhere', unit: 's', target: 5 },
  afterDownS: { name: 'of that, after the last of them counted as down', unit: 's' },
  failoverS: { name: 'leader killed → all have a session', unit: 's' },
  needless: { name: 'tasks replaced without need', unit: '', target: 0 },
} as const

type Row = keyof typeof ROWS
type Taken = Readonly<Record<Row, number>>

const ALL_ROWS = Object.keys(ROWS) as readonly Row[]
const PLOTTED: readonly Row[] = ['deployS', 'deployCpuS', 'memoryMiB', 'restCpu', 'listS', 'joinCpuS']

interface NodeObject {
  readonly ID: string
  readonly Version: { readonly Index: number }
  readonly UpdatedAt: string
  readonly Spec: object
  readonly Description: { readonly Hostname: string }
  readonly Status: { readonly State: string }
}

/** Keeps tasks away from the managers, whose engines are real. */
async function drainManagers(cluster: BenchCluster, leader: LabHost): Promise<void> {
  await until('the managers are drained', async () => {
    for (const { ID, Version, Spec } of await cluster.api<NodeObject[]>(leader, 'GET', '/nodes')) {
      const drained = { ...Spec, Availability: 'drain' }
      await cluster.api(leader, 'POST', `/nodes/${ID}/update?version=${Version.Index}`, drained)
    }
    return true
  })
}

/** Waits for the containers first, because asking the leader often would add to its work. */
async function allRun(cluster: BenchCluster, leader: LabHost, crowds: readonly Crowd[], tasks: number): Promise<void> {
  await until('all containers run', async () => (await total(crowds, 'runningContainers')) >= tasks)
  await until('the leader knows that all tasks run', async () => {
    const path = '/services?status=true'
    const services = await cluster.api<{ ServiceStatus: { RunningTasks: number } }[]>(leader, 'GET', path)
    return services.every(({ ServiceStatus }) => ServiceStatus.RunningTasks >= REPLICAS)
  })
}

/** Counts the tasks that were given up on other workers than the lost ones, which have the lowest numbers. */
async function stoppedOnLiving(cluster: BenchCluster, losses: number): Promise<number> {
  const leader = await cluster.leader()
  const nodes = await cluster.api<NodeObject[]>(leader, 'GET', '/nodes')
  const lost = nodes.filter(({ Description }) => Number(Description.Hostname.replace('worker', '')) <= losses)
  const tasks = await cluster.api<TaskObject[]>(leader, 'GET', '/tasks')
  return tasks.filter((task) => task.DesiredState !== 'running' && !lost.some(({ ID }) => ID === task.NodeID)).length
}

/** Wall time at which the leader called a node down for the last time. */
async function lastDownMs(cluster: BenchCluster, leader: LabHost): Promise<number> {
  const nodes = await cluster.api<NodeObject[]>(leader, 'GET', '/nodes')
  return Math.max(...nodes.flatMap(({ Status, UpdatedAt }) => (Status.State === 'down' ? [parseTime(UpdatedAt)] : [])))
}

async function total(crowds: readonly Crowd[], what: 'sessions' | 'runningContainers'): Promise<number> {
  return sum(await Promise.all(crowds.map(async (crowd) => (await crowd.report())[what])))
}

async function seconds(work: () => Promise<unknown>): Promise<number> {
  const startedMs = performance.now()
  await work()
  return (performance.now() - startedMs) / 1000
}

async function exercise(cluster: BenchCluster, workers: number, staying: Crowd, lost: Crowd): Promise<Taken> {
  const leader = await cluster.leader()
  const socketPath = cluster.socket(leader)
  const pids = [cluster.pid(leader)]
  const timed = async (work: () => Promise<unknown>): Promise<readonly [elapsedS: number, cpuS: number]> => {
    const beforeMs = cpuMs(pids)
    return [await seconds(work), (cpuMs(pids) - beforeMs) / 1000]
  }
  const all = [staying, lost]
  const [joinS, joinCpuS] = await timed(async () => {
    await until('all workers have a session', async () => (await total(all, 'sessions')) === workers)
    await until('all nodes are ready', async () =>
      (await cluster.api<NodeObject[]>(leader, 'GET', '/nodes')).every(({ Status }) => Status.State === 'ready'),
    )
  })

  const requests = Array.from({ length: workers * SERVICES_PER_WORKER }, (_, at) => ({
    ...{ method: 'POST', path: '/services/create', body: serviceSpec(`s${at}`, { replicas: REPLICAS }) },
  }))
  const tasks = requests.length * REPLICAS
  const [deployS, deployCpuS] = await timed(async () => {
    await load({ socketPath, clients: CLIENTS, requests })
    await allRun(cluster, leader, all, tasks)
  })

  await pause(HEARTBEAT_MS)
  await staying.report() // forgets the heartbeats of the deployment
  const [restS, restCpuS] = await timed(() => pause(REST_MS))
  const rest = { restCpu: (100 * restCpuS) / restS, restHeartbeatMs: (await staying.report()).heartbeatMs }
  const memoryMiB = residentMiB(pids)

  const { elapsedMs } = await load({ socketPath, clients: 1, requests: [{ method: 'GET', path: '/tasks' }] })
  await pause(HEARTBEAT_MS)
  const list = { listS: elapsedMs / 1000, listHeartbeatMs: (await staying.report()).heartbeatMs }

  const gone = await lost.report()
  lost.silence()
  const replaceS = await seconds(() => allRun(cluster, leader, [staying], tasks))
  const afterDownS = (Date.now() - (await lastDownMs(cluster, leader))) / 1000

  const failoverS = await seconds(async () => {
    await cluster.killDaemon(leader)
    await cluster.leader()
    await until('all workers are back', async () => (await total([staying], 'sessions')) === workers - gone.sessions)
  })
  const needless = await stoppedOnLiving(cluster, gone.sessions)
  return {
    joinS,
    joinCpuS,
    deployS,
    deployCpuS,
    ...rest,
    memoryMiB,
    ...list,
    replaceS,
    afterDownS,
    failoverS,
    needless,
  }
}

/** @param workers a multiple of 100 */
async function measureSize(workers: number, swarmd: Bench['swarmd']): Promise<Taken> {
  const lab = await Lab.up({ name: SCALE_LAB, managers: 3, workers: 0, images: false, swarmd })
  try {
    const cluster = await BenchCluster.form(lab, 'swarmd')
    const leader = await cluster.leader()
    await drainManagers(cluster, leader)
    const { JoinTokens } = await cluster.api<{ JoinTokens: { Worker: string } }>(leader, 'GET', '/swarm')
    const at = { manager: `${leader.address}:${CONTROL_PORT}`, token: JoinTokens.Worker }
    const losses = workers * LOST_PART
    const lost = new Crowd(lab, { ...at, first: 1, workers: losses })
    const staying = new Crowd(lab, { ...at, first: 1 + losses, workers: workers - losses })
    try {
      return await Promise.race([exercise(cluster, workers, staying, lost), staying.failure(), lost.failure()])
    } finally {
      await Promise.all([staying.close(), lost.close()])
    }
  } finally {
    await Lab.down({ name: SCALE_LAB })
  }
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const sizes: { readonly workers: number; readonly taken: Taken }[] = []
  for (const workers of bench.quick ? SIZES.slice(0, 1) : SIZES) {
    const taken = await measureSize(workers, bench.swarmd)
    for (const row of ALL_ROWS)
      bench.say(`${workers} workers: ${ROWS[row].name}: ${taken[row].toFixed(2)} ${ROWS[row].unit}`)
    sizes.push({ workers, taken })
  }
  if (!bench.quick) {
    const panels = PLOTTED.map((row) => ({
      title: `${ROWS[row].name}, ${ROWS[row].unit}`,
      points: sizes.map(({ workers, taken }) => ({ x: workers, y: taken[row] })),
    }))
    bench.say(`the plot is in ${saveBesideResults('scale.svg', plot(panels, 'workers'))}`)
  }
  return sizes.flatMap(({ workers, taken }) =>
    ALL_ROWS.map((row): Figure => {
      const name = `${workers} workers: ${ROWS[row].name}`
      return { ...ROWS[row], name, better: 'lower', ours: sampleOf([taken[row]]) }
    }),
  )
}

export const scale: Measure = { name: 'scale', minutes: 5, run }
