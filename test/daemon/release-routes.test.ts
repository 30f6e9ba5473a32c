// The routes of releases: their answers, their limits, who may do what, and what the audit log and the events say.

import t from 'tap'
import { LIMITS } from '../../src/api/limits.ts'
import type { Release, Revision } from '../../src/api/objects.ts'
import type { Role } from '../../src/api/rbac/rights.ts'
import type { ReleaseJson } from '../../src/api/releases/json.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { errorCode } from '../../src/lib/errors.ts'
import { authorizeChange } from '../../src/manager/rbac/authorize-change.ts'
import type { Change } from '../../src/manager/store/types.ts'
import { deployerApi, type Extra, FILE, inStack, serviceOf } from '../support/deployer-api.ts'
import { bind, CASES, EXCEPTIONS, network } from '../support/deployer-cases.ts'
import { aRelease, UNSTORED } from '../support/objects.ts'
import { RELEASES, ShopReleases } from '../support/release-api.ts'

const shop = (name: string, extra?: Extra): ServiceSpec => serviceOf('shop', name, extra)
const web = (version: number, Env: readonly string[] = []): ServiceSpec =>
  shop('web', { container: { Image: `app:${version}`, Env } })

async function start(test: Parameters<typeof deployerApi>[0]) {
  const api = await deployerApi(test)
  const imageOf = (name: string) => api.cluster.store.byName('service', name)?.spec.TaskTemplate?.ContainerSpec?.Image
  return { ...api, releases: new ShopReleases(api), imageOf }
}

t.test('the history lists releases, and one release has its services', async (t) => {
  const { releases, ci, admin, idOf } = await start(t)
  t.same((await ci.ask('GET', RELEASES)).json, [])
  t.match(await ci.ask('GET', `${RELEASES}/latest`), { status: 404, message: 'stack shop has no releases' })
  const Secrets = [{ File: FILE, SecretID: idOf('secret', 'shop_key'), SecretName: 'shop_key' }]
  const db = shop('db', { ...network('shop_default'), container: { Secrets } })
  const RegistryAuth = btoa('{"password":"LOGIN"}')
  const Services = [{ Spec: web(1), RegistryAuth }, { Spec: db }]
  t.match(await releases.deploy([], { Services, Message: ' fix\r\n\n the \u001b[2Jcart ' }), {
    Outcome: 'new',
    Release: { Number: 1, User: 'ci', Cause: 'deploy', Message: 'fix the \\u001b[2Jcart' },
  })
  t.match(await releases.post([web(1), db]), { status: 200, json: { Outcome: 'unchanged', Release: { Number: 1 } } })
  t.equal((await releases.post([web(2)])).status, 201)

  const history = (await ci.ask('GET', RELEASES)).json as readonly ReleaseJson[]
  t.same(
    history.map((one) => [one.Number, one.State, one.Services]),
    [
      [1, 'superseded', undefined],
      [2, 'running', undefined],
    ],
  )
  t.match((await ci.ask('GET', `${RELEASES}/latest`)).json, {
    Number: 2,
    Steps: [{ Service: 'shop_web', ServiceID: idOf('service', 'shop_web'), Action: 'update' }],
    Services: [
      { Name: 'shop_db', Secrets: ['shop_key'], Spec: undefined },
      { Name: 'shop_web', Image: 'app:2' },
    ],
  })
  const { json, text } = await admin.ask('GET', `${RELEASES}/1?specs=1`)
  t.match(json, { Services: [{ Spec: { TaskTemplate: { Networks: [{ Target: 'shop_default' }] } } }] })
  t.notMatch(text, RegistryAuth, 'not even an admin reads the login')
  t.match(await ci.ask('GET', `${RELEASES}/7`), { status: 404, message: 'stack shop has no release 7: it has 1, 2' })
  t.match(await ci.ask('GET', `${RELEASES}/1e0`), { status: 400, message: /must be a number or latest/ })
})

t.test('a bad request is refused with its cause, and changes nothing', async (t) => {
  const { ci, objects } = await start(t)
  const before = objects()
  const Services = [{ Spec: web(1) }]
  const cases: readonly (readonly [object, number, RegExp])[] = [
    [{}, 400, /needs a service/],
    [{ Services: {} }, 400, /Services: expected array/],
    [{ Services: Array(LIMITS.releaseServices + 1).fill({}) }, 400, /too many services in a release/],
    [{ Services, Message: 'x'.repeat(LIMITS.releaseMessageCharacters + 1) }, 400, /too many characters in the message/],
    [{ Services, TimeoutMs: -1 }, 400, /TimeoutMs: -1 is out of range/],
    [{ Services: [{ Spec: web(1), RegistryAuth: 'a\r\nb: c' }] }, 400, /RegistryAuth: expected base64/],
    [{ Services: [{ Spec: web(1), RegistryAuth: 'a'.repeat(LIMITS.loginCharacters + 1) }] }, 400, /registry login/],
    [{ Services: [{ Spec: { ...web(1), Labels: {} } }] }, 400, /needs the label/],
    [{ Services: [{ Spec: serviceOf('blog', 'new') }] }, 400, /needs the label/],
    [{ Services: [{ Spec: { ...web(1), Name: 'blog_web' } }] }, 403, /rule name/],
  ]
  for (const [body, status, message] of cases) t.match(await ci.ask('POST', RELEASES, { body }), { status, message })
  t.match(await ci.ask('GET', `/swarmd/stacks/${'s'.repeat(256)}/releases`), { status: 400, message: /stack's name/ })
  t.same(objects(), before)
})

t.test('after the removal of its history, a running release creates nothing more', async (t) => {
  const { ci, releases, imageOf } = await start(t)
  await releases.deploy([web(1)])
  const late = shop('late', { labels: { 'io.swarmctl.depends-on': 'shop_web:started' } })
  t.equal((await releases.post([web(2), late])).status, 201)
  t.equal((await ci.ask('DELETE', RELEASES)).status, 204)
  t.same((await ci.ask('GET', RELEASES)).json, [])
  await ci.ask('DELETE', '/services/shop_web')
  releases.applySteps()
  t.equal(imageOf('shop_late'), undefined)
})

t.test('no case of the rules passes as a release', async (t) => {
  const { admin, releases, objects } = await start(t)
  await admin.ask('POST', '/swarmd/stacks/shop/allow', { body: EXCEPTIONS })
  await admin.swarmctl('swarm', 'update', '--label-add', 'io.swarmctl.host-access=allow')
  await releases.deploy([shop('app')])
  const before = objects()
  const passed: string[] = []
  for (const [number, what, rule, extra] of CASES)
    for (const name of ['app', 'new']) {
      const { status, message } = await releases.post([web(1), shop(name, extra)])
      if (status !== 403 || !message.includes(`(rule ${rule})`)) passed.push(`${number} ${what}: ${status} ${message}`)
    }
  t.same(passed, [])
  t.same(objects(), before)
})

t.test('case 16: a rollback does not bring back what an admin has disallowed since', async (t) => {
  const { admin, ci, user, releases, objects } = await start(t)
  const operator = await user('ops', { role: 'operator', stacks: ['shop'] })
  const body = { Folders: ['/srv/shop'] }
  await admin.ask('POST', '/swarmd/stacks/shop/allow', { body })
  await releases.deploy([shop('app', bind('/srv/shop'))])
  await releases.deploy([shop('app')])
  await admin.ask('POST', '/swarmd/stacks/shop/disallow', { body })
  const before = objects()
  for (const client of [ci, operator])
    t.match(await releases.rollBack(client), { status: 403, message: /binds \/srv\/shop .*rule bind-mount/ })
  t.same(objects(), before)
  t.equal((await releases.rollBack(admin)).status, 201)
})

t.test('an operator rolls back, also over a change that is not recorded yet and over a running release', async (t) => {
  const { ci, user, update, releases, imageOf } = await start(t)
  const operator = await user('ops', { role: 'operator', stacks: ['shop'] })
  await releases.deploy([web(1, ['KEY=one'])])
  await update(ci, web(2, ['KEY=two']))
  t.match(await releases.rollBack(operator, { Number: 1 }), {
    status: 201,
    json: { Release: { Number: 3, Restores: 1 } },
  })
  t.equal(imageOf('shop_web'), 'app:1')
  t.match((await operator.ask('GET', RELEASES)).json, [
    { Number: 1 },
    { Cause: 'change', State: 'overtaken' },
    { User: 'ops' },
  ])
  t.match((await operator.ask('GET', `${RELEASES}/2?specs=1`)).text, '"KEY=<hidden>"')
  t.match(await releases.rollBack(operator, { Number: 0 }), { status: 404 })
})

t.test('a restricted caller writes to the history only what deploy, rollback and removal write', async (t) => {
  const { cluster, releases } = await start(t)
  await releases.post([web(1)])
  const running = cluster.store.releasesOf('shop')[0]!
  const [known] = cluster.store.revisionsOf('shop')
  const foreign: Revision = { ...known!, id: 'foreign', stack: 'blog', spec: serviceOf('blog', 'web') }
  cluster.apply([{ kind: 'create', object: foreign }])
  const { caller } = running.asker!
  const allowed = (change: (role: Role) => Change): readonly Role[] =>
    (['viewer', 'operator', 'deployer'] as const).filter((role) => {
      try {
        return (
          authorizeChange(cluster.store, { caller, rights: { role, stacks: ['shop'] } }, change(role)) !== undefined
        )
      } catch (error) {
        if (errorCode(error) !== 'FORBIDDEN') throw error
        return false
      }
    })
  const create =
    (fields: Partial<Release>, stack = 'shop') =>
    (role: Role): Change => ({
      kind: 'create',
      object: aRelease(stack, 9, { asker: { caller, rights: { role, stacks: ['shop'] } }, ...fields }),
    })
  const record = (fields: Partial<Release>) => (): Change => ({
    kind: 'create',
    object: aRelease('shop', 9, { cause: 'change', ...fields }),
  })
  const revise = (fields: Partial<Revision>) => (): Change => ({
    kind: 'create',
    object: { ...known!, id: 'new', meta: UNSTORED, ...fields },
  })
  const update = (fields: Partial<Release>) => (): Change => ({
    kind: 'update',
    object: { ...running, ...fields },
    expectedVersion: running.meta.version,
  })
  const [both, deployer, nobody] = [['operator', 'deployer'], ['deployer'], []]
  const other = { ...caller, identity: { kind: 'machine', name: 'local' } } as const
  const cases: readonly (readonly [string, (role: Role) => Change, readonly string[]])[] = [
    ['a deployment', create({}), deployer],
    ['a rollback', create({ cause: 'rollback' }), both],
    ['a take-back', create({ cause: 'take-back' }), nobody],
    ['a release of another stack', create({}, 'blog'), nobody],
    ['with a revision of another stack', create({ revisionIds: ['foreign'] }), nobody],
    ['with more rights', create({ asker: { caller, rights: { role: 'admin' } } }), nobody],
    ['in another name', create({ asker: { caller: other, rights: { role: 'viewer', stacks: [] } } }), nobody],
    ['in no name', record({ cause: 'deploy' }), nobody],
    ['a record of changes', record({}), both],
    [
      'a record with work left',
      record({ steps: [{ service: 'shop_web', action: 'remove', state: 'waiting' }] }),
      nobody,
    ],
    ['a record that would be taken back', record({ rollsBackOnFailure: true }), nobody],
    ['the revision that runs', revise({}), both],
    ['a new revision', revise({ spec: web(2) }), deployer],
    ['a revision with another label', revise({ spec: { ...web(2), Labels: inStack('blog') } }), nobody],
    ['overtaking', update({ state: 'overtaken', reason: 'x' }), both],
    ['declaring a release live', update({ state: 'live' }), nobody],
    ['overtaking with other specs', update({ state: 'overtaken', revisionIds: [] }), nobody],
    ['changing a revision', () => ({ kind: 'update', object: known!, expectedVersion: 1 }), nobody],
    ['removing a revision', () => ({ kind: 'remove', objectKind: 'revision', id: known!.id }), nobody],
    ['removing a release', () => ({ kind: 'remove', objectKind: 'release', id: running.id }), deployer],
  ]
  for (const [what, change, roles] of cases) t.same(allowed(change), roles, what)
})

t.test('a viewer learns that two releases differ, but not in which value', async (t) => {
  const { user, releases } = await start(t)
  const viewer = await user('ann', { role: 'viewer', stacks: ['shop'] })
  await releases.deploy([web(1, ['KEY=first-value']), shop('db')])
  await releases.deploy([web(1, ['KEY=second-value']), shop('db')])
  t.match(await viewer.swarmctl('stack', 'diff', 'shop'), {
    code: 2,
    stdout: /2\n\n~ service shop_web: in values that are hidden from you, or empty\n$/,
  })
})

t.test('audit, why and events name the user of a release, and no value', async (t) => {
  const { admin, user, releases } = await start(t)
  const viewer = await user('ann', { role: 'viewer', stacks: ['shop'] })
  const since = '/events?since=0&until=1800000000&filters={"type":["release","service"]}'.replace(
    '1800000000',
    String(Math.floor(Date.now() / 1000)),
  )
  await releases.deploy([web(1, ['KEY=first-value']), shop('db')])
  await releases.deploy([web(2, ['KEY=second-value']), shop('db')])
  await releases.rollBack(await user('ops', { role: 'operator' }))
  const { stdout } = await admin.swarmctl('audit', '--stack', 'shop', 'shop_web')
  t.same(
    stdout
      .trim()
      .split('\n')
      .slice(1)
      .map((line) => line.split(/ {2,}/).filter((_, at) => at === 1 || at === 5)),
    [
      ['ci', 'release shop 1 (deploy): create service shop_web; create service shop_db'],
      ['ci', 'create service shop_web in release 1'],
      ['ci', 'release shop 2 (deploy): update service shop_web (Image=app:2, Env[KEY])'],
      ['ci', 'update service shop_web (Image=app:2, Env[KEY]) in release 2'],
      ['ops', 'release shop 3 (rollback to 1): update service shop_web (Image=app:1, Env[KEY])'],
      ['ops', 'roll back service shop_web (Image=app:1, Env[KEY]) in release 3'],
    ],
  )
  t.notMatch(JSON.stringify(releases.records), '-value')
  const why = (await viewer.swarmctl('why', 'shop_web')).stdout
  t.match(why, /user ci +changed the service in release 2: Image, Env\[KEY\]/)
  t.match(why, /user ops +rolled back the service in release 3/)

  type Event = { Type: string; Action: string; Actor: { Attributes: Record<string, string> } }
  const lines = (await viewer.ask('GET', encodeURI(since))).text.trim().split('\n')
  const events = lines.map((line) => JSON.parse(line) as Event)
  t.same(
    events
      .map(({ Type, Action, Actor: { Attributes: of } }) =>
        [Type, Action, of.name, of.number, of.state, of.user].filter(Boolean).join(' '),
      )
      .slice(-5),
    [
      'release start shop 2 running ci',
      'service update shop_web ci',
      'release end shop 2 live ci',
      'release start shop 3 running ops',
      'service update shop_web ops',
    ],
  )
})

t.test("a deployer's large release has one record, and the log still finds its last service", async (t) => {
  const { cluster, admin, releases } = await start(t)
  await admin.ask('POST', '/swarmd/stacks/shop/allow', { body: EXCEPTIONS })
  const before = releases.records.length
  await releases.deploy(Array.from({ length: 210 }, (_, at) => shop(`s${at}`)))
  t.equal(releases.records.slice(before).filter(({ Release }) => !Release).length, 1)
  t.same(
    cluster.proposed.filter(({ length }) => length > 200),
    [],
    'the checks of his rights fit into each transaction',
  )
  t.match((await admin.swarmctl('audit', 'shop_s209')).stdout, /ci .* create service shop_s209 in release 1/)
})
