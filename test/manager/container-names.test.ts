// The label with a service's `container_name` is no part of its version: a deployment stores it without a release.

import t from 'tap'
import { labelledName, withNameLabel } from '../../src/api/projects/container-names.ts'
import { deployerApi, serviceOf } from '../support/deployer-api.ts'
import { ReleasedStack, shopService } from './support/released-stack.ts'

const web = (image: string, name?: string) => [withNameLabel(shopService('web', image), name)]

t.test(
  'a name makes no release, an older client leaves it, and a rollback returns to the earlier version',
  async (t) => {
    const shop = await ReleasedStack.start(t)
    await shop.deploy(web('ok:v1'))
    await shop.deploy(web('ok:v2'))
    const tasks = shop.taskIds('web')
    t.match(await shop.submit(web('ok:v2', 'front')), { outcome: 'unchanged' })
    t.match(await shop.submit(web('ok:v2')), { outcome: 'unchanged' })
    await shop.pass(10_000)
    t.equal(labelledName(shop.service('web').spec), 'front')
    t.same(shop.summary, ['1 deploy live', '2 deploy live'])
    t.same(shop.taskIds('web'), tasks)
    await shop.rollBack()
    t.same(shop.images, { web: 'ok:v1' })
    t.equal(labelledName(shop.service('web').spec), 'front', 'the name outlasts a rollback to a release without it')
  },
)

t.test('a name that has changed with a release returns with its rollback', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy(web('ok:v1', 'first'))
  await shop.deploy(web('ok:v2', 'second'))
  await shop.rollBack()
  t.equal(labelledName(shop.service('web').spec), 'first')
})

t.test('a deployment that only adds a name joins the release that is under way', async (t) => {
  const shop = await ReleasedStack.start(t)
  const { release } = await shop.submit(web('ok:v1'))
  await shop.cluster.until(() => shop.cluster.store.byName('service', 'web') !== undefined, 'the service')
  t.match(await shop.submit(web('ok:v1', 'front')), { outcome: 'unchanged', release: { state: 'running' } })
  t.equal((await shop.endOf(release)).state, 'live')
  t.equal(labelledName(shop.service('web').spec), 'front')
})

t.test('a deployer names its own services, and passes over one that only an admin may change', async (t) => {
  const { ci, admin, cluster } = await deployerApi(t)
  const specs = [
    serviceOf('shop', 'web'),
    serviceOf('shop', 'vpn', { container: { CapabilityAdd: ['CAP_SYS_ADMIN'] } }),
  ]
  for (const body of specs) await admin.ask('POST', '/services/create', { body })
  const Services = specs.map((spec) => ({ Spec: withNameLabel(spec, 'named') }))
  const { json } = await ci.ask('POST', '/swarmd/stacks/shop/releases', { body: { Services } })
  t.match(json, { Outcome: 'unchanged' })
  t.strictSame(
    ['shop_web', 'shop_vpn'].map((name) => labelledName(cluster.store.byName('service', name)!.spec)),
    ['named', undefined],
  )
})
