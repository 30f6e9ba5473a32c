/**
 * One manager and two workers with a small mix of services: a database with a volume that is pinned to the last worker, an agent on every
 * node, and a web server with two replicas on each. Faults spare the first worker, through which a client asks the web server.
 */
import { callApi } from '../../lab/engine-api.ts'
import { Lab } from '../../lab/lab.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { mustDocker } from '../../test/e2e/support/registry.ts'
import { inContainer } from '../networks/traffic.ts'
import { BenchCluster, pause, until } from '../support/bench-cluster.ts'
import type { Product } from '../support/measure.ts'
import { type Client, requestsDuring } from '../support/request-stream.ts'
import { allRun } from '../support/services.ts'
import { lacksBalancer, SITE, SITE_PORT, visitor } from '../support/site.ts'

export const SERVICE_LABEL = 'com.docker.swarm.service.name'

export interface TaskContainer {
  readonly id: string
  readonly host: LabHost
  readonly service: string
}

const HOSTS = { managers: 1, workers: 2 } as const
const REPLICAS_PER_HOST = 2
const WANTED = { db: 1, agent: 3, [SITE]: 3 * REPLICAS_PER_HOST } as const
const CLIENT = 'client'
const POLL_MS = 500

export class SmallSite {
  readonly cluster: BenchCluster
  readonly manager: LabHost
  /** the worker with the database */
  readonly worker: LabHost
  readonly #bystander: LabHost
  /** an id, for which no engine asks a registry */
  readonly #image: string

  private constructor(cluster: BenchCluster, image: string) {
    this.cluster = cluster
    this.manager = cluster.lab.host('n1')
    this.#bystander = cluster.lab.host('n2')
    this.worker = cluster.lab.host('n3')
    this.#image = image
  }

  /** The caller removes the lab of this name. */
  static async start(name: string, { title, swarmd }: Product): Promise<SmallSite> {
    const lab = await Lab.up({ name, ...HOSTS, swarmd })
    const cluster = await BenchCluster.form(lab, swarmd ? 'swarmd' : 'engine', title)
    const { Id } = await cluster.api<{ Id: string }>(lab.host('n1'), 'GET', '/images/busybox/json')
    const site = new SmallSite(cluster, Id)
    await site.#deploy()
    return site
  }

  /** The containers of tasks that run on the engines of these hosts. */
  async containers(hosts: readonly LabHost[] = this.cluster.lab.hosts): Promise<readonly TaskContainer[]> {
    const lists = hosts.map(async (host) => {
      const { body } = await callApi(host.paths.engineSocket, { path: '/containers/json' })
      return (JSON.parse(body) as readonly { Id: string; Labels: Record<string, string> }[]).flatMap(
        ({ Id, Labels }) => {
          const service = Labels[SERVICE_LABEL]
          return service === undefined ? [] : [{ id: Id, host, service }]
        },
      )
    })
    return (await Promise.all(lists)).flat()
  }

  /** Whether each service has as many containers as it asks for. */
  async isComplete(): Promise<boolean> {
    const all = await this.containers()
    return Object.entries(WANTED).every(
      ([name, count]) => all.filter(({ service }) => service === name).length === count,
    )
  }

  /** Waits until all runs. If a fault has moved replicas, the web server is created anew, so that each fault meets the same. */
  async restore(): Promise<void> {
    const { cluster, manager } = this
    await cluster.whole()
    await until(`${cluster.title} runs all containers`, () => this.isComplete(), POLL_MS)
    await until(`${cluster.title} has spread the replicas`, async () => {
      const web = (await this.containers()).filter(({ service }) => service === SITE)
      if (cluster.lab.hosts.every((one) => web.filter(({ host }) => host === one).length === REPLICAS_PER_HOST))
        return true
      await cluster.api(manager, 'DELETE', `/services/${SITE}`)
      await until(
        'the replicas are gone',
        async () => (await this.containers()).every(({ service }) => service !== SITE),
        POLL_MS,
      )
      await this.#createWeb()
      return false
    })
    for (const [name, count] of Object.entries(WANTED)) await allRun(cluster, manager, name, count)
  }

  /** A client whose requests are all answered. Without IPVS, Docker's asks by name from a container, as in lost-requests.ts. */
  async client(): Promise<Client> {
    const client = lacksBalancer(this.cluster)
      ? await this.#clientByName()
      : visitor(this.cluster.lab, [this.#bystander])
    await until(
      `${this.cluster.title} answers`,
      async () => (await requestsDuring(client, () => pause(1000))).lostAtMs.length === 0,
    )
    return client
  }

  /** The container is new each time, because Docker takes its network away if the node has been down. */
  async #clientByName(): Promise<Client> {
    const host = this.#bystander
    await host.docker(['rm', '-f', CLIENT])
    // The engine would pass a name without tasks on to the machine's name server.
    await mustDocker(host, ['run', '-d', '--name', CLIENT, '--network', SITE, '--dns', '127.0.0.1', this.#image])
    return { place: await inContainer(host, CLIENT), urls: [`http://${SITE}/hostname`] }
  }

  async #deploy(): Promise<void> {
    await this.cluster.api(this.manager, 'POST', '/networks/create', {
      Name: SITE,
      Driver: 'overlay',
      Attachable: true,
    })
    const Placement = { Constraints: [`node.hostname==${this.worker.name}`] }
    await this.#create('db', { Mounts: [{ Type: 'volume', Source: 'data', Target: '/data' }] }, { Placement }, {})
    await this.#create('agent', {}, {}, { Mode: { Global: {} } })
    await this.#createWeb()
  }

  async #createWeb(): Promise<void> {
    const Replicas = WANTED[SITE]
    const published = { EndpointSpec: { Ports: [{ PublishedPort: SITE_PORT, TargetPort: 80 }] } }
    const more = { Mode: { Replicated: { Replicas } }, ...(!lacksBalancer(this.cluster) && published) }
    await this.#create(SITE, { Command: ['httpd', '-f', '-h', '/etc'] }, {}, more)
    await allRun(this.cluster, this.manager, SITE, Replicas)
  }

  async #create(Name: string, container: object, task: object, service: object): Promise<void> {
    await this.cluster.api(this.manager, 'POST', '/services/create', {
      Name,
      TaskTemplate: {
        ContainerSpec: { Image: this.#image, Init: true, ...container },
        Networks: [{ Target: SITE }],
        ...task,
      },
      ...(lacksBalancer(this.cluster) && { EndpointSpec: { Mode: 'dnsrr' } }),
      ...service,
    })
  }
}
