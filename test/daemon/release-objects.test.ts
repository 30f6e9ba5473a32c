// Networks, secrets and configs that come with a release, and its clean-up: checked first, and written with the caller's rights.

import t from 'tap'
import type { ReleaseAnswer, ReleaseJson } from '../../src/api/releases/json.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { deployerApi, FILE, inStack, serviceOf } from '../support/deployer-api.ts'
import { RELEASES, ShopReleases } from '../support/release-api.ts'

const Labels = inStack('shop')
const VALUE = btoa('the value of the secret')
const network = (Name: string, Subnet?: string) => ({
  ...{ Name, Driver: 'overlay', Labels },
  ...(Subnet && { IPAM: { Config: [{ Subnet }] } }),
})
const payload = (Name: string, more: object = {}) => ({ Spec: { Name, Labels, Data: VALUE, ...more } })
const web = (service: ServiceSpec = {}): ServiceSpec =>
  serviceOf('shop', 'web', {
    task: { Networks: [{ Target: 'shop_back' }] },
    container: { Secrets: [{ File: FILE, SecretName: 'shop_new' }], Configs: [{ File: FILE, ConfigName: 'shop_new' }] },
    service,
  })
const WHOLE = {
  Services: [{ Spec: web() }],
  Networks: [network('shop_back')],
  Secrets: [payload('shop_new')],
  Configs: [payload('shop_new', { Data: btoa('text') })],
}

t.test('the leader creates the objects once, in the caller’s name, and only the secret holds its value', async (t) => {
  const api = await deployerApi(t)
  const { store } = api.cluster
  const post = () => api.ci.ask('POST', RELEASES, { body: { ...WHOLE, RequestID: 'same' } })
  const answers = [await post(), await post()]
  t.match(answers, [{ status: 201 }, { status: 201 }])
  t.match(store.byName('service', 'shop_web')?.spec.TaskTemplate, {
    Networks: [{ Target: api.idOf('network', 'shop_back') }],
    ContainerSpec: {
      Secrets: [{ SecretID: api.idOf('secret', 'shop_new') }],
      Configs: [{ ConfigID: api.idOf('config', 'shop_new') }],
    },
  })
  const own = new ShopReleases(api).records.filter(({ User }) => User === 'ci').flatMap(({ Objects = [] }) => Objects)
  t.same(
    own.filter(({ Change }) => Change === 'create').map(({ Kind }) => Kind),
    ['network', 'secret', 'config', 'release', 'service'],
  )
  t.equal(store.byName('secret', 'shop_new')?.spec.Data, VALUE)
  const others = api.objects().filter(({ kind }) => kind !== 'secret')
  t.notMatch(JSON.stringify([answers, others, store.list('audit')]), VALUE)
})

t.test('a request with one mistake proposes nothing', async (t) => {
  const api = await deployerApi(t)
  const taken = { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8081 }] } }
  const mistakes: readonly (readonly [object, RegExp, 'ci' | 'admin'])[] = [
    [{ Configs: [payload('shop_new'), payload('no name')] }, /failed to create config no name/, 'ci'],
    [{ Configs: [payload('shop_new'), payload('shop_new')] }, /config shop_new twice/, 'ci'],
    [{ Configs: [payload('shop_page')] }, /config shop_page already exists/, 'ci'],
    [{ Configs: [payload('shop_new', { Labels: inStack('blog') })] }, /none of your stacks/, 'ci'],
    [{ Configs: [{ ...payload('blog_page'), Version: 1 }] }, /blog_page not found/, 'ci'],
    [{ Configs: [] }, /failed to create service shop_web/, 'ci'],
    [{ Networks: [{ ...network('shop_back'), Driver: 'bridge' }] }, /only admins/, 'ci'],
    [{ Networks: [{ ...network('shop_back'), Driver: 'bridge' }] }, /cannot be used with services/, 'admin'],
    [
      { Networks: [network('shop_back', '10.9.0.0/24'), network('shop_b', '10.9.0.0/16')] },
      /shop_b: .*overlap/,
      'admin',
    ],
    [{ Services: [{ Spec: web(taken) }] }, /8081/, 'admin'],
    [{ Services: [] }, /needs a service/, 'ci'],
    [{ Restore: true, Prune: true }, /neither prunes/, 'ci'],
    [{ CleanUp: Array.from({ length: 501 }, () => 'id') }, /objects in a clean-up/, 'ci'],
  ]
  const before = api.objects()
  for (const [mistake, message, who] of mistakes) {
    const sent = api.cluster.proposed.length
    t.match((await api[who].ask('POST', RELEASES, { body: { ...WHOLE, ...mistake } })).text, message)
    const changes = api.cluster.proposed.slice(sent).flat()
    t.same(
      changes.filter((change) => change.kind === 'create' && change.object.kind !== 'audit'),
      [],
    )
  }
  t.same(api.objects(), before)
})

t.test('a deployment that must wait creates nothing, and one that loses a name removes what it has made', async (t) => {
  const api = await deployerApi(t)
  const { cluster } = api
  const releases = new ShopReleases(api)
  await releases.post([serviceOf('shop', 'other')])
  t.match((await api.ci.ask('POST', RELEASES, { body: WHOLE })).json, { Outcome: 'busy' })
  t.notOk(cluster.store.byName('network', 'shop_back'))
  releases.end('live')
  cluster.beforeApply = () => {
    cluster.beforeApply = () => {}
    const page = cluster.store.byName('config', 'shop_page')!
    cluster.apply([{ kind: 'create', object: { ...page, id: 'rival', spec: { ...page.spec, Name: 'shop_new' } } }])
  }
  t.match((await api.ci.ask('POST', RELEASES, { body: WHOLE })).text, /config shop_new already exists/)
  t.same(
    [cluster.store.byName('network', 'shop_back'), cluster.store.byName('secret', 'shop_new')],
    [undefined, undefined],
  )
})

t.test('the clean-up spares what is in use or another stack’s, and is recorded for the caller', async (t) => {
  const api = await deployerApi(t)
  const releases = new ShopReleases(api)
  const [key, page] = [api.idOf('secret', 'shop_key'), api.idOf('config', 'shop_page')]
  await api.make('service', serviceOf('blog', 'guest', { task: { Networks: [{ Target: 'shop_default' }] } }))
  const CleanUp = [key, page, api.idOf('network', 'shop_default'), api.idOf('config', 'blog_page')]
  const container = { Secrets: [{ File: FILE, SecretName: 'shop_key', SecretID: key }] }
  const { Release }: ReleaseAnswer = await releases.deploy([serviceOf('shop', 'web', { container })], { CleanUp })
  releases.applySteps()
  t.same(((await api.ci.ask('GET', `${RELEASES}/${Release.Number}`)).json as ReleaseJson).CleanUp, [
    { Kind: 'config', Name: 'shop_page', State: 'removed' },
    {
      Kind: 'network',
      Name: 'shop_default',
      State: 'kept',
      Reason: 'network shop_default is in use outside its stack',
    },
  ])
  t.same(
    api.cluster.store.list('config').map(({ spec }) => spec.Name),
    ['blog_page'],
  )
  t.ok(api.cluster.store.get('secret', key))
  t.match(releases.records.at(-1), { User: 'ci', Objects: [{ Kind: 'config', Name: 'shop_page', Change: 'remove' }] })
})
