// A project's `container_name`s are stored in its releases, and are no part of any service's spec.

import t from 'tap'
import type { Volume } from '../../src/api/objects.ts'
import type { DeployRequest } from '../../src/api/releases/json.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { migratedSince } from '../../src/manager/backups/migrated-since.ts'
import { currentNames } from '../../src/manager/releases/current-names.ts'
import { deployerApi, serviceOf } from '../support/deployer-api.ts'
import { ReleasedStack, shopService } from './support/released-stack.ts'

/** The services get the names in turn. */
function named(specs: readonly ServiceSpec[], ...names: readonly string[]): Pick<DeployRequest, 'Services'> {
  return { Services: specs.map((Spec, at) => ({ Spec, ContainerName: names[at] ?? '' })) }
}

const both = (image: string) => [shopService('a', image), shopService('b', 'ok')]
const namesIn = ({ cluster }: ReleasedStack) => currentNames(cluster.store, 'shop')?.map(({ name }) => name)

t.test('first names make no release, and outlast an older client, a scale and a rollback', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy(both('ok:v1'))
  await shop.deploy(both('ok:v2'))
  const tasks = shop.taskIds('a')
  t.match(await shop.submit([], named(both('ok:v2'), 'live', 'test')), { outcome: 'unchanged' })
  t.match(await shop.submit(both('ok:v2')), { outcome: 'unchanged' })
  t.same([shop.summary, shop.taskIds('a')], [['1 deploy live', '2 deploy live'], tasks])
  await shop.cluster.scale(shop.service('b').id, 3)
  await shop.untilRelease(3)
  await shop.rollBack({ Number: 1 })
  t.same([shop.images, namesIn(shop)], [{ a: 'ok:v1', b: 'ok' }, ['live', 'test']])
})

t.test('a rollback undoes the names of the releases that it undoes, and no others', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy([], named(both('ok:v1'), 'test', 'live'))
  await shop.submit([], named(both('ok:v1'), 'live', 'test'))
  await shop.submit([], { ...named(both('broken'), 'test', 'live'), RollbackOnFailure: true })
  await shop.cluster.until(() => shop.images.a === 'broken', 'the update')
  t.same(namesIn(shop), ['test', 'live'])
  t.match(await shop.untilRelease(3), { cause: 'take-back' })
  t.same(namesIn(shop), ['live', 'test'])
  await shop.deploy([], named(both('ok:v2').slice(0, 1), 'test'))
  t.same(namesIn(shop), ['test', ''], 'a service takes the name from one that is not deployed')
  await shop.rollBack()
  t.same(namesIn(shop), ['live', 'test'])
})

t.test('a name stays with its definition when a step fails or one service is rolled back', async (t) => {
  const shop = await ReleasedStack.start(t)
  const version = (image: string, over?: ServiceSpec) => [shopService('a', image, over)]
  await shop.deploy([], named(version('ok:v1'), 'one'))
  await shop.deploy(
    [],
    named(version('ok:v2', { Labels: { 'io.swarmctl.pre-start': '[{"image":"broken"}]' } }), 'step'),
  )
  await shop.cluster.scale(shop.service('a').id, 3)
  t.same([shop.summary.at(1), namesIn(shop)], ['2 deploy failed', ['one']])
  await shop.deploy([], named(version('broken', { UpdateConfig: { FailureAction: 'rollback' } }), 'broken'))
  await shop.pass(60_000)
  t.same([shop.images, namesIn(shop)], [{ a: 'ok:v1' }, ['one']])
  const { number } = await shop.deploy([], named(version('ok:v2'), 'two'))
  await shop.cluster.rollBack(shop.service('a').id)
  t.same([(await shop.untilRelease(number + 1)).cause, namesIn(shop)], ['change', ['one']])
  await shop.update('a', () => version('ok:v2')[0]!)
  await shop.untilRelease(number + 2)
  t.same(namesIn(shop), ['one'], 'an update keeps the name')
  await shop.rollBack({ Number: number })
  t.same(namesIn(shop), ['two'], 'a rollback restores a name that is the only difference')
})

t.test('names join the release that is under way', async (t) => {
  const shop = await ReleasedStack.start(t)
  const { release } = await shop.submit(both('ok'))
  await shop.cluster.until(() => shop.cluster.store.count('service') === 2, 'the services')
  t.match(await shop.submit([], named(both('ok'), 'front')), { outcome: 'unchanged', release: { state: 'running' } })
  t.same([(await shop.endOf(release)).state, namesIn(shop)], ['live', ['front', '']])
})

t.test('a backup does not take a new name for a migration', async (t) => {
  const shop = await ReleasedStack.start(t)
  const specs = [shopService('a', 'ok', { Labels: { 'io.swarmctl.pre-start': '[{"image":"exit-500"}]' } })]
  await shop.deploy(specs)
  await shop.pass(60_000)
  const { store } = shop.cluster
  const [volume, { index }] = [{ spec: { Labels: { [STACK_LABEL]: 'shop' } }, slots: [] } as unknown as Volume, store]
  for (const name of ['first', 'second']) await shop.submit([], named(specs, name))
  t.same(
    [namesIn(shop), migratedSince(store, volume, 0), migratedSince(store, volume, index)],
    [['second'], 'a', undefined],
  )
})

t.test('a deployer names a service that only an admin may change, within the limit', async (t) => {
  const { ci, admin, cluster } = await deployerApi(t)
  const specs = [serviceOf('shop', 'vpn', { container: { CapabilityAdd: ['CAP_SYS_ADMIN'] } })]
  await admin.ask('POST', '/services/create', { body: specs[0] })
  const deploy = (name: string) => ci.ask('POST', '/swarmd/stacks/shop/releases', { body: named(specs, name) })
  t.match((await deploy('tunnel')).json, { Outcome: 'unchanged' })
  t.match(await deploy('x'.repeat(256)), { status: 400, message: /container_name: 256, 255 at most/ })
  t.strictSame(currentNames(cluster.store, 'shop'), [{ service: 'shop_vpn', name: 'tunnel' }])
})
