/**
 * Measures how long other tasks wait while an old task of a queue worker finishes a job of 40 s. All tasks are on one host, and have
 * default settings apart from the worker's grace period and update order. Each time ends when the cluster says that the new task runs.
 */
import { callApi } from '../../lab/engine-api.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { type BenchCluster, pause, until } from '../support/bench-cluster.ts'
import { type Bench, type Figure, type Measure, rounds, sides, Values } from '../support/measure.ts'
import { allRun, containers, createService, type ServiceSpec, tasksThatRun } from '../support/services.ts'

const JOB_SECONDS = 40
const FINISHING = 'finishing'
const GRACE_NS = 600e9
/** A crash within the default monitor period would pause the update. */
const AFTER_MONITOR_MS = 6_000
const TARGET = 1
const ROWS = {
  web: 'an old task finishes its job: a web server on the same volume is replaced',
  crash: 'an old task finishes its job: its crashed start-first successor is restarted',
  rollback: 'an old task finishes its job: a rollback replaces that successor',
} as const

interface Program {
  readonly name: string
  readonly version: number
  /** how long it works on after the stop signal */
  readonly stopSeconds: number
  readonly volume?: string
  readonly order?: 'start-first' | 'stop-first'
}

class Trial {
  readonly #cluster: BenchCluster
  readonly #host: LabHost

  constructor(cluster: BenchCluster, host: LabHost) {
    this.#cluster = cluster
    this.#host = host
  }

  async sharedVolume(): Promise<number> {
    const worker = { name: 'worker', version: 1, stopSeconds: JOB_SECONDS, volume: 'uploads' }
    const web = { ...worker, name: 'web', stopSeconds: 0 }
    await this.#create(worker)
    const webId = await this.#create(web)
    await this.#update({ ...worker, version: 2 })
    // The cluster gives a task up some time before its container gets the signal.
    await until('the old worker finishes its job', () => this.#isFinishing(worker))
    const seconds = await this.#replacedAfter(webId, () => this.#update({ ...web, version: 2 }))
    await this.#removeAll()
    return seconds
  }

  async startFirst(): Promise<{ readonly crash: number; readonly rollback: number }> {
    const busy = { name: 'queue', version: 1, stopSeconds: JOB_SECONDS, order: 'start-first' } as const
    const idle = { ...busy, version: 2, stopSeconds: 0 }
    const id = await this.#create(busy)
    await this.#replacedAfter(id, () => this.#update(idle))
    await until('the old worker finishes its job', () => this.#isFinishing(busy))
    await pause(AFTER_MONITOR_MS)
    const crash = await this.#replacedAfter(id, () => this.#kill('version=2'))
    const rollback = await this.#replacedAfter(id, () => this.#update(idle, '&rollback=previous'))
    await this.#removeAll()
    return { crash, rollback }
  }

  #specOf({ name, version, stopSeconds, volume, order = 'stop-first' }: Program): ServiceSpec {
    const ContainerSpec = {
      Image: 'busybox:latest',
      Command: ['sh', '-c', `trap 'echo ${FINISHING}; sleep ${stopSeconds}; exit 0' TERM; sleep 3600 & wait`],
      Labels: { version: `${version}` },
      StopGracePeriod: GRACE_NS,
      Mounts: volume ? [{ Type: 'volume', Source: volume, Target: '/data' }] : [],
    }
    const Placement = { Constraints: [`node.hostname==${this.#host.name}`] }
    const TaskTemplate = { ContainerSpec, Placement, ForceUpdate: 0 }
    const more = { UpdateConfig: { Parallelism: 1, Order: order } }
    return { Name: name, TaskTemplate, Mode: { Replicated: { Replicas: 1 } }, ...more }
  }

  async #create(program: Program): Promise<string> {
    const id = await createService(this.#cluster, this.#host, this.#specOf(program))
    await allRun(this.#cluster, this.#host, id, 1)
    return id
  }

  /** The cluster writes to a service during its update, so a request may name an outdated version, and is then repeated. */
  async #update(program: Program, query = ''): Promise<void> {
    await until(`${program.name} is updated`, async () => {
      const { ID, Version } = await this.#cluster.api<{ ID: string; Version: { Index: number } }>(
        this.#host,
        'GET',
        `/services/${program.name}`,
      )
      const path = `/services/${ID}/update?version=${Version.Index}${query}`
      await this.#cluster.api(this.#host, 'POST', path, this.#specOf(program))
      return true
    })
  }

  async #running(serviceId: string): Promise<readonly string[]> {
    return (await tasksThatRun(this.#cluster, this.#host, serviceId)).map(({ ID }) => ID)
  }

  /** @returns the seconds from the beginning of `act` until another task of the service runs */
  async #replacedAfter(serviceId: string, act: () => Promise<void>): Promise<number> {
    const before = await this.#running(serviceId)
    const startedMs = performance.now()
    await act()
    await until('another task runs', async () => (await this.#running(serviceId)).some((id) => !before.includes(id)))
    return (performance.now() - startedMs) / 1000
  }

  /** Whether the program's container has got its stop signal, and still runs. */
  async #isFinishing({ name, version }: Program): Promise<boolean> {
    const [id] = await this.#runningContainers(`com.docker.swarm.service.name=${name}`, `version=${version}`)
    if (id === undefined) return false
    const { body } = await callApi(this.#host.paths.engineSocket, { path: `/containers/${id}/logs?stdout=1` })
    return body.includes(FINISHING)
  }

  async #runningContainers(...label: readonly string[]): Promise<readonly string[]> {
    const filters = encodeURIComponent(JSON.stringify({ label }))
    const { body } = await callApi(this.#host.paths.engineSocket, { path: `/containers/json?filters=${filters}` })
    return (JSON.parse(body) as readonly { readonly Id: string }[]).map(({ Id }) => Id)
  }

  async #kill(label: string): Promise<void> {
    for (const id of await this.#runningContainers(label))
      await callApi(this.#host.paths.engineSocket, { method: 'POST', path: `/containers/${id}/kill` })
  }

  /** Kills the containers, so that the next trial need not wait for their jobs. */
  async #removeAll(): Promise<void> {
    for (const { ID } of await this.#cluster.api<readonly { readonly ID: string }[]>(this.#host, 'GET', '/services'))
      await this.#cluster.api(this.#host, 'DELETE', `/services/${ID}`)
    await until('no container is left', async () => {
      await this.#kill('version')
      return (await containers(this.#cluster, 'all')) === 0
    })
  }
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const rows = Object.keys(ROWS) as (keyof typeof ROWS)[]
  const values = { web: new Values(), crash: new Values(), rollback: new Values() }
  for (const round of rounds(bench)) {
    for (const cluster of sides(bench, round)) {
      const trial = new Trial(cluster, await cluster.leader())
      const seconds = { web: await trial.sharedVolume(), ...(await trial.startFirst()) }
      for (const row of rows) values[row].add(cluster.title, seconds[row])
      bench.say(`${cluster.title}: ${rows.map((row) => `${row} ${seconds[row].toFixed(2)} s`).join(', ')}`)
    }
  }
  return rows.map((row) => values[row].figure(bench, { name: ROWS[row], unit: 's', better: 'lower', target: TARGET }))
}

export const stopping: Measure = { name: 'stopping', minutes: 2, run }
