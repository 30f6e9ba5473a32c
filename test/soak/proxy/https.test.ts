// HTTPS on four hosts, one of them without a proxy: certificates from an ACME server that fails in each way, a leader
// that dies in an order, updates and renewals under load, and WebSockets in a browser.

import { createHash } from 'node:crypto'
import t, { type Test } from 'tap'
import { httpsLoad } from '../../../lab/https-load.ts'
import { PROXY_IMAGE } from '../../../lab/images.ts'
import { readCertificate } from '../../../src/lib/crypto/x509.ts'
import { Browser } from '../../e2e/support/browser.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { Web } from '../../e2e/support/web.ts'
import { startAcmeServer } from './acme-server.ts'

const CERTIFICATE_SECONDS = 45

t.setTimeout(1_800_000)
const lab = await namedLab(t, 'e2ehttps', { managers: 3, workers: 1, images: 'https' })
const cluster = await Cluster.form(lab)
const web = new Web(cluster)
const acme = await startAcmeServer(lab, web, lab.host('n4').address, CERTIFICATE_SECONDS)
t.teardown(() => acme.stop())
web.trust(acme.rootPem)
await web.set(`image=${PROXY_IMAGE}`, 'placement=node.hostname!=n4')
await web.swarmctl('network', 'create', '-d', 'overlay', '--opt', 'encrypted', 'front')
const health = ['--health-cmd=wget -qO- 127.0.0.1:8080', '--health-interval=2s', '--health-start-period=60s']
await web.create('web', '--replicas=2', '--network=front', ...health, '--label=io.swarmctl.http=shop.test')
await web.tasks('swarmctl_proxy', 3)
await web.tasks('web', 2)
// The updates run with the cluster's own certificate, because one of the ACME server could expire during a slow update.
const clusterCa = await web.swarmctl('route', 'ca')
for (const node of lab.hosts) await web.echo('https://shop.test', ['--insecure'], node)

const route = (to: string) => web.swarmctl('service', 'update', '-d', `--label-add=io.swarmctl.http=${to}`, 'web')

/** The different serial numbers that the nodes show. */
async function serials(): Promise<readonly string[]> {
  const script = (address: string) =>
    `openssl s_client -connect ${address}:443 -servername shop.test </dev/null | openssl x509 -noout -serial`
  const answers = await Promise.all(lab.hosts.map(({ address }) => lab.client(['sh', '-c', script(address)])))
  return [...new Set(answers.map(({ stdout }) => stdout))]
}

async function losesNothing(t: Test, ca: string, work: () => Promise<unknown>): Promise<void> {
  const addresses = lab.hosts.map(({ address }) => address)
  const load = { addresses, host: 'shop.test', ca, keepAlive: false, pauseMs: 100, maxMs: 600_000 }
  const { answered, failures } = await httpsLoad(lab, load, work)
  t.ok(answered > 0, `${answered} requests`)
  t.same(failures, {})
}

for (const [service, count] of [
  ['web', 2],
  ['swarmctl_proxy', 3],
] as const) {
  t.test(`an update of ${service} loses no request`, async (t) => {
    const old = await web.tasks(service, count)
    await losesNothing(t, clusterCa, async () => {
      await web.swarmctl('service', 'update', '-d', '--force', service)
      await web.waitFor(
        'all tasks are new',
        async () => !(await web.tasks(service, count)).some((id) => old.includes(id)),
      )
    })
  })
}

t.test('new routes lose no request of another host', async (t) => {
  await losesNothing(t, clusterCa, async () => {
    for (let count = 0; count < 2; count++) {
      await route(`shop.test,http://new${count}.test`)
      await web.echo(`http://new${count}.test`)
    }
  })
})

t.test('all nodes serve one certificate, and its renewal loses no request', async (t) => {
  await web.swarmctl('config', 'create', 'acme', acme.trustFile)
  await web.set(`acme=${acme.directory}`, 'acme.trust=acme')
  for (const node of lab.hosts) await web.echo('https://shop.test', [], node)
  const before = await serials()
  await losesNothing(t, acme.rootPem, () =>
    web.waitFor('every node has the same new certificate', async () => {
      const [serial, ...others] = await serials()
      return others.length === 0 && serial && !before.includes(serial)
    }),
  )
})

/** Chromium has no flag for another root, but accepts chains that contain this key. */
const intermediate = createHash('sha256').update(readCertificate(acme.intermediatePem).publicKey).digest('base64')
const trust = `--ignore-certificate-errors-spki-list=${intermediate}`

t.test('a browser gets a page over HTTP/3, through the node without a proxy', async (t) => {
  const flags = [
    trust,
    `--host-resolver-rules=MAP shop.test ${lab.host('n4').address}`,
    '--origin-to-force-quic-on=shop.test:443',
  ]
  const browser = await Browser.start(lab.clientArgv([]), flags)
  t.teardown(() => browser.close())
  const page = await browser.open('https://shop.test/')
  t.equal(await page.evaluate(`performance.getEntriesByType('navigation')[0].nextHopProtocol`), 'h3')
})

t.test('a page opens a WebSocket through each node', async (t) => {
  const hosts = lab.hosts.map((host) => `${host.name}.test`)
  await route(hosts.join())
  const rules = lab.hosts.map((host) => `MAP ${host.name}.test ${host.address}`)
  const browser = await Browser.start(lab.clientArgv([]), [`--host-resolver-rules=${rules.join()}`, trust])
  t.teardown(() => browser.close())
  for (const host of lab.hosts) await web.echo(`https://${host.name}.test`, [], host)
  const greeting = `new Promise((resolve) => {
    window.socket ??= new WebSocket('wss://' + location.host)
    socket.onmessage = socket.onclose = ({ data }) => resolve(data)
    socket.onopen = () => socket.send('hello')
    if (socket.readyState === WebSocket.OPEN) socket.onopen()
    if (socket.readyState === WebSocket.CLOSED) resolve()
  })`
  const pages = []
  for (const host of hosts) {
    pages.push(await browser.open(`https://${host}/`))
    t.equal(await pages.at(-1)!.evaluate(greeting), `hello ${lab.clientAddress}`, host)
  }
  await route([...hosts, 'more.test'].join())
  await web.echo('https://more.test')
  t.equal(await pages[0]!.evaluate(greeting), `hello ${lab.clientAddress}`, 'it stays open when routes change')
})

for (const [mode, reason] of [
  ['down', 'no valid answer'],
  ['silent', 'longer than 30s'],
  ['refusing', 'rejectedIdentifier'],
  ['limiting', '429: rateLimited'],
] as const) {
  t.test(`why names an ACME server that is ${mode}, and the certificate comes later`, async (t) => {
    acme.be(mode)
    await route(`${mode}.test`)
    await web.waitFor('a failure', async () => Boolean((await web.route(`${mode}.test`))?.Certificate?.Failures))
    t.match(await web.swarmctl('why', 'web'), reason)
    acme.be('up')
    await web.echo(`https://${mode}.test`)
    const [refusedMs = 0, nextMs = 0] = acme.requests('/order-plz').slice(-2)
    if (mode === 'limiting') t.ok(nextMs - refusedMs >= 20_000, 'not before Retry-After')
  })
}

t.test('why names a host whose address leads elsewhere', async (t) => {
  await acme.misdirect('elsewhere.test')
  await route('elsewhere.test')
  await web.waitFor('a failure', async () => Boolean((await web.route('elsewhere.test'))?.Certificate?.Failures))
  t.match(await web.swarmctl('why', 'web'), /the http-01 challenge failed: .*connection refused/)
})

t.test('the next leader finishes the order of one that loses its power', async (t) => {
  const finalized = acme.requests('/finalize').length
  acme.be('no-finalize')
  await route('half.test')
  await web.waitFor('the order is half done', async () => acme.requests('/finalize').length > finalized)
  const orders = acme.requests('/order-plz').length
  const leader = await cluster.leader()
  await leader.powerOff()
  acme.be('up')
  web.manager = lab.managers.find((host) => host !== leader)!
  await web.waitFor(
    'the certificate',
    async () => (await web.route('half.test'))?.Certificate?.Issuer === acme.directory,
  )
  t.equal(acme.requests('/order-plz').length, orders)
  for (const node of lab.hosts) if (node !== leader) await web.echo('https://half.test', [], node)
})

t.test('a wildcard needs the DNS hook', async (t) => {
  await route('*.wild.test')
  await web.waitFor('a failure', async () => Boolean((await web.route('*.wild.test'))?.Certificate?.Failures))
  t.match(await web.swarmctl('why', 'web'), 'a wildcard needs the cluster label io.swarmctl.http.acme.dns-hook')
  await web.set(`acme.dns-hook=${acme.dnsHook}`)
  await web.echo('https://any.wild.test')
})
