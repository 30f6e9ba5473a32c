// Our own labels for guards, headers and tasks that speak HTTPS, with the real HAProxy.

import { once } from 'node:events'
import { createServer } from 'node:https'
import t from 'tap'
import { WebSocket, WebSocketServer } from 'ws'
import type { Labels } from '../../src/api/spec.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { newHostCertificate } from '../../src/manager/http/web-certificates.ts'
import { ANN } from '../support/htpasswd.ts'
import { WEB_ROOT } from '../support/label-sites.ts'
import { aConfig, aSecret } from '../support/objects.ts'
import { own } from '../support/own-labels.ts'
import { enterOwnNetwork } from '../support/own-network.ts'
import { ask, realProxy } from '../support/real-proxy.ts'
import { quickTest, soakTest } from '../support/soak.ts'
import { authServer, login, routed } from './support/label-cases.ts'

enterOwnNetwork()
t.setTimeout(600_000)
const { tasks, serve } = await realProxy(t)
const objects = [
  aSecret('users', { spec: { Name: 'users', Data: btoa(ANN) } }),
  aConfig('root', { spec: { Name: 'root', Data: btoa(WEB_ROOT.certPem) } }),
  aConfig('junk'),
]
const web = await tasks.start('web')
await tasks.start('auth', authServer)

/** All values of the last request that a CGI program would read under this name. */
function seen(name: string): readonly string[] {
  const { headers } = tasks.received.at(-1)!
  return Object.entries(headers).flatMap(([one, values = []]) => (one.replace(/[_.]/g, '-') === name ? values : []))
}

const posing = {
  'REMOTE-USER': 'admin',
  Remote_User: 'admin',
  'remote.user': 'admin',
  remote_groups: 'admins',
  connection: 'close, Remote-User',
}
const good = { cookie: 'session=good' }

quickTest('only the proxy names the user, on every route of the service', async (t) => {
  const options = {
    'basic-auth.user-header': 'remote-user',
    'basic-auth.remove-header': 'on',
    'basic-auth.realm': 'Shop',
  }
  await serve({ web: own('a.test', { 'basic-auth': 'users', ...options }) }, { objects })
  t.has(await ask('https://a.test'), { status: 401, headers: { 'www-authenticate': 'Basic realm="Shop"' } })
  await ask('https://a.test', login('ann:open', posing))
  t.same([seen('remote-user'), seen('authorization')], [['ann'], []])

  await serve({
    web: { ...routed('a', { 'basicauth.users': ANN, 'basicauth.headerfield': 'Remote-User' }), ...routed('open') },
  })
  t.equal((await ask('https://open.test', { headers: posing })).status, 200)
  t.same(seen('remote-user'), [])
})

quickTest('forward auth decides, and only its headers reach the task', async (t) => {
  const options = {
    'forward-auth': 'http://auth:8080/verify',
    'forward-auth.headers': 'Remote-User,Remote-Groups',
    'forward-auth.sign-in': '/start?rd={url}',
  }
  await serve({ web: own('a.test,http://plain.test', options), auth: {} })
  const refused = await ask('https://a.test/a?b=c&d', {
    headers: { 'x-original-url': 'https://open.test', x_forwarded_uri: '/' },
  })
  t.has(refused, { status: 302, headers: { location: '/start?rd=https%3A%2F%2Fa.test%2Fa%3Fb%3Dc%26d' } })
  t.same([tasks.received.at(-1)?.url, seen('x-original-url'), seen('x-forwarded-uri')], ['/verify', [], ['/a?b=c&d']])
  await ask('https://a.test', { headers: { ...good, ...posing } })
  t.same([seen('remote-user'), seen('remote-groups')], [['ann {env.HOME}'], []])

  const sockets = new WebSocketServer({ server: web.server }).on('connection', (socket) => socket.send('hello'))
  const client = new WebSocket('ws://127.0.0.1', { headers: { host: 'plain.test', ...good } })
  t.equal(String(await once(client, 'message')), 'hello,false')
  client.terminate()
  sockets.close()
})

soakTest('a route is closed while its auth server is missing or broken', async (t) => {
  await tasks.start('broken', ({ socket }) => socket.destroy())
  for (const [url, status] of [
    ['http://missing', 503],
    ['http://broken:8080', 502],
  ] as const) {
    await serve({ web: own('a.test', { 'forward-auth': url }), broken: {} })
    t.equal((await ask('https://a.test/secret', { headers: good })).status, status)
  }
  t.notOk(tasks.received.some(({ url }) => url === '/secret'))
})

soakTest('an auth server can be a host of the proxy, or one outside', async (t) => {
  tasks.addresses.set('sso.example', tasks.addresses.get('auth')!)
  for (const url of ['https://sso.test/verify', 'http://sso.example:8080/verify']) {
    await serve({ web: own('a.test', { 'forward-auth': url }), auth: own('sso.test', {}) })
    t.equal((await ask('https://a.test')).status, 401)
    t.same([seen('host'), seen('x-forwarded-host')], [[new URL(url).host], ['a.test']])
    t.equal((await ask('https://a.test', { headers: good })).status, 200)
  }
})

quickTest('headers, HSTS and CORS also reach refusals, and a preflight needs no password', async (t) => {
  const options = {
    'basic-auth': 'users',
    redirect: 'off',
    hsts: 'subdomains',
    cors: 'https://App.test/',
    'cors.credentials': 'on',
    'cors.methods': 'get, put',
    'cors.headers': 'X-Token',
    'cors.expose': 'X-Total',
    'request-header.Remote-User': '',
    'request-header.x-tenant': '{env.HOME}',
    'response-header.Content-Security-Policy': "default-src 'self';\n  img-src *\n",
  }
  await serve({ web: own('a.test', options) }, { objects })
  const origin = 'https://app.test'
  const headers = {
    'strict-transport-security': 'max-age=31536000; includeSubDomains',
    'content-security-policy': "default-src 'self'; img-src *",
    'access-control-allow-origin': origin,
    'access-control-allow-credentials': 'true',
  }
  t.has(await ask('https://a.test', { headers: { origin } }), { status: 401, headers })
  const preflight = { method: 'OPTIONS', headers: { origin, 'access-control-request-method': 'PUT' } }
  const allowed = { 'access-control-allow-methods': 'GET,PUT', 'access-control-allow-headers': 'X-Token' }
  t.has(await ask('https://a.test', preflight), { status: 200, headers: { ...headers, ...allowed } })
  t.has(await ask('https://a.test', login('ann:open', { ...posing, origin, x_tenant: 'other' })), {
    status: 200,
    headers: { ...headers, 'access-control-expose-headers': 'X-Total' },
  })
  t.same([seen('remote-user'), seen('x-tenant')], [[], ['{env.HOME}']])
  const plain = await ask('http://a.test', { headers: { origin: 'https://other.test' } })
  t.same(
    [plain.headers['strict-transport-security'], plain.headers['access-control-allow-origin']],
    [undefined, undefined],
  )
})

soakTest('the proxy verifies a task that speaks HTTPS, unless a label says otherwise', async (t) => {
  const { certPem: cert, keyPem: key } = newHostCertificate(WEB_ROOT, 'inner.test', {
    nowMs: Date.now(),
    random: new SeededRandom(2),
  })
  const server = createServer({ cert, key }, (request, response) => response.end(request.headers.host))
  await once(server.listen(8443, tasks.newAddress('secure')), 'listening')
  t.teardown(() => server.close().closeAllConnections())
  const traefik = (name: string) => ({
    ...routed(name),
    [`traefik.http.services.${name}.loadbalancer.server.scheme`]: 'https',
    [`traefik.http.services.${name}.loadbalancer.server.port`]: '8443',
  })
  const secure = (url: string, options: Labels) => [url, own(`${url}:8443`, { protocol: 'https', ...options })] as const
  // All lead to one address, and the routes that skip the check come first: no other may use their connections.
  const cases = [
    [...secure('a.test/skip', { 'tls-verify': 'off' }), 200],
    ['b.test', { ...traefik('b'), 'io.swarmctl.http.tls-verify': 'off' }, 200],
    [...secure('inner.test/root', { 'tls-ca': 'root' }), 200],
    [...secure('a.test/name', { 'tls-ca': 'root', 'tls-name': 'inner.test' }), 200],
    [...secure('inner.test/public', {}), 502],
    [...secure('inner.test/junk', { 'tls-ca': 'junk' }), 503],
    [...secure('a.test/root', { 'tls-ca': 'root' }), 502],
    ['c.test', traefik('c'), 502],
  ] as const
  for (const at of cases.keys()) tasks.addresses.set(`s${at}`, tasks.addresses.get('secure')!)
  await serve(Object.fromEntries(cases.map(([, labels], at) => [`s${at}`, labels])), { objects })
  for (const [url, , status] of cases)
    t.has(await ask(`https://${url}`), { status, ...(status === 200 && { body: url.split('/')[0] }) }, url)
})

soakTest('a condition also limits the redirect to HTTPS, and no spelling leads around it', async (t) => {
  const rule = 'HostRegexp(`^[a-z]+\\.b\\.test$`) && PathRegexp(`^/admin`)'
  const labels = { ...routed('a', { 'basicauth.users': ANN }), 'traefik.http.routers.a-plain.rule': rule }
  const others = {
    'traefik.http.routers.a.rule': 'Host(`a.b.test`) && Method(`PUT`) && PathPrefix(`/put`)',
    'traefik.http.routers.open.rule': 'Host(`a.b.test`)',
    'traefik.http.routers.open.entrypoints': 'web',
  }
  await serve({ web: { ...labels, ...others } })
  for (const [url, method, status] of [
    ['a.b.test/put', 'PUT', 308],
    ['a.b.test/put', 'GET', 200],
    ['A.b.test.:80/admin', 'GET', 401],
    ['a.b.test//%61dmin', 'GET', 401],
    ['a.b.test/admin/../x', 'GET', 400],
  ] as const)
    t.equal((await ask(`http://${url}`, { method })).status, status, url)
})
