// The table of routes with the real Caddy: it answers as a configuration with all routes does, and the common changes
// need no reload. SEED=7 draws other routes; ROUNDS=50 makes it longer.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { get } from 'node:http'
import { connect as connectHttp2 } from 'node:http2'
import { text } from 'node:stream/consumers'
import { connect } from 'node:tls'
import t from 'tap'
import { findServer } from '../../lab/image-sources.ts'
import type { Backend, KeyPair, Site, SiteRoute } from '../../src/api/http/site.ts'
import { type Step, UNAVAILABLE } from '../../src/api/routes/route.ts'
import { createLeafCertificate, publicKeyOf } from '../../src/lib/crypto/x509.ts'
import { errorCode } from '../../src/lib/errors.ts'
import { newSerial } from '../../src/lib/net/x509-node.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { newHostCertificate } from '../../src/manager/http/web-certificates.ts'
import { caddyConfig } from '../../src/worker/caddy/caddy-config.ts'
import { TABLE_FOLDER } from '../../src/worker/caddy/caddy-lookup.ts'
import { tableFiles } from '../../src/worker/caddy/table-files.ts'
import { ANN } from '../support/htpasswd.ts'
import { labelSites, type Services, WEB_ROOT } from '../support/label-sites.ts'
import { enterOwnNetwork } from '../support/own-network.ts'
import { ask, isOldCaddy, type RealProxy, realProxy } from '../support/real-proxy.ts'
import { TASK_PORT } from '../support/recording-tasks.ts'
import { firstOrRest, quickTest, soakTest } from '../support/soak.ts'

enterOwnNetwork()
t.setTimeout(600_000)

const SEED = Number(process.env.SEED ?? 1)
const ROUNDS = Number(process.env.ROUNDS ?? 2)
const SERVICES: readonly string[] = ['one', 'two', 'three']
const HOSTS: readonly string[] = ['a.test', 'b.a.test', 'x_y.a.test', '*.a.test', '*.test', 'test', '']
const ASKED_HOSTS: readonly string[] = [
  ...HOSTS.slice(0, 3),
  'A.Test',
  'a.test.',
  'B.a.test.:80',
  'c.a.test',
  'test',
  'c.d.e',
]
const SEGMENTS: readonly string[] = ['a', 'ab', 'aB', 'b', 'a.b', '+', 'x'.repeat(80)]
const withTable = { skip: isOldCaddy() && 'Caddy 2.6 cannot use the table' }

const context = { nowMs: Date.now(), random: new SeededRandom(1) }
const route = (to: string, options: Readonly<Record<string, string>> = {}): Record<string, string> => ({
  'io.swarmctl.http': to,
  ...Object.fromEntries(Object.entries(options).map(([name, value]) => [`io.swarmctl.http.${name}`, value])),
})
const taskOf = async (url: string): Promise<string> => JSON.parse((await ask(url)).body).task as string

function certificateFor(dnsNames: readonly string[]): KeyPair {
  const { keyPem } = newHostCertificate(WEB_ROOT, 'a.test', context)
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

/** Neither Node.js nor Debian's curl speaks HTTP/3, so a second Caddy is the client. */
async function askOverHttp3(host: string): Promise<string> {
  const transport = { protocol: 'http', versions: ['3'], tls: { server_name: host, insecure_skip_verify: true } }
  const headers = { request: { set: { Host: [host] } } }
  const handle = [{ handler: 'reverse_proxy', upstreams: [{ dial: '127.0.0.1:443' }], transport, headers }]
  const servers = { client: { listen: ['127.0.0.1:8000'], routes: [{ handle }] } }
  const client = spawn(findServer('caddy'), ['run', '--config', '-'], { env: { HOME: '/run' } })
  client.stdin.end(JSON.stringify({ admin: { disabled: true }, apps: { http: { servers } } }))
  try {
    for await (const chunk of client.stderr.iterator({ destroyOnReturn: false }))
      if (String(chunk).includes('serving initial')) break
    const [answer] = await once(get('http://127.0.0.1:8000', { agent: false }), 'response')
    return await text(answer)
  } finally {
    client.kill('SIGKILL')
    await once(client, 'exit')
  }
}

/** What clients and tasks see of random requests to random sites. */
async function randomRun({ tasks, load }: RealProxy): Promise<readonly string[]> {
  const random = new SeededRandom(SEED)
  const pick = <T>(items: readonly T[]): T => items[random.below(items.length)]!
  const some = <T>(most: number, make: () => T): T[] => Array.from({ length: random.below(most + 1) }, make)
  const path = (segments = SEGMENTS): string => some(3, () => `/${pick(segments)}`).join('')
  const backend = (): Backend => ({ serviceId: pick(SERVICES), service: '', port: TASK_PORT })
  const step = (own: string): Step =>
    pick<Step>([
      { kind: 'strip-prefix', prefixes: [own || '/a'] },
      { kind: 'add-prefix', prefix: path() || '/v1' },
      { kind: 'redirect', scheme: 'https', host: pick(['', 'to.test']), permanent: pick([true, false]) },
      { kind: 'allow', ranges: [pick(['127.0.0.0/8', '192.0.2.0/24'])] },
      UNAVAILABLE,
    ])
  const aRoute = (own: string): SiteRoute => ({
    scheme: pick(['http', 'http', 'https']),
    url: '',
    path: own,
    match: pick(['folder', 'prefix', 'exact']),
    steps: some(pick([0, 2]), () => step(own)),
    backend: backend(),
    canary: pick([undefined, undefined, { percent: 100, backend: backend() }]),
  })
  for (const service of SERVICES) await tasks.start(service)
  const seen: string[] = []
  for (let round = 0; round < ROUNDS; round++) {
    const sites = HOSTS.filter(() => random.below(4) > 0).map((host): Site => {
      const routes = some(pick([2, 30]), () => aRoute(path())).sort((a, b) => b.path.length - a.path.length)
      return {
        host,
        routes,
        certificate: host ? newHostCertificate(WEB_ROOT, host, context) : undefined,
        passesChallenges: false,
      }
    })
    await load(sites)
    for (let count = 0; count < 150; count++) {
      const asked = path([...SEGMENTS, ...SEGMENTS, 'A', '%61', 'a%2Fb', '', '.', '..', 'abc', '%7Benv.HOME%7D'])
      const url = `${pick(['http', 'http', 'https'])}://${pick(ASKED_HOSTS)}${asked}${pick(['', '/', '?q={x}'])}`
      const answer = await ask(url).then(({ status, headers, body }) => [status, headers.location, body], errorCode)
      seen.push(`${url} ${JSON.stringify(answer)}`)
    }
  }
  return seen
}

quickTest('a path with usual options takes one lookup', (t) => {
  const options = { hsts: 'on', 'strip-prefix': 'on' }
  const { sites } = labelSites({ ['i'.repeat(25)]: route('shop.example.com/admin,shop.example.com/api', options) })
  const files = sites.flatMap((site) => [...tableFiles(site, 'current').files.keys()])
  const entries = files.filter((file) => !file.startsWith('certificates/')).map((file) => file.split('/', 2).join('/'))
  t.same(entries.toSorted(), ['hosts/http', 'hosts/https', 'links/1', 'links/1'])
  t.end()
})

soakTest(`the table answers as a configuration with all routes does, with the seed ${SEED}`, withTable, async (t) => {
  const runs: (readonly string[])[] = []
  for (const hasTable of [false, true])
    await t.test(hasTable ? 'with the table' : 'in a container of an older worker', async (t) => {
      runs.push(await randomRun(await realProxy(t, undefined, { hasTable })))
      t.equal(readdirSync(TABLE_FOLDER).includes('hosts'), hasTable)
    })
  const [compiled = [], table = []] = runs
  const at = compiled.findIndex((line, index) => line !== table[index])
  t.equal(table[at], compiled[at])
  t.ok(compiled.some((line) => line.includes('[200,')))
})

quickTest('without the table, routes of one kind share their handlers', async (t) => {
  const { sites } = labelSites({ one: route('a.test,b.test/x,c.test'), two: route('d.test:81') })
  const proxies = (some: readonly Site[]): number =>
    JSON.stringify(caddyConfig(some, '', 'current')).split('"reverse_proxy"').length
  t.equal(proxies(sites), proxies(sites.slice(0, 1)))
})

for (const hasTable of firstOrRest([true, false]))
  t.test(
    `a certificate also serves its names that have no route, ${hasTable ? 'with' : 'without'} the table`,
    async (t) => {
      const { tasks, load } = await realProxy(t, undefined, { hasTable })
      for (const service of SERVICES) await tasks.start(service)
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
      const labelled = labelSites({ one: route('a.test,http://plain.test'), two: route('b.test') }).sites
      const sites = labelled.map((site) => (site.host === 'a.test' ? { ...site, certificate } : site))
      await load(sites)
      for (const host of ['other.test', 'x_y.test', 'a.wild.test'])
        t.has(await ask(`https://${host}`), { status: 404 }, host)
      const { routes } = labelSites({ three: route('c.test') }).sites[0]!
      await load([...sites, { host: '', routes, certificate: undefined, passesChallenges: false }])
      for (const host of others) t.equal(await taskOf(`https://${host}`), 'three.1', host)
      t.equal(await taskOf('https://b.test'), 'two.1')
      t.notOk(readdirSync(TABLE_FOLDER).includes('x'))
      await load(sites.filter(({ host }) => host !== 'a.test'))
      await t.rejects(ask('https://other.test'), { message: /alert/ })
    },
  )

quickTest('with the table', withTable, async (t) => {
  const proxy = await realProxy(t)
  const { tasks, serve, load, reloads } = proxy
  for (const service of SERVICES) await tasks.start(service)

  await t.test('the common changes need no reload, and leave an idle connection open', async (t) => {
    const one = route('a.test')
    await serve({ one })
    const session = connectHttp2('https://127.0.0.1', { ca: WEB_ROOT.certPem, servername: 'a.test' })
    t.teardown(() => session.destroy())
    const changes: readonly Services[] = [
      { two: route('b.test') },
      { two: route('http://c.test:81,b.test/x:82,a.test/y', { redirect: 'off', www: 'on' }) },
      { two: route('b.test/x', { 'strip-prefix': 'on', 'add-prefix': '/v1' }) },
      { two: route('b.test/x/y', { 'strip-prefix': 'on', protocol: 'h2c' }) },
      { two: route('b.test/x', { 'strip-prefix': 'on', maintenance: 'on' }) },
      { two: route('b.test'), three: route('b.test', { weight: '5' }) },
      { two: route('b.test'), three: route('b.test', { weight: '100' }) },
      { two: route(Array.from({ length: 300 }, (_, at) => `b.test/${at}`).join()) },
      { two: route(`${`${'h'.repeat(60)}.`.repeat(4)}test/${'p'.repeat(255)}`, { 'strip-prefix': 'on' }) },
      { two: route('b.test', { hsts: 'preload' }) },
      { two: route('b.test', { compress: 'off' }) },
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

  await t.test('the proxy asks only for IPv4 addresses, also while a service has no task', async (t) => {
    await serve({ one: route('a.test'), none: route('b.test', { timeout: '1s' }) })
    t.equal(await taskOf('https://a.test'), 'one.1')
    t.has(await ask('https://b.test'), { status: 503 })
    t.same([...new Set(tasks.questions)], ['A'])
  })

  await t.test('a renewed certificate serves at once, also for a name that a wildcard covers', async (t) => {
    const { sites } = labelSites({ one: route('a.w.test,*.w.test') })
    await load(sites)
    const before = reloads()
    const certificate = newHostCertificate(WEB_ROOT, 'a.w.test', context)
    await load(sites.map((site) => (site.host === 'a.w.test' ? { ...site, certificate } : site)))
    const socket = connect({ port: 443, host: '127.0.0.1', servername: 'A.w.test', ca: WEB_ROOT.certPem })
    await once(socket, 'secureConnect')
    t.equal(
      socket.getPeerX509Certificate()?.toString().trim(),
      certificate.certPem.split(/(?<=E-----\n)(?=-)/)[0]?.trim(),
    )
    socket.destroy()
    t.equal(reloads(), before)
    for (const host of ['b.w.test', 'b_c.w.test', 'pr--12.w.test', 'xn--bcher-kva.w.test'])
      t.equal(await taskOf(`https://${host}`), 'one.1')
  })

  await t.test('a new kind of rule needs one reload, and a restarted worker none', async (t) => {
    const before = reloads()
    const guarded = (host: string) => route(host, { allow: '192.0.2.0/24' })
    await serve({ one: guarded('a.test') })
    await serve({ one: guarded('a.test'), two: guarded('b.test') })
    await proxy.restartWorker()
    await serve({ two: guarded('b.test'), three: route('c.test') })
    t.equal(reloads(), before + 1)
    t.has(await ask('https://b.test'), { status: 403 })
    t.has(await ask('http://a.test'), { status: 404 })
    t.equal(await taskOf('https://c.test'), 'three.1')
    t.match(await askOverHttp3('c.test'), 'three.1')
    t.same(readdirSync(`${TABLE_FOLDER}/certificates`), ['b.test', 'c.test'])
  })

  await t.test('a request sees the old routes of its host or the new ones', async (t) => {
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

  await t.test('an untidy host finds no route and no key, and Caddy orders no certificate', async (t) => {
    await serve({ one: route('a.test', { redirect: 'off' }) })
    const lines = proxy.log().length
    for (const host of ['.a.test', 'a..test', 'a.test..', '*.test', '*', '..', '+', `${'a.'.repeat(300)}a.TEST`])
      t.has(await ask('http://a.test', { headers: { host } }), { status: 404 }, host.slice(0, 20))
    for (const servername of ['b.test', '../certificates/a.test', '*', '']) {
      const socket = connect({ port: 443, host: '127.0.0.1', servername, rejectUnauthorized: false })
      await t.rejects(once(socket, 'secureConnect'), { message: /alert/ }, servername)
    }
    t.same(proxy.log().slice(lines), [])
    const [answer] = await once(get('http://127.0.0.1:2020/?server_name=a.test'), 'response')
    t.equal(answer.resume().statusCode, 404)
    await ask('http://a.test', { headers: { 'swarmctl-entry': 'x' } })
    t.notOk(tasks.received.at(-1)?.headers['swarmctl-entry'])
  })
})
