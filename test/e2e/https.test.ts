// Routes on real hosts with the real proxy: one label gives HTTPS on every node, each option does what it says, and
// Caddy issues a certificate as an ACME server. test/soak/proxy/https.test.ts has faults, load and a browser.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import t from 'tap'
import { fromConda } from '../../lab/image-sources.ts'
import { PROXY_IMAGE } from '../../lab/images.ts'
import { projectRoot } from '../../lab/layout.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { newHostCertificate, newWebRoot } from '../../src/manager/http/web-certificates.ts'
import { ANN } from '../support/htpasswd.ts'
import { quickOrFull, quickTest, soakTest } from '../support/soak.ts'
import { freshCluster } from './support/fresh-cluster.ts'
import { Web } from './support/web.ts'

const cluster = await freshCluster(t, { workers: ['n2', 'n3'] })
const { lab } = cluster
const one = cluster.manager()
await lab.loadImages('https')
const web = new Web(cluster)
await web.set(`image=${PROXY_IMAGE}`, 'placement=node.hostname!=n3')
const env = web.file('web.env', 'HELLO_IMAGE=echo:1\nDOMAIN=shop.test\n')
const example = join(projectRoot, 'compose-examples/https.yml')
await web.swarmctl('stack', 'deploy', '-d', '--resolve-image=never', '--env-file', env, '-c', example, 'shop')
const proxies = await web.tasks('swarmctl_proxy', 2)
web.trust(await web.swarmctl('route', 'ca'))

/** Replaces all labels of the service "app". */
async function label(Labels: Readonly<Record<string, string>>): Promise<void> {
  const { Version, Spec } = await cluster.api<{ Version: { Index: number }; Spec: ServiceSpec }>(
    one,
    'GET',
    '/services/app',
  )
  await cluster.api(one, 'POST', `/services/app/update?version=${Version.Index}`, { ...Spec, Labels })
}

function route(to: string, options: Readonly<Record<string, string>> = {}): Promise<void> {
  const labels = Object.entries(options).map(([name, value]) => [`io.swarmctl.http.${name}`, value])
  return label({ 'io.swarmctl.http': to, ...Object.fromEntries(labels) })
}

quickTest('the example answers on every node, also on one without a proxy', async (t) => {
  t.has(await web.echo('https://shop.test/admin/a'), { url: '/a' })
  for (const node of lab.hosts) {
    const { headers } = await web.echo('https://shop.test/', ['-H', 'X-Forwarded-For: 192.0.2.1'], node)
    t.has(headers, { host: 'shop.test', 'x-forwarded-for': lab.clientAddress, 'x-forwarded-proto': 'https' })
  }
  t.has(await web.ask('http://shop.test/a?b={env.PATH}'), { status: 308, location: 'https://shop.test/a?b={env.PATH}' })
  t.has(await web.ask('https://www.shop.test/a'), { status: 308, location: 'https://shop.test/a' })
  t.has(await web.ask('http://other.test/'), { status: 404 })
  t.has(await web.ask('https://shop.test/admin/../a'), { status: 400 })
  t.has(await web.echo('https://shop.test/administrator'), { url: '/administrator' })
  const { body } = await web.ask(`https://shop.test/${'x'.repeat(600)}`, ['-i', '--compressed'])
  for (const header of [/^HTTP\/2 200/, /content-encoding: gzip/, /alt-svc: h3/]) t.match(body, header)
})

quickTest('route ls, route inspect and why show the routes', async (t) => {
  t.match(await web.swarmctl('route', 'ls'), /https:\/\/shop.test +shop_web +8080 +\d +cluster +\d{4}-/)
  t.equal(
    await web.swarmctl('route', 'ls', '-q'),
    'https://shop.test\nhttps://shop.test/admin\nhttps://www.shop.test\n',
  )
  t.equal(await web.swarmctl('route', 'ls', '--format', '{{.Service}}'), 'shop_web\nshop_admin\nshop_web\n')
  t.equal(await web.swarmctl('route', 'inspect', '--format', '{{.Certificate.Issuer}}', 'shop.test/admin'), 'cluster\n')
  await t.rejects(web.swarmctl('route', 'inspect', 'other.test'), /no such route: other.test/)
  t.match(await web.swarmctl('why', 'shop_web'), 'https://shop.test leads to port 8080')
})

quickTest('swarm import leaves the proxy out, and says so', async (t) => {
  const { stdout, stderr } = await one.swarmctl(['-H', `unix://${one.paths.swarmdSocket}`, 'swarm', 'import'])
  t.match(stderr, 'the service swarmctl_proxy is left out')
  t.match(stdout, 'shop_web')
  t.notMatch(stdout, 'swarmctl_proxy')
})

soakTest('only the proxy reaches the tasks of a service that gets a route later', async (t) => {
  await web.swarmctl('network', 'create', '-d', 'overlay', '--internal', 'inner')
  await web.create('app', '--network=inner', '--mode=global', '--endpoint-mode=dnsrr', '--update-parallelism=0')
  await cluster.docker(one, 'service', 'update', '-d', '--label-add', 'io.swarmctl.http=app.test', 'app')
  const seen = new Set<string>()
  await web.waitFor('each task answers', async () => seen.add((await web.echo('https://app.test')).task).size === 3)
  const url = `http://${(await web.route('app.test'))?.ServiceID}.backends.swarmctl:8080`
  const fetch = (task: string) => web.swarmctl('exec', task, 'sh', '-c', `timeout 2 wget -qO- ${url}; true`)
  t.notMatch(await fetch((await web.tasks('shop_web', 2))[0]!), '"app"')
  await web.waitFor('the proxy gets an answer there', async () => (await fetch(proxies[0]!)).includes('"app"'))
})

soakTest('prefixes, sizes, time limits and plain HTTP', async (t) => {
  await route('a.test/api', { 'strip-prefix': 'on', 'add-prefix': '/v1', 'max-body': '1k', redirect: 'off' })
  t.has(await web.echo('https://a.test/api/a%2Fb?c'), { url: '/v1/a%2Fb?c', headers: { 'x-forwarded-prefix': '/api' } })
  t.has(await web.echo('http://a.test/api', ['-d', 'x'.repeat(1024)]), { url: '/v1/' })
  t.has(await web.ask('https://a.test/api', ['-d', 'x'.repeat(1025)]), { status: 413 })
  await route('b.test', { timeout: '200ms' })
  await web.until(504, 'https://b.test/?wait=60000')
})

soakTest('passwords and addresses restrict access', async (t) => {
  await web.swarmctl('secret', 'create', 'users', web.file('users', `${ANN}\r\n`))
  await route('c.test', { 'basic-auth': 'users', allow: lab.clientAddress })
  await web.until(200, 'https://c.test', ['-u', 'ann:open'])
  t.has(await web.ask('https://c.test'), { status: 401 })
  t.has(await web.ask('https://c.test', ['-u', 'ann:shut']), { status: 401 })
  await route('d.test', { allow: '192.0.2.0/24' })
  await web.until(403, 'https://d.test', ['-H', 'X-Forwarded-For: 192.0.2.1'])
})

soakTest('a maintenance page stays text', async (t) => {
  const page = String.raw`<style>p{color:red}</style>{env.PATH} \{env.PATH\} \\{system.hostname} {{http.vars.brace}} %[src] $HOME ü}`
  await web.swarmctl('config', 'create', 'page', web.file('page', page))
  await route('e.test', { maintenance: 'on', 'maintenance-page': 'page' })
  t.equal((await web.until(503, 'https://e.test')).body, page)
})

soakTest('a cookie keeps a client on its task, and a canary gets its share', async (t) => {
  const answers = async (url: string, flags: readonly string[] = []) =>
    (await web.ask(url, [...flags, ...Array(299).fill(url)])).body
  await route('f.test', { sticky: 'on' })
  await web.echo('https://f.test')
  t.equal(new Set((await answers('https://f.test', ['-b', '/dev/null'])).match(/"task":"\w+"/g)).size, 1)
  await route('shop.test', { weight: '25' })
  await web.waitFor('the canary answers', async () => (await web.echo('https://shop.test')).name === 'app')
  const share = (await answers('https://shop.test')).match(/"app"/g)?.length ?? 0
  t.ok(share > 30 && share < 120, `${share} of 300 is within six standard deviations`)
})

soakTest('HTTP/2 with trailers reaches the back end, under a wildcard certificate from a secret', async (t) => {
  const context = { nowMs: Date.now(), random: new SeededRandom(1) }
  const root = newWebRoot('own', context)
  const { certPem, keyPem } = newHostCertificate(root, '*.g.test', context)
  await web.swarmctl('secret', 'create', 'own', web.file('own', keyPem + certPem))
  await route('*.g.test:8081', { protocol: 'h2c', certificate: 'own' })
  const { body } = await web.until(200, 'https://x.g.test', ['-i', '--cacert', web.file('own-ca', root.certPem)])
  t.match(body, /HTTP\/2.0\s+grpc-status: 0/)
})

soakTest("the PROXY protocol tells a task the client's address", async (t) => {
  await route('h.test:8082', { 'proxy-protocol': 'v1' })
  t.match((await web.until(200, 'https://h.test')).body, `PROXY TCP4 ${lab.clientAddress} `)
})

soakTest(
  'a paused download outlives a start-first update, and delays a stop-first one no more than an idle connection',
  async (t) => {
    const size = 64 << 20
    const flags = ['--update-order=start-first', '--constraint=node.hostname==n2', '--label=io.swarmctl.drain=1h']
    await web.create(
      'routed',
      ...flags,
      '-l',
      'io.swarmctl.http=files.test:8080',
      '-l',
      'io.swarmctl.http.compress=off',
    )
    await web.create('published', ...flags, '-p', '8090:8080')
    await web.create('idle', ...flags, '-p', '8091:8081')
    await web.create('paused', '--label=io.swarmctl.drain=1h', '-p', '8092:8080')
    await web.echo('http://files.test:8092/')
    await web.echo('https://files.test/')
    await web.echo('http://files.test:8090/')
    await web.until(200, 'http://files.test:8091/', ['--http2-prior-knowledge'])
    /** Resolves when the client has its first data. It stops reading once the pipe to this process is full. */
    const begin = async (...argv: readonly string[]) => {
      const [command = '', ...args] = lab.clientArgv(argv)
      const child = spawn(command, args, { stdio: ['ignore', 'pipe', 'inherit'] })
      t.teardown(() => void child.kill())
      await once(
        child.stdout.on('readable', () => {}),
        'readable',
      )
      return child.stdout
    }
    const curl = ['curl', '-sS', '--noproxy', '*', '--connect-to', `::${one.address}:`, '--cacert', web.caFile]
    const downloads = {
      routed: await begin(...curl, `https://files.test/?size=${size}`),
      published: await begin(...curl, `http://files.test:8090/?size=${size}`),
    }
    await begin(...curl, `http://files.test:8092/?size=${size}`)
    await begin(process.execPath, '-e', `require('net').connect(8091, '${one.address}').pipe(process.stdout)`)

    const replace = (name: string) => web.swarmctl('service', 'update', '-d', '--force', '--no-resolve-image', name)
    for (const name of Object.keys(downloads)) {
      await replace(name)
      await web.tasks(name, 2)
    }
    // These tasks begin their drain last, so their end shows that the others have been quiet for long enough.
    for (const name of ['idle', 'paused']) {
      const [old = ''] = await web.tasks(name, 1)
      await replace(name)
      await web.waitFor(`the ${name} task has stopped`, async () => !(await web.tasks(name, 1)).includes(old))
    }
    for (const [name, download] of Object.entries(downloads)) {
      let bytes = 0
      for await (const chunk of download) bytes += (chunk as Buffer).length
      t.equal(bytes, size, name)
      await web.tasks(name, 1)
    }
    await web.swarmctl('service', 'rm', 'routed', 'published', 'idle', 'paused')
  },
)

soakTest('Traefik labels become routes, also after a restart of swarmd', async (t) => {
  await label({
    'traefik.http.routers.app.rule': 'Host(`i.test`) && (PathPrefix(`/new`) || PathPrefix(`/old`))',
    'traefik.http.routers.app.entrypoints': 'websecure',
    'traefik.http.routers.app.middlewares': 'moved,auth@swarm,strip',
    'traefik.http.middlewares.moved.redirectregex.regex': '/old/([a-z]+)',
    'traefik.http.middlewares.moved.redirectregex.replacement': '/new/$1',
    'traefik.http.middlewares.auth.basicauth.users': ANN,
    'traefik.http.middlewares.strip.stripprefix.prefixes': '/new',
  })
  const two = lab.host('n2')
  await two.stopSwarmd()
  t.has(await web.ask('https://shop.test', [], two), { status: 200 })
  await web.set('traefik-labels=on')
  await two.startSwarmd()
  t.has(await web.echo('https://i.test/new/a', ['-u', 'ann:open'], two), { url: '/a' })
  t.has(await web.ask('https://i.test/new/a', [], two), { status: 401 })
  t.has(await web.ask('https://i.test/old/a?{env.PATH}', [], two), {
    status: 307,
    location: 'https://i.test/new/a?{env.PATH}',
  })
})

soakTest('an ACME server validates through any node, and every node serves its certificate', async (t) => {
  await web.swarmctl('stack', 'rm', 'shop')
  await route('acme.test')
  if (!fromConda('caddy')) return void t.pass('an ACME server', { skip: 'there is no Caddy' })
  const host = lab.host('n3')
  const engine = (...args: string[]) => host.docker(args, { to: 'engine' })
  const options = 'admin off\nskip_install_trust\nauto_https disable_redirects\nstorage file_system /data'
  const caddyfile = `{\n${options}\n}\n${host.address}:9443 {\ntls internal\nacme_server\n}\n`
  const run = [
    'run',
    '-d',
    '--name=acme',
    '--network=host',
    `--add-host=acme.test:${host.address}`,
    '-e',
    `FILE=${caddyfile}`,
  ]
  t.teardown(() => engine('rm', '-f', 'acme'))
  await engine(...run, 'caddy:lab', 'sh', '-c', 'echo "$FILE" > Caddyfile && exec caddy run')
  const rootPem = await web.waitFor(
    'its root',
    async () => (await engine('exec', 'acme', 'cat', '/data/pki/authorities/local/root.crt')).stdout,
  )
  const root = web.file('acme-ca', rootPem)
  await web.swarmctl('config', 'create', 'acme-root', root)
  const directory = `https://${host.address}:9443/acme/local/directory`
  await web.set(`acme=${directory}`, 'acme.trust=acme-root', 'acme.email=admin@acme.test')
  for (const node of lab.hosts) await web.until(200, 'https://acme.test', ['--cacert', root], node)
  t.equal((await web.route('acme.test'))?.Certificate?.Issuer, directory)
})

t.test('no route has restarted a proxy, and the proxy leaves with the last route', async (t) => {
  t.same(await web.tasks('swarmctl_proxy', 2), proxies)
  await web.swarmctl(...quickOrFull(['stack', 'rm', 'shop'], ['service', 'rm', 'app']))
  await web.waitFor('no service is left', async () => (await web.swarmctl('service', 'ls', '-q')) === '')
})
