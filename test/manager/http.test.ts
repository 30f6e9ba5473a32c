// Routes on the leader, on virtual time: checks of the API, the proxy's service, who gets private keys, and when
// certificates are ordered and renewed.

import { X509Certificate } from 'node:crypto'
import t, { type Test } from 'tap'
import { packBackup, readBackup } from '../../src/api/kinds/backup-archive.ts'
import { clusterSettingProblem } from '../../src/api/label-checks.ts'
import type { Labels } from '../../src/api/spec.ts'
import type { Scrape } from '../../src/daemon/metrics/metric.ts'
import { ROUTE_METRICS } from '../../src/daemon/metrics/route-metrics.ts'
import { untilAborted } from '../../src/lib/async/scope.ts'
import { createLeafCertificate, publicKeyOf } from '../../src/lib/crypto/x509.ts'
import { encode } from '../../src/lib/encoding/codec.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { issuerOf, newSerial, nodeIdentity } from '../../src/lib/net/x509-node.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { clusterEvent } from '../../src/manager/control/events/events.ts'
import { createNetwork } from '../../src/manager/control/networks/networks.ts'
import { renewCertificate } from '../../src/manager/control/routes/renew-certificate.ts'
import { listRoutes, whyRoutes } from '../../src/manager/control/routes/routes.ts'
import { createConfig, createSecret, removeUnused } from '../../src/manager/control/secrets-configs.ts'
import { createService, removeService } from '../../src/manager/control/services/services.ts'
import { planStackDeployment } from '../../src/manager/control/stacks/stack-plan.ts'
import { createControlLoops } from '../../src/manager/control-loops.ts'
import type { AcmeClient, OrderRequest } from '../../src/manager/http/acme-client.ts'
import { proxyService } from '../../src/manager/http/proxy-service.ts'
import { newHostCertificate, newWebRoot } from '../../src/manager/http/web-certificates.ts'
import { AcmeOrders } from '../../src/manager/proxy/acme-orders.ts'
import { ANN } from '../support/htpasswd.ts'
import { Dispatched, node } from './support/dispatched.ts'
import { LeaderLoops } from './support/leader-loops.ts'

const HTTP = 'io.swarmctl.http'
const DAY_MS = 24 * 3_600_000
const ACME = { [`${HTTP}.acme`]: 'https://acme.test/dir', [`${HTTP}.acme.dns-hook`]: '/hook' }

/** @param order stands for the ACME server, since days pass here; the end-to-end tests use real servers */
async function start(t: Test, order?: AcmeClient['order']) {
  const world = await Dispatched.start(...[1, 2, 3].map((number) => node(`n${number}`, { number })))
  const { store, clock } = world
  const random = new SeededRandom(1)
  const shared = world.context(random)
  const context = () => ({ ...shared, objectId: random.id() })
  const done = async <T>(work: Promise<T>): Promise<T> => {
    const result = await clock.wait(work, 1_000)
    await clock.advance(300)
    return result
  }
  const loops = new LeaderLoops(() => {
    const orders = order ? [new AcmeOrders({ ...shared, acme: { order, renewalInfo: async () => undefined } })] : []
    return [...createControlLoops(shared), ...orders]
  })
  const elect = async (): Promise<void> => {
    await done(loops.stop())
    loops.elect()
    await clock.advance(300)
  }
  const set = (Labels: Labels) => {
    const cluster = store.cluster()!
    const object = { ...cluster, spec: { ...cluster.spec, Labels } }
    return done(world.propose([{ kind: 'update', object, expectedVersion: cluster.meta.version }]))
  }
  const request = (Name: string, Labels: Labels, more: object = {}) =>
    createService(
      context(),
      {
        Name,
        Labels,
        TaskTemplate: { ContainerSpec: { Image: 'web' } },
        Mode: { Replicated: { Replicas: 0 } },
        ...more,
      },
      '',
    )
  await set({})
  await done(createNetwork(context(), { Name: 'ingress', Ingress: true }))
  await elect()
  t.teardown(() => done(loops.stop()))
  return {
    world,
    store,
    clock,
    context,
    done,
    elect,
    set,
    request,
    create: (...given: Parameters<typeof request>) => done(request(...given)),
    secret: (Name: string, text: string, Labels: Labels = {}) =>
      done(createSecret(context(), { Name, Labels, Data: Buffer.from(text).toString('base64') })),
    certificate: () => store.get('certificate', 'host:a.test'),
    why: (name: string) => whyRoutes(store, store.byName('service', name)!, clock.wallMs()).join('\n'),
  }
}

function issued({ host, keyPem }: OrderRequest, nowMs: number): string {
  const random = new SeededRandom(2)
  const root = newWebRoot('acme', { nowMs, random })
  return createLeafCertificate({
    issuerPem: root.certPem,
    issuerKeyPem: root.keyPem,
    subject: { commonName: host },
    publicKey: publicKeyOf(keyPem),
    dnsNames: [host],
    serial: newSerial(random),
    notBeforeMs: nowMs,
    notAfterMs: nowMs + 9 * DAY_MS,
  })
}

t.test('the plan of a stack refuses a taken route, but not one that the deployment frees', async (t) => {
  const { create, store } = await start(t)
  const labels = (host: string): Labels => ({ 'com.docker.stack.namespace': 'st', [HTTP]: host })
  await create('other', { [HTTP]: 'other.test' })
  await create('st_a', labels('a.test'))
  const plan =
    (hosts: Labels, Prune = false) =>
    () => {
      const Services = Object.entries(hosts).map(([Name, host]) => ({
        Spec: { Name, Labels: labels(host), TaskTemplate: { ContainerSpec: { Image: 'web' } } },
        Secrets: [],
        Configs: [],
        KeepImage: false,
      }))
      planStackDeployment(store, 'st', { Networks: [], Secrets: [], Configs: [], Services, Prune })
    }
  t.throws(plan({ st_b: 'other.test' }), /service st_b: route .* in use by service 'other' \(\w+\)$/)
  t.throws(plan({ st_b: 'b.test', st_c: 'b.test' }), /service st_c: route .* in use by service 'st_b'$/)
  t.throws(plan({ st_b: 'a.test' }), /in use by service 'st_a'/)
  t.doesNotThrow(plan({ st_a: 'a.test' }), 'unchanged')
  t.doesNotThrow(plan({ st_b: 'a.test' }, true), 'its service is pruned')
  t.doesNotThrow(plan({ st_a: 'new.test', st_b: 'a.test' }), 'its service gives it up first')
})

t.test('a clash is refused with the other service, and one between two requests at once is shown', async (t) => {
  const { create, request, done, store } = await start(t)
  await create('a', { [HTTP]: 'a.test/x' })
  await t.rejects(
    create('b', { [HTTP]: 'http://A.test/X/' }),
    /route 'https:\/\/a.test\/x' is already in use by service 'a'/,
  )
  await create('b', { [HTTP]: 'a.test/x', [`${HTTP}.weight`]: '5' })
  await done(Promise.all(['c', 'd'].map((name) => request(name, { [HTTP]: 'c.test' }))))
  t.equal(listRoutes(store, 0).filter(({ Problems }) => /has the same route/.test(Problems.join())).length, 1)
})

t.test("Traefik's labels become routes when the setting is turned on", async (t) => {
  const { create, set, store } = await start(t)
  await create('a', { 'traefik.http.routers.a.rule': 'Host(`a.test`)', 'traefik.http.routers.a.tls': 'true' })
  t.same([store.count('service'), store.count('certificate')], [1, 0])
  await set({ [`${HTTP}.traefik-labels`]: 'on' })
  t.has(listRoutes(store, 0), [{ URL: 'https://a.test', Certificate: { Issuer: 'cluster' } }])
})

t.test('the proxy waits for its ports and follows the settings', async (t) => {
  const { create, set, store, done, context } = await start(t)
  await create('old', {}, { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 80 }] } })
  t.match((await create('a', { [HTTP]: 'a.test' })).warnings, [
    "no proxy runs: port '80' is already in use by service 'old'",
  ])
  await done(removeService(context(), 'old'))
  t.ok(proxyService(store))
  await set({ [`${HTTP}.image`]: 'caddy:next' })
  t.equal(proxyService(store)?.spec.TaskTemplate?.ContainerSpec?.Image, 'caddy:next')
  await set({ [HTTP]: 'off' })
  await create('swarmctl_proxy', {})
  await set({})
  t.equal(proxyService(store), undefined, 'a name does not make a service the proxy')
})

t.test('keys reach only nodes with a proxy, and a change carries only its host', async (t) => {
  const { world, create, set } = await start(t)
  const [proxy, other] = [await world.session('n1'), await world.session('n2')]
  await set({ [`${HTTP}.placement`]: 'node.id!=n2' })
  await create('a', { [HTTP]: 'a.test' })
  await create('b', { [HTTP]: 'b.test' })
  await create('c', {})
  t.same(
    proxy.heardOf('sites').flatMap(({ set }) => set.map(({ host }) => host)),
    ['a.test', 'b.test'],
  )
  t.equal(JSON.stringify(proxy.heard).match(/BEGIN PRIVATE KEY/g)?.length, 2, 'neither the root nor the account')
  t.comment(`a new route takes ${encode(proxy.heardOf('sites').at(-1)).length} bytes`)
  t.notMatch(JSON.stringify(other.heard), 'PRIVATE KEY')
})

t.test('a server of its own makes the proxies answer challenges', async (t) => {
  const { world, create, secret, done, context } = await start(t)
  const proxy = await world.session('n1')
  const own = { [HTTP]: 'a.test', [`${HTTP}.acme`]: 'https://acme.test/dir' }
  await t.rejects(create('a', { ...own, [`${HTTP}.acme`]: 'http://acme.test' }), /invalid server/)
  await t.rejects(create('a', { [HTTP]: 'a.test', [`${HTTP}.acme.eab`]: 'eab' }), /must name the server/)
  await t.rejects(create('a', { ...own, [`${HTTP}.acme.eab`]: 'eab' }), /secret not found: eab/)
  await secret('eab', `ann:${'k'.repeat(43)}`)
  await create('a', { ...own, [`${HTTP}.acme.eab`]: 'eab' })
  await t.rejects(done(removeUnused(context(), 'secret', 'eab')), /in use/)
  t.match(proxy.heardOf('sites').at(-1)?.thumbprint, /^.{43}$/)
  t.notMatch(JSON.stringify(proxy.heard), 'kkkk')
})

t.test('route renew makes the cluster sign anew, and refuses what it cannot renew', async (t) => {
  const { create, done, context, certificate, set } = await start(t)
  await create('a', { [HTTP]: 'a.test,http://b.test' })
  const { keyPem } = certificate()!
  await done(renewCertificate(context(), 'a.test'))
  t.not(certificate()?.keyPem, keyPem)
  await t.rejects(renewCertificate(context(), 'b.test'), /no https route has the host b.test/)
  await t.rejects(renewCertificate(context(), ''), /invalid host/)
  await set({ [HTTP]: 'off', [`${HTTP}.acme`]: 'https://acme.test/dir' })
  await t.rejects(renewCertificate(context(), 'a.test'), /nothing would answer the challenge/)
})

t.test('behind a front, a proxy gets the trusted addresses', async (t) => {
  const { world, create, set } = await start(t)
  const worker = await world.session('n1')
  const step = () => worker.heardOf('sites').at(-1)?.set[0]?.routes[0]?.steps[0]?.kind
  await set({})
  await create('a', { [HTTP]: 'a.test', [`${HTTP}.allow`]: '10.0.0.0/8' })
  t.equal(step(), 'allow')
  await set({ [`${HTTP}.trusted-proxies`]: '10.0.0.1' })
  t.equal(step(), 'allow')
  t.same(worker.heardOf('sites').at(-1)?.settings.trustedProxies, ['10.0.0.1/32'])
  for (const [name, value] of [
    ['trusted-proxies', '10.0.0.1,0.0.0.0/0'],
    ['trusted-proxies', ''],
    ['proxy-protocol.from', '10.0.0.1,{env.X}'],
    ['trusted-proxies.header', 'Forwarded'],
    ['trusted-proxies.header', 'X-Forwarded-Proto'],
  ] as const)
    t.match(clusterSettingProblem({ [`${HTTP}.${name}`]: value }), 'invalid value')
})

t.test('a web certificate is neither a node nor a client, and a backup keeps it', async (t) => {
  const { create, store } = await start(t)
  await create('a', { [HTTP]: 'swarm-manager' })
  const { certPem } = store.get('certificate', 'host:swarm-manager')!
  t.not(issuerOf(certPem, [store.get('certificate', 'root')!.certPem]), store.cluster()!.rootCa.certPem)
  t.throws(() => nodeIdentity(new X509Certificate(certPem)))
  t.same(new X509Certificate(certPem).keyUsage, ['1.3.6.1.5.5.7.3.1'], 'for servers only')
  const objects = [store.cluster()!, ...store.list('certificate')]
  t.same((await readBackup(await packBackup({ index: 1, objects }, new SystemClock()))).objects, objects)
})

t.test('secrets of routes are checked, and stay until they have a newer version', async (t) => {
  const { create, secret, done, context, why, clock } = await start(t)
  const auth = { [HTTP]: 'a.test', [`${HTTP}.basic-auth`]: 'users', 'com.docker.stack.namespace': 's' }
  await t.rejects(create('a', auth), /secret not found: users/)
  await secret('users', 'ann:open')
  await t.rejects(create('a', auth), /secret users: user 1 is not NAME:HASH/)
  await secret('s_users', `\uFEFF# staff\r\n${ANN}\r\n`)
  await create('a', auth)
  await t.rejects(done(removeUnused(context(), 'secret', 's_users')), /in use by the following service: a/)
  await secret('s_users-2', ANN, { 'io.swarmctl.version-of': 's_users' })
  await done(removeUnused(context(), 'secret', 's_users'))

  const then = { nowMs: clock.wallMs() - 80 * DAY_MS, random: new SeededRandom(3) }
  const root = newWebRoot('own', then)
  const { certPem, keyPem } = newHostCertificate(root, '*.b.test', then)
  await secret('own', `${root.certPem}${certPem}${keyPem}`.replaceAll('\n', '\r\n'))
  await secret('mixed', certPem + root.keyPem)
  const given = (host: string, name: string) => create('b', { [HTTP]: host, [`${HTTP}.certificate`]: name })
  await t.rejects(given('x.b.test', 'users'), /private key in PEM/)
  await t.rejects(given('x.b.test', 'mixed'), /no certificate for its private key/)
  await t.rejects(given('b.test', 'own'), /not valid for b.test/)
  await given('x.b.test', 'own')
  t.match(why('b'), 'the certificate in secret own is valid only until')
})

t.test('a user’s certificate is a problem for the last quarter of its life, and at most for 21 days', async (t) => {
  const { create, secret, why, clock } = await start(t)
  const random = new SeededRandom(3)
  const root = newWebRoot('own', { nowMs: clock.wallMs(), random })
  // Beside each life stand the days left when certbot renews, and a time that is too late.
  const lives = { 365: [30, 20], 90: [30, 20], 45: [15, 11], 6: [3, 1] }
  for (const [life, days] of Object.entries(lives))
    for (const left of days) {
      const name = `s${life}-${left}`
      const notAfterMs = clock.wallMs() + left * DAY_MS
      const certPem = createLeafCertificate({
        issuerPem: root.certPem,
        issuerKeyPem: root.keyPem,
        subject: { commonName: name },
        publicKey: publicKeyOf(root.keyPem),
        dnsNames: [`${name}.test`],
        usage: 'server',
        serial: newSerial(random),
        notBeforeMs: notAfterMs - Number(life) * DAY_MS,
        notAfterMs,
      })
      await secret(name, certPem + root.keyPem)
      await create(name, { [HTTP]: `${name}.test`, [`${HTTP}.certificate`]: name })
      t.equal(why(name).includes('is valid only until'), left === days[1], `${left} of ${life} days`)
    }
})

t.test('services that share a host learn whose certificate it has', async (t) => {
  const { create, secret, set, why, clock, store } = await start(t)
  const now = { nowMs: clock.wallMs(), random: new SeededRandom(3) }
  const { certPem, keyPem } = newHostCertificate(newWebRoot('own', now), 'a.test', now)
  for (const name of ['one', 'two']) await secret(name, certPem + keyPem)
  const warnings = async (name: string, route: string, certificate?: string) =>
    (await create(name, { [HTTP]: route, ...(certificate && { [`${HTTP}.certificate`]: certificate }) })).warnings
  const served = 'all of a.test has the certificate in secret one of service api'
  t.same(await warnings('web', 'a.test'), [])
  t.same(await warnings('api', 'a.test/api', 'one'), [`${served}, also service web, which names none`])
  t.match(why('web'), served)
  t.same(await warnings('same', 'a.test/s', 'one'), [])
  t.same(await warnings('plain', 'http://a.test/p'), [])
  const ignored = `${served}, so secret two of service app is ignored`
  t.same(await warnings('app', 'a.test/app', 'two'), [ignored])
  t.match(why('app'), ignored)
  const routes = listRoutes(store, clock.wallMs())
  t.same(
    routes.flatMap(({ Service, Problems }) => (Problems.some((one) => one.includes(served)) ? Service : [])),
    ['app', 'web'],
  )
  await set(ACME)
  await create('shop', { [HTTP]: 'b.test' })
  t.match((await create('inner', { [HTTP]: 'b.test/inner', [`${HTTP}.acme`]: 'off' })).warnings, [
    "all of b.test has the cluster's certificate because of service inner, also service shop",
  ])
})

t.test('the objects that the ACME settings name stay, and a missing one shows before an order', async (t) => {
  const { create, secret, set, done, context, why } = await start(t, async (request) => issued(request, Date.now()))
  await set(ACME)
  await create('a', { [HTTP]: 'a.test' })
  await set({ ...ACME, [`${HTTP}.acme.trust`]: 'root', [`${HTTP}.acme.eab`]: 'eab' })
  t.match(why('a'), `label ${HTTP}.acme.trust: config not found: root`)
  t.match(why('a'), `label ${HTTP}.acme.eab: secret not found: eab`)
  await done(createConfig(context(), { Name: 'root', Data: btoa('root') }))
  for (const name of ['eab', 'root']) await secret(name, `ann:${'k'.repeat(43)}`)
  t.notMatch(why('a'), 'not found')
  await t.rejects(done(removeUnused(context(), 'config', 'root')), /in use by the cluster label \S+acme.trust/)
  await t.rejects(done(removeUnused(context(), 'secret', 'eab')), /in use by the cluster label \S+acme.eab/)
  await done(removeUnused(context(), 'secret', 'root'))
  await set(ACME)
  await done(removeUnused(context(), 'config', 'root'))
  await done(removeUnused(context(), 'secret', 'eab'))
})

t.test('without ACME the cluster renews at two thirds, and orders nothing', async (t) => {
  const { world, create, clock, certificate } = await start(t, async () => String(t.fail('an order')))
  await world.stopLeading()
  await create('a', { [HTTP]: 'a.test' })
  const { keyPem } = certificate()!
  await clock.advance(58 * DAY_MS)
  t.equal(certificate()?.keyPem, keyPem)
  await clock.advance(2 * DAY_MS)
  t.not(certificate()?.keyPem, keyPem)
})

t.test('the next leader continues an order, and the certificate outlives its route', async (t) => {
  const requests: OrderRequest[] = []
  const leader = await start(t, async (request, signal): Promise<string> => {
    if (requests.push(request) > 1) return issued(request, leader.clock.wallMs())
    await request.onOrder('https://acme.test/order/1')
    await untilAborted(signal)
    throw new Error('aborted')
  })
  await leader.set({ [`${HTTP}.acme`]: 'https://acme.test/dir' })
  await leader.create('a', { [HTTP]: 'a.test' })
  await leader.create('private', { [HTTP]: 'b.test', [`${HTTP}.acme`]: 'off' })
  t.equal(requests.length, 0, 'no proxy would answer the challenge')
  await leader.set(ACME)
  await leader.elect()
  t.has(requests[1], { url: 'https://acme.test/order/1', keyPem: requests[0]!.keyPem })
  await leader.done(removeService(leader.context(), 'a'))
  await leader.create('a', { [HTTP]: 'a.test' })
  t.same([requests.length, leader.certificate()?.issuer], [2, 'https://acme.test/dir'])
})

t.test('a wildcard and its domain share a TXT record, so their orders take turns', async (t) => {
  const open = new Map<string, () => void>()
  const leader = await start(t, async (request, signal): Promise<string> => {
    await Promise.race([new Promise<void>((end) => open.set(request.host, end)), untilAborted(signal)])
    open.delete(request.host)
    return issued(request, leader.clock.wallMs())
  })
  await leader.set(ACME)
  await leader.create('a', { [HTTP]: 'a.test' })
  await leader.create('others', { [HTTP]: '*.a.test,b.test' })
  t.same([...open.keys()], ['a.test', 'b.test'])
  open.get('a.test')?.()
  await leader.clock.advance(1_000)
  t.same([...open.keys()], ['b.test', '*.a.test'])
})

t.test('a failing renewal keeps the certificate, is shown, backs off and respects Retry-After', async (t) => {
  const times: number[] = []
  let failure: Error | undefined
  const leader = await start(t, async (request): Promise<string> => {
    times.push(leader.clock.wallMs())
    if (failure) throw failure
    return issued(request, leader.clock.wallMs())
  })
  const { clock, certificate } = leader
  const errors: (string | undefined)[] = []
  leader.store.subscribe((events) =>
    errors.push(...events.map((event) => clusterEvent(leader.store, event, 0)?.attributes.error)),
  )
  await leader.world.stopLeading()
  await leader.set(ACME)
  await leader.create('a', { [HTTP]: 'a.test' })
  const { certPem, renewMs } = certificate()!
  failure = new Error('no such host')
  await clock.advance(renewMs - clock.wallMs() + 3_600_000)
  t.equal(Math.round((times[1]! - times[0]!) / DAY_MS), 6)
  t.equal(times.length - 1, 5, 'five attempts in the first hour')
  t.match(leader.why('a'), /could not obtain a certificate for a.test \(attempt 5, next at .*\): no such host/)
  t.ok(errors.includes('no such host'))
  const scrape = { state: { kind: 'manager', view: leader.store }, wallMs: certificate()!.expiresMs - 7_000 }
  t.same(
    ROUTE_METRICS.flatMap((metric): unknown => metric.read(scrape as unknown as Scrape)),
    [7, 5].map((value) => ({ value, labels: { host: 'a.test' } })),
  )
  failure = new CodedError('ACME_UNAVAILABLE', 'limited', { details: { retryAfterMs: DAY_MS } })
  await clock.advance(DAY_MS / 2)
  await leader.elect()
  failure = undefined
  await clock.advance(DAY_MS / 2)
  t.same([times.length, certificate()?.certPem], [7, certPem])
  await clock.advance(DAY_MS / 2)
  t.same([times.length, certificate()?.failure], [8, undefined])
})
