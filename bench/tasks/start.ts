/**
 * Measures how much an overlay network delays the start of a task, compared with Docker's overlay and with our tasks
 * without one. Also measures how soon a running task can be reached: by its service's virtual address, by its name, and
 * by a published port of another node.
 */

import { parseTime } from '../../src/lib/time/clock.ts'
import { firstAnswer, firstName, inContainer, type Place } from '../networks/traffic.ts'
import { type BenchCluster, until } from '../support/bench-cluster.ts'
import { type Bench, type Figure, type Measure, rounds, sampleOf, sides, Values } from '../support/measure.ts'
import { createService, removeServices, serviceSpec } from '../support/services.ts'
import { secondLinkMs } from './bare.ts'
import { deployed } from './deploy.ts'

const NETWORK = 'bench-start'
const PORT = 7008
const NAME_SERVER = '169.254.77.53'
const WITHIN_MS = 30_000
const ADDED_TARGET_MS = 40
const MANY = 50
const MANY_TARGET = 1
const ALONE = 'without an overlay'
const PATHS = ['virtual address', 'name', 'published port of another node'] as const

export async function makeNetwork(cluster: BenchCluster): Promise<void> {
  await cluster.api(await cluster.leader(), 'POST', '/networks/create', { Name: NETWORK, Driver: 'overlay' })
}

export async function removeNetwork(cluster: BenchCluster): Promise<void> {
  const leader = await cluster.leader()
  await until(`${NETWORK} is removed`, async () => {
    await cluster.api(leader, 'DELETE', `/networks/${NETWORK}`)
    return true
  })
}

/** The spec of a service on the overlay. Docker's has no virtual address, because Docker needs IPVS for that. */
export function onOverlay(name: string, cluster: BenchCluster, replicas: number) {
  const spec = serviceSpec(name, { replicas })
  return {
    ...spec,
    TaskTemplate: { ...spec.TaskTemplate, Networks: [{ Target: NETWORK }] },
    EndpointSpec: { Mode: cluster.to === 'swarmd' ? 'vip' : 'dnsrr' },
  }
}

interface TaskJson {
  readonly Status: {
    readonly State: string
    readonly Timestamp: string
    readonly ContainerStatus?: { readonly ContainerID: string }
  }
}

async function runningTask(cluster: BenchCluster, serviceId: string): Promise<TaskJson> {
  const leader = await cluster.leader()
  const filters = encodeURIComponent(JSON.stringify({ service: [serviceId] }))
  return until('the task runs', async () => {
    const tasks = await cluster.api<readonly TaskJson[]>(leader, 'GET', `/tasks?filters=${filters}`)
    return tasks.find(({ Status }) => Status.State === 'running')
  })
}

/**
 * Starts a task and measures when it can be reached in each of the ways in PATHS.
 * @returns milliseconds since the worker saw the task run, in the order of PATHS
 */
async function reached(cluster: BenchCluster, client: Place): Promise<readonly number[]> {
  const leader = await cluster.leader()
  const [entry, host] = cluster.lab.workers
  if (!entry || !host) throw new Error('the lab has fewer than two workers')
  const spec = onOverlay('bench-late', cluster, 1)
  const serviceId = await createService(cluster, leader, {
    ...spec,
    TaskTemplate: {
      ...spec.TaskTemplate,
      ContainerSpec: {
        ...spec.TaskTemplate.ContainerSpec,
        Command: ['sh', '-c', `while :; do nc -l -p ${PORT} -e cat; done`],
      },
      Placement: { Constraints: [`node.hostname==${host.name}`] },
    },
    EndpointSpec: {
      Mode: 'vip',
      Ports: [{ Protocol: 'tcp', TargetPort: PORT, PublishedPort: PORT, PublishMode: 'ingress' }],
    },
  } as never)
  const virtualIp = await until('it has a virtual address', async () => {
    const { Endpoint } = await cluster.api<{
      readonly Endpoint: { readonly VirtualIPs?: readonly { readonly Addr: string }[] }
    }>(leader, 'GET', `/services/${serviceId}`)
    return Endpoint.VirtualIPs?.map(({ Addr }) => Addr.split('/')[0] ?? '').find(
      (address) => !address.startsWith('100.'),
    )
  })
  const outside = cluster.lab.clientArgv([])
  const [task, ...answers] = await Promise.all([
    runningTask(cluster, serviceId),
    firstAnswer(client, virtualIp, PORT, WITHIN_MS),
    firstName(client, NAME_SERVER, 'tasks.bench-late', WITHIN_MS),
    firstAnswer(outside, entry.address, PORT, WITHIN_MS),
  ])
  await cluster.api(leader, 'DELETE', `/services/${serviceId}`)
  return answers.map((atMs) => atMs - parseTime(task.Status.Timestamp))
}

/** The rounds with many tasks differ so much that all of them run, even if the time is over. */
function roundsOf(bench: Bench, replicas: number): Iterable<number> {
  if (replicas === MANY) return Array(bench.runs).keys()
  return rounds(bench, replicas === 1 ? 2 * bench.runs : bench.runs)
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const figures: Figure[] = []
  const { ours } = bench
  for (const cluster of sides(bench, 0)) await makeNetwork(cluster)
  for (const replicas of bench.quick ? [1] : [1, 10, MANY]) {
    const values = new Values()
    for (const round of roundsOf(bench, replicas)) {
      for (const cluster of sides(bench, round)) {
        const tookMs = await deployed(cluster, replicas, onOverlay('deployed', cluster, replicas))
        values.add(cluster.title, tookMs / 1000)
        bench.say(`${cluster.title}, ${replicas} replicas on an overlay: ${(tookMs / 1000).toFixed(2)} s`)
      }
      if (round === 0 || bench.hasTime()) values.add(ALONE, (await deployed(ours, replicas)) / 1000)
    }
    const about = { name: `create → all Running on an overlay, ${replicas}`, unit: 's', better: 'lower' } as const
    figures.push(
      values.figure(bench, { ...about, ...(replicas === MANY && { target: MANY_TARGET }) }),
      values.figure(bench, { ...about, name: `${about.name}: ${ALONE}` }, ALONE),
    )
    const [on, alone] = [values.sample(ours.title), values.sample(ALONE)]
    if (replicas === 1 && on && alone)
      figures.push({
        name: "what an overlay adds to a task's start",
        unit: 'ms',
        better: 'lower',
        ours: sampleOf([1000 * (on.median - alone.median)]),
        target: ADDED_TARGET_MS,
      })
  }
  const [clientHost] = ours.lab.workers
  if (!clientHost) throw new Error('the lab has no workers')
  const took = PATHS.map((): number[] => [])
  for (const _ of rounds(bench)) {
    const leader = await ours.leader()
    const spec = onOverlay('bench-early', ours, 1)
    const placed = { ...spec.TaskTemplate, Placement: { Constraints: [`node.hostname==${clientHost.name}`] } }
    const client = await runningTask(
      ours,
      await createService(ours, leader, { ...spec, TaskTemplate: placed } as never),
    )
    const place = await inContainer(clientHost, client.Status.ContainerStatus?.ContainerID ?? '')
    const times = await reached(ours, place)
    for (const [at, ms] of times.entries()) took[at]?.push(ms)
    bench.say(`reached after ${times.map((ms, at) => `${ms} ms (${PATHS[at]})`).join(', ')}`)
    await removeServices(ours)
  }
  for (const cluster of sides(bench, 0)) await removeNetwork(cluster)
  const about = { unit: 'ms', better: 'lower' } as const
  return [
    ...figures,
    {
      ...about,
      name: 'what a second bridge adds, engine alone',
      ours: sampleOf(await secondLinkMs(ours.lab, 3 * bench.runs)),
    },
    ...PATHS.map((path, at) => ({ ...about, name: `Running → first answer, ${path}`, ours: sampleOf(took[at] ?? []) })),
  ]
}

export const start: Measure = { name: 'start', minutes: 8, run }
