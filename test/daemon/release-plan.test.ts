// What the plan says about a release, and what clean-ups and removals leave for releases.

import { createHash } from 'node:crypto'
import t from 'tap'
import type { ReleaseAnswer } from '../../src/api/releases/json.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { type StackPlan, VERSION_OF_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { hasChanges, planText } from '../../src/cli/commands/stack/plan-text.ts'
import { KEPT_RELEASES } from '../../src/manager/releases/trim-history.ts'
import { deployerApi, type Extra, FILE, inStack, serviceOf } from '../support/deployer-api.ts'
import { EXCEPTIONS, network, route } from '../support/deployer-cases.ts'
import { aService, aStepJob } from '../support/objects.ts'
import { ShopReleases } from '../support/release-api.ts'

const shop = (name: string, extra?: Extra): ServiceSpec => serviceOf('shop', name, extra)
const AFTER_MIGRATION = { 'io.swarmctl.depends-on': 'shop_migrate:completed' }
const web = (version: number, labels = {}): ServiceSpec =>
  shop('web', { labels, container: { Image: `app:${version}` } })
const migrate = shop('migrate', { service: { Mode: { ReplicatedJob: {} } } })
const removals = ({ Actions }: StackPlan): readonly string[] =>
  Actions.filter(({ Action }) => Action === 'remove').map(({ Name }) => Name)

async function start(test: Parameters<typeof deployerApi>[0]) {
  const api = await deployerApi(test)
  const Secrets = [{ File: FILE, SecretID: api.idOf('secret', 'shop_key'), SecretName: 'shop_key' }]
  const Configs = [{ File: FILE, ConfigID: api.idOf('config', 'shop_page'), ConfigName: 'shop_page' }]
  const needy: Extra = { ...network('shop_default'), container: { Secrets, Configs } }
  return { ...api, releases: new ShopReleases(api), needy }
}

t.test('the plan names the outcome and the steps of the deployment that follows it', async (t) => {
  const { releases } = await start(t)
  const both = async (specs: readonly ServiceSpec[], text: RegExp): Promise<void> => {
    const plan = await releases.plan(specs)
    t.match(planText(plan), text)
    const { Outcome, Release } = (await releases.post(specs)).json as ReleaseAnswer
    t.equal(plan.Release?.Outcome, Outcome)
    t.equal(hasChanges(plan), Outcome !== 'unchanged' || Release.State === 'running')
    if (Outcome !== 'new') return
    t.same(
      plan.Actions.filter(({ Action, Again }) => Action !== 'none' || Again).map(({ Name }) => Name),
      Release.Steps.filter(({ Action }) => Action !== 'keep').map(({ Service }) => Service),
    )
  }
  await both([web(1), migrate], /\+ service shop_migrate/)
  releases.end('live')
  await both([web(1), migrate], /nothing to do/)
  await both([web(2), migrate], /~ service shop_migrate +runs again\n.*2 to change/s)
  releases.end('failed', 'shop_web')
  await both([web(2), migrate], /~ service shop_web +is tried again/)
  releases.end('failed', 'shop_web')
  await both([migrate], /runs again/)
  releases.end('live')
  await both([web(2, { mark: '' })], /~ service shop_web +restarts nothing/)
  releases.end('live')
  await both([web(3, AFTER_MIGRATION), migrate], /~ service shop_web +restarts nothing; waits for shop_migrate\n/)
  await both([web(3, AFTER_MIGRATION), migrate], /Release 6 is running with these specs/)
  await both([shop('other')], /Release 6 is running, and must end first/)
  await both([web(4), migrate], /Release 6 is running, and would be overtaken/)
})

t.test('a plan names the hooks that will run, and no run of a job on a schedule', async (t) => {
  const { releases } = await start(t)
  const hooked = (version: number) => web(version, { 'io.swarmctl.pre-start': '[{"command":["true"]}]' })
  const nightly = (schedule: string) =>
    shop('nightly', { labels: { 'io.swarmctl.schedule': schedule }, service: { Mode: { ReplicatedJob: {} } } })
  await releases.deploy([web(1), nightly('@daily')])
  const text = planText(await releases.plan([hooked(2), nightly('@daily')]))
  t.match(text, /~ service shop_web .*; runs pre_start first\n/)
  t.notMatch(text, 'shop_nightly')
  t.match(planText(await releases.plan([web(1), nightly('@hourly')])), /~ service shop_nightly +restarts nothing\n/)
})

t.test('a release after a failed one is a change, even if it changes no service', async (t) => {
  const { releases } = await start(t)
  await releases.post([web(1), shop('db')])
  releases.end('failed', 'shop_db')
  const plan = await releases.plan([web(1)])
  t.ok(hasChanges(plan))
  t.match(planText(plan), /no object changes, but the deployment makes a new release/)
})

t.test('a plan keeps the scale on request, and leaves out the job of a hook', async (t) => {
  const { cluster, releases } = await start(t)
  await releases.deploy([shop('web', { service: { Mode: { Replicated: { Replicas: 0 } } } })])
  const preStartOf = aStepJob('shop_web', 'r')
  cluster.apply([{ kind: 'create', object: aService('hook', { spec: shop('hook'), preStartOf }) }])
  const planned = async (KeepScale: boolean) => {
    const Services = [{ Spec: shop('web'), Secrets: [], Configs: [], KeepImage: false, KeepScale }]
    return (await releases.plan([], { Services, Prune: true })).Actions.filter(({ Kind }) => Kind === 'service')
  }
  const [kept, ...others] = await planned(true)
  t.same([kept?.Action, kept?.Kept, others], ['none', { Replicas: 0 }, []])
  t.match(await planned(false), [{ Action: 'update' }])
})

t.test('a plan removes networks, secrets and configs only with the last release that needs them', async (t) => {
  const { admin, releases, needy } = await start(t)
  const prune = async () =>
    (await admin.ask('POST', '/networks/prune?filters={"label":["com.docker.stack.namespace=shop"]}')).json
  await releases.deploy([shop('old', needy)])
  const removed: (readonly string[])[] = []
  for (let version = 2; version <= KEPT_RELEASES + 1; version++) {
    t.same(await prune(), { NetworksDeleted: null })
    removed.push(removals(await releases.plan([web(version)], { Prune: true })))
    await releases.deploy([web(version)], { Prune: true })
  }
  const all = ['shop_key', 'shop_page', 'shop_default']
  t.same(removed, [['shop_old'], ...Array<[]>(KEPT_RELEASES - 2).fill([]), all])
  t.same(removals(await releases.plan([web(KEPT_RELEASES + 1)], { Prune: true })), all)
  t.same(await prune(), { NetworksDeleted: ['shop_default'] })
})

t.test('a plan spares what a pruned service needs, also before the stack has a history', async (t) => {
  const { make, releases, needy } = await start(t)
  await make('service', shop('old', needy))
  t.same(removals(await releases.plan([web(1)], { Prune: true })), ['shop_old'])
})

t.test('a removal by name is refused only while a running release needs the object', async (t) => {
  const { ci, releases, needy } = await start(t)
  const paths = ['/secrets/shop_key', '/configs/shop_page', '/networks/shop_default']
  await releases.deploy([web(1), migrate])
  await releases.post([shop('web', { ...needy, labels: AFTER_MIGRATION }), migrate])
  for (const path of paths)
    t.match(await ci.ask('DELETE', path), {
      status: 400,
      message: /in use by release 2 of stack shop, which is running/,
    })
  await releases.deploy([web(3), migrate])
  for (const path of paths) t.equal((await ci.ask('DELETE', path)).status, 204)
  t.match(await releases.rollBack(ci, { Number: 2 }), { status: 400, message: /needs the secret shop_key/ })
})

t.test('a route reads the newest version of a config, so older contents become a new version', async (t) => {
  const { admin, make, releases } = await start(t)
  await admin.ask('POST', '/swarmd/stacks/shop/allow', { body: EXCEPTIONS })
  const Labels = inStack('shop')
  await make('config', {
    Name: 'shop_page.2',
    Labels: { ...Labels, [VERSION_OF_LABEL]: 'shop_page' },
    Data: btoa('newer'),
  })
  const routed = shop('web', route('shop.example.com', { maintenance: 'true', 'maintenance-page': 'page' }))
  await releases.deploy([routed])
  const Configs = [{ Name: 'shop_page', Labels, Digest: createHash('sha256').update('text').digest('hex') }]
  t.match((await releases.plan([routed], { Configs })).Actions[0], { Name: 'shop_page.3', Action: 'rotate' })
  await releases.deploy([web(2)])
  t.notOk(removals(await releases.plan([web(2)], { Prune: true })).includes('shop_page.2'), 'a rollback needs the page')
})
