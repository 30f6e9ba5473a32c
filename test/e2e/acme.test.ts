// The leader's loops, the API and `swarmctl route renew` with two real ACME servers. Debian 12's Pebble has no renewal
// information; test/soak/proxy/acme-renewal.test.ts runs this file with a newer one.

import { setTimeout } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { run } from '../../lab/run.ts'
import { orderCertificate } from '../../src/daemon/acme/order-certificate.ts'
import { renewalInfo } from '../../src/daemon/acme/renewal-info.ts'
import { silentLog } from '../../src/lib/log.ts'
import { formatTime, SystemClock } from '../../src/lib/time/clock.ts'
import { createControlLoops } from '../../src/manager/control-loops.ts'
import type { AcmeClient } from '../../src/manager/http/acme-client.ts'
import { AcmeOrders } from '../../src/manager/proxy/acme-orders.ts'
import { RenewalWatch } from '../../src/manager/proxy/renewal-watch.ts'
import { LeaderLoops } from '../manager/support/leader-loops.ts'
import { aConfig, aSecret, aService } from '../support/objects.ts'
import { enterOwnNetwork } from '../support/own-network.ts'
import { pebbles } from '../support/pebble.ts'
import { serveApi } from '../support/served-api.ts'
import { quickTest, soakTest } from '../support/soak.ts'

enterOwnNetwork()
t.setTimeout(300_000)

const HTTP = 'io.swarmctl.http'
const HMAC_KEY = Buffer.alloc(48, 0xfb).toString('base64url')

const servers = pebbles(t)
const [open, bound] = await Promise.all([
  servers.start(),
  servers.start({ externalAccountBindingRequired: true, externalAccountMACKeys: { ann: HMAC_KEY } }),
])
const { cluster, socket } = await serveApi(t)
const { store } = cluster
const swarmctl = (...args: string[]) =>
  run([process.execPath, '--', 'dist/swarmctl.mjs', '-H', `unix://${socket}`, ...args])
await swarmctl('swarm', 'init')
cluster.addIngress()
const state = cluster.state()
if (state.kind !== 'manager') throw new Error('no manager')

const clock = new SystemClock()
const acme: AcmeClient = {
  order: (request, signal) => orderCertificate(request, clock, signal),
  renewalInfo: (request, signal) => renewalInfo(request, clock, signal),
}
const options = { ...state, clock, random: cluster.random, log: silentLog, acme }
const loops = LeaderLoops.start(t, () => [
  ...createControlLoops(options),
  new AcmeOrders(options),
  new RenewalWatch(options),
])

function set(server: string, more: Readonly<Record<string, string>> = {}): void {
  const old = store.cluster()!
  const Labels = {
    [`${HTTP}.acme`]: server,
    [`${HTTP}.acme.trust`]: 'roots',
    [`${HTTP}.acme.dns-hook`]: servers.dnsHook,
  }
  const object = { ...old, spec: { ...old.spec, Labels: { ...Labels, ...more } } }
  cluster.apply([{ kind: 'update', object, expectedVersion: old.meta.version }])
}

function create(Name: string, kind: 'secret' | 'config', text: string): void {
  const spec = { Name, Data: Buffer.from(text).toString('base64') }
  cluster.apply([{ kind: 'create', object: kind === 'secret' ? aSecret(Name, { spec }) : aConfig(Name, { spec }) }])
}

function route(host: string): void {
  const name = host.replace('.', '-')
  const spec = { ...aService(name).spec, Labels: { [HTTP]: host } }
  cluster.apply([{ kind: 'create', object: aService(name, { spec, httpRole: 'backend' }) }])
}

const certificate = (host: string) => store.get('certificate', `host:${host}`)
async function until(fact: () => unknown): Promise<void> {
  while (!fact()) await setTimeout(20)
}

create('roots', 'config', servers.trustPem)
set(open.directory)

t.test('another server leaves a valid certificate alone, until route renew', async (t) => {
  route('a.test')
  await until(() => certificate('a.test')?.issuer)
  const { certPem } = certificate('a.test')!
  set(`${open.directory}?other`)
  route('b.test')
  await until(() => certificate('b.test')?.issuer)
  t.has(certificate('a.test'), { certPem, order: undefined })
  t.match(await swarmctl('route', 'renew', 'https://A.test./'), {
    code: 0,
    stdout: /^a.test has a new certificate \(https:.*\?other\), valid until 2/,
  })
  t.not(certificate('a.test')?.certPem, certPem)
})

soakTest('while the cluster tries staging, only new hosts get its certificates, and they give way later', async (t) => {
  set(`${open.directory}?staging`)
  route('c.test')
  t.match(await swarmctl('route', 'renew', 'a.test'), { code: 0, stdout: '?other' })
  await until(() => certificate('c.test')?.issuer.endsWith('staging'))
  set(open.directory)
  await until(() => certificate('c.test')?.issuer === open.directory)
})

soakTest('route renew names why an external account fails, and the old certificate stays', async (t) => {
  const { certPem } = certificate('a.test')!
  set(bound.directory)
  t.match(await swarmctl('route', 'renew', 'a.test'), {
    code: 1,
    stderr: /needs an external account: name its secret in io.swarmctl.http.acme.eab\nthe old certificate .* stays/,
  })
  create('torn', 'secret', HMAC_KEY)
  create('wrong', 'secret', `ann:${'x'.repeat(64)}`)
  for (const [name, reason] of [
    ['absent', /secret not found: absent/],
    ['torn', /^secret torn: it must be KEY_ID:HMAC_KEY, with the key in base64url$/],
    ['wrong', /external account binding JWS verification error/],
  ] as const) {
    const before = certificate('a.test')?.failure?.settings
    set(bound.directory, { [`${HTTP}.acme.eab`]: name })
    await until(() => certificate('a.test')?.failure?.settings !== before)
    t.match(certificate('a.test'), { certPem, failure: { message: reason } })
  }
  set(open.directory)
  await until(() => certificate('a.test')?.issuer === open.directory)
})

soakTest('a service has a server and an external account of its own, which the account needs only once', async (t) => {
  create('ann', 'secret', `\uFEFFann: ${HMAC_KEY}\r\n`)
  const labels = [`${HTTP}=d.test`, `${HTTP}.acme=${bound.directory}`, `${HTTP}.acme.eab=ann`]
  const flags = ['-d', '--no-resolve-image', '--name=d', ...labels.map((label) => `--label=${label}`)]
  set('off')
  t.has(await swarmctl('service', 'create', ...flags, 'web'), { code: 0 })
  await until(() => certificate('d.test')?.issuer === bound.directory)
  set(bound.directory)
  t.match(await swarmctl('route', 'renew', 'b.test'), { code: 0, stdout: bound.directory })
  set(open.directory)
})

quickTest('route renew refuses a host without a route', async (t) => {
  t.match(await swarmctl('route', 'renew', 'x.test'), { code: 1, stderr: 'no https route has the host x.test' })
})

// soak/proxy/acme-renewal.test.ts fails unless this case runs with its server.
if (open.hasRenewalInfo)
  soakTest('the server moves a renewal, and the order names the certificate that it replaces', movesRenewal)

async function movesRenewal(t: Test): Promise<void> {
  const old = certificate('c.test')!
  const suggest = async (startMs: number): Promise<void> => {
    const suggestedWindow = { start: formatTime(startMs), end: formatTime(startMs + 1_000) }
    await open.manage('/set-renewal-info/', {
      Certificate: old.certPem,
      ARIResponse: JSON.stringify({ suggestedWindow }),
    })
    await loops.stop()
    loops.elect()
  }
  const soonMs = clock.wallMs() + 3_600_000
  await suggest(soonMs)
  await until(() => Math.abs(certificate('c.test')!.renewMs - soonMs) <= 1_000)
  const replacements = () => open.log().split('is a replacement').length
  const before = replacements()
  await suggest(clock.wallMs() - 3_600_000)
  await until(() => certificate('c.test')?.certPem !== old.certPem)
  t.equal(replacements(), before + 1)

  const { certPem, meta } = certificate('c.test')!
  cluster.apply([{ kind: 'update', object: old, expectedVersion: meta.version }])
  t.has(await swarmctl('route', 'renew', 'c.test'), { code: 0 }, 'a restored backup has a replaced certificate')
  t.notOk([old.certPem, certPem].includes(certificate('c.test')!.certPem))
}
