/**
 * The HTTP proxy with 1,000 routes: its requests a second, CPU and memory beside other proxies in front of the same container
 * (route-peers.ts), and the time until a new route answers. One node runs all of them, since all hosts share the cores.
 */
import { join } from 'node:path'
import { type HttpsLoad, httpsLoad } from '../../lab/https-load.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import type { ContainerSpec, Labels, SwarmSpec } from '../../src/api/spec.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { newHostCertificate, newWebRoot } from '../../src/manager/http/web-certificates.ts'
import { load } from '../managers/load.ts'
import { BenchCluster, until } from '../support/bench-cluster.ts'
import { type Bench, type Figure, type Measure, rounds, Values } from '../support/measure.ts'
import { inNewLab } from '../support/new-lab.ts'
import { loadProxyImage, runningTasks } from '../support/services.ts'
import { PEER_PORT, PEER_TITLES, routePeers, SPLIT_SITE } from './route-peers.ts'

const HOSTS: readonly string[] = Array.from({ length: 1_000 }, (_, at) => `site${at}.test`)
/** The host that gets the load. It is in the middle, because Traefik tries its routes one after another. */
const HOST = HOSTS[HOSTS.length / 2]!
/** Our table finds these two last, because it tries longer paths first. */
const SPLIT_PATHS: readonly string[] = ['/api/items', '/']
const CLIENTS = 32
const LOAD_MS = { keepAlive: 3_000, handshakes: 1_000 } as const
const PUBLISHED = 'a published port'
const ECHO: ContainerSpec = { Image: 'echo:1' }
const ECHO_PORT = 8080
const SERVICES_IN_TURN = 10
/** About 70 requests a second. */
const QUIET = {
  id: 'quiet',
  title: '10 quiet routes',
  hosts: 10,
  clients: 1,
  pauseMs: 13,
  maxMs: 8_000,
  peerPort: 8443,
}
const SPREAD = {
  id: 'spread',
  title: '1,000 routes, load on all',
  hosts: 1_000,
  clients: CLIENTS,
  pauseMs: 0,
  maxMs: LOAD_MS.keepAlive,
  peerPort: 8444,
}

interface Proxy {
  readonly title: string
  /** the name of its service */
  readonly name: string
  readonly port: number
}

interface Proxies {
  readonly all: readonly Proxy[]
  /** the roots of their certificates */
  readonly ca: string
}

export const routes: Measure = {
  name: 'routes',
  minutes: 3,
  hasOwnLab: true,
  run: onOneNode(async (bench, node) => {
    const proxies = await startProxies(bench, node)
    return [...(await newRoutes(bench, node)), ...(await requests(bench, node, proxies))]
  }),
}

/** Requests that take all hosts in turn. Load on one host hides the proxy's DNS questions, because it caches each answer for 100 ms. */
export const sites: Measure = {
  name: 'sites',
  minutes: 3,
  hasOwnLab: true,
  run: onOneNode(async (bench, node) => [await inTurn(bench, node, QUIET), await inTurn(bench, node, SPREAD)]),
}

function onOneNode(measure: (bench: Bench, node: LabHost) => Promise<readonly Figure[]>): Measure['run'] {
  return (outer) =>
    inNewLab(
      outer.labName,
      outer.swarmd,
      async (lab) => {
        const [ours, node] = [await BenchCluster.form(lab, 'swarmd'), lab.managers[0]!]
        await setLabels(ours, { 'io.swarmctl.http.image': await loadProxyImage(ours) })
        await ours.api(node, 'POST', '/networks/create', { Name: 'routes', Driver: 'overlay' })
        return measure({ ...outer, ours }, node)
      },
      1,
    )
}

/** The other proxies, which lead all of `names` to one service, and the root of their certificates. */
function peersFor(node: LabHost, names: readonly string[], host: string, service: string) {
  const context = { nowMs: Date.now(), random: new SeededRandom(1) }
  const root = newWebRoot('bench', context)
  const hosts = new Map(names.map((name) => [name, newHostCertificate(root, name, context)]))
  const folder = join(node.paths.dir, `peers-${service}`)
  return { root, others: routePeers({ folder, hosts, host, task: `tasks.${service}:${ECHO_PORT}` }) }
}

async function inTurn(bench: Bench, node: LabHost, shape: typeof QUIET): Promise<Figure> {
  const { ours } = bench
  const { id, peerPort, pauseMs, maxMs } = shape
  const hosts = Array.from({ length: shape.hosts }, (_, at) => `${id}${at}.test`)
  const host = hosts[0]!
  const create = (body: object) => ours.api(node, 'POST', '/services/create', body)
  for (let number = 0; number < SERVICES_IN_TURN; number++)
    await create(spec(`${id}${number}`, ECHO, hosts.filter((_, at) => at % SERVICES_IN_TURN === number).join()))
  const { root, others } = peersFor(node, hosts, host, `${id}0`)
  const all: Proxy[] = [{ title: ours.title, name: 'swarmctl_proxy', port: 443 }]
  const traefik = others.find(({ title }) => title === PEER_TITLES.loggingTraefik)
  if (traefik) {
    await create({ ...spec(`peer-${id}`, traefik.container), ...published(peerPort, PEER_PORT) })
    all.push({ title: traefik.title, name: `peer-${id}`, port: peerPort })
  }
  for (const { port } of all)
    for (const last of hosts.slice(-SERVICES_IN_TURN)) await answers(ours, node, `https://${last}:${port}`)
  const { Certificate } = await ours.api<{ Certificate: string }>(node, 'GET', '/swarmd/routes/ca')
  const addresses = Array<string>(shape.clients).fill(node.address)
  const plan = { addresses, host, hosts, ca: root.certPem + Certificate, keepAlive: true, pauseMs, maxMs }
  const cpu = new Values()
  for (const round of rounds(bench))
    for (const proxy of round % 2 === 0 ? all : all.toReversed())
      cpu.add(proxy.title, (await underLoad(bench, node, proxy, plan)).cpuUs)
  const name = `${shape.title}: proxy CPU for a request, beside Traefik`
  return cpu.figure(bench, { name, unit: 'µs', better: 'lower' }, PEER_TITLES.loggingTraefik)
}

async function underLoad({ ours, say }: Bench, node: LabHost, { title, name, port }: Proxy, plan: HttpsLoad) {
  const before = await usage(node, name)
  const { answered, failures } = await httpsLoad(ours.lab, { ...plan, port })
  if (Object.keys(failures).length > 0) say(`${title}: failed requests: ${JSON.stringify(failures)}`)
  const { cpuMs, memoryMiB } = await usage(node, name)
  return { perSecond: (answered * 1e3) / plan.maxMs, cpuUs: ((cpuMs - before.cpuMs) * 1e3) / answered, memoryMiB }
}

async function startProxies({ ours, say }: Bench, node: LabHost): Promise<Proxies> {
  const { root, others } = peersFor(node, [...HOSTS, SPLIT_SITE.host], HOST, 'shop')
  const peers = others.map((peer, at) => ({ ...peer, port: 8443 + at }))
  if (!peers.some(({ title }) => title === PEER_TITLES.traefik)) say('there is no Traefik to compare with')
  const idle = { Mode: { Replicated: { Replicas: 0 } }, TaskTemplate: { ContainerSpec: ECHO } }
  const specs = [
    ...HOSTS.filter((host) => host !== HOST).map((host, at) => ({ ...spec(`idle${at}`, ECHO, host), ...idle })),
    spec('shop', ECHO, HOST),
    spec('pages', ECHO, SPLIT_SITE.host, SPLIT_SITE.headers),
    spec('api', ECHO, SPLIT_SITE.paths.map((path) => SPLIT_SITE.host + path).join(), {
      ...SPLIT_SITE.headers,
      'io.swarmctl.http.strip-prefix': 'on',
    }),
    ...peers.map(({ name, container, port }) => ({ ...spec(name, container), ...published(port, PEER_PORT) })),
  ]
  const creations = specs.map((body) => ({ method: 'POST', path: '/services/create', body }))
  await load({ socketPath: ours.socket(node), clients: CLIENTS, requests: creations })
  const all = [{ title: ours.title, name: 'swarmctl_proxy', port: 443 }, ...peers]
  for (const { port } of all) await answers(ours, node, `https://${HOST}:${port}`)
  for (const path of SPLIT_PATHS) await answers(ours, node, `https://${SPLIT_SITE.host}${path}`)
  const { Certificate } = await ours.api<{ Certificate: string }>(node, 'GET', '/swarmd/routes/ca')
  return { all, ca: root.certPem + Certificate }
}

async function newRoutes(bench: Bench, node: LabHost): Promise<readonly Figure[]> {
  const { ours } = bench
  const [first, late] = [new Values(), new Values()]
  for (const round of rounds(bench)) {
    const port = 9000 + round
    for (const [title, url, body] of [
      [ours.title, `https://new${round}.test`, spec(`new${round}`, ECHO, `new${round}.test:${ECHO_PORT}`)],
      [PUBLISHED, `http://${HOST}:${port}`, { ...spec(`port${round}`, ECHO), ...published(port, ECHO_PORT) }],
    ] as const) {
      const startMs = performance.now()
      const { ID } = await ours.api<{ ID: string }>(node, 'POST', '/services/create', body)
      await until('the task runs', async () => (await runningTasks(ours, node, ID)) > 0)
      const runsMs = performance.now()
      await answers(ours, node, url)
      late.add(title, performance.now() - runsMs)
      first.add(title, performance.now() - startMs)
    }
  }
  return [
    first.figure(bench, { name: '1,000 routes: create to first answer', unit: 'ms', better: 'lower' }, PUBLISHED),
    late.figure(
      bench,
      { name: '1,000 routes: running task to first answer', unit: 'ms', better: 'lower', limit: { median: 1_000 } },
      PUBLISHED,
    ),
  ]
}

async function requests(bench: Bench, node: LabHost, { all, ca }: Proxies): Promise<readonly Figure[]> {
  const { ours } = bench
  const { caddy, loggingCaddy, traefik, loggingTraefik } = PEER_TITLES
  const turn = (proxy: Proxy, keepAlive: boolean, host = HOST, path = '/') => {
    const maxMs = keepAlive ? LOAD_MS.keepAlive : LOAD_MS.handshakes
    const addresses = Array<string>(CLIENTS).fill(node.address)
    return underLoad(bench, node, proxy, { addresses, host, path, ca, keepAlive, pauseMs: 0, maxMs })
  }
  const [rate, cpu, handshake, memory] = [new Values(), new Values(), new Values(), new Values()]
  const splitRate = new Values()
  for (const round of rounds(bench)) {
    for (const proxy of round % 2 === 0 ? all : all.toReversed()) {
      const { title } = proxy
      const { perSecond, cpuUs, memoryMiB } = await turn(proxy, true)
      rate.add(title, perSecond)
      cpu.add(title, cpuUs)
      memory.add(title, memoryMiB)
      if (title === ours.title || title === loggingCaddy) handshake.add(title, (await turn(proxy, false)).cpuUs)
      if (title === ours.title || title === loggingTraefik)
        for (const path of SPLIT_PATHS) splitRate.add(title, (await turn(proxy, true, SPLIT_SITE.host, path)).perSecond)
    }
  }
  const higher = { unit: '/s', better: 'higher' } as const
  const lower = (name: string, unit: string) => ({ name: `1,000 routes: ${name}`, unit, better: 'lower' }) as const
  return [
    rate.figure(bench, { ...higher, name: '1,000 routes: requests' }, loggingCaddy),
    rate.figure(bench, { ...higher, name: '1,000 routes: requests, beside a bare Caddy' }, caddy),
    rate.figure(bench, { ...higher, name: '1,000 routes: requests, beside Traefik', target: 1 }, loggingTraefik),
    rate.figure(bench, { ...higher, name: '1,000 routes: requests, beside a bare Traefik' }, traefik),
    splitRate.figure(
      bench,
      { ...higher, name: '1,000 routes: requests to four paths with options, beside Traefik', target: 1 },
      loggingTraefik,
    ),
    cpu.figure(bench, lower('proxy CPU for a request', 'µs'), loggingCaddy),
    cpu.figure(bench, lower('proxy CPU for a request, beside Traefik', 'µs'), loggingTraefik),
    handshake.figure(bench, lower('proxy CPU for a new connection', 'µs'), loggingCaddy),
    memory.figure(bench, lower('proxy memory', 'MiB'), loggingCaddy),
    memory.figure(bench, lower('proxy memory, beside Traefik', 'MiB'), loggingTraefik),
  ]
}

function spec(Name: string, ContainerSpec: ContainerSpec, route?: string, options?: Labels): object {
  return {
    Name,
    Labels: { 'io.swarmctl.pull-policy': 'never', 'io.swarmctl.http': route, ...options },
    TaskTemplate: { ContainerSpec, Networks: [{ Target: 'routes' }] },
  }
}

function published(PublishedPort: number, TargetPort: number): object {
  return { EndpointSpec: { Ports: [{ TargetPort, PublishedPort }] } }
}

async function answers({ lab }: BenchCluster, node: LabHost, url: string): Promise<void> {
  const curl = ['curl', '-skf', '-m', '10', '--noproxy', '*', '--connect-to', `::${node.address}:`]
  await until(url, async () => (await lab.client([...curl, url])).code === 0)
}

async function setLabels(cluster: BenchCluster, labels: Labels): Promise<void> {
  const leader = await cluster.leader()
  const { Version, Spec } = await cluster.api<{ Version: { Index: number }; Spec: SwarmSpec }>(leader, 'GET', '/swarm')
  await cluster.api(leader, 'POST', `/swarm/update?version=${Version.Index}`, {
    ...Spec,
    Labels: { ...Spec.Labels, ...labels },
  })
}

async function usage(node: LabHost, service: string): Promise<{ readonly cpuMs: number; readonly memoryMiB: number }> {
  const docker = async (...args: string[]) => (await node.docker(args, { to: 'engine' })).stdout.trim()
  const text = await docker(
    'exec',
    await docker('ps', '-qf', `name=${service}`),
    'cat',
    '/proc/1/stat',
    '/proc/1/status',
  )
  const [user, system] = text.split(' ').slice(13)
  return { cpuMs: 10 * (Number(user) + Number(system)), memoryMiB: Number(/VmRSS:\s+(\d+)/.exec(text)?.[1]) / 1024 }
}
