/** A cluster of one node with our proxy, nginx as its tasks, and Traefik beside it. One node is enough, since all hosts share the cores. */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fromConda } from '../../lab/image-sources.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { projectRoot } from '../../lab/layout.ts'
import type { ContainerSpec, Labels, SwarmSpec } from '../../src/api/spec.ts'
import { load } from '../managers/load.ts'
import { BenchCluster, until } from '../support/bench-cluster.ts'
import { containerUsage } from '../support/container-usage.ts'
import type { Bench } from '../support/measure.ts'
import { inNewLab } from '../support/new-lab.ts'
import { loadProxyImage } from '../support/services.ts'
import { cpuMs, pidsOf } from '../support/usage.ts'
import { browserLoad, type Load, type Target } from './browser-load.ts'
import { type PeerRoute, TRAEFIK_PORT, traefikPeer } from './traefik-peer.ts'

export interface ProxyNode {
  readonly cluster: BenchCluster
  readonly host: LabHost
}

/** A service that takes load. */
export interface Server {
  readonly title: string
  readonly node: ProxyNode
  readonly service: string
  readonly scheme: Target['scheme']
  readonly port: number
}

export interface LoadCost {
  readonly perSecond: number
  /** of the server's container, for each answer */
  readonly cpuUs: number
  /** of swarmd and swarmd-net, which count the requests and name the tasks */
  readonly daemonsCpuUs: number
  readonly memoryMiB: number
}

export const TRAEFIK = 'Traefik'
const NETWORK = 'routes'
const CREATORS = 32
/** For swarmd to read the rest of the access log, so that this work falls into no other server's turn. */
const AFTERMATH_MS = 1_500

const NGINX: ContainerSpec = {
  Image: 'nginx:alpine',
  Mounts: [
    {
      Type: 'bind',
      Source: join(projectRoot, 'bench/proxy/nginx.conf'),
      Target: '/etc/nginx/nginx.conf',
      ReadOnly: true,
    },
  ],
}
/** Without the network, which has too few addresses for 1,000 services. */
const IDLE = { Mode: { Replicated: { Replicas: 0 } }, TaskTemplate: { ContainerSpec: NGINX } }

/** @param image the proxy's; default: HAProxy */
export function onProxyNode<T>(
  { labName, swarmd }: Pick<Bench, 'labName' | 'swarmd'>,
  work: (node: ProxyNode) => Promise<T>,
  image?: string,
): Promise<T> {
  return inNewLab(
    labName,
    swarmd,
    async (lab) => {
      const node = { cluster: await BenchCluster.form(lab, 'swarmd'), host: lab.managers[0]! }
      await lab.loadImages('compose')
      const haproxy = await loadProxyImage(node.cluster)
      await setLabels(node, { 'io.swarmctl.http.image': image ?? haproxy })
      await node.cluster.api(node.host, 'POST', '/networks/create', { Name: NETWORK, Driver: 'overlay' })
      return work(node)
    },
    1,
  )
}

export function proxyOf(node: ProxyNode, title = node.cluster.title): Server {
  return { title, node, service: 'swarmctl_proxy', scheme: 'https', port: 443 }
}

export function serviceSpec(Name: string, labels: Labels = {}, ContainerSpec = NGINX): object {
  return {
    Name,
    Labels: { 'io.swarmctl.pull-policy': 'never', ...labels },
    TaskTemplate: { ContainerSpec, Networks: [{ Target: NETWORK }] },
  }
}

export function published(PublishedPort: number, TargetPort = 80): object {
  return { EndpointSpec: { Ports: [{ TargetPort, PublishedPort }] } }
}

export async function createServices({ cluster, host }: ProxyNode, specs: readonly object[]): Promise<void> {
  const requests = specs.map((body) => ({ method: 'POST', path: '/services/create', body }))
  await load({ socketPath: cluster.socket(host), clients: CREATORS, requests })
}

/** Creates the services of `routes`, with the labels that say the same. Those that are not `running` have no replica. */
export function createRoutes(
  node: ProxyNode,
  routes: readonly PeerRoute[],
  running: (service: string) => boolean = () => true,
): Promise<void> {
  const specs = [...new Set(routes.map(({ service }) => service))].map((name) => {
    const own = routes.filter(({ service }) => service === name)
    const labels = {
      'io.swarmctl.http': own.map(({ host, path = '' }) => host + path).join(),
      ...(own[0]?.hasOptions && {
        'io.swarmctl.http.hsts': 'on',
        'io.swarmctl.http.response-header.X-Frame-Options': 'DENY',
        ...(own[0].path && { 'io.swarmctl.http.strip-prefix': 'on' }),
      }),
    }
    return { ...serviceSpec(name, labels), ...(!running(name) && IDLE) }
  })
  return createServices(node, specs)
}

/** @returns nothing on a machine without Traefik */
export async function startTraefik(node: ProxyNode, port: number, routes: readonly PeerRoute[]): Promise<Server[]> {
  const program = fromConda('traefik')
  if (!program) return []
  const service = `traefik${port}`
  const container = traefikPeer(program, join(node.host.paths.dir, service), routes)
  await createServices(node, [{ ...serviceSpec(service, {}, container), ...published(port, TRAEFIK_PORT) }])
  return [{ title: TRAEFIK, node, service, scheme: 'https', port }]
}

/** Waits until the URL gets a good answer. It may have a range of curl, such as `[0-9]`. */
export async function answers({ cluster, host }: ProxyNode, url: string, ...options: readonly string[]): Promise<void> {
  const curl = ['curl', '-skf', '--fail-early', '-m', '10', '--noproxy', '*', '--connect-to', `::${host.address}:`]
  await until(url, async () => (await cluster.lab.client([...curl, ...options, url])).code === 0)
}

export async function underLoad({ say }: Bench, server: Server, plan: Load): Promise<LoadCost> {
  const { cluster, host } = server.node
  const listed = await host.docker(['ps', '-q', '--no-trunc', '-f', `name=${server.service}`], { to: 'engine' })
  const daemons = pidsOf(host.process('init')!.pid, /swarmd(-net)?\.mjs/)
  const usage = () => ({
    ...containerUsage(cluster.lab.name, host.name, listed.stdout.trim()),
    daemonsUs: cpuMs(daemons) * 1e3,
  })
  const before = usage()
  const { answered, failed, perSecond } = await browserLoad(
    { ...server, lab: cluster.lab, address: host.address },
    plan,
  )
  const { cpuUs, memoryMiB } = usage()
  if (failed > 0) say(`${server.title}, ${plan.kind}: ${failed} requests have failed, and ${answered} were answered`)
  if (answered <= failed) throw new Error(`${server.title} fails most requests to ${plan.host}${plan.path}`)
  await sleep(AFTERMATH_MS)
  const daemonsCpuUs = (usage().daemonsUs - before.daemonsUs) / answered
  return { perSecond, cpuUs: (cpuUs - before.cpuUs) / answered, daemonsCpuUs, memoryMiB }
}

async function setLabels({ cluster, host }: ProxyNode, labels: Labels): Promise<void> {
  const { Version, Spec } = await cluster.api<{ Version: { Index: number }; Spec: SwarmSpec }>(host, 'GET', '/swarm')
  await cluster.api(host, 'POST', `/swarm/update?version=${Version.Index}`, {
    ...Spec,
    Labels: { ...Spec.Labels, ...labels },
  })
}
