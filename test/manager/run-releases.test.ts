// The temporary service of `compose run` in the history of its stack, and in rollbacks.

import t from 'tap'
import { ReleasedStack, shopService } from './support/released-stack.ts'

const web = (image: string) => [shopService('web', image)]
const runService = (number: number) =>
  shopService(`cleanup-run-${String(number).padStart(5, 'a')}`, 'ok', {
    Labels: { 'io.swarmctl.image-volumes': 'drop' },
    Mode: { Replicated: { Replicas: 0 } },
    EndpointSpec: { Mode: 'dnsrr' },
  })

async function remove(shop: ReleasedStack, name = ''): Promise<void> {
  const { id, meta } = shop.service(name)
  await shop.request(({ proposer }) =>
    proposer.propose([{ kind: 'remove', objectKind: 'service', id, expectedVersion: meta.version }]),
  )
  await shop.pass(5_000)
}

/** An older client deploys the service as a release. */
async function runWithOlderClient(shop: ReleasedStack, number: number): Promise<void> {
  await shop.deploy([runService(number)])
  await remove(shop, runService(number).Name)
}

t.test("a run's service makes no release, and a rollback during the run leaves it", async (t) => {
  const shop = await ReleasedStack.start(t)
  const { Name = '' } = runService(1)
  await shop.deploy(web('ok:v1'))
  await shop.deploy(web('ok:v2'))
  await shop.cluster.create(Name, runService(1))
  await shop.pass(5_000)
  await shop.rollBack()
  t.same(shop.images, { web: 'ok:v1', [Name]: 'ok' })
  await remove(shop, Name)
  t.same(shop.summary, ['1 deploy live', '2 deploy live', '3 rollback live'])
})

t.test(
  "an older client's runs push no version out of the history, and no rollback creates their service",
  async (t) => {
    const shop = await ReleasedStack.start(t)
    await shop.deploy(web('ok:v1'))
    await shop.deploy(web('ok:v2'))
    for (let number = 1; number <= 12; number++) await runWithOlderClient(shop, number)
    t.same(
      shop.history.map(({ number }) => number),
      [1, 2, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14],
    )
    t.equal((await shop.rollBack()).restores, 1)
    t.same(shop.images, { web: 'ok:v1' })
    await shop.rollBack({ Number: 14 })
    t.same(shop.images, { web: 'ok:v2' })
  },
)

t.test('a run does not make a failed version a good one', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy(web('ok:v1'))
  await shop.deploy(web('broken:v2'))
  await runWithOlderClient(shop, 1)
  await shop.deploy(web('broken:v3'), { RollbackOnFailure: true })
  t.match(await shop.untilRelease(5), { cause: 'take-back', restores: 1 })
  t.same(shop.images, { web: 'ok:v1' })
})

t.test('a service that only has the name of a run belongs to the stack', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy([...web('ok'), shopService('ci-run-tests', 'ok', { Mode: { Replicated: { Replicas: 0 } } })])
  await shop.deploy(web('ok'), { Prune: true })
  await shop.rollBack()
  t.same(shop.images, { web: 'ok', 'ci-run-tests': 'ok' })
})
