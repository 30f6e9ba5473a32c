// Which server forward auth asks, and what the API says about labels that miss their aim.

import t from 'tap'
import type { Service } from '../../src/api/objects.ts'
import type { Labels, ServiceSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { whyRoutes } from '../../src/manager/control/routes/routes.ts'
import { routeTable } from '../../src/manager/http/route-table.ts'
import { routeWarnings, withRoutesChecked } from '../../src/manager/specs/route-checks.ts'
import { routed } from '../e2e/support/label-cases.ts'
import { labelSites } from '../support/label-sites.ts'
import { aCluster, aService } from '../support/objects.ts'
import { Dispatched } from './support/dispatched.ts'

const HTTP = 'io.swarmctl.http'

/** A name with `_` belongs to a stack, and has its short name on the network. */
function service(Name: string, Labels: Labels = {}, Target = 'front'): Service {
  const [stack = '', short] = Name.split('_')
  const TaskTemplate = { Networks: [{ Target, Aliases: short ? [short] : [] }] }
  const spec = { Name, Labels: { ...Labels, ...(short && { [STACK_LABEL]: stack }) }, TaskTemplate }
  return aService(Name, { spec, httpRole: 'backend' })
}

async function storeOf(services: readonly Service[]) {
  const world = await Dispatched.start()
  const { meta } = world.store.cluster()!
  const object = aCluster({ spec: { Labels: { [`${HTTP}.traefik-labels`]: 'on' } } })
  await world.write([{ kind: 'update', object, expectedVersion: meta.version }])
  for (const one of services) await world.write([{ kind: 'create', object: one }])
  return world.store
}

const asking = (url: string): Service => service('shop_app', { [HTTP]: 'app.test', [`${HTTP}.forward-auth`]: url })

/** The server that app.test asks, or why it answers 503. */
async function asked(...services: readonly Service[]): Promise<string> {
  const store = await storeOf(services)
  const [step] = routeTable(store).get('app.test')?.entries.at(-1)?.steps ?? []
  if (step?.kind === 'forward-auth') return `${step.peer.serviceId ?? step.peer.origin} ${step.peer.port}`
  const why = whyRoutes(store, store.get('service', 'shop_app')!, 0).find((line) => line.includes('503'))
  return `${step?.kind}: ${why?.replace(/^.*?: /, '')}`
}

t.test('forward auth finds a service by its name, and never guesses', async (t) => {
  const app = asking('http://auth:9091/verify')
  t.equal(await asked(app, service('auth', {}, 'other')), 'auth 9091')
  t.equal(await asked(app, service('auth'), service('sso_auth'), service('shop_auth', {}, 'other')), 'shop_auth 9091')
  t.equal(await asked(app, service('sso_auth'), service('blog_auth', {}, 'other')), 'sso_auth 9091')
  t.equal(await asked(asking('https://tasks.sso_auth'), service('sso_auth', {}, 'other')), 'sso_auth 443')
  t.equal(await asked(app, service('blog_auth', {}, 'other')), 'unavailable: no service has the name auth')
  t.match(
    await asked(app, service('sso_auth'), service('blog_auth')),
    /^unavailable: .*several services: blog_auth, sso_auth/,
  )
  t.match(await asked(app, service('auth', {}, 'host')), /^unavailable: .*network host/)
  for (const host of ['localhost', '127.0.0.1:2020', '0x7f.1', '240.0.0.1'])
    t.match(await asked(asking(`http://${host}`)), /^unavailable: .* is the proxy itself/)
})

t.test('a short name counts in the stack that defines the middleware', async (t) => {
  const app = service('shop_app', routed('app', { 'chain.middlewares': 'sso@swarm' }))
  const sso = { 'traefik.http.middlewares.sso.forwardauth.address': 'http://server:9000' }
  t.equal(await asked(app, service('shop_server'), service('sso_server', sso)), 'sso_server 9000')
  const ofFile = service('shop_app', routed('app', { 'chain.middlewares': 'sso@file' }))
  const standIn = { 'traefik.http.middlewares.sso@file.forwardauth.address': 'http://server:9000' }
  t.match(await asked(ofFile, service('sso_server', sso)), /^unavailable: no label defines/)
  t.equal(await asked(ofFile, service('sso_server', standIn)), 'sso_server 9000')
  const other = service('blog_web', { 'traefik.http.middlewares.sso.compress': 'true' })
  t.match(await asked(app, service('sso_server', sso), other), /^unavailable: several services define/)
})

t.test('a host of the proxy leads straight to its service, and any other one out', async (t) => {
  const app = asking('https://sso.test/api/verify?a')
  const sso = (routes: string, more: Labels = {}) => service('sso', { [HTTP]: routes, ...more })
  t.equal(await asked(app, sso('sso.test/api:81'), service('portal', { [HTTP]: 'sso.test:82' })), 'sso 81')
  t.equal(await asked(app, sso('*.test')), 'https://sso.test 443')
  t.match(await asked(app, sso('sso.test/apis')), /^unavailable: no route of sso.test takes/)
  t.match(
    await asked(app, sso('sso.test/api', { [`${HTTP}.strip-prefix`]: 'on' })),
    /^unavailable: .*name the service sso/,
  )
  t.match(await asked(asking('https://app.test/oauth2')), /^unavailable: .*rules of its own/)
})

t.test('an auth server stays a back end through its updates, and why says when it has no task', async (t) => {
  const [app, auth, idle] = [asking('http://auth'), service('auth'), service('idle')]
  const store = await storeOf([app, auth, idle])
  t.same(
    [auth, idle].map((one) => withRoutesChecked(store, one).httpRole),
    ['backend', undefined],
  )
  t.match(whyRoutes(store, app, 0).join(), 'answers 503, because forward auth fails: no task of auth')
})

t.test(
  "a canary gets no requests of another service's conditional route, which lacks the main one's guard",
  async (t) => {
    const main = { [HTTP]: 'a.test', [`${HTTP}.allow`]: '::1' }
    const other = {
      'traefik.http.routers.r.rule': 'Host(`a.test`) && Method(`PUT`)',
      'traefik.http.routers.r.tls': 'true',
    }
    const [site] = labelSites({ main, canary: { [HTTP]: 'a.test', [`${HTTP}.weight`]: '50' }, other }).sites
    t.same(
      site?.routes.map(({ backend, canary }) => [backend.serviceId, canary?.percent]),
      [
        ['other', undefined],
        ['main', 50],
      ],
    )
  },
)

t.test('many stacks can redirect all hosts, and that hides no other route', async (t) => {
  const redirect = {
    ...routed('all', { 'redirectscheme.scheme': 'https' }),
    'traefik.http.routers.all.rule': 'Host(`one.test`)',
    'traefik.http.routers.all-plain.rule': 'hostregexp(`{host:.+}`)',
  }
  const rest = { 'traefik.http.routers.r.rule': 'PathPrefix(`/`)', 'traefik.http.routers.r.entrypoints': 'web' }
  const two = { ...redirect, 'traefik.http.routers.all.rule': 'Host(`two.test`)' }
  const { sites, problems } = labelSites({ one: redirect, two, rest })
  t.same(problems, [])
  t.equal(sites.find(({ host }) => host === '')?.routes[0]?.backend.serviceId, 'rest')
})

t.test('create and why name labels on containers, and a port that is not the container’s', async (t) => {
  const store = await storeOf([])
  const said = (spec: ServiceSpec) => routeWarnings(store, spec).filter((line) => !line.startsWith('no proxy'))
  const onContainers = (Labels: Labels): ServiceSpec => ({ TaskTemplate: { ContainerSpec: { Labels } } })
  for (const labels of [{ [HTTP]: 'a.test' }, { [`${HTTP}.basic-auth`]: 'users' }, routed('a')]) {
    t.match(said(onContainers(labels)), [/of the containers, .* use deploy.labels/])
    t.match(whyRoutes(store, aService('a', { spec: onContainers(labels) }), 0), [/use deploy.labels/])
    t.same(said({ ...onContainers(labels), Labels: labels }), [])
  }
  t.match(said({ Labels: { [HTTP]: 'https://a.test:443' } }), [/port 443 of the container, in plain HTTP/])
  t.same(said({ Labels: { [HTTP]: 'a.test:443', [`${HTTP}.protocol`]: 'https' } }), [])
  t.same(said({ Labels: { [HTTP]: 'a.test:80' } }), [])
  t.match(said({ Labels: { [HTTP]: 'a.test:80' }, EndpointSpec: { Ports: [{ TargetPort: 3000 }] } }), [
    /known ports are 3000/,
  ])
  t.match(labelSites({ a: { [HTTP]: 'https://a.test:80' } }).problems, [
    /port 80 of the container, but its known ports are 8080/,
  ])
})
