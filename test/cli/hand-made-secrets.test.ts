// `up` and the secrets and configs of routes that somebody has created by hand.

import t, { type Test } from 'tap'
import { LEVELS } from '../../src/api/feature-levels.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { chooseVersion, usesIn } from '../../src/manager/http/route-objects.ts'
import { newHostCertificate, newWebRoot } from '../../src/manager/http/web-certificates.ts'
import { ANN } from '../support/htpasswd.ts'
import { quick, servedProject } from './served-project.ts'

const HTTP = 'io.swarmctl.http'
const SAMPLE = ANN.replace('ann', 'sample')
const KEPT = { exitCode: 0, said: /the route keeps the \w+ \w*staff, which was created by hand/ }
const GIVEN = { exitCode: 0, said: /the route gets the \w+ \w*staff, which was created by hand/ }
const BASIC = { [`${HTTP}.basic-auth`]: 'staff' }
const SWITCHED = {
  labels: { [`${HTTP}.basic-auth`]: 'staff-file' },
  object: { file: './staff', name: 'shop_staff-file' },
}

interface Shape {
  readonly labels?: object
  readonly kind?: 'secret' | 'config'
  readonly object?: object
  readonly others?: object
}

async function shop(t: Test, featureLevel?: number) {
  const project = await servedProject(t, featureLevel)
  const { store, compose, write } = project
  const declare = ({ labels = BASIC, kind = 'secret', object = { file: './staff' }, others }: Shape = {}): void =>
    compose({
      services: { web: quick({ deploy: { labels: { [HTTP]: 'shop.test', ...labels } } }), ...others },
      [`${kind}s`]: { staff: object },
    })
  declare()
  write('staff', SAMPLE)
  const read = (service = 'shop_web'): string => {
    const { spec } = store.byName('service', service)!
    return atob(chooseVersion(store, spec, usesIn(store, spec)[0]!).used?.spec.Data ?? '')
  }
  return { ...project, declare, read }
}

for (const made of ['staff', 'shop_staff', `-l ${STACK_LABEL}=shop shop_staff`])
  t.test(`up keeps the users of "secret create ${made}", until the user switches as it says`, async (t) => {
    const { run, up, read, declare, write } = await shop(t)
    await run(`secret create ${made} -`, ANN)
    const plan = await up('--dry-run')
    t.match(plan, GIVEN)
    t.notMatch(plan.said, /^[+~] secret \S+ +contents|^\+ secret/m)
    t.match([await up(), read()], [GIVEN, ANN])
    for (const flags of ['', '--prune', 'web']) t.match([await up(flags), read()], [KEPT, ANN])
    await run('down -f FILE')
    const again = await up()
    t.match([again, read()], [GIVEN, ANN], 'after down')
    const [, name, label] = /give it "name: (\S+)", and put (\S+) into the route's label/.exec(again.said)!
    declare({ labels: { [`${HTTP}.basic-auth`]: label }, object: { file: './staff', name } })
    t.same([(await up()).said.includes('by hand'), read()], [false, SAMPLE])
    write('staff', ANN)
    t.match([await up(), read()], [{ exitCode: 0 }, ANN])
  })

t.test('up keeps whatever else a route reads', async (t) => {
  const pair = (seed: number) => {
    const then = { nowMs: Date.UTC(2026, 0), random: new SeededRandom(seed) }
    return newHostCertificate(newWebRoot('own', then), 'shop.test', then)
  }
  const [real, sample] = [pair(1), pair(2)]
  for (const [option, kind, more, own, file] of [
    ['certificate', 'secret', {}, real.certPem + real.keyPem, sample.certPem + sample.keyPem],
    ['acme.eab', 'secret', { [`${HTTP}.acme`]: 'https://acme.test/dir' }, `ann:${'k'.repeat(43)}`, 'fill this in'],
    ['tls-ca', 'config', { [`${HTTP}.protocol`]: 'https' }, real.certPem, sample.certPem],
    ['maintenance-page', 'config', { [`${HTTP}.maintenance`]: 'true' }, 'soon', 'sample'],
  ] as const) {
    const { run, up, read, declare, write } = await shop(t)
    await run(`${kind} create staff -`, own)
    write('staff', file)
    declare({ kind, labels: { ...more, [`${HTTP}.${option}`]: 'staff' } })
    t.match(await up(), GIVEN, option)
    t.equal(read(), own)
  }
})

t.test('a container gets the file, and the route keeps its users', async (t) => {
  const { run, up, read, declare, store } = await shop(t)
  await run('secret create staff -', ANN)
  await up()
  declare({ others: { app: quick({ secrets: ['staff'] }) } })
  t.match([await up('app'), read()], [KEPT, ANN])
  const { SecretID = '', File } = store.byName('service', 'shop_app')!.spec.TaskTemplate!.ContainerSpec!.Secrets![0]!
  t.same([File?.Name, store.get('secret', SecretID)?.spec.Data], ['staff', btoa(SAMPLE)])
})

t.test('the route of a service outside the project keeps its users too', async (t) => {
  const { run, up, read, compose } = await shop(t)
  await run('secret create staff -', ANN)
  await run(`service create -d --no-resolve-image --name blog -l ${HTTP}=b.test -l ${HTTP}.basic-auth=staff ok`)
  compose({ services: { app: quick({ secrets: ['staff'] }) }, secrets: { staff: { file: './staff', name: 'staff' } } })
  t.match([await up(), read('blog')], [KEPT, ANN])
})

t.test('a deployer, who does not see the secret, keeps it too', async (t) => {
  const { run, up, upAsCi, read, declare } = await shop(t)
  await run('secret create staff -', ANN)
  await run('stack allow shop --host shop.test')
  await up()
  declare({ labels: { ...BASIC, version: '2' } })
  t.match([await upAsCi(), read()], [KEPT, ANN])
  await run('--as ci down -f FILE')
  t.match(await upAsCi(), { exitCode: 1, said: /rule route/ })
})

for (const name of ['staff', 'shop_staff'])
  t.test(`up warns if the file has replaced ${name} already, and names the way back`, async (t) => {
    const { run, up, read, write, declare, store } = await shop(t)
    await run(`secret create ${name} -`, ANN)
    await run('stack deploy -q --resolve-image never -c FILE shop')
    write('staff', `${SAMPLE}\n`)
    t.match(await up(), {
      exitCode: 0,
      said: new RegExp(`WARNING: .* not ${name}, which was created by hand. .* without downtime`),
    })
    t.equal(read(), `${SAMPLE}\n`, 'a user who has left the file loses access')
    const { id } = store.byName('service', 'shop_web')!
    declare(SWITCHED)
    t.notMatch(await up(), { said: /by hand/ })
    const later = store
      .list('secret')
      .flatMap(({ spec: { Name = '' } }) => (/^shop_staff(\.\d)?$/.test(Name) && Name !== name ? Name : []))
    t.match(await run(`secret rm ${later.join(' ')}`), { exitCode: 0 })
    declare()
    t.match([await up(), read(), store.byName('service', 'shop_web')?.id], [GIVEN, ANN, id])
  })

for (const use of [`-l ${HTTP}=wiki.test -l ${HTTP}.basic-auth=staff`, '--secret staff']) {
  const wiki = `service create -d --no-resolve-image --name wiki ${use} ok`

  t.test(`up does not guess if a service outside the stack has ${use}`, async (t) => {
    const { run, up, read, declare, store } = await shop(t)
    await run('secret create staff -', ANN)
    await run(wiki)
    const networks = store.count('network')
    const edits = /which service wiki uses.*"name: shop_staff-file".*"staff: {external: true, name: staff}"/
    for (const flags of ['', '--dry-run', 'web']) t.match(await up(flags), { exitCode: 1, said: edits })
    t.same(
      [store.byName('service', 'shop_web'), store.count('secret'), store.count('network')],
      [undefined, 1, networks],
    )
    declare({ others: { app: quick({ secrets: ['staff'] }) } })
    t.match(await up('app'), { exitCode: 0 })
    t.match(await up(), { exitCode: 1, said: edits }, 'a service without the route decides nothing')
    declare(SWITCHED)
    t.match([await up(), read()], [{ exitCode: 0 }, SAMPLE])
    declare({ object: { external: true, name: 'staff' } })
    t.match([await up(), read()], [{ exitCode: 0 }, ANN])
    declare()
    t.match([await up(), read()], [KEPT, ANN], 'a route that reads it keeps it')
  })

  t.test(`the project's secret has not replaced one for a service with ${use}`, async (t) => {
    const { run, up, read } = await shop(t)
    await run('secret create staff -', ANN)
    await run(wiki)
    await run('stack deploy -q --resolve-image never -c FILE shop')
    const { exitCode, said } = await up()
    t.same([exitCode, said.includes('by hand'), read()], [0, false, SAMPLE])
  })
}

t.test("a secret with the stack's prefix is the route's, whoever else uses it", async (t) => {
  const { run, up, read } = await shop(t)
  await run('secret create shop_staff -', ANN)
  await run('service create -d --no-resolve-image --name wiki --secret shop_staff ok')
  t.match([await up(), read()], [GIVEN, ANN])
})

t.test("the project's secret has not replaced a younger one", async (t) => {
  const { run, up, read, write } = await shop(t)
  await up()
  await run('secret create staff -', ANN)
  write('staff', `${SAMPLE}\n`)
  for (const _ of [1, 2]) t.same([(await up()).said.includes('by hand'), read()], [false, `${SAMPLE}\n`])
})

t.test("after down, a route still reads the project's secret, until the user switches", async (t) => {
  const { run, up, read, declare } = await shop(t)
  await up()
  await run('secret create staff -', ANN)
  for (const removal of ['down -f FILE', 'stack rm shop']) {
    await run(removal)
    const said = /the route gets the project's secret staff as before, not staff, .*external: true/
    t.match([await up(), read()], [{ exitCode: 0, said }, SAMPLE], removal)
  }
  declare(SWITCHED)
  await up()
  await run('secret rm shop_staff')
  declare()
  t.match([await up(), read()], [GIVEN, ANN])
  await run('down -f FILE')
  t.match([await up(), read()], [GIVEN, ANN])
})

t.test('a secret that is created by hand after down replaces the sample of a trial', async (t) => {
  const { run, up, read, store } = await shop(t)
  await up()
  await run('down -f FILE')
  await run('secret create staff -', ANN)
  t.match([await up(), read(), store.count('stack')], [GIVEN, ANN, 0])
})

t.test('a cluster of 0.9.0 does not store which secret a route has passed over', async (t) => {
  for (const level of [undefined, LEVELS.movedIn - 1]) {
    const { run, up, served, store } = await shop(t, level)
    await up()
    await run('secret create staff -', ANN)
    await served.pass(1_000)
    const { id } = store.byName('secret', 'staff')!
    const { movedIn = {} } = store.byName('stack', 'shop') ?? {}
    t.equal(JSON.stringify(movedIn).includes(id), level === undefined)
  }
})

t.test('stack deploy takes the file, but warns before and after', async (t) => {
  const { run, read } = await shop(t)
  await run('secret create staff -', ANN)
  const replaces = /WARNING: the project's secret staff replaces staff, .*external: true/
  t.match(await run('stack plan --resolve-image never -c FILE shop'), { said: replaces })
  const deploy = () => run('stack deploy -q --resolve-image never -c FILE shop')
  t.match([await deploy(), read()], [{ exitCode: 0, said: replaces }, SAMPLE])
  t.match(await deploy(), { exitCode: 0, said: /WARNING: .* not staff, which was created by hand/ })
})
