/**
 * Measures three real managers with many workers and 30 tasks for each worker. Every three services share an overlay, as in a
 * small stack. The workers are real agents with simulated engines and kernels (crowd-program.ts).
 * Each size gets a new lab, so that its memory says nothing of the size before. The build of --against gets the same in its turn.
 */
import type { LabHost } from '../../lab/lab-host.ts'
import type { SwarmdOptions } from '../../lab/state.ts'
import { parseTime } from '../../src/lib/time/clock.ts'
import { BenchCluster, pause, until } from '../support/bench-cluster.ts'
import { type Bench, type Figure, type Measure, type Product, sampleOf } from '../support/measure.ts'
import { inNewLab } from '../support/new-lab.ts'
import { plot } from '../support/plot.ts'
import { saveBesideResults } from '../support/results.ts'
import { serviceSpec, type TaskObject } from '../support/services.ts'
import { cpuMs, residentMiB, sum } from '../support/usage.ts'
import { Crowd } from './crowd.ts'
import { load } from './load.ts'

const SIZES = [100, 300, 1000] as const
const SERVICES_PER_OVERLAY = 3
const REPLICAS = 10
const LOST_PART = 0.01
const CLIENTS = 16
const REST_MS = 10_000
/** The median counts: at first the last records go out, and at some time V8 collects the garbage of the deployment. */
const RESTS = 5
/** Every worker sends a heartbeat within this time. */
const HEARTBEAT_MS = 2500
/** A list of all nodes or services is work for the leader too. */
const LIST_PAUSE_MS = 250
/** So is the count of all containers for the workers. */
const COUNT_PAUSE_MS = 250
const STEP_LIMIT_MS = 1_800_000
/** A thousand busy workers wait for their core longer than the default period allows. More of them do so after an election too. */
const PERIOD_MS = { default: 5_000, long: 30_000 } as const
const CROWDED = 1_000

const ROWS = {
  joinS: { name: 'all have joined', unit: 's' },
  joinCpuS: { name: "leader's CPU for the joins", unit: 's' },
  overlaysS: { name: 'all overlays exist', unit: 's' },
  deployS: { name: 'all tasks run', unit: 's' },
  rate: { name: 'tasks started', unit: 'a second', better: 'higher' },
  deployCpuS: { name: "leader's CPU until all run", unit: 's' },
  followersCpuS: { name: "both followers' CPU until all run", unit: 's' },
  crowdCpuS: { name: "workers' CPU until all run", unit: 's' },
  restCpu: { name: "leader's CPU at rest", unit: '% of a core' },
  memoryMiB: { name: "leader's memory", unit: 'MiB', limit: { median: 2048 } },
  restHeartbeatMs: { name: 'slowest heartbeat at rest', unit: 'ms' },
  listS: { name: 'first list of all tasks', unit: 's', limit: { median: 1 } },
  listHeartbeatMs: { name: 'slowest heartbeat during the list', unit: 'ms', limit: { median: 200 } },
  replaceS: { name: '1 % lost → their tasks run elsewhere', unit: 's', limit: { median: 5 } },
  afterDownS: { name: 'of that, after the last of them counted as down', unit: 's' },
  failoverS: { name: 'leader killed → all have a session', unit: 's' },
  resumedS: { name: 'leader killed → all have their assignments', unit: 's' },
  failoverCpuS: { name: "both managers' CPU until then", unit: 's' },
  needless: { name: 'tasks replaced without need', unit: '', limit: { median: 0 } },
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
  await until('the containers run', async () => (await running(crowds)) >= tasks, COUNT_PAUSE_MS, STEP_LIMIT_MS)
  const areKnown = async () => {
    const path = '/services?status=true'
    const services = await cluster.api<{ ServiceStatus: { RunningTasks: number } }[]>(leader, 'GET', path)
    return services.every(({ ServiceStatus }) => ServiceStatus.RunningTasks >= REPLICAS)
  }
  await until('the leader knows that all tasks run', areKnown, LIST_PAUSE_MS, STEP_LIMIT_MS)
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

async function running(crowds: readonly Crowd[]): Promise<number> {
  return sum(await Promise.all(crowds.map(async (crowd) => (await crowd.report()).runningContainers)))
}

/** Names the leader, because a busy worker may not have noticed yet that the one before is dead. */
async function allConnected(crowds: readonly Crowd[], leader: LabHost, workers: number): Promise<void> {
  const areConnected = async () => {
    const reports = await Promise.all(crowds.map((crowd) => crowd.report()))
    const managers = reports.flatMap(({ sessions }) => sessions)
    return managers.filter((address) => address.startsWith(`${leader.address}:`)).length === workers
  }
  await until('all workers have a session', areConnected, COUNT_PAUSE_MS, STEP_LIMIT_MS)
}

function successor(cluster: BenchCluster, dead: LabHost): Promise<LabHost> {
  return until('another manager leads', async () => {
    const leader = await cluster.leader()
    return leader === dead ? undefined : leader
  })
}

async function seconds(work: () => Promise<unknown>): Promise<number> {
  const startedMs = performance.now()
  await work()
  return (performance.now() - startedMs) / 1000
}

interface Scene {
  readonly cluster: BenchCluster
  readonly workers: number
  readonly staying: Crowd
  /** the workers that fall silent */
  readonly lost: Crowd
  readonly bench: Bench
}

/** @returns the seconds that `work` takes, and the processor seconds of each group of processes meanwhile */
async function timed<Who extends string>(
  { bench, cluster, workers }: Scene,
  name: string,
  groups: Readonly<Record<Who, readonly number[]>>,
  work: () => Promise<unknown>,
): Promise<Readonly<Record<Who | 'elapsed', number>>> {
  const named = Object.entries<readonly number[]>(groups)
  const measure = async () => {
    const beforeMs = named.map(([, pids]) => cpuMs(pids))
    const elapsed = await seconds(work)
    const used = named.map(([who, pids], at) => [who, (cpuMs(pids) - beforeMs[at]!) / 1000] as const)
    bench.say(
      `${cluster.title}, ${workers} workers: ${name} in ${elapsed.toFixed(1)} s; CPU: ${used.map(([who, s]) => `${who} ${s} s`).join(', ')}`,
    )
    return { elapsed, ...Object.fromEntries(used) } as Record<Who | 'elapsed', number>
  }
  const firsts = Object.fromEntries(named.map(([who, pids]) => [who, pids[0]!]))
  return bench.profiler ? bench.profiler.during(`${workers}-${name}`, firsts, measure) : measure()
}

async function allReady(cluster: BenchCluster, leader: LabHost, nodes: number): Promise<void> {
  const areReady = async () => {
    const listed = await cluster.api<NodeObject[]>(leader, 'GET', '/nodes')
    return listed.filter(({ Status }) => Status.State === 'ready').length >= nodes
  }
  await until('all nodes are ready', areReady, LIST_PAUSE_MS, STEP_LIMIT_MS)
}

async function exercise(scene: Scene): Promise<Taken> {
  const { cluster, workers, staying, lost } = scene
  const leader = await cluster.leader()
  const socketPath = cluster.socket(leader)
  const { managers } = cluster.lab
  const followers = managers.filter((host) => host !== leader).map((host) => cluster.pid(host))
  const pids = [cluster.pid(leader)]
  const all = [staying, lost]
  await staying.report() // its processes have started
  const everybody = { leader: pids, followers, workers: [...staying.pids, ...lost.pids] }
  const join = await timed(scene, 'join', everybody, async () => {
    await allConnected(all, leader, workers)
    await allReady(cluster, leader, workers + managers.length)
  })

  const overlays = Array.from({ length: workers }, (_, at) => `net${at}`)
  const create = (path: string, clients: number, bodies: readonly unknown[]) =>
    load({ socketPath, clients, requests: bodies.map((body) => ({ method: 'POST', path, body })) })
  const networks = await timed(scene, 'overlays', { leader: pids, followers }, () =>
    create(
      '/networks/create',
      CLIENTS,
      overlays.map((Name) => ({ Name, Driver: 'overlay' })),
    ),
  )
  const services = overlays.flatMap((Target) =>
    Array.from({ length: SERVICES_PER_OVERLAY }, (_, at) => {
      const spec = serviceSpec(`${Target}-s${at}`, { replicas: REPLICAS })
      return { ...spec, TaskTemplate: { ...spec.TaskTemplate, Networks: [{ Target }] } }
    }),
  )
  const tasks = services.length * REPLICAS
  const deploy = await timed(scene, 'deploy', everybody, async () => {
    await create('/services/create', CLIENTS, services)
    await allRun(cluster, leader, all, tasks)
  })

  if (workers === CROWDED) await cluster.setHeartbeatPeriod(PERIOD_MS.default)
  await pause(REST_MS)
  await staying.report() // forgets the heartbeats of the deployment
  const restCpus: number[] = []
  while (restCpus.length < RESTS) {
    const rest = await timed(scene, 'rest', everybody, () => pause(REST_MS))
    restCpus.push((100 * rest.leader) / rest.elapsed)
  }
  const restHeartbeatMs = (await staying.report()).heartbeatMs
  const memoryMiB = residentMiB(pids)

  const list = await timed(scene, 'list', { leader: pids }, () =>
    load({ socketPath, clients: 1, requests: [{ method: 'GET', path: '/tasks' }] }),
  )
  await pause(HEARTBEAT_MS)
  const listHeartbeatMs = (await staying.report()).heartbeatMs

  const losses = (await lost.report()).sessions.length
  lost.silence()
  const replace = await timed(scene, 'loss', { leader: pids }, () => allRun(cluster, leader, [staying], tasks))
  const afterDownS = (Date.now() - (await lastDownMs(cluster, leader))) / 1000

  await pause(REST_MS)
  const living = workers - losses
  let failoverS = 0
  const resumed = (await staying.report()).completeSets + living
  const [one = 0, other = 0] = followers
  const failover = await timed(scene, 'failover', { one: [one], other: [other], workers: staying.pids }, async () => {
    failoverS = await seconds(async () => {
      await cluster.killDaemon(leader)
      await allConnected([staying], await successor(cluster, leader), living)
    })
    const haveResumed = async () => (await staying.report()).completeSets >= resumed
    await until('all workers have their assignments', haveResumed, COUNT_PAUSE_MS, STEP_LIMIT_MS)
  })
  await allReady(cluster, await cluster.leader(), living + followers.length)
  await pause(REST_MS)
  return {
    ...{ joinS: join.elapsed, joinCpuS: join.leader, overlaysS: networks.elapsed },
    ...{ deployS: deploy.elapsed, rate: tasks / deploy.elapsed, deployCpuS: deploy.leader },
    ...{ followersCpuS: deploy.followers, crowdCpuS: deploy.workers },
    ...{ restCpu: sampleOf(restCpus).median, restHeartbeatMs, memoryMiB },
    ...{ listS: list.elapsed, listHeartbeatMs, replaceS: replace.elapsed, afterDownS },
    ...{ failoverS, resumedS: failover.elapsed, failoverCpuS: failover.one + failover.other },
    needless: await stoppedOnLiving(cluster, losses),
  }
}

type Build = Product & { readonly swarmd: SwarmdOptions }

/** @param workers a multiple of 100 */
function measureSize(workers: number, bench: Bench, { title, swarmd, crowdProgram }: Build): Promise<Taken> {
  const env = bench.profiler?.env ?? {}
  return inNewLab(bench.labName, { ...swarmd, env }, async (lab) => {
    const cluster = await BenchCluster.form(lab, 'swarmd', title)
    await drainManagers(cluster, await cluster.leader())
    if (workers >= CROWDED) await cluster.setHeartbeatPeriod(PERIOD_MS.long)
    const at = await cluster.invitation()
    const losses = workers * LOST_PART
    const lost = new Crowd(lab, { ...at, first: 1, workers: losses }, {}, crowdProgram)
    const staying = new Crowd(lab, { ...at, first: 1 + losses, workers: workers - losses }, env, crowdProgram)
    try {
      const scene = { cluster, workers, staying, lost, bench }
      return await Promise.race([exercise(scene), staying.failure(), lost.failure()])
    } finally {
      await Promise.all([staying.close(), lost.close()])
    }
  })
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const { ours, swarmd, peer } = bench
  // The simulated workers cannot join Docker's Swarm.
  const other = peer?.swarmd ? { ...peer, swarmd: peer.swarmd } : undefined
  const sizes: { readonly workers: number; readonly taken: Taken; readonly theirs: Taken | undefined }[] = []
  for (const workers of bench.workers ?? (bench.quick ? SIZES.slice(0, 1) : SIZES)) {
    const taken = await measureSize(workers, bench, { title: ours.title, swarmd })
    const theirs = other && (await measureSize(workers, { ...bench, profiler: undefined }, other))
    sizes.push({ workers, taken, theirs })
  }
  if (sizes.length > 2) {
    const panels = PLOTTED.map((row) => ({
      title: `${ROWS[row].name}, ${ROWS[row].unit}`,
      points: sizes.map(({ workers, taken }) => ({ x: workers, y: taken[row] })),
    }))
    bench.say(`the plot is in ${saveBesideResults('scale.svg', plot(panels, 'workers'))}`)
  }
  return sizes.flatMap(({ workers, taken, theirs }) =>
    ALL_ROWS.map((row): Figure => {
      const name = `${workers} workers: ${ROWS[row].name}`
      const reference = other && theirs && { reference: { what: other.title, sample: sampleOf([theirs[row]]) } }
      return { better: 'lower', ...ROWS[row], name, ours: sampleOf([taken[row]]), ...reference }
    }),
  )
}

export const scale: Measure = { name: 'scale', minutes: 5, hasOwnLab: true, run }
