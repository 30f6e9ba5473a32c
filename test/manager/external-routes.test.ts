// Routes of services that stand for a host outside the cluster: what the proxies get, when they get it, and what Caddy is told.

import t from 'tap'
import type { Site } from '../../src/api/http/site.ts'
import type { Service, Task } from '../../src/api/objects.ts'
import { PROXY_SERVICE } from '../../src/api/routes/route.ts'
import type { Labels } from '../../src/api/spec.ts'
import { listRoutes, whyRoutes } from '../../src/manager/control/routes/routes.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { traefikRoutes } from '../../src/traefik/traefik-labels.ts'
import { siteFile } from '../../src/worker/haproxy/site-table.ts'
import { accessEntry, parseLogLine } from '../../src/worker/proxy/access-log.ts'
import { aService, aTask, statusOf } from '../support/objects.ts'
import { Dispatched, node } from './support/dispatched.ts'

const HTTP = 'io.swarmctl.http'
const EXTERNAL = 'io.swarmctl.external'
const NAS: Labels = { [EXTERNAL]: 'box.lan', [HTTP]: 'http://nas.test' }

function service(name: string, Labels: Labels): Service {
  const scale = Labels[EXTERNAL] && { Mode: { Replicated: { Replicas: 0 } } }
  return aService(name, { spec: { ...aService(name).spec, Labels, ...scale }, httpRole: 'backend' })
}

const running = (serviceId: string, over: Partial<Task> = {}): Task =>
  aTask(`${serviceId}.1`, serviceId, { nodeId: 'n1', status: statusOf('running', { exposedPorts: [3000] }), ...over })

/** A leader with these objects, and one proxy. */
async function start(...objects: readonly (Service | Task)[]) {
  const world = await Dispatched.start(node('n1'))
  const { store } = world
  const write = async (...changes: Parameters<Dispatched['write']>[0]): Promise<void> => {
    await world.write(changes)
    await world.clock.advance(100)
  }
  const spec = { Labels: { [`${HTTP}.traefik-labels`]: 'on' } }
  await write(updateTo({ ...store.cluster()!, featureLevel: 17, spec }))
  const worker = await world.session('n1')
  const proxy = [aService(PROXY_SERVICE, { httpRole: 'proxy' }), running(PROXY_SERVICE, { httpRole: 'proxy' })]
  await write(...[...proxy, ...objects].map((object) => ({ kind: 'create', object }) as const))
  const site = (): Site =>
    worker
      .heardOf('sites')
      .flatMap(({ set }) => set)
      .at(-1)!
  return { store, write, site, route: () => site().routes[0]! }
}

t.test('a route leads to the host only after the last task has ended, and forgets its port', async (t) => {
  const { store, write, route } = await start(service('nas', NAS), running('nas', { desiredState: 'shutdown' }))
  t.equal(route().backend.external, undefined)
  const status = statusOf('shutdown', { exposedPorts: [3000] })
  await write({ kind: 'task-status', taskId: 'nas.1', status })
  t.has(route().backend, { external: 'box.lan', port: 80 })
  t.has(listRoutes(store, 0), [{ External: 'box.lan', Tasks: 0 }])
  t.equal(whyRoutes(store, store.get('service', 'nas')!, 0).at(-1), 'http://nas.test leads to port 80 of box.lan')
})

t.test('HTTPS goes to port 443, and verifies the name that the Host header has', async (t) => {
  const backendOf = async (labels: Labels) => (await start(service('nas', labels))).route().backend
  const secure = { ...NAS, [`${HTTP}.protocol`]: 'https' }
  t.has(await backendOf(secure), { port: 443, tls: { name: 'nas.test', verifies: true } })
  t.has(await backendOf({ ...secure, [`${HTTP}.tls-name`]: 'a.test' }), { tls: { name: 'a.test' } })
  const hidden = {
    [EXTERNAL]: 'box.lan',
    'traefik.http.routers.r.rule': 'Host(`nas.test`)',
    'traefik.http.routers.r.entrypoints': 'web',
    'traefik.http.services.s.loadbalancer.server.scheme': 'https',
    'traefik.http.services.s.loadbalancer.passhostheader': 'false',
  }
  t.has(await backendOf(hidden), { tls: { name: 'box.lan' } })
  const { site } = await start(service('nas', { ...hidden, [EXTERNAL]: '2001:db8::1' }))
  t.match(siteFile(site()).text, '["outsideHost"]="[2001:db8::1]"')
})

t.test('a canary without tasks gets its share', async (t) => {
  const { route } = await start(
    service('app', { [HTTP]: 'http://nas.test' }),
    service('nas', { ...NAS, [`${HTTP}.weight`]: '10' }),
  )
  t.has(route().canary, { percent: 10, backend: { external: 'box.lan' } })
})

t.test('forward auth calls an external service by the name of its host, and follows a change of it', async (t) => {
  const { store, write, route } = await start(
    service('app', { [HTTP]: 'http://app.test', [`${HTTP}.forward-auth`]: 'https://sso/verify' }),
    service('sso', { [EXTERNAL]: 'login.example.com' }),
  )
  const peer = (host: string) => ({ serviceId: 'sso', external: host, origin: `https://${host}`, tls: { name: host } })
  t.has(route().steps, [{ peer: peer('login.example.com') }])
  t.notMatch(listRoutes(store, 0)[0]?.Problems.join(), 'no task')
  const sso = store.get('service', 'sso')!
  await write(updateTo({ ...sso, specVersion: 0, spec: { ...sso.spec, Labels: { [EXTERNAL]: 'id.example.com' } } }))
  t.has(route().steps, [{ peer: peer('id.example.com') }])
})

t.test("Caddy asks the node's name server for the host, in each form of its configuration", async (t) => {
  const { site } = await start(
    service('nas', { ...NAS, [`${HTTP}.forward-auth`]: 'http://sso:9091' }),
    service('sso', { [EXTERNAL]: '192.0.2.7' }),
  )
  const names = siteFile(site()).text.match(/(?<=\["name"\]=")[^"]+/g)
  t.same(names, ['external.9091.sso.backends.swarmctl', 'external.80.nas.backends.swarmctl'])
})

t.test('the access log tells the service from its host', async (t) => {
  const entry = (name: string) =>
    accessEntry(parseLogLine(JSON.stringify({ ts: 1, duration: 0, status: 200, request: {}, service: name }))!)
  const { site } = await start(service('nas', NAS))
  const [, logged = ''] = /service\\x22:\\x22(.*?)\\x22/.exec(siteFile(site()).text) ?? []
  t.has(entry(logged), { Service: 'nas', External: 'box.lan' })
  t.notOk('External' in entry('web'))
})

t.test("the warning for Traefik's server.url names the label", async (t) => {
  const labels = { 'traefik.http.services.s.loadbalancer.server.url': 'http://box.lan' }
  t.match(traefikRoutes(labels, () => undefined).problems, [/server\.url has no effect: .*io\.swarmctl\.external/])
})
