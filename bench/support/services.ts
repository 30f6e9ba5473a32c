/** Creates and removes services for the measures. */
import { callApi } from '../../lab/engine-api.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { load } from '../managers/load.ts'
import { type BenchCluster, SETTLE_MS, until } from './bench-cluster.ts'
import { watchStarts } from './engine-starts.ts'

const DELETE_CLIENTS = 16
/** The pause between polls when the containers run already, and only the cluster's word is missing. */
const LAST_POLLS_MS = 2

export interface ServiceOptions {
  readonly replicas: number
  readonly more?: Readonly<Record<string, unknown>>
}

export function serviceSpec(name: string, { replicas, more }: ServiceOptions) {
  return {
    Name: name,
    TaskTemplate: { ContainerSpec: { Image: 'busybox:latest', StopGracePeriod: 1_000_000_000 }, ForceUpdate: 0 },
    Mode: { Replicated: { Replicas: replicas } },
    ...more,
  }
}

export type ServiceSpec = ReturnType<typeof serviceSpec>

export async function createService(cluster: BenchCluster, host: LabHost, spec: ServiceSpec): Promise<string> {
  return (await cluster.api<{ ID: string }>(host, 'POST', '/services/create', spec)).ID
}

/** Loads the proxy's image into all engines. @returns its id, for which no engine asks a registry, as it would for the tag */
export async function loadProxyImage(cluster: BenchCluster): Promise<string> {
  await cluster.lab.loadImages('https')
  return (await cluster.api<{ Id: string }>(await cluster.leader(), 'GET', '/images/haproxy:lab/json')).Id
}

export interface TaskObject {
  readonly ID: string
  readonly NodeID?: string
  readonly Status: { readonly State: string }
  readonly DesiredState: string
}

export function tasksOf(cluster: BenchCluster, host: LabHost, serviceId: string): Promise<readonly TaskObject[]> {
  const filters = encodeURIComponent(JSON.stringify({ service: [serviceId] }))
  return cluster.api(host, 'GET', `/tasks?filters=${filters}`)
}

/** The service's tasks that run and are supposed to run, as `host` reports them. */
export async function tasksThatRun(
  cluster: BenchCluster,
  host: LabHost,
  serviceId: string,
): Promise<readonly TaskObject[]> {
  const tasks = await tasksOf(cluster, host, serviceId)
  return tasks.filter((task) => task.Status.State === 'running' && task.DesiredState === 'running')
}

export async function runningTasks(cluster: BenchCluster, host: LabHost, serviceId: string): Promise<number> {
  return (await tasksThatRun(cluster, host, serviceId)).length
}

export async function allRun(cluster: BenchCluster, host: LabHost, serviceId: string, replicas: number): Promise<void> {
  await until('all replicas run', async () => (await runningTasks(cluster, host, serviceId)) === replicas)
}

/** Creates a service. @returns its id, and the milliseconds from the request until the cluster says that all replicas run */
export async function createAndRun(
  cluster: BenchCluster,
  host: LabHost,
  spec: ServiceSpec,
): Promise<{ readonly id: string; readonly runMs: number }> {
  const replicas = spec.Mode.Replicated.Replicas
  const watching = new AbortController()
  const late = setTimeout(() => watching.abort(), SETTLE_MS)
  try {
    const starts = await watchStarts(cluster.lab, replicas, watching.signal)
    const startedMs = performance.now()
    const id = await createService(cluster, host, spec)
    await starts.ended
    await until('all replicas run', async () => (await runningTasks(cluster, host, id)) === replicas, LAST_POLLS_MS)
    return { id, runMs: performance.now() - startedMs }
  } finally {
    clearTimeout(late)
    watching.abort()
  }
}

interface ServiceObject {
  readonly Version: { readonly Index: number }
  readonly UpdateStatus?: { readonly State: string }
}

/** Milliseconds from the request until the service's update has ended. @throws if it did not end in `state` */
export async function updated(
  cluster: BenchCluster,
  host: LabHost,
  serviceId: string,
  spec: unknown,
  state: 'completed' | 'rollback_completed',
): Promise<number> {
  const path = `/services/${serviceId}`
  const { Version } = await cluster.api<ServiceObject>(host, 'GET', path)
  const startedMs = performance.now()
  await cluster.api(host, 'POST', `${path}/update?version=${Version.Index}`, spec)
  await updateEnd(cluster, host, serviceId, state)
  return performance.now() - startedMs
}

/** Waits until the service's update has ended. @throws if it did not end in `state` */
export async function updateEnd(
  cluster: BenchCluster,
  host: LabHost,
  service: string,
  state: 'completed' | 'rollback_completed',
): Promise<void> {
  const ended = await until(`the update is ${state}`, async () => {
    const { UpdateStatus } = await cluster.api<ServiceObject>(host, 'GET', `/services/${service}`)
    return ENDED.has(UpdateStatus?.State ?? '') && UpdateStatus?.State
  })
  if (ended !== state) throw new Error(`${cluster.title}: the update ended as ${ended}, not as ${state}`)
}

const ENDED: ReadonlySet<string> = new Set(['completed', 'rollback_completed', 'paused', 'rollback_paused'])

/** Counts the containers on the engines of all hosts: those that run, or all, including stopped ones. */
export async function containers(cluster: BenchCluster, which: 'running' | 'all'): Promise<number> {
  const lists = await Promise.all(
    cluster.lab.hosts.map(async (host) => {
      const path = `/containers/json${which === 'all' ? '?all=1' : ''}`
      const { status, body } = await callApi(host.paths.engineSocket, { path })
      if (status !== 200) throw new Error(`${host.name}: ${status} ${body}`)
      return (JSON.parse(body) as unknown[]).length
    }),
  )
  return lists.reduce((sum, count) => sum + count, 0)
}

/** Removes all services and waits until their containers are gone from the engines. @returns milliseconds */
export async function removeServices(cluster: BenchCluster): Promise<number> {
  const leader = await cluster.leader()
  const services = await cluster.api<{ ID: string }[]>(leader, 'GET', '/services')
  if (services.length === 0) return 0
  const startedMs = performance.now()
  const requests = services.map(({ ID }) => ({ method: 'DELETE', path: `/services/${ID}` }))
  const [first] = requests
  // a single request does not need the load generator
  if (first && requests.length === 1) await cluster.api(leader, first.method, first.path)
  else await load({ socketPath: cluster.socket(leader), clients: DELETE_CLIENTS, requests })
  await until('no container is left', async () => (await containers(cluster, 'all')) === 0)
  return performance.now() - startedMs
}
