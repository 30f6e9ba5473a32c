// Our own labels and Traefik's become routes. Untidy text gives the clean result, and invalid text a message.

import fc from 'fast-check'
import t from 'tap'
import { labelRoutes } from '../../src/api/http/route-labels.ts'
import { clusterSettingProblem } from '../../src/api/label-checks.ts'
import { routeFeatures, routeUrl, type ServiceRoutes } from '../../src/api/routes/route.ts'
import type { Labels } from '../../src/api/spec.ts'
import { clusterDirectory } from '../../src/manager/http/acme-settings.ts'
import { traefikRoutes } from '../../src/traefik/traefik-labels.ts'
import { ANN } from '../support/htpasswd.ts'

const below = (prefix: string, labels: Labels): Labels =>
  Object.fromEntries(Object.entries(labels).map(([name, value]) => [`${prefix}.${name}`, value]))
const own = (text: string, options: Labels = {}) =>
  labelRoutes({ 'io.swarmctl.http': text, ...below('io.swarmctl.http', options) })
const traefik = (labels: Labels) =>
  traefikRoutes(
    below('traefik.http', { 'routers.r.rule': 'Host(`a.test`)', 'routers.r.entrypoints': 'web', ...labels }),
    () => undefined,
  )
const middleware = (fields: Labels) => traefik({ 'routers.r.middlewares': 'm', ...below('middlewares.m', fields) })
/** Without compress=off, which nearly every route from Traefik's labels has. */
const lines = ({ routes }: ServiceRoutes) =>
  routes.map((route) =>
    [routeUrl(route), route.port ?? [], routeFeatures(route)].flat().join(' ').replace(' compress=off', ''),
  )

t.test('the options of a route show that it is not compressed', async (t) => {
  const shown = ({ routes }: ServiceRoutes) => routes.flatMap(routeFeatures)
  t.same(shown(own('a.test', { compress: 'off' })), ['compress=off'])
  t.same(shown(traefik({})), ['compress=off'])
  t.same([own('a.test'), middleware({ compress: 'true' })].flatMap(shown), [])
})

t.test('untidy routes give the clean result', async (t) => {
  t.same(lines(own('\uFEFF HTTPS://Shop.Test./ ,\r\nhttp://bücher.test/a/:81, *.b.test:82/c,')), [
    'https://shop.test',
    'http://xn--bcher-kva.test/a 81',
    'https://*.b.test/c 82',
  ])
  t.same(lines(own('www.a.test', { www: ' True ', 'max-body': '1K' })), [
    'https://www.a.test max-body=1024',
    'https://a.test redirect=https://www.a.test',
  ])
})

t.test('one invalid label gives no routes, and a message with the cause', async (t) => {
  for (const [found, cause] of [
    [own(''), '0 items'],
    [own('a.test,'.repeat(1001)), '1001 items'],
    [own('ftp://a.test'), 'invalid route'],
    [own('a b.test'), 'invalid host'],
    [own('192.0.2.1'), 'needs a name'],
    [own('a.test/a/../b'), 'invalid path'],
    [own('a.test:65536'), 'invalid port'],
    [own('a.test,A.test:81'), 'listed twice'],
    [own('a.test', { basicauth: 'users' }), 'no such option'],
    [own('a.test', { allow: '10.0.0.0/33' }), 'io.swarmctl.http.allow: invalid address'],
    [own('a.test', { 'forward-auth.headers': 'X-User' }), 'needs io.swarmctl.http.forward-auth'],
    [own('a.test', { 'forward-auth': 'auth:9091' }), 'must be like http://'],
    [own('a.test', { 'request-header.X A': 'b' }), 'invalid header'],
    [own('a.test', { 'response-header.X-A': 'b\0' }), 'control character'],
    [own('a.test', { cors: '*', 'cors.credentials': 'on' }), 'no credentials'],
    [own('a.test', { 'tls-verify': 'off' }), 'protocol=https'],
    [own('a.test', { weight: '101' }), '0 to 100'],
    [own('a.test', { timeout: '5' }), 'invalid duration'],
    [own('a.test', { 'max-body': 'much' }), 'invalid size'],
  ] as const) {
    t.same(found.routes, [])
    t.match(found.problems, [cause])
  }
})

t.test('no label text brings a brace into a route', async (t) => {
  const parts = fc.constantFrom('{', '}', '{env.X}', '｛', '%7B', '$', '{1}', 'a', '.', '/', '\\', ',', '(', ')', '`')
  const property = fc.property(fc.string({ unit: parts, maxLength: 4 }), (text) => {
    const all = [
      own(`a${text}`),
      own(`a.test/${text}`, { 'strip-prefix': 'on' }),
      own('a.test', { 'add-prefix': `/${text}` }),
      own('a.test', { allow: `fe80::1%${text}` }),
      traefik({ 'routers.r.rule': `Host(\`a${text}\`)` }),
      traefik({ 'routers.r.rule': `Path(\`/${text}\`)` }),
      traefik({ 'services.s.loadbalancer.sticky.cookie.name': text }),
      middleware({ 'basicauth.users': `${text}${ANN}` }),
      middleware({ 'stripprefix.prefixes': `/${text}` }),
      middleware({ 'replacepath.path': text }),
      middleware({ 'forwardauth.address': `http://a/${text}` }),
      middleware({ 'forwardauth.address': 'http://a', 'forwardauth.authresponseheaders': `a${text}` }),
      middleware({ 'headers.accesscontrolallowmethods': text, 'headers.allowedhosts': `a${text}` }),
      traefik({ 'routers.r.rule': `Query(\`a\`, "${text}")` }),
      traefik({ 'services.s.loadbalancer.sticky.cookie.path': `/${text}` }),
      own('a.test', { 'forward-auth': 'http://a', 'forward-auth.sign-in': `/?${text}` }),
      own('a.test', { protocol: 'https', 'tls-name': `a${text}` }),
      middleware({ 'redirectregex.regex': 'a', 'redirectregex.replacement': text }),
    ]
    const strings = JSON.stringify(all.map(({ routes }) => routes)).match(/"(?:[^"\\]|\\.)*"/g) ?? []
    return !/[{}]/.test(strings.join(''))
  })
  t.doesNotThrow(() => fc.assert(property, { seed: 1, numRuns: 500 }))
})

t.test('in a rule of Traefik, && binds tighter than ||', async (t) => {
  const of = (rule: string) => lines(traefik({ 'routers.r.rule': rule }))
  t.same(of('Host(`a`) || Host("b") && PathPrefix(`/c`)'), ['http://a', 'http://b/c match=prefix'])
  t.same(of('(Host(`a`, `b`)) && Path(`/c/d`) && PathPrefix(`/c`)'), [
    'http://a/c/d match=exact',
    'http://b/c/d match=exact',
  ])
  for (const rule of ['Host(`a`) && Host(`b`)', '!'.repeat(4000), 'Host(`a`', 'Header(`a`)', '('.repeat(4000)])
    t.match(traefik({ 'routers.r.rule': rule }).problems, ['router r has no route'])
})

t.test('HostRegexp becomes names or a wildcard where it can, so that it gets certificates', async (t) => {
  const hosts = (regex: string) =>
    traefik({ 'routers.r.rule': `HostRegexp(\`${regex}\`)` }).routes.map(
      ({ host, when }) => `${host}${when ? '?' : ''}`,
    )
  t.same(hosts('{a:(www\\.)?}a.test'), ['www.a.test', 'a.test'])
  t.same(hosts('{sub:[a-z0-9-]+}.a.test'), ['*.a.test?'])
  t.same(hosts('{sub}.a.test'), ['*.a.test?'])
  t.same(hosts('^.+\\.a\\.test$'), ['*.a.test?', '?'])
  t.same(hosts('a{any:.*}'), ['?'])
  for (const all of ['{host:.+}', '{host:[a-z-.]+}', '.*', '^.+$']) t.same(hosts(all), [''])
})

t.test('TLS labels and entry points decide the scheme', async (t) => {
  t.same(lines(traefik({ 'routers.r.tls.certResolver': 'le', 'services.s.loadBalancer.server.port': '81' })), [
    'https://a.test 81',
  ])
  t.same(lines(traefik({ 'routers.r.entryPoints': 'web, websecure' })), ['http://a.test', 'https://a.test'])
  t.same(lines(traefik({ 'routers.r.entrypoints': '' })), ['http://a.test', 'https://a.test'])
  for (const name of ['vpn', 'https-internal', 'web8080', 'public'])
    t.same(lines(traefik({ 'routers.r.entrypoints': name })), [])
  t.same(lines(traefik({ 'routers.r.entrypoints': 'web-insecure,https_public,vpn' })), [
    'http://a.test',
    'https://a.test',
  ])
  t.same(
    lines(traefikRoutes({ 'traefik.enable': 'False', 'traefik.http.routers.r.rule': 'Host(`a`)' }, () => undefined)),
    [],
  )
})

t.test('what cannot be translated is named, and never opens a route', async (t) => {
  for (const [found, cause] of [
    [middleware({}), 'no label defines the middleware m'],
    [middleware({ 'digestauth.users': 'a:b:c' }), 'digestauth'],
    [middleware({ 'plugin.crowdsec.enabled': 'true' }), 'plugin'],
    [middleware({ 'passtlsclientcert.pem': 'true' }), 'passtlsclientcert'],
    [middleware({ 'basicauth.users': ANN, 'basicauth.groups': 'a' }), 'basicauth.groups'],
    [middleware({ 'basicauth.usersfile': '/users' }), 'usersfile'],
    [middleware({ 'ipallowlist.sourcerange': '::1', 'ipallowlist.ipstrategy.depth': '1' }), 'ipstrategy'],
    [middleware({ 'ipallowlist.sourcerange': '::1', 'ipallowlist.ipstrategy.excludedips': '::1' }), 'ipstrategy'],
    ...['authresponseheadersregex', 'forwardbody', 'preserverequestmethod', 'tls.ca', 'tls.cert', 'new'].map(
      (option) =>
        [middleware({ 'forwardauth.address': 'http://a', [`forwardauth.${option}`]: 'true' }), option] as const,
    ),
    [middleware({ 'headers.customrequestheaders.a b': '' }), 'invalid header'],
    [middleware({ 'headers.allowedhost': 'a' }), 'allowedhost'],
    [middleware({ 'headers.allowedhosts': 'a', 'headers.hostsproxyheaders': 'b' }), 'hostsproxyheaders'],
    [traefik({ 'routers.r.middleware': 'auth' }), 'may restrict access'],
    [
      traefikRoutes(
        {
          ...below('traefik.http.routers.r', { rule: 'Host(`a.test`)', entrypoints: 'web' }),
          'io.swarmctl.http.allow': '::1',
        },
        () => undefined,
      ),
      'no effect without',
    ],
    [traefik({ 'router.r.middlewares': 'auth' }), 'may restrict access'],
    [traefik({ 'services.s.middlewares': 'auth' }), 'no label defines'],
    [middleware({ 'basicauth.users': 'ann:$apr1$a$b' }), 'bcrypt'],
    [middleware({ 'chain.middlewares': 'm' }), 'more than 32'],
    [middleware({ 'redirectregex.regex': '(?!a)', 'redirectregex.replacement': 'b' }), 'regular expression'],
    [traefik({ 'routers.r.tls.options': 'mtls@file', 'routers.r.tls': 'false' }), 'client certificates'],
    [traefik({ 'routers.s.rule': 'QueryRegexp(`a`, `b`)', 'routers.s.middlewares': 'auth@file' }), 'QueryRegexp'],
  ] as const) {
    t.same(lines(found), ['http://a.test unavailable'])
    t.match(found.problems.join(), cause)
  }
  const found = middleware({ 'circuitbreaker.expression': 'x' })
  t.same(
    [lines(found), found.problems],
    [['http://a.test'], ['label traefik.http.middlewares.m.circuitbreaker.expression has no effect']],
  )
})

t.test('a cluster has no ACME server until the user names one', async (t) => {
  t.equal(
    clusterDirectory({ Labels: below('io.swarmctl.http', { 'acme.email': 'a@a.test', 'traefik-labels': 'on' }) }),
    undefined,
  )
  for (const name of [
    'acme',
    'acme.email',
    'acme.trust',
    'acme.eab',
    'acme.dns-hook',
    'image',
    'placement',
    'traefik-labels',
  ])
    t.match(clusterSettingProblem({ [`io.swarmctl.http.${name}`]: 'http://a.test' }), 'invalid value')
})
