// What create, update, `route ls` and `why` say where a guard does less than its author expects.

import t from 'tap'
import type { Labels } from '../../src/api/spec.ts'
import { listRoutes, whyRoutes } from '../../src/manager/control/routes/routes.ts'
import { routeWarnings } from '../../src/manager/specs/route-checks.ts'
import { labelSites, type Services } from '../support/label-sites.ts'
import { aNode, aService } from '../support/objects.ts'
import { Dispatched } from './support/dispatched.ts'

const HTTP = 'io.swarmctl.http'
const OFFICE = { 'traefik.http.middlewares.office.ipallowlist.sourcerange': '192.0.2.0/24' }
const ALLOW = { [`${HTTP}.allow`]: '192.0.2.0/24' }
const isNews = (line: string): boolean => !/^no proxy|leads to port/.test(line)

function router(rule: string, more: Labels = {}): Labels {
  const fields = Object.entries({ rule, entrypoints: 'web', ...more })
  return Object.fromEntries(fields.map(([name, value]) => [`traefik.http.routers.r.${name}`, value]))
}

/** What the API says about the service, which must be the same in all three places. */
function said(name: string, services: Services): string {
  const { store } = labelSites(services)
  const service = store.get('service', name)!
  const warnings = routeWarnings(store, service.spec).filter(isNews)
  const listed = listRoutes(store, 0).flatMap(({ Service, Problems }) => (Service === name ? Problems : []))
  t.same([...new Set(listed)].filter(isNews), warnings)
  t.same(whyRoutes(store, service, 0).filter(isNews), warnings)
  return warnings.join('\n')
}

const main = { [HTTP]: 'http://a.test', ...ALLOW }
const canary = { [HTTP]: 'http://a.test', [`${HTTP}.weight`]: '10' }
for (const name of ['main', 'canary'])
  t.match(said(name, { main, canary }), /^http:..a.test loses allow when main is removed .* the canary canary/)
t.equal(said('canary', { main, canary: { ...canary, ...ALLOW } }), '')
t.equal(said('canary', { main: { [HTTP]: 'http://a.test' }, canary }), '')
t.match(said('canary', { canary }), /no main service and no guard, so http:..a.test is open/)
t.match(said('canary', { main: { [HTTP]: 'http://a.test' }, canary: { ...canary, ...ALLOW } }), /allow of the canary/)
t.match(
  routeWarnings(labelSites({ main, canary }).store, { Name: 'main', Labels: { ...main, [HTTP]: 'b.test' } }).join(),
  /canary has no main service/,
  'the update that takes the main service away says so',
)

const both = (middlewares: string): Labels => ({ [HTTP]: 'a.test', ...router('Host(`a.test`)', { middlewares }) })
const shared = { ...OFFICE, 'traefik.http.middlewares.zip.compress': 'true' }
for (const name of ['office', 'zip,unknown@file'])
  t.match(said('a', { a: both(name), shared }), /^label traefik.http.routers.r.middlewares may restrict access, but/)
t.equal(said('a', { a: both('zip'), shared }), '')
t.equal(said('a', { a: { ...both('office'), 'traefik.enable': 'false' }, shared }), '')

const wide = (rule: string, priority = '1000'): Labels => ({
  ...OFFICE,
  ...router(rule, { middlewares: 'office', priority }),
})
const app = router('Host(`a.b.test`)')
for (const rule of ['PathPrefix(`/internal`)', 'HostRegexp(`^[a-z]+\\.b\\.test$`)', 'HostRegexp(`.+\\.test`)'])
  for (const name of ['app', 'guard'])
    t.match(said(name, { app, guard: wide(rule) }), /^the guard of guard on \S+ does not cover a.b.test of app/, rule)
for (const guard of [wide('PathPrefix(`/internal`)', '1'), wide('HostRegexp(`^.+\\.c\\.test$`)')])
  t.equal(said('app', { app, guard }), '')
t.equal(said('app', { app: { ...wide('PathPrefix(`/a`)'), 'traefik.http.routers.b.rule': 'Host(`b.test`)' } }), '')

for (const [label, meant] of [
  ['io.swarmctl.https.allow', `${HTTP}.allow`],
  ['io.swarmctl.basic-auth', `${HTTP}.basic-auth`],
  ['io.swarmctl.http-allow', `${HTTP}.allow`],
  ['io.swarmclt.http.forward_auth', `${HTTP}.forward-auth`],
  ['io.swarmctl.request-header.X-User', `${HTTP}.request-header.X-User`],
  ['treafik.http.routers.r.priority', 'traefik.http.routers.r.priority'],
] as const) {
  const open = /allow|auth/.test(meant) ? ' Without this guard, the routes are open' : ''
  t.equal(
    said('a', { a: { [HTTP]: 'a.test', [label]: 'x' } }),
    `label ${label} has no effect: did you mean ${meant}?${open}`,
  )
}
t.match(
  said('app', { app: { ...app, 'treafik.http.routers.r.middlewares': 'x' } }),
  /middlewares\? .* routes are open$/,
)
t.match(said('app', { app: { ...app, [`${HTTP}.alow`]: '::1' } }), `did you mean ${HTTP}.allow?`)
const others = { 'io.swarmctl.ports': 'x', 'io.swarmctl.drain': '1s', [`${HTTP}.response-header.X-A`]: 'b' }
t.equal(said('a', { a: { ...main, ...others } }), '')

t.test('route ls and why name the nodes that are down and had a proxy', async (t) => {
  const world = await Dispatched.start()
  const web = aService('web', { spec: { Name: 'web', Labels: main }, httpRole: 'backend' })
  const status = { state: 'down', message: 'heartbeat failure', address: '127.0.0.1' } as const
  const report = { Thumbprint: '', Problem: '' }
  for (const one of [
    web,
    aNode('lost', { number: 101, status, description: { Hostname: 'lost', Proxy: report } }),
    aNode('plain', { number: 102, status }),
    aNode('alive', { number: 103, description: { Hostname: 'alive', Proxy: report } }),
  ])
    await world.write([{ kind: 'create', object: one }])
  for (const lines of [listRoutes(world.store, 0)[0]!.Problems, whyRoutes(world.store, web, 0)])
    t.match(lines.filter(isNews), [/^down, but a proxy there may still serve old routes .*: lost$/])
})
