// What changes of routes, tasks and certificates do to a running HAProxy and its clients.

import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { connect as connectHttp2 } from 'node:http2'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'node:tls'
import t from 'tap'
import type { KeyPair, SiteRoute } from '../../src/api/http/site.ts'
import type { Step } from '../../src/api/routes/route.ts'
import { createLeafCertificate, publicKeyOf } from '../../src/lib/crypto/x509.ts'
import { newSerial } from '../../src/lib/net/x509-node.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { newHostCertificate } from '../../src/manager/http/web-certificates.ts'
import { PROGRAM_FOLDER } from '../../src/worker/haproxy/config-words.ts'
import { ANN } from '../support/htpasswd.ts'
import { labelSites, type Services, WEB_ROOT } from '../support/label-sites.ts'
import { own } from '../support/own-labels.ts'
import { enterOwnNetwork } from '../support/own-network.ts'
import { ask, realProxy } from '../support/real-proxy.ts'
import { TASK_PORT } from '../support/recording-tasks.ts'
import { routed } from './support/label-cases.ts'

enterOwnNetwork()
t.setTimeout(600_000)

const proxy = await realProxy(t)
const { tasks, serve, load, reloads } = proxy
for (const service of ['one', 'two', 'three']) await tasks.start(service)

const context = { nowMs: Date.now(), random: new SeededRandom(1) }
const taskOf = async (url: string): Promise<string> => JSON.parse((await ask(url)).body).task as string

function certificateFor(dnsNames: readonly string[], modulusLength = 2_048): KeyPair {
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength })
  const keyPem = privateKey.export({ type: 'pkcs8', format: 'pem' }).toString()
  const certPem = createLeafCertificate({
    issuerPem: WEB_ROOT.certPem,
    issuerKeyPem: WEB_ROOT.keyPem,
    subject: { commonName: 'own' },
    publicKey: publicKeyOf(keyPem),
    dnsNames,
    usage: 'server',
    serial: newSerial(context.random),
    notBeforeMs: context.nowMs - 3_600_000,
    notAfterMs: context.nowMs + 86_400_000,
  })
  return { certPem, keyPem }
}

async function servedCertificate(servername: string): Promise<string | undefined> {
  const socket = connect({ port: 443, host: '127.0.0.1', servername, ca: WEB_ROOT.certPem })
  await once(socket, 'secureConnect')
  const pem = socket.getPeerX509Certificate()?.toString().trim()
  socket.destroy()
  return pem
}

t.test('a certificate also serves its names that have no route', async (t) => {
  const others = ['other.test', 'plain.test', 'x_y.test', 'a.wild.test']
  const certificate = certificateFor([
    'a.test',
    'Other.test',
    'plain.test',
    'x_y.test',
    '*.wild.test',
    'b.test',
    '../x',
  ])
  const labelled = labelSites({ one: own('a.test,http://plain.test'), two: own('b.test') }).sites
  const sites = labelled.map((site) => (site.host === 'a.test' ? { ...site, certificate } : site))
  await load(sites)
  for (const host of ['other.test', 'x_y.test', 'a.wild.test'])
    t.has(await ask(`https://${host}`), { status: 404 }, host)
  const { routes } = labelSites({ three: own('c.test') }).sites[0]!
  await load([...sites, { host: '', routes, certificate: undefined, passesChallenges: false }])
  for (const host of others) t.equal(await taskOf(`https://${host}`), 'three.1', host)
  t.equal(await taskOf('https://b.test'), 'two.1')
  await load(sites.filter(({ host }) => host !== 'a.test'))
  await t.rejects(ask('https://other.test'), { message: /alert|unrecognized name/ })
})

t.test('a certificate that HAProxy refuses is reported, and the other sites work, also after a reload', async (t) => {
  const certificate = certificateFor(['weak.test'], 512)
  const { sites } = labelSites({ one: own('a.test,weak.test'), two: own('b.test', { 'proxy-protocol': 'v2' }) })
  const before = reloads()
  await load(sites.map((site) => (site.host === 'weak.test' ? { ...site, certificate } : site)))
  t.match(proxy.report(), { HAProxy: /^3\.2\./, Problem: /refuses the certificate of weak.test: .*too small/ })
  t.equal(await taskOf('https://a.test'), 'one.1')
  t.equal(reloads(), before + 1)
})

t.test('changes of routes and rules need no reload, and leave an idle connection open', async (t) => {
  const one = own('a.test')
  await serve({ one })
  const session = connectHttp2('https://127.0.0.1', { ca: WEB_ROOT.certPem, servername: 'a.test' })
  t.teardown(() => session.destroy())
  const changes: readonly Services[] = [
    { two: own('b.test') },
    { two: own('http://c.test:81,b.test/x:82,a.test/y', { redirect: 'off', www: 'on' }) },
    { two: own('b.test/x', { 'strip-prefix': 'on', 'add-prefix': '/v1' }) },
    { two: own('b.test/x/y', { 'strip-prefix': 'on', protocol: 'h2c' }) },
    { two: own('b.test/x', { 'strip-prefix': 'on', maintenance: 'on' }) },
    { two: own('b.test'), three: own('b.test', { weight: '5' }) },
    { two: own('b.test'), three: own('b.test', { weight: '100' }) },
    { two: own(Array.from({ length: 300 }, (_, at) => `b.test/${at}`).join()) },
    { two: own(`${`${'h'.repeat(60)}.`.repeat(4)}test/${'p'.repeat(255)}`, { 'strip-prefix': 'on' }) },
    { two: own('b.test', { hsts: 'preload' }) },
    { two: own('b.test', { compress: 'off', sticky: 'on', allow: '192.0.2.0/24' }) },
    { two: own('*.b.test', { 'forward-auth': 'http://one:8080' }) },
    { two: routed('b', { 'basicauth.users': ANN }) },
    {
      two: {
        'traefik.http.routers.two.rule': 'Host(`b.test`) && PathPrefix(`/x`)',
        'traefik.http.routers.two.middlewares': 'secure,strip',
        'traefik.http.middlewares.secure.redirectscheme.scheme': 'https',
        'traefik.http.middlewares.strip.stripprefix.prefixes': '/x',
      },
    },
    {},
  ]
  for (const change of changes) {
    const before = reloads()
    await serve({ one, ...change })
    t.equal(reloads(), before, JSON.stringify(change).slice(0, 200))
    t.match(await text(session.request({ ':authority': 'a.test' })), 'one.1')
  }
})

t.test('the proxy asks for the addresses of tasks once, and again when they have changed', async (t) => {
  await tasks.start('moving')
  await serve({ moving: own('http://a.test') })
  const asksAgain = async (): Promise<boolean> => {
    tasks.questions.length = 0
    for (let count = 0; count < 10; count++) await sleep(20).then(() => taskOf('http://a.test'))
    return tasks.questions.includes('A moving')
  }
  while (await asksAgain());
  const { address } = await tasks.start('moving')
  tasks.addresses.set('moving', [address])
  while ((await taskOf('http://a.test')) !== 'moving.2');
  t.notOk(tasks.questions.includes('AAAA moving'), 'tasks have only IPv4 addresses')
})

t.test('a renewed certificate serves at once, also for a name that a wildcard covers', async (t) => {
  const { sites } = labelSites({ one: own('a.w.test,*.w.test') })
  await load(sites)
  const before = reloads()
  for (const certificate of [newHostCertificate(WEB_ROOT, 'a.w.test', context), certificateFor(['a.w.test'])]) {
    await load(sites.map((site) => (site.host === 'a.w.test' ? { ...site, certificate } : site)))
    t.equal(await servedCertificate('A.w.test'), certificate.certPem.split(/(?<=E-----\n)(?=-)/)[0]?.trim())
  }
  t.equal(reloads(), before)
  for (const host of ['b.w.test', 'b_c.w.test', 'pr--12.w.test', 'xn--bcher-kva.w.test'])
    t.equal(await taskOf(`https://${host}`), 'one.1')
})

t.test('a restarted worker needs no reload, and removes the keys of former hosts', async (t) => {
  const guarded = (host: string) => own(host, { allow: '192.0.2.0/24' })
  await serve({ one: guarded('a.test'), two: guarded('b.test') })
  const before = reloads()
  await proxy.restartWorker()
  await serve({ two: guarded('b.test'), three: own('c.test') })
  t.equal(reloads(), before)
  await t.rejects(servedCertificate('a.test'), { message: /alert|unrecognized name/ })
  t.has(await ask('https://b.test'), { status: 403 })
  t.has(await ask('http://a.test'), { status: 404 })
  t.equal(await taskOf('https://c.test'), 'three.1')
  t.equal(readdirSync(`${PROGRAM_FOLDER}/certificates`).length, 2)
})

t.test('a request sees the old routes of its host or the new ones', async (t) => {
  const [name = '', bcrypt = ''] = ANN.split(':')
  const to = (path: string, steps: readonly Step[] = []): SiteRoute => ({
    scheme: 'http',
    path,
    match: 'folder',
    steps,
    url: '',
    backend: { serviceId: 'one', service: 'one', port: TASK_PORT },
  })
  const fixed = [to('/admin', [{ kind: 'basic-auth', users: [{ name, bcrypt }] }]), to('')]
  const change = (count: number): Promise<void> => {
    const more = Array.from({ length: count % 9 }, (_, at) => to(`/admin${at}`))
    return load([{ host: 'a.test', routes: [...more, ...fixed], certificate: undefined, passesChallenges: false }])
  }
  await change(0)
  const statuses = new Set<number>()
  const state = { isChanging: true }
  const clients = Array.from({ length: 4 }, async () => {
    while (state.isChanging) statuses.add((await ask('http://a.test/admin')).status)
  })
  for (let count = 1; count < 30; count++) await change(count)
  state.isChanging = false
  await Promise.all(clients)
  t.same([...statuses], [401])
})

t.test('an untidy host finds no route and no key', async (t) => {
  await serve({ one: own('a.test', { redirect: 'off' }) })
  const lines = proxy.log().length
  for (const host of ['.a.test', 'a..test', 'a.test..', '*.test', '*', '..', '+', `${'a.'.repeat(300)}a.TEST`])
    t.has(await ask('http://a.test', { headers: { host } }), { status: 404 }, host.slice(0, 20))
  for (const servername of ['b.test', '../certificates/a.test', '*', '']) {
    const socket = connect({ port: 443, host: '127.0.0.1', servername, rejectUnauthorized: false })
    await t.rejects(once(socket, 'secureConnect'), { message: /alert|unrecognized name/ }, servername)
  }
  t.same(proxy.log().slice(lines), [])
  await ask('http://a.test', { headers: { 'swarmctl-entry': 'x' } })
  t.notOk(tasks.received.at(-1)?.headers['swarmctl-entry'])
})

t.test('a request finds the one task that listens, however many refuse it', async (t) => {
  // So many that a request would run out of time if each took seconds to refuse.
  for (let count = 0; count < 8; count++) tasks.newAddress('sparse')
  const { name } = await tasks.start('sparse')
  await serve({ sparse: own(`http://sparse.test:${TASK_PORT}`) })
  for (let count = 0; count < 8; count++) t.match((await ask('http://sparse.test')).body, `"task":"${name}"`)
})
