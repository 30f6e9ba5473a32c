/** The proxy's processor time for requests that take all hosts in turn, beside Traefik. Load on one host hides what a proxy caches. */
import { type Bench, type Figure, type Measure, rounds, Values } from '../support/measure.ts'
import {
  answers,
  createRoutes,
  onProxyNode,
  type ProxyNode,
  proxyOf,
  startTraefik,
  TRAEFIK,
  underLoad,
} from './proxy-node.ts'

const SERVICES = 10
/** About 70 requests a second. */
const QUIET = { id: 'quiet', title: '10 quiet routes', count: 10, clients: 1, pauseMs: 13, seconds: 8, peerPort: 8443 }
const SPREAD = {
  id: 'spread',
  title: '1,000 routes, load on all',
  count: 1_000,
  clients: 32,
  pauseMs: 0,
  seconds: 4,
  peerPort: 8444,
}

export const sites: Measure = {
  name: 'sites',
  minutes: 3,
  hasOwnLab: true,
  run: (outer) =>
    onProxyNode(outer, async (node) => {
      const bench = { ...outer, ours: node.cluster }
      return [await inTurn(bench, node, QUIET), await inTurn(bench, node, SPREAD)]
    }),
}

async function inTurn(bench: Bench, node: ProxyNode, shape: typeof QUIET): Promise<Figure> {
  const { id, title, count, peerPort, ...pace } = shape
  const hosts = Array.from({ length: count }, (_, at) => `${id}${at}.test`)
  const routes = hosts.map((host, at) => ({ host, service: `${id}${at % SERVICES}` }))
  await createRoutes(node, routes)
  const proxies = [proxyOf(node), ...(await startTraefik(node, peerPort, routes))]
  for (const { port } of proxies) await answers(node, `https://${id}[0-${count - 1}].test:${port}`)
  const plan = { kind: 'http/1.1', host: hosts[0]!, hosts, path: '/', ...pace } as const
  const cpu = new Values()
  for (const round of rounds(bench))
    for (const proxy of round % 2 === 0 ? proxies : proxies.toReversed())
      cpu.add(proxy.title, (await underLoad(bench, proxy, plan)).cpuUs)
  const name = `${title}: proxy CPU for a request, beside Traefik`
  return cpu.figure(bench, { name, unit: 'µs', better: 'lower', target: 0.4 }, TRAEFIK)
}
