/**
 * The HTTP proxy with 1,000 routes: its requests a second, processor time and memory beside Traefik in front of the same tasks, and the time
 * until a new route answers. A second lab has the same routes with Caddy as our proxy, as in the last release. All write an access log.
 */
import { fromConda } from '../../lab/image-sources.ts'
import { CADDY_IMAGE } from '../../lab/images.ts'
import { until } from '../support/bench-cluster.ts'
import { type Bench, type Figure, type Measure, rounds, Values } from '../support/measure.ts'
import { theirLabOf } from '../support/new-lab.ts'
import { runningTasks } from '../support/services.ts'
import type { Load } from './browser-load.ts'
import {
  answers,
  createRoutes,
  createServices,
  onProxyNode,
  type ProxyNode,
  proxyOf,
  published,
  type Server,
  serviceSpec,
  startTraefik,
  TRAEFIK,
  underLoad,
} from './proxy-node.ts'
import type { PeerRoute } from './traefik-peer.ts'

const SITES = 1_000
/** The site that gets the load. It is in the middle, because Traefik tries its routes one after another. */
const SITE = `site${SITES / 2}`
const HOST = `${SITE}.test`
/** The host with four paths. */
const SPLIT_HOST = 'paths.test'
/** These two match last, because longer paths are tried first. */
const SPLIT_PATHS: readonly string[] = ['/api/items', '/']

const ROUTES: readonly PeerRoute[] = [
  ...Array.from({ length: SITES }, (_, at) => ({ host: `site${at}.test`, service: `site${at}` })),
  { host: SPLIT_HOST, service: 'pages', hasOptions: true },
  ...['/admin', '/files', '/api'].map((path) => ({ host: SPLIT_HOST, path, service: 'api', hasOptions: true })),
]
const RUNNING: readonly string[] = [SITE, 'pages', 'api']

const HTTP1 = { kind: 'http/1.1', host: HOST, path: '/', clients: 32, seconds: 4 } as const satisfies Load
const NEW_CONNECTIONS: Load = { kind: 'new connections', host: HOST, path: '/', count: 400 }
const PORTS = { traefik: 8443, task: 8080, firstNew: 9000 } as const
const PUBLISHED = 'a published port'
const CADDY = 'ours with Caddy'

export const routes: Measure = {
  name: 'routes',
  minutes: 5,
  hasOwnLab: true,
  run: (outer) =>
    onProxyNode(outer, async (node) => {
      const bench = { ...outer, ours: node.cluster }
      await createRoutes(node, ROUTES, (service) => RUNNING.includes(service))
      const proxies = [proxyOf(node), ...(await startTraefik(node, PORTS.traefik, ROUTES))]
      if (proxies.length === 1) bench.say('there is no Traefik to compare with')
      const underLoads = await withCaddy(bench, (caddy) => requests(bench, node, [...proxies, ...caddy]))
      return [...underLoads, ...(await newRoutes(bench, node))]
    }),
}

/** `work` gets no server on a machine without Caddy. */
function withCaddy<T>(bench: Bench, work: (caddy: readonly Server[]) => Promise<T>): Promise<T> {
  if (!fromConda('caddy')) return work([])
  const serve = async (node: ProxyNode): Promise<T> => {
    await createRoutes(node, ROUTES, (service) => RUNNING.includes(service))
    return work([proxyOf(node, CADDY)])
  }
  return onProxyNode({ ...bench, labName: theirLabOf(bench.labName) }, serve, CADDY_IMAGE)
}

/** Each certificate is used once, so that the memory includes those that a proxy loads on demand. */
async function warmUp(bench: Bench, proxy: Server): Promise<void> {
  const { node, port } = proxy
  for (const path of SPLIT_PATHS) await answers(node, `https://${SPLIT_HOST}:${port}${path}`)
  await answers(node, `https://site[0-${SITES - 1}].test:${port}`, '-H', `Host: ${HOST}`)
  await underLoad(bench, proxy, HTTP1)
}

/** The same nginx without a proxy and without TLS, which shows how much more the load generator and the task could do. */
async function bareTask(node: ProxyNode): Promise<Server> {
  await createServices(node, [{ ...serviceSpec('bare'), ...published(PORTS.task) }])
  await answers(node, `http://${HOST}:${PORTS.task}`)
  return { title: PUBLISHED, node, service: 'bare', scheme: 'http', port: PORTS.task }
}

async function requests(bench: Bench, node: ProxyNode, proxies: readonly Server[]): Promise<readonly Figure[]> {
  for (const proxy of proxies) await warmUp(bench, proxy)
  const bare = await bareTask(node)
  const [rate, splitRate, http2Rate] = [new Values(), new Values(), new Values()]
  const [cpu, http2Cpu, daemonsCpu, handshake] = [new Values(), new Values(), new Values(), new Values()]
  const memory = new Values()
  for (const round of rounds(bench)) {
    rate.add(bare.title, (await underLoad(bench, bare, { ...HTTP1, seconds: 2 })).perSecond)
    for (const proxy of round % 2 === 0 ? proxies : proxies.toReversed()) {
      const { title } = proxy
      const http1 = await underLoad(bench, proxy, HTTP1)
      rate.add(title, http1.perSecond)
      cpu.add(title, http1.cpuUs)
      daemonsCpu.add(title, http1.daemonsCpuUs)
      memory.add(title, http1.memoryMiB)
      handshake.add(title, (await underLoad(bench, proxy, NEW_CONNECTIONS)).cpuUs)
      if (title === CADDY) continue
      const http2 = await underLoad(bench, proxy, { ...HTTP1, kind: 'http/2' })
      http2Rate.add(title, http2.perSecond)
      http2Cpu.add(title, http2.cpuUs)
      const path = SPLIT_PATHS[round % SPLIT_PATHS.length]!
      splitRate.add(title, (await underLoad(bench, proxy, { ...HTTP1, host: SPLIT_HOST, path })).perSecond)
    }
  }
  const figure = (
    values: Values,
    name: string,
    unit: '/s' | 'µs' | 'MiB',
    reference: string,
    target?: number,
  ): Figure => {
    const better = unit === '/s' ? 'higher' : 'lower'
    return values.figure(bench, { name: `1,000 routes: ${name}`, unit, better, ...(target && { target }) }, reference)
  }
  return [
    figure(rate, 'requests, beside Traefik', '/s', TRAEFIK, 2),
    figure(splitRate, 'requests to four paths with options, beside Traefik', '/s', TRAEFIK, 2),
    figure(http2Rate, 'requests over HTTP/2, beside Traefik', '/s', TRAEFIK, 2),
    figure(cpu, 'proxy CPU for a request, beside Traefik', 'µs', TRAEFIK, 0.4),
    figure(http2Cpu, 'proxy CPU for a request over HTTP/2, beside Traefik', 'µs', TRAEFIK, 0.4),
    figure(handshake, 'proxy CPU for a new connection, beside Traefik', 'µs', TRAEFIK, 1),
    figure(memory, 'proxy memory, beside Traefik', 'MiB', TRAEFIK, 0.5),
    figure(rate, 'requests, beside ours with Caddy', '/s', CADDY),
    figure(cpu, 'proxy CPU for a request, beside ours with Caddy', 'µs', CADDY),
    figure(daemonsCpu, 'swarmd CPU for a request, beside ours with Caddy', 'µs', CADDY),
    figure(handshake, 'proxy CPU for a new connection, beside ours with Caddy', 'µs', CADDY),
    figure(memory, 'proxy memory, beside ours with Caddy', 'MiB', CADDY),
    figure(rate, 'requests, beside no proxy', '/s', PUBLISHED),
  ]
}

async function newRoutes(bench: Bench, node: ProxyNode): Promise<readonly Figure[]> {
  const { cluster, host } = node
  const [first, late] = [new Values(), new Values()]
  // A round takes two seconds, so all of them run although the load has used up the measure's time.
  for (let round = 0; round < bench.runs; round++) {
    const port = PORTS.firstNew + round
    const route = `new${round}.test`
    for (const [title, url, body] of [
      [cluster.title, `https://${route}`, serviceSpec(`new${round}`, { 'io.swarmctl.http': route })],
      [PUBLISHED, `http://${HOST}:${port}`, { ...serviceSpec(`port${round}`), ...published(port) }],
    ] as const) {
      const startMs = performance.now()
      const { ID } = await cluster.api<{ ID: string }>(host, 'POST', '/services/create', body)
      await until('the task runs', async () => (await runningTasks(cluster, host, ID)) > 0)
      const runsMs = performance.now()
      await answers(node, url)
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
