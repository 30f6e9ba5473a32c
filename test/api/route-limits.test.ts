// Our own labels and Traefik's become the limits of a route.

import t from 'tap'
import { labelRoutes } from '../../src/api/http/route-labels.ts'
import { limitText, routeFeatures, type ServiceRoutes } from '../../src/api/routes/route.ts'
import type { Labels } from '../../src/api/spec.ts'
import { traefikRoutes } from '../../src/traefik/traefik-labels.ts'
import { ANN } from '../support/htpasswd.ts'

const below = (prefix: string, labels: Labels): Labels =>
  Object.fromEntries(Object.entries(labels).map(([name, value]) => [`${prefix}.${name}`, value]))
const own = (options: Labels): ServiceRoutes =>
  labelRoutes({ 'io.swarmctl.http': 'a.test,b.test/x', ...below('io.swarmctl.http', options) })
const traefik = (labels: Labels): ServiceRoutes =>
  traefikRoutes(
    below('traefik.http', { 'routers.r.rule': 'Host(`a.test`)', 'routers.r.entrypoints': 'web', ...labels }),
    () => undefined,
  )
const middleware = (type: string, fields: Labels): ServiceRoutes =>
  traefik({ 'routers.r.middlewares': 'm', ...below(`middlewares.m.${type}`, fields) })
const shown = ({ routes }: ServiceRoutes): string => (routes[0]?.options.limits ?? []).map(limitText).join(' ')

t.test('all routes of a service have the same limits, for each client', async (t) => {
  const { routes } = own({ 'rate-limit': '100/m', 'rate-limit.burst': '20', 'max-concurrent': '8' })
  const limits = [
    { kind: 'rate', requests: 100, periodMs: 60_000, burst: 20, scope: '', source: 'client' },
    { kind: 'concurrent', requests: 8, scope: '', source: 'client' },
  ]
  t.same(
    routes.map(({ options }) => options.limits),
    [limits, limits],
  )
  t.same(routeFeatures(routes[0]!), ['rate-limit=100/m,burst=20', 'max-concurrent=8'])
  t.equal(own({}).routes[0]?.options.limits, undefined)
})

t.test('the default burst is the requests of one period, or of ten seconds', async (t) => {
  for (const [rate, text] of [
    ['10/s', '10/s,burst=100'],
    [' 100 / M ', '100/m,burst=100'],
    ['5/10m', '5/10m,burst=5'],
    ['1/3s', '1/3s,burst=4'],
    ['7/1h30m', '7/90m,burst=7'],
    ['1/500ms', '1/500ms,burst=20'],
    ['1000000/s', '1000000/s,burst=1000000'],
  ] as const)
    t.equal(shown(own({ 'rate-limit': rate })), `rate-limit=${text}`)
})

t.test('an invalid limit of ours is refused with its cause', async (t) => {
  for (const [options, cause] of [
    [{ 'rate-limit': '100' }, 'must be like 10/s'],
    [{ 'rate-limit': '100/d' }, 'must be like 10/s'],
    [{ 'rate-limit': '0/s' }, 'from 1 to 1000000'],
    [{ 'rate-limit': '1000001/s' }, 'from 1 to 1000000'],
    [{ 'rate-limit': '1/25h' }, 'from 1ms to 24h'],
    [{ 'rate-limit': '1/0s' }, 'from 1ms to 24h'],
    [{ 'rate-limit': '1/s', 'rate-limit.burst': '0' }, 'from 1 to 1000000'],
    [{ 'rate-limit.burst': '5' }, 'needs io.swarmctl.http.rate-limit'],
    [{ 'max-concurrent': '-1' }, 'from 1 to 1000000'],
  ] as const)
    t.match(own(options), { routes: { length: 0 }, problems: [cause] })
})

t.test("Traefik's limits have Traefik's defaults", async (t) => {
  for (const [type, fields, text] of [
    ['ratelimit', { average: '100' }, 'rate-limit=100/s,burst=1'],
    ['rateLimit', { average: '6', period: '1m', burst: '50' }, 'rate-limit=6/m,burst=50'],
    ['ratelimit', { average: '6', period: '30' }, 'rate-limit=6/30s,burst=1'],
    ['ratelimit', { average: '6', period: '0s', burst: '0' }, 'rate-limit=6/s,burst=1'],
    ['ratelimit', { average: '0', burst: '5' }, ''],
    ['ratelimit', { burst: '5' }, ''],
    ['ratelimit', { average: '1', 'sourceCriterion.requestHost': 'true' }, 'rate-limit=1/s,burst=1,per=host'],
    ['inflightreq', { amount: '10' }, 'max-concurrent=10,per=host'],
    ['inflightreq', { amount: '10', 'sourcecriterion.requesthost': 'false' }, 'max-concurrent=10,per=host'],
    ['inflightreq', { amount: '10', 'sourcecriterion.ipstrategy.depth': '0' }, 'max-concurrent=10'],
    ['inflightreq', { amount: '1', 'sourcecriterion.requestheadername': 'key' }, 'max-concurrent=1,per=header(Key)'],
    ['inflightreq', { amount: '10', 'sourcecriterion.requestheadername': 'X-Real-IP' }, 'max-concurrent=10'],
  ] as const) {
    const found = middleware(type, fields)
    t.same([shown(found), found.problems], [text, []], JSON.stringify(fields))
  }
})

t.test('a limit that cannot be honoured is named, and its route works without it', async (t) => {
  const both = { 'sourcecriterion.requesthost': 'true', 'sourcecriterion.requestheadername': 'Key' }
  for (const [type, fields, cause] of [
    ['ratelimit', { average: '1', 'sourcecriterion.ipstrategy.depth': '2' }, 'trusted proxies'],
    ['ratelimit', { average: '1', 'sourcecriterion.ipstrategy.excludedips': '10.0.0.1' }, 'excludedips is not'],
    ['ratelimit', { average: '1', 'redis.endpoints': 'redis:6379' }, 'ratelimit.redis.endpoints is not supported'],
    ['ratelimit', { average: '1', ...both }, 'more than one sourcecriterion'],
    ['ratelimit', { average: '1', period: '48h' }, 'from 1ms to 24h'],
    ['ratelimit', { average: 'many' }, 'from 1 to 1000000'],
    ['ratelimit', { averge: '1' }, 'ratelimit.averge is not supported'],
    ['inflightreq', { amount: '0' }, 'from 1 to 1000000'],
    ['inflightreq', { 'sourcecriterion.requesthost': 'true' }, 'needs inflightreq.amount'],
  ] as const) {
    const { routes, problems } = middleware(type, fields)
    t.same([routes[0]?.steps, routes[0]?.options.limits, problems.length], [[], undefined, 1])
    t.match(problems[0], new RegExp(`^middleware m has no effect: .*${cause}`))
  }
})

t.test('a header that a login sets cannot group requests', async (t) => {
  const found = traefik({
    'routers.r.middlewares': 'login,m',
    ...below('middlewares.login.basicauth', { users: ANN, headerfield: 'X-User' }),
    ...below('middlewares.m.ratelimit', { average: '1', 'sourcecriterion.requestheadername': 'x-user' }),
  })
  t.equal(shown(found), '')
  t.same(found.problems, ['middleware m has no effect: a login sets X-User, but limits act before logins'])
})

t.test('each router has its own count, and a service has one for all its routers', async (t) => {
  const { routes } = traefik({
    'routers.r.middlewares': 'chained',
    ...below('routers.s', { rule: 'Host(`b.test`)', entrypoints: 'web', middlewares: 'm' }),
    'services.web.middlewares': 'm',
    'middlewares.chained.chain.middlewares': 'm',
    'middlewares.m.inflightreq.amount': '5',
  })
  t.same(
    routes.map(({ options }) => options.limits?.map(({ scope }) => scope)),
    [
      ['r', 'services.web'],
      ['s', 'services.web'],
    ],
  )
})

t.test('equal limits count once, and a fourth of a kind is named', async (t) => {
  const amounts = { a: '1', b: '1', c: '2', d: '3', e: '4' }
  const found = traefik({
    'routers.r.middlewares': 'a,b,c,d,e,rate',
    ...Object.fromEntries(Object.entries(amounts).map(([name, n]) => [`middlewares.${name}.inflightreq.amount`, n])),
    'middlewares.rate.ratelimit.average': '9',
  })
  t.same(
    found.routes[0]?.options.limits?.map(({ requests }) => requests),
    [1, 2, 3, 9],
  )
  t.same(found.problems, ['middleware e has no effect: a router can have at most 3 of the type inflightreq'])
})
