// When the limits of routes reach the proxies, and what users are told while they do not act.

import t from 'tap'
import { PROXY_SERVICE } from '../../src/api/routes/route.ts'
import type { Labels, ProxyReport } from '../../src/api/spec.ts'
import { comingDefaults } from '../../src/cli/commands/cluster/rolling/coming-defaults.ts'
import { listRoutes } from '../../src/manager/control/routes/routes.ts'
import { routeTable } from '../../src/manager/http/route-table.ts'
import { siteOf } from '../../src/manager/http/sites.ts'
import { requireServiceLabelLevels } from '../../src/manager/specs/required-level.ts'
import { routeWarnings } from '../../src/manager/specs/route-checks.ts'
import { Store } from '../../src/manager/store/store.ts'
import { aCluster, aNode, aService, aTask } from '../support/objects.ts'

const HTTP = 'io.swarmctl.http'
const OURS: Labels = { [HTTP]: 'http://a.test', [`${HTTP}.max-concurrent`]: '8' }
const TRAEFIK: Labels = {
  'traefik.http.routers.r.rule': 'Host(`a.test`)',
  'traefik.http.routers.r.entrypoints': 'web',
  'traefik.http.routers.r.middlewares': 'm',
  'traefik.http.middlewares.m.ratelimit.average': '5',
}
const CADDY: ProxyReport = { Thumbprint: '', Problem: '' }
const HAPROXY: ProxyReport = { ...CADDY, HAProxy: '3.2.31' }

function storeOf(featureLevel: number, services: Record<string, Labels>, proxies = [HAPROXY]): Store {
  const running = (id: string, serviceId: string, nodeId: string) => {
    const task = aTask(id, serviceId, { nodeId, desiredState: 'running' })
    return { ...task, status: { ...task.status, state: 'running' as const } }
  }
  const objects = [
    aCluster({ featureLevel, spec: { Labels: { [`${HTTP}.traefik-labels`]: 'on' } } }),
    aService('proxy', { spec: { Name: PROXY_SERVICE }, httpRole: 'proxy' }),
    ...proxies.flatMap((report, at) => [
      aNode(`n${at}`, { description: { Hostname: `n${at}`, Proxy: report } }),
      running(`p${at}`, 'proxy', `n${at}`),
    ]),
    ...Object.entries(services).flatMap(([Name, Labels]) => [
      aService(Name, { spec: { Name, Labels }, httpRole: 'backend' }),
      running(`${Name}1`, Name, 'n0'),
    ]),
  ]
  const store = new Store()
  store.apply(1, 0, [objects.map((object) => ({ kind: 'create', object }) as const)])
  return store
}

const sent = (store: Store) => siteOf(store, 'a.test', routeTable(store).get('a.test')!)!.routes
const problems = (store: Store): readonly string[] => listRoutes(store, 0).flatMap(({ Problems }) => Problems)

t.test("Traefik's limit reaches the proxies only from level 18, and --finish names it before", async (t) => {
  const [before, after] = [storeOf(17, { web: TRAEFIK }), storeOf(18, { web: TRAEFIK })]
  t.equal(sent(before)[0]?.limits, undefined)
  t.same(problems(before), ['limits have no effect until the upgrade of the cluster is finished'])
  t.match(sent(after)[0]?.limits, [{ kind: 'rate', requests: 5 }])
  t.same(problems(after), [])
  const coming = (store: Store): Promise<readonly string[]> =>
    comingDefaults(
      {
        featureLevel: async () => 17,
        get: async (path) => (path === '/swarmd/routes' ? listRoutes(store, 0) : []) as never,
      },
      { swarm: { Spec: {} } as never, nodes: [] },
    )
  t.match(await coming(before), ['begin to act', '  web: http://a.test rate-limit=5/s,burst=1', 'trusted-proxies'])
  t.same(await coming(storeOf(17, { web: { [HTTP]: 'http://a.test' } })), [])
})

t.test('our labels need level 18', async (t) => {
  for (const name of ['rate-limit', 'rate-limit.burst', 'max-concurrent'])
    t.throws(() => requireServiceLabelLevels(storeOf(17, {}), { Labels: { [`${HTTP}.${name}`]: '1' } }), /level 18/)
})

t.test("a canary runs under the main route's limits", async (t) => {
  const canary = { ...OURS, [`${HTTP}.weight`]: '10', [`${HTTP}.max-concurrent`]: '99' }
  const routes = sent(storeOf(18, { web: OURS, next: canary }))
  t.equal(routes.length, 1)
  t.match(routes[0], { limits: [{ requests: 8 }], canary: { percent: 10 } })
})

t.test('a route with limits names the nodes whose proxy is a Caddy', async (t) => {
  const store = storeOf(18, { web: OURS, other: { [HTTP]: 'http://b.test' } }, [HAPROXY, CADDY])
  const text = 'limits have no effect on n1, where the proxy is still a Caddy: see "swarmctl status"'
  t.same(problems(store), [text])
  t.same(routeWarnings(store, store.get('service', 'web')!.spec), [text])
  t.same(routeWarnings(store, store.get('service', 'other')!.spec), [])
})
