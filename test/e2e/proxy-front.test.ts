// The real HAProxy behind a CDN or load balancer. test/soak/proxy/front.test.ts has HAProxy in front of a cluster.

import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { text } from 'node:stream/consumers'
import { connect as secureConnect } from 'node:tls'
import t from 'tap'
import { proxySettings } from '../../src/api/http/proxy-settings.ts'
import type { Labels } from '../../src/api/spec.ts'
import { labelSites, WEB_ROOT } from '../support/label-sites.ts'
import { enterOwnNetwork } from '../support/own-network.ts'
import { ask, realProxy } from '../support/real-proxy.ts'
import { TASK_PORT } from '../support/recording-tasks.ts'
import { quickTest, soakTest } from '../support/soak.ts'

enterOwnNetwork()

const HTTP = 'io.swarmctl.http'
const [FRONT, STRANGER] = ['127.0.1.1', '127.0.2.1']
const [CLIENT, ADMIN] = ['198.51.100.7', '192.0.2.1']

const { tasks, serve, load } = await realProxy(t)
for (const name of ['web', 'admin', 'plain', 'traefik']) await tasks.start(name)
const lines = createServer((socket) => {
  let received = ''
  socket.on('data', (data) => {
    received += data.toString()
    // The line can arrive alone, and the proxy takes no answer before it has sent the request.
    if (received.endsWith('\r\n\r\n')) socket.end(`HTTP/1.1 200 OK\r\n\r\n${received.split('\r')[0]}`)
  })
}).listen(TASK_PORT, tasks.newAddress('lines'))
t.teardown(() => lines.close())

const behind = (cluster: Labels) =>
  serve(
    {
      web: { [HTTP]: 'a.test' },
      admin: { [HTTP]: 'admin.test', [`${HTTP}.allow`]: `${ADMIN},127.0.1.0/24` },
      plain: { [HTTP]: 'http://plain.test' },
      lines: { [HTTP]: 'lines.test', [`${HTTP}.proxy-protocol`]: 'v1' },
      traefik: {
        'traefik.http.routers.one.rule': 'Host(`traefik.test`)',
        'traefik.http.routers.one.entrypoints': 'web',
        'traefik.http.routers.one.middlewares': 'secure',
        'traefik.http.middlewares.secure.redirectscheme.scheme': 'https',
      },
    },
    { cluster },
  )

/** What the task has learnt about the client. */
function told(): string {
  const { headers } = tasks.received.at(-1)!
  const names = ['x-forwarded-for', 'x-real-ip', 'x-forwarded-proto', 'x-forwarded-port', 'x-forwarded-host']
  return names.map((name) => headers[name]?.join('+')).join(' ')
}

const SECURE = { 'x-forwarded-proto': 'https', 'x-forwarded-for': CLIENT }

quickTest('a trusted proxy names the client and its scheme', async (t) => {
  await behind({})
  t.has(await ask('http://a.test', { from: FRONT, headers: SECURE }), { status: 308 }, 'not without the setting')
  await behind({ [`${HTTP}.trusted-proxies`]: '127.0.1.0/24\n10.9.9.9, 2001:db8::/32' })
  for (const url of ['http://a.test', 'https://a.test', 'http://plain.test', 'http://traefik.test']) {
    t.has(await ask(url, { from: FRONT, headers: SECURE }), { status: 200 }, url)
    t.equal(told(), `${CLIENT} ${CLIENT} https 443 ${new URL(url).host}`)
  }
  for (const url of ['http://a.test', 'http://traefik.test'])
    t.match(await ask(url, { from: FRONT, headers: { 'x-forwarded-proto': 'http' } }), {
      headers: { location: /^https:/ },
    })
  await ask('http://a.test', { from: FRONT, headers: { ...SECURE, 'x-forwarded-for': '2001:db9::7, 10.9.9.9' } })
  t.match(told(), /^2001:db9::7 2001:db9::7 /, 'through two proxies')
  t.match((await ask('http://lines.test', { from: FRONT, headers: SECURE })).body, `PROXY TCP4 ${CLIENT} `)
  t.has(await ask('http://admin.test', { from: FRONT, headers: SECURE }), { status: 403 })
  t.has(await ask('http://admin.test', { from: FRONT, headers: { ...SECURE, 'x-forwarded-for': ADMIN } }), {
    status: 200,
  })
})

quickTest('a client can forge nothing, neither directly nor through a proxy that appends', async (t) => {
  const forged = {
    'x-real-ip': ADMIN,
    'x-forwarded-host': 'evil.test',
    'x-forwarded-port': '1',
    'x-forwarded-proto': 'https',
  }
  const direct = { from: STRANGER, headers: { ...forged, 'x-forwarded-for': ADMIN } }
  t.has(await ask('http://a.test', direct), { status: 308 })
  t.has(await ask('https://admin.test', direct), { status: 403 })
  await ask('http://plain.test', direct)
  t.equal(told(), `${STRANGER} ${STRANGER} http 80 plain.test`)
  for (const list of [`${ADMIN}, ${CLIENT}`, [ADMIN, CLIENT], `${ADMIN}, ${FRONT}, ${CLIENT}`]) {
    const appended = {
      from: FRONT,
      headers: { ...forged, 'x-forwarded-for': list, 'x-forwarded-proto': ['https', 'http'] },
    }
    t.has(await ask('https://admin.test', appended), { status: 403 })
    t.has(await ask('http://a.test', appended), { status: 308 })
    await ask('http://plain.test', appended)
    t.equal(told(), `${CLIENT} ${CLIENT} http 80 plain.test`)
  }
})

quickTest('an entry counts in each usual form, and an unreadable one hides all before it', async (t) => {
  const proxies = (count: number): string => ', 10.9.9.9'.repeat(count)
  for (const [appended = '', client] of [
    ['[2001:db9::1]:44', '2001:db9::1'],
    ['[2001:db9::1]', '2001:db9::1'],
    ['fe80::1%eth0', 'fe80::1'],
    [`${CLIENT}:44, [2001:db8::1]:44,::ffff:10.9.9.9`, CLIENT],
    [`[::FFFF:${CLIENT}]:44`, CLIENT],
    [`unknown, {env.HOME}, ${CLIENT}`, CLIENT],
    [`${CLIENT}${proxies(7)}`, CLIENT],
    ...['unknown', '', '999.1.1.1', '1::2::3', `${CLIENT} x`, `unknown${proxies(1)}`, `${CLIENT}${proxies(8)}`].map(
      (unreadable) => [unreadable, '0.0.0.0'],
    ),
  ]) {
    const asked = { from: FRONT, headers: { 'x-forwarded-for': `${ADMIN}, ${appended}` } }
    t.has(await ask('https://admin.test', asked), { status: 403 }, appended)
    await ask('https://a.test', asked)
    t.equal(told(), `${client} ${client} https 443 a.test`)
  }
  t.has(await ask('https://admin.test', { from: FRONT, headers: { 'x-forwarded-for': `::ffff:${ADMIN}` } }), {
    status: 200,
  })
  for (const headers of [{}, { 'x-forwarded-for': '10.9.9.9' }]) {
    await ask('https://a.test', { from: FRONT, headers })
    t.equal(told(), `${FRONT} ${FRONT} https 443 a.test`, 'a request of the proxies themselves')
  }
})

soakTest('another header names the client, and only a trusted proxy sets it', async (t) => {
  await behind({ [`${HTTP}.trusted-proxies`]: FRONT, [`${HTTP}.trusted-proxies.header`]: 'CF-Connecting-IP' })
  const headers = { 'x-forwarded-for': ADMIN, 'cf-connecting-ip': CLIENT, cf_connecting_ip: ADMIN }
  for (const [from, client] of [
    [FRONT, CLIENT],
    [STRANGER, STRANGER],
  ] as const) {
    await ask('https://a.test', { from, headers })
    t.equal(told(), `${client} ${client} https 443 a.test`)
    t.has(tasks.received.at(-1)?.headers, { 'cf-connecting-ip': [client], cf_connecting_ip: undefined })
  }
})

soakTest('an ACME server that the front has redirected to HTTPS gets its answer', async (t) => {
  const { sites, store } = labelSites(
    { web: { [HTTP]: 'a.test' } },
    { cluster: { [`${HTTP}.trusted-proxies`]: FRONT, [`${HTTP}.acme`]: 'https://acme.test/dir' } },
  )
  await load(sites, { thumbprint: 'thumb', settings: proxySettings(store.cluster()?.spec) })
  for (const scheme of ['http', 'https'])
    t.has(await ask(`${scheme}://a.test/.well-known/acme-challenge/x`, { from: FRONT, headers: SECURE }), {
      body: 'x.thumb',
    })
})

/** Returns the status, or nothing if the handshake fails. */
async function withProxyLine(url: string, localAddress: string, client: string): Promise<string> {
  const { protocol, host } = new URL(url)
  const plain = connect({ host: '127.0.0.1', port: protocol === 'https:' ? 443 : 80, localAddress })
  await once(plain, 'connect')
  const line = `PROXY TCP4 ${client} 127.0.0.1 4000 443\r\n`
  const request = `GET / HTTP/1.1\r\nHost: ${host}\r\nX-Forwarded-For: ${ADMIN}\r\nConnection: close\r\n\r\n`
  const isSecure = protocol === 'https:'
  // A request that arrives after the refusal of its line would reset the connection, and the answer with it.
  await new Promise((resolve) => plain.write(isSecure ? line : line + request, resolve))
  const socket = isSecure ? secureConnect({ socket: plain, servername: host, ca: WEB_ROOT.certPem }) : plain
  if (isSecure) socket.write(request)
  return text(socket).then(
    (answer) => answer.split(' ')[1] ?? '',
    () => '',
  )
}

soakTest('the PROXY protocol counts from listed ranges only, on both ports', async (t) => {
  await behind({ [`${HTTP}.proxy-protocol.from`]: FRONT })
  t.equal(await withProxyLine('https://a.test', FRONT, CLIENT), '200')
  t.equal(told(), `${CLIENT} ${CLIENT} https 443 a.test`)
  t.equal(await withProxyLine('http://plain.test', FRONT, CLIENT), '200')
  t.equal(told(), `${CLIENT} ${CLIENT} http 80 plain.test`)
  t.equal(await withProxyLine('https://admin.test', FRONT, CLIENT), '403')
  t.equal(await withProxyLine('https://admin.test', FRONT, ADMIN), '200')
  t.equal(await withProxyLine('https://admin.test', STRANGER, ADMIN), '')
  t.equal(await withProxyLine('http://plain.test', STRANGER, ADMIN), '400')
  for (const from of [FRONT, STRANGER])
    t.has(await ask('https://a.test', { from }), { status: 200 }, 'without the line')
})
