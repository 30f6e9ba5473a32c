// Edited secrets and configs of routes, at the command line: what is refused, what serves on, and what `status` says.

import { X509Certificate } from 'node:crypto'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { StatusJson } from '../../src/api/observe/problems.ts'
import { STACK_LABEL, VERSION_OF_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { routeTable } from '../../src/manager/http/route-table.ts'
import { changesRoutes } from '../../src/manager/http/service-routes.ts'
import { newHostCertificate, newWebRoot } from '../../src/manager/http/web-certificates.ts'
import { ask } from '../support/api-client.ts'
import { ANN } from '../support/htpasswd.ts'
import { ServedCluster } from '../support/served-cluster.ts'
import { project } from './up-project.ts'

const HTTP = 'io.swarmctl.http'
const DAY_MS = 24 * 3_600_000
const BOB = ANN.replace('ann', 'bob')

interface Shape {
  readonly option?: string
  readonly host?: string
  readonly image?: string
  readonly isMounted?: boolean
  readonly command?: string
}

async function serve(t: Test) {
  const served = await ServedCluster.start(t)
  const { store, clock } = served.cluster
  const run = async (line: string, stdin = '') => {
    await served.pass(1)
    const { exitCode, stdout, stderr } = await served.swarmctl(line.split(' '), { stdin })
    return { exitCode, said: stdout + stderr }
  }
  await run('network create -d overlay --ingress ingress')
  const deploy = (contents: string, shape: Shape = {}) => {
    const { option = 'basic-auth', host = 'shop.test', image = 'ok', isMounted, command = 'deploy -q' } = shape
    const kinds = ['tls-ca', 'maintenance-page'].includes(option) ? 'configs' : 'secrets'
    const more = { 'tls-ca': { protocol: 'https' }, 'maintenance-page': { maintenance: 'true' } }[option]
    const acme = option === 'acme.eab' && { acme: 'https://acme.test/directory' }
    const options = Object.entries({ ...more, ...acme, [option]: 'file' }).map(([key, text]) => [
      `${HTTP}.${key}`,
      text,
    ])
    const labels = { [HTTP]: host, ...Object.fromEntries(options) }
    const web = {
      image,
      ...(isMounted && { [kinds]: ['file'] }),
      deploy: { labels, update_config: { monitor: '1ms' } },
    }
    const file = join(served.folder, 'file')
    writeFileSync(file, contents)
    const text = JSON.stringify({ services: { web }, [kinds]: { file: { file } } })
    return run(`stack ${command} --resolve-image never -c - shop`, text)
  }
  const entry = (host = 'shop.test') =>
    routeTable(store)
      .get(host)!
      .entries.find(({ route }) => route.scheme === 'https')!
  const pair = (host: string, ageDays = 0) => {
    const then = { nowMs: clock.wallMs() - ageDays * DAY_MS, random: new SeededRandom(1) }
    const { certPem, keyPem } = newHostCertificate(newWebRoot('own', then), host, then)
    return { certPem, keyPem, pem: certPem + keyPem }
  }
  /** Stores a version without a check, as the leader of 0.8.0 did. */
  const storeUnchecked = async (text: string, removed?: string): Promise<void> => {
    await served.pass(1)
    const now = formatTime(clock.wallMs())
    const spec = {
      Name: 'shop_file.2',
      Labels: { [STACK_LABEL]: 'shop', [VERSION_OF_LABEL]: 'shop_file' },
      Data: btoa(text),
    }
    const meta = { version: 0, createdAt: now, updatedAt: now }
    await served.cluster.write([{ kind: 'create', object: { kind: 'secret', id: 'unchecked', meta, spec } }])
    if (removed)
      await served.cluster.write([{ kind: 'remove', objectKind: 'secret', id: store.byName('secret', removed)!.id }])
  }
  return {
    ...{ served, store, run, deploy, entry, pair, storeUnchecked },
    users: () =>
      entry().steps.flatMap((step) => (step.kind === 'basic-auth' ? step.users.map(({ name }) => name) : [])),
    secrets: () =>
      store
        .list('secret')
        .map(({ spec }) => spec.Name ?? '')
        .sort(),
    tasks: () => served.cluster.running(store.byName('service', 'shop_web')!.id).map(({ id }) => id),
    problems: async () =>
      (JSON.parse((await run('status --format json')).said) as StatusJson).Problems.filter(
        ({ Kind }) => Kind === 'route-secret',
      ),
  }
}

t.test('a file that its route cannot use fails the plan and the deployment, and changes nothing', async (t) => {
  const { store, deploy, entry, pair } = await serve(t)
  const [old, next] = [pair('shop.test'), pair('shop.test')]
  const cases = [
    ['certificate', old.pem, next.certPem + old.keyPem, 'no certificate for its private key'],
    ['certificate', old.pem, pair('other.test').pem, 'not valid for shop.test'],
    ['basic-auth', `\uFEFF${ANN}\r\n\r\n`, `${ANN}\nbob:$apr1$x`, 'user 2 is not NAME:HASH'],
    ['acme.eab', `ann:${'k'.repeat(43)}`, 'ann', 'KEY_ID:HMAC_KEY'],
    ['tls-ca', old.certPem, old.keyPem, 'must contain certificates'],
    ['maintenance-page', 'soon', 'x'.repeat(70_000), '65536 at most'],
  ] as const
  for (const [option, good, bad, cause] of cases) {
    t.match(await deploy(good, { option }), { exitCode: 0 }, option)
    const state = () => [store.list('secret'), store.list('config'), entry().steps, entry().tls, entry().given?.name]
    const before = state()
    for (const command of ['plan', 'deploy'])
      t.match(await deploy(bad, { option, command }), { exitCode: 1, said: cause })
    t.same(state(), before)
  }
})

t.test('the proxy trusts the versions of tls-ca that tasks mount, in an update and after a rollback', async (t) => {
  const { served, store, deploy, run, entry, pair } = await serve(t)
  const [old, next] = [pair('shop.test').certPem, pair('shop.test', 1).certPem]
  const trusts = (pem: string): boolean => entry().tls!.roots!.includes(new X509Certificate(pem).raw.toString('base64'))
  const shape = { option: 'tls-ca', isMounted: true }
  await deploy(old, shape)
  let outages = 0
  const events: boolean[] = []
  store.subscribe((all) => {
    const mounted = store.list('task').flatMap(({ spec, status }) => (status.state === 'running' ? spec : []))
    const ids = mounted.flatMap(({ ContainerSpec }) => ContainerSpec?.Configs ?? []).map(({ ConfigID }) => ConfigID!)
    outages += ids.filter((id) => !trusts(atob(store.get('config', id)!.spec.Data!))).length
    if (all.some((event) => changesRoutes(event, store))) events.push(trusts(old))
  })
  t.match(await deploy(next, shape), { exitCode: 0 })
  t.same([trusts(old), events.at(-1)], [false, false], 'the trust ends with the update, and the proxies hear of it')
  t.match(await run('service rollback -q shop_web'), { exitCode: 0 })
  await served.pass(1)
  t.ok(trusts(old))
  t.equal(outages, 0)
})

t.test('the leader refuses such contents from a client that does not check them', async (t) => {
  const { served, store, deploy, run, secrets } = await serve(t)
  await deploy(ANN)
  await served.pass(1)
  const Spec = {
    Name: 'shop_file.2',
    Labels: { [STACK_LABEL]: 'shop', [VERSION_OF_LABEL]: 'shop_file' },
    Data: btoa('ann:open'),
  }
  const body = { Secrets: [{ Spec }], Services: [{ Spec: store.byName('service', 'shop_web')!.spec }] }
  const cause = /secret shop_file.2: user 1 is not NAME:HASH/
  t.match(JSON.stringify(await ask(served.socket, 'POST', '/swarmd/stacks/shop/releases', { body })), cause)
  t.match(await run(`secret create -l ${VERSION_OF_LABEL}=shop_file shop_file.2 -`, 'ann:open'), {
    exitCode: 1,
    said: cause,
  })
  t.same(secrets(), ['shop_file'])
})

t.test('a good edit restarts no task, and no rollback brings a removed user back', async (t) => {
  const { deploy, run, users, tasks, secrets } = await serve(t)
  await deploy(ANN)
  const before = tasks()
  t.match(await deploy(BOB), { exitCode: 0 })
  t.same([users(), tasks(), secrets()], [['bob'], before, ['shop_file.2']])
  await deploy(BOB, { isMounted: true })
  await deploy(ANN, { isMounted: true })
  t.match(await run('stack rollback -q shop'), { exitCode: 0 })
  t.same(users(), ['ann'])
})

t.test('a rollback to an earlier host gets the certificate of that host', async (t) => {
  const { deploy, run, entry, pair, problems } = await serve(t)
  const option = 'certificate'
  await deploy(pair('shop.test').pem, { option })
  const moved = { option, host: 'new.test' }
  const { pem } = pair('new.test')
  const failed = await deploy(pem, { ...moved, image: 'crash', command: 'deploy -q --rollback-on-failure' })
  t.match(failed, { exitCode: 1, said: /restores release 1/ })
  t.equal(entry().given?.name, 'shop_file', 'after an automatic rollback')
  t.match(await deploy(pem, moved), { exitCode: 0 })
  t.equal(entry('new.test').given?.name, 'shop_file.2')
  t.match(await run('stack rollback -q shop'), { exitCode: 0 })
  t.equal(entry().given?.name, 'shop_file')
  t.same(await problems(), [])
})

t.test('a certificate must suit the routes of other services, and be valid if the old one is', async (t) => {
  const { deploy, run, pair, secrets } = await serve(t)
  const shape = { option: 'certificate', host: 'a.shop.test' }
  await deploy(pair('*.shop.test').pem, shape)
  await run(
    `service create -d --no-resolve-image --name blog -l ${HTTP}=b.shop.test -l ${HTTP}.certificate=shop_file ok`,
  )
  for (const [{ pem }, said] of [
    [pair('a.shop.test'), /service blog cannot use the secret shop_file.2: .* not valid for b.shop.test/],
    [pair('*.shop.test', 100), /its certificate expired at/],
    [pair('*.shop.test', -2), /its certificate is not valid before/],
  ] as const)
    t.match(await deploy(pem, shape), { exitCode: 1, said })
  t.same(secrets(), ['shop_file'])
  t.match(await deploy(pair('*.shop.test').pem, shape), { exitCode: 0 })
})

t.test('status names a route that is broken already, which holds up no other change', async (t) => {
  const { deploy, run, users, storeUnchecked, problems } = await serve(t)
  await deploy(ANN)
  await storeUnchecked('ann:open', 'shop_file')
  t.match(await problems(), [{ Severity: 'critical', Summary: 'shop.test answers 503', Cause: /shop_file.2: user 1/ }])
  t.match(await deploy('ann:open', { isMounted: true }), { exitCode: 0, said: /shop.test answers 503: secret/ })
  t.match(await run('service scale -d shop_web=2'), { exitCode: 0 })
  t.match(await deploy('ann:closed'), { exitCode: 1 })
  t.match(await deploy(BOB), { exitCode: 0 })
  t.same([users(), await problems()], [['bob'], []])
})

t.test('the last usable version serves, and neither pruning nor secret rm removes it', async (t) => {
  const { deploy, run, users, storeUnchecked, problems, secrets } = await serve(t)
  await deploy(ANN)
  await storeUnchecked('ann:open')
  t.match(await problems(), [{ Severity: 'warning', Summary: 'shop.test still uses the older secret shop_file' }])
  t.match(await deploy('ann:open', { command: 'deploy -q --prune' }), { exitCode: 0 })
  t.match(await run('secret rm shop_file'), { exitCode: 1, said: /in use by the following service: shop_web/ })
  t.same(users(), ['ann'])
  t.match(await deploy('ann:open', { host: 'shop.test,new.test' }), { exitCode: 1 }, 'a new route needs the newest')
  t.match(await deploy(ANN), { exitCode: 0 })
  t.same([secrets(), await problems()], [['shop_file.3'], []])
})

t.test('up creates and renews what only the label of a route names', async (t) => {
  const labels = `{${HTTP}: shop.test, ${HTTP}.basic-auth: staff, ${HTTP}.maintenance-page: sorry}`
  const { up, write, store } = await project(t, {
    'compose.yaml': `services: {web: {image: ok, deploy: {labels: ${labels}}}, db: {image: ok}}
secrets: {staff: {file: ./staff}, unused: {file: ./missing}}
configs: {page: {name: sorry, content: soon}}`,
    staff: ANN,
  })
  const hasVersion = (text: string): boolean => store.list('secret').some(({ spec }) => spec.Data === btoa(text))
  t.match(await up(), { exitCode: 0 })
  t.ok(hasVersion(ANN) && store.byName('config', 'sorry'))
  write({ staff: 'bob:open' })
  t.match(await up('--dry-run'), { exitCode: 1, stderr: /user 1 is not NAME:HASH/ })
  write({ staff: BOB })
  t.match(await up('web'), { exitCode: 0 })
  t.ok(hasVersion(BOB))
})

t.test('pruning keeps the version that a route outside the stack reads, also beside an older usable one', async (t) => {
  const { served, deploy, run, storeUnchecked, secrets } = await serve(t)
  await deploy(ANN)
  await storeUnchecked(BOB)
  await run(`service create -d --no-resolve-image --name blog -l ${HTTP}=b.test -l ${HTTP}.basic-auth=shop_file ok`)
  // Without a history, no release keeps either version.
  await run('service rm shop_web')
  await served.pass(120_000)
  const other = 'services: {db: {image: ok, deploy: {update_config: {monitor: 1ms}}}}'
  t.match(await run('stack deploy -q --prune --resolve-image never -c - shop', other), {
    exitCode: 0,
    said: /Keeping secret shop_file.2 for now: .* blog/,
  })
  t.same(secrets(), ['shop_file.2'])
})

const ROUTED = `services:
  web: {image: ok, deploy: {labels: {${HTTP}: shop.test, ${HTTP}.basic-auth: staff, ${HTTP}.maintenance-page: sorry}}}
  db: {image: ok}
secrets: {staff: {file: ./staff}}
configs: {sorry: {file: ./sorry}}`

for (const name of ['myshop_staff', 'staff']) {
  t.test(`without its file, up goes on with the secret ${name} that a user has made`, async (t) => {
    const { up, run } = await project(t, { 'compose.yaml': ROUTED, elsewhere: ANN })
    t.match(await up(), { exitCode: 1, stderr: /secret not found: staff\n.*open \S+\/staff: no such file/ })
    t.match(await up('db'), { exitCode: 0, stderr: /^$/ }, 'a service without the route needs neither')
    await run('secret', 'create', name, 'elsewhere')
    t.match(await up(), {
      exitCode: 0,
      stderr:
        /^\S+ open \S+\/staff: no such file or directory, so the secret myshop_staff is neither created nor renewed$/m,
    })
  })
}

t.test('pruning spares what a route reads when its file is gone', async (t) => {
  const { up, store } = await project(t, { 'compose.yaml': ROUTED, staff: BOB, sorry: 'soon' })
  await up()
  rmSync('staff')
  t.match(await up('--prune'), { exitCode: 0 })
  t.ok(store.byName('secret', 'myshop_staff'))
})

t.test('up needs the file of a route’s secret if a service mounts that secret too', async (t) => {
  const text = ROUTED.replace('db: {', 'db: {secrets: [staff], ')
  const { up, run } = await project(t, { 'compose.yaml': text, elsewhere: ANN })
  await run('secret', 'create', 'myshop_staff', 'elsewhere')
  t.match(await up(), { exitCode: 1, stderr: /staff: no such file or directory$/m })
})
