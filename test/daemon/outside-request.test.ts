// Requests to receivers and ACME servers, with a real proxy and a real TLS server on loopback. Only the proxy knows the server's name.

import dns from 'node:dns'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import { type AddressInfo, connect, type Server } from 'node:net'
import { pipeline } from 'node:stream'
import t from 'tap'
import { AcmeTransport } from '../../src/daemon/acme/acme-transport.ts'
import { httpSender } from '../../src/daemon/notify/http-sender.ts'
import { proxyFor } from '../../src/daemon/outside-request.ts'
import { SystemRandom } from '../../src/lib/random.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { newHostCertificate, newWebRoot } from '../../src/manager/http/web-certificates.ts'
import { startReceiver } from '../support/receiver.ts'

const clock = new SystemClock()
const { signal } = new AbortController()
const context = { nowMs: clock.wallMs(), random: new SystemRandom() }
const root = newWebRoot('test', context)
const leaf = newHostCertificate(root, 'acme.test', context)

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1').unref(), 'listening')
  return (server.address() as AddressInfo).port
}

const serverPort = await listen(
  createTlsServer({ cert: leaf.certPem, key: leaf.keyPem }, ({ headers }, response) =>
    response.end(`${headers.host} ${headers['proxy-authorization']} ${'x'.repeat(100_000)}`),
  ),
)
const asked: string[] = []
const proxyPort = await listen(
  createServer().on('connect', ({ url = '', headers }, socket) => {
    asked.push(url)
    if (headers['proxy-authorization'] !== `Basic ${btoa('ann:p@ss')}`) return socket.end('HTTP/1.1 407 No\r\n\r\n')
    socket.write('HTTP/1.1 200 OK\r\n\r\n')
    return pipeline(socket, connect(serverPort, '127.0.0.1'), socket, () => {})
  }),
)
const receiver = await startReceiver(t)

// No name leaves this machine. The process stands still after the first attempt has begun, so that this attempt takes 400 ms.
const { lookup } = dns
t.teardown(() => Object.assign(dns, { lookup }))
Object.assign(dns, {
  lookup: (host: string, _options: unknown, done: (error: Error | null, found?: unknown) => void) => {
    if (host !== 'distant.test') return setImmediate(done, Object.assign(new Error('unknown'), { code: 'ENOTFOUND' }))
    return setImmediate(() => {
      done(
        null,
        ['127.0.0.1', '127.0.0.2'].map((address) => ({ address, family: 4 })),
      )
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 400)
    })
  },
})

const acme = (url: string) => new AcmeTransport({ trustPem: root.certPem, clock, signal }).send(url, 'GET', undefined)
const notify = (url: string) => httpSender(clock)({ method: 'GET', url, headers: {}, body: '' }, signal)

function setProxy(HTTPS_PROXY: string): void {
  Object.assign(process.env, { HTTPS_PROXY, https_proxy: '', NO_PROXY: '', no_proxy: '' })
}

t.test('ACME servers and receivers are reached through HTTPS_PROXY, and their certificates are checked', async (t) => {
  setProxy(`http://ann:p%40ss@127.0.0.1:${proxyPort}`)
  t.equal((await acme('https://acme.test/dir')).data, `acme.test undefined ${'x'.repeat(100_000)}`)
  await t.rejects(acme('https://other.test:8443/dir'), { code: 'ACME_UNAVAILABLE', message: /altnames/ })
  t.match(await notify('https://acme.test/secret'), { error: "the receiver's certificate is not trusted" })
  t.same(asked, ['acme.test:443', 'other.test:8443', 'acme.test:443'])
})

t.test('a failure of the proxy is told without the receiver or a password', async (t) => {
  for (const [proxy, error] of [
    [`ann:wrong@127.0.0.1:${proxyPort}`, 'the proxy in HTTPS_PROXY answered 407 Proxy Authentication Required'],
    ['http://unknown.test', 'the proxy in HTTPS_PROXY gave no valid answer (ENOTFOUND)'],
    ['socks5://ann:secret@127.0.0.1', 'HTTPS_PROXY is not an address such as http://proxy.example.com:3128'],
  ] as const) {
    setProxy(proxy)
    t.has(await notify('https://acme.test/secret'), { kind: 'failed', error })
  }
})

t.test('NO_PROXY has names, domains, addresses, ranges and ports', async (t) => {
  const isDirect = (host: string, no_proxy: string): boolean =>
    proxyFor(new URL(`https://${host}/`), { https_proxy: 'proxy.test:3128', no_proxy }) === undefined
  const list = 'A.test, .b.test,*.c.test,d.test:8443,10.0.0.0/8,192.0.2.1,fd00::/8,[2001:db8::1]:443,,'
  const direct = ['a.test', 'x.a.test', 'x.b.test', 'x.c.test', 'd.test:8443', '10.1.2.3', '192.0.2.1', '[fd00::1]']
  const proxied = ['xa.test', 'b.test', 'c.test', 'd.test', '192.0.2.10', '[2001:db8::1]:8443']
  const loopback = ['localhost', '127.0.0.1', '[::1]']
  const all = [...direct, '[2001:db8::1]', ...loopback]
  t.same(
    [...all, ...proxied].filter((host) => isDirect(host, list)),
    all,
  )
  t.ok(isDirect('any.test', '*'))
  t.equal(proxyFor(new URL('http://any.test'), { HTTPS_PROXY: 'proxy.test' }), undefined)
})

t.test('an address that takes more than 250 ms is not given up for the next one', async (t) => {
  t.same(await notify(`http://${receiver.host.replace('127.0.0.1', 'distant.test')}/`), { kind: 'delivered' })
})
