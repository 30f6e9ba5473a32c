// The real proxy in front of servers that are no tasks: an HTTPS server outside the cluster, and a program on the node.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { PROXY_IMAGE } from '../../../lab/images.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import { newHostCertificate, newWebRoot } from '../../../src/manager/http/web-certificates.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { Web } from '../../e2e/support/web.ts'

t.setTimeout(1_200_000)
const lab = await namedLab(t, 'e2eoutside', { managers: 1, workers: 0, images: 'https', swarmd: false })
const n1 = lab.host('n1')
await n1.exec(['sh', '-c', `rm -f /etc/resolv.conf; echo nameserver ${lab.clientAddress} >/etc/resolv.conf`])
await n1.startSwarmd()
const web = new Web(await Cluster.form(lab))
await web.set(`image=${PROXY_IMAGE}`, 'traefik-labels=on')

const context = { nowMs: Date.now(), random: new SeededRandom(1) }
const root = newWebRoot('outside', context)
const { certPem, keyPem } = newHostCertificate(root, '*.shop.test', context)
const [program = '', ...args] = lab.clientArgv([
  process.execPath,
  fileURLToPath(new URL('outside-server.js', import.meta.url)),
  lab.clientAddress,
  web.file('outside.pem', `${certPem}\n${keyPem}`),
])
const outside = spawn(program, args, { stdio: ['pipe', 'pipe', 'inherit'] })
t.teardown(() => void outside.stdin.end())
await once(outside.stdout, 'data')

async function resolveTo(address: string): Promise<void> {
  outside.stdin.write(`${address}\n`)
  await once(outside.stdout, 'data')
}

const labels = (...all: readonly string[]): readonly string[] => all.map((one) => `--label=${one}`)
const external = (service: string, host: string, ...more: readonly string[]): Promise<string> =>
  web.create(service, '--replicas=0', ...labels(`io.swarmctl.external=${host}`, ...more))
const HTTPS = ['io.swarmctl.http.protocol=https', 'io.swarmctl.http.tls-ca=outside-ca']

await web.swarmctl('config', 'create', 'outside-ca', web.file('outside-ca.pem', root.certPem))
await external(
  'nas',
  'box.shop.test',
  'io.swarmctl.http=nas.shop.test:8443',
  `io.swarmctl.http.allow=${lab.clientAddress}`,
  'io.swarmctl.http.request-header.X-Team=ops',
  ...HTTPS,
)
await web.tasks('swarmctl_proxy', 1)
web.trust(await web.swarmctl('route', 'ca'))

t.test('a request reaches the outside server with the name of the route, and with its headers', async (t) => {
  t.has(await web.echo('https://nas.shop.test/a?b'), {
    name: 'nas.shop.test',
    url: '/a?b',
    headers: { host: 'nas.shop.test', 'x-team': 'ops', 'x-forwarded-for': lab.clientAddress },
  })
})

t.test('a WebSocket reaches it', async (t) => {
  const upgrade = ['Connection: Upgrade', 'Upgrade: websocket', 'Sec-WebSocket-Version: 13']
  const headers = [...upgrade, 'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ=='].map((header) => `-H${header}`)
  t.match(await web.ask('https://nas.shop.test/', ['--http1.1', ...headers]), { status: 101, body: /from outside/ })
})

t.test('the access log and route ls name the host', async (t) => {
  t.match(await web.swarmctl('route', 'logs', 'nas'), / nas\(box\.shop\.test\) .* GET nas\.shop\.test \/a\?b 200 /)
  t.match(await web.swarmctl('route', 'logs', '--format=json', 'nas'), '"Service":"nas","External":"box.shop.test"')
  t.match(
    await web.swarmctl('route', 'ls'),
    /TASKS +EXTERNAL .*\nhttps:\/\/nas.shop.test +nas +8443 +0 +box.shop.test /,
  )
  t.same((await web.route('nas.shop.test'))?.Problems, [])
})

t.test('a guard keeps clients out', async (t) => {
  await external('shut', 'box.shop.test', 'io.swarmctl.http=shut.shop.test:8443', 'io.swarmctl.http.allow=192.0.2.0/24')
  await t.resolves(web.until(403, 'https://shut.shop.test'))
})

t.test('the certificate must fit the route, unless a label names another', async (t) => {
  await external('other', lab.clientAddress, 'io.swarmctl.http=other.test:8443', ...HTTPS)
  await web.until(502, 'https://other.test')
  await web.swarmctl('service', 'update', '-d', '--label-add=io.swarmctl.http.tls-name=box.shop.test', 'other')
  t.has(await web.echo('https://other.test'), { name: 'box.shop.test', headers: { host: 'other.test' } })
})

t.test("with Traefik's passhostheader=false, the server is called by its own name", async (t) => {
  const server = ['server.port=8443', 'server.scheme=https', 'passhostheader=false']
  await external(
    'hosted',
    'box.shop.test',
    'traefik.http.routers.hosted.rule=Host(`hosted.test`)',
    ...server.map((one) => `traefik.http.services.hosted.loadbalancer.${one}`),
    'io.swarmctl.http.tls-ca=outside-ca',
  )
  t.has(await web.echo('http://hosted.test'), { name: 'box.shop.test', headers: { host: 'box.shop.test:8443' } })
})

t.test('a program on the node takes over from a task, and serves as an auth server', async (t) => {
  const run = ['run', '-d', '--pull=never', '--network=host', '-e', 'NAME=on the node', 'echo:1']
  t.equal((await n1.docker(run)).code, 0)
  await web.create('app', ...labels('io.swarmctl.pull-policy=never', 'io.swarmctl.http=app.test:8080'))
  t.equal((await web.echo('https://app.test')).name, 'app')
  await web.swarmctl('service', 'update', '-d', '--replicas=0', `--label-add=io.swarmctl.external=${n1.address}`, 'app')
  await web.waitFor('the program answers', async () => (await web.echo('https://app.test')).name === 'on the node')

  await external('sso', n1.address)
  await web.swarmctl('service', 'update', '-d', '--label-add=io.swarmctl.http.forward-auth=http://sso:8083/', 'app')
  await web.until(502, 'https://app.test')
  await web.swarmctl('service', 'update', '-d', '--label-add=io.swarmctl.http.forward-auth=http://sso:8080/', 'app')
  t.equal((await web.echo('https://app.test')).name, 'on the node')
})

/** Waits for the proxy's error that says why it has tried no connection. A connection that fails gives 502 too. */
async function untilRefused(url: string, service: string): Promise<void> {
  const count = async (): Promise<number> => {
    const { stdout, stderr } = await n1.swarmctl(['service', 'logs', '--raw', 'swarmctl_proxy'])
    return (stdout + stderr).split(`${service}: the host has no address, or only refused ones`).length
  }
  const before = await count()
  await web.waitFor(`${url} is refused`, async () => (await web.ask(url)).status === 502 && (await count()) > before)
}

t.test(
  'the proxy does not follow a name to a refused address, and serves again when the name is repaired',
  async (t) => {
    await web.swarmctl('network', 'create', '-d', 'overlay', '--subnet=10.201.0.0/24', 'private')
    for (const refused of ['127.0.0.1', '10.201.0.5']) {
      await resolveTo(refused)
      await untilRefused('https://nas.shop.test', 'nas box.shop.test')
      await resolveTo(lab.clientAddress)
      t.equal((await web.echo('https://nas.shop.test')).name, 'nas.shop.test', `after ${refused}`)
    }
  },
)

t.test("a name that resolves to the node does not lead to the proxy's own port", async (t) => {
  await resolveTo(n1.address)
  await external('loop', 'self.shop.test', 'io.swarmctl.http=http://loop.test:8080')
  await web.until(200, 'http://loop.test')
  await web.swarmctl('service', 'update', '-d', '--label-add=io.swarmctl.http=http://loop.test', 'loop')
  await t.resolves(untilRefused('http://loop.test', 'loop self.shop.test'))
})
