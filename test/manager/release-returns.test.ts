// To what an automatic rollback and `stack rollback` return, when people have changed the stack in between.

import t from 'tap'
import { after, ReleasedStack, shopJob, shopService } from './support/released-stack.ts'
import { withImage } from './support/small-cluster.ts'

const ROLLS_BACK = { RollbackOnFailure: true }
const stack = (images: Readonly<Record<string, string>>) =>
  Object.entries(images).map(([name, image]) => shopService(name, image))

/** The service `side` is down, and stays so. */
async function withOutage(test: Parameters<typeof ReleasedStack.start>[0]) {
  const shop = await ReleasedStack.start(test)
  const side = shopService('side', 'ok', { TaskTemplate: { RestartPolicy: { Condition: 'none' } } })
  await shop.deploy([side, ...stack({ web: 'ok:v1', work: 'ok:v1' })])
  await shop.cluster.kill(shop.cluster.running(shop.service('side').id)[0]!)
  return { shop, side }
}

t.test('an automatic rollback keeps a hotfix that was made while another service was down', async (t) => {
  for (const web of ['ok:hotfix', 'ok:v2']) {
    const { shop, side } = await withOutage(t)
    await shop.cluster.setImage(shop.service('web').id, 'ok:hotfix')
    t.equal((await shop.untilRelease(2)).state, 'failed')
    await shop.deploy([side, ...stack({ web, work: 'broken' })], ROLLS_BACK)
    t.match(await shop.untilRelease(4), { restores: 1, message: 'keeps later changes of web' })
    t.same(shop.images, { side: 'ok', web: 'ok:hotfix', work: 'ok:v1' })
  }
})

t.test(
  'an automatic rollback keeps what an earlier deployment has changed while another service was down',
  async (t) => {
    const { shop, side } = await withOutage(t)
    t.equal((await shop.deploy([side, ...stack({ web: 'ok:v2', work: 'ok:v1' })])).state, 'failed')
    await shop.deploy([side, ...stack({ web: 'ok:v2', work: 'broken' })], ROLLS_BACK)
    await shop.untilRelease(4)
    t.same(shop.images, { side: 'ok', web: 'ok:v2', work: 'ok:v1' })
  },
)

t.test('an automatic rollback leaves the services alone that the failed release does not name', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy(stack({ web: 'ok:v1', work: 'ok:v1' }))
  await shop.submit(stack({ work: 'broken:start-3000' }), ROLLS_BACK)
  await shop.cluster.setImage(shop.service('web').id, 'ok:hotfix')
  await shop.cluster.create('extra', shopService('extra', 'ok'))
  t.equal((await shop.untilRelease(3)).state, 'live')
  t.same(shop.images, { extra: 'ok', web: 'ok:hotfix', work: 'ok:v1' })
})

t.test(
  'an automatic rollback returns neither to a broken hotfix nor to a broken deployment that was scaled',
  async (t) => {
    const shop = await ReleasedStack.start(t)
    await shop.deploy(stack({ web: 'ok:v1', work: 'ok:v1' }))
    await shop.deploy(stack({ web: 'ok:v1', work: 'broken:v2' }))
    await shop.cluster.setImage(shop.service('web').id, 'broken:hotfix')
    await shop.cluster.scale(shop.service('work').id, 3)
    await shop.untilRelease(3)
    await shop.deploy(stack({ web: 'ok:v3', work: 'broken:v3' }), ROLLS_BACK)
    t.equal((await shop.untilRelease(5)).state, 'live')
    t.same([shop.images, shop.cluster.running(shop.service('work').id).length], [{ web: 'ok:v1', work: 'ok:v1' }, 3])
  },
)

t.test('a stack that was found with a service down is rolled back too', async (t) => {
  const shop = await ReleasedStack.start(t)
  for (const spec of stack({ side: 'broken', web: 'ok:v1' })) await shop.cluster.create(spec.Name!, spec)
  await shop.untilRelease(1)
  await shop.deploy(stack({ web: 'broken' }), ROLLS_BACK)
  await shop.pass(30_000)
  t.equal(shop.images.web, 'ok:v1')
})

t.test('half of a release that a change by hand has overtaken is no good release', async (t) => {
  const files = (version: string, migration: string) => [
    shopJob('migrate', migration),
    shopService('web', `ok:${version}`, after('migrate:completed')),
    ...stack({ api: `ok:${version}`, side: 'ok' }),
  ]
  const overtaken = async () => {
    const shop = await ReleasedStack.start(t)
    await shop.deploy(files('v1', 'exit-100'))
    await shop.submit(files('v2', 'exit-20000'))
    await shop.pass(10_000)
    await shop.cluster.setImage(shop.service('side').id, 'ok:hand')
    t.match(await shop.untilRelease(3), {
      state: 'failed',
      reason: 'the stack runs only a part of release 2, without its change of web',
    })
    await shop.cluster.scale(shop.service('api').id, 3)
    t.equal((await shop.untilRelease(4)).state, 'failed')
    return shop
  }
  const [first, second, third] = [await overtaken(), await overtaken(), await overtaken()]
  t.match(await first.rollBack(), { state: 'live', restores: 1 })

  await second.deploy(files('v3', 'crash-100'), ROLLS_BACK)
  await second.untilRelease(6)
  t.same(second.images, { migrate: 'exit-100', web: 'ok:v1', api: 'ok:v1', side: 'ok:hand' })

  await third.cluster.setImage(third.service('web').id, 'ok:v2')
  t.equal((await third.untilRelease(5)).state, 'live', 'the whole release, completed by hand, is good')
})

for (const isOver of [true, false]) {
  t.test(
    `a stack is good again when the services that never started are removed (release over: ${isOver})`,
    async (t) => {
      const shop = await ReleasedStack.start(t)
      const { release } = await shop.submit(stack({ web: 'ok', bad: 'missing', worse: 'missing' }))
      await (isOver ? shop.endOf(release) : shop.pass(100))
      for (const name of ['bad', 'worse']) {
        const { id, meta } = shop.service(name)
        await shop.cluster.write([{ kind: 'remove', objectKind: 'service', id, expectedVersion: meta.version }])
      }
      await shop.pass(60_000)
      t.same(shop.summary.slice(1), ['2 change live'])
      await shop.cluster.scale(shop.service('web').id, 3)
      t.equal((await shop.untilRelease(3)).state, 'live')
    },
  )
}

t.test('a one-shot service for which nobody waits is live when it has completed, also after a change', async (t) => {
  const shop = await ReleasedStack.start(t)
  const deploy = async (image: string): Promise<string> => {
    const setup = shopService('setup', image, { TaskTemplate: { RestartPolicy: { Condition: 'on-failure' } } })
    return (await shop.deploy([setup, ...stack({ web: 'ok' })])).state
  }
  for (const image of ['exit-100', 'exit-200', 'exit-200']) t.equal(await deploy(image), 'live', image)
  t.equal(await deploy('crash-100'), 'failed')
  t.equal(await deploy('exit-300'), 'live', 'a repair')
  t.equal(await deploy('ok'), 'live')
  t.equal(await deploy('exit-400'), 'failed', 'a server whose new version exits with 0 is broken')
})

t.test('a rollback that has undone a scale is not undone by the next one', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy(stack({ web: 'ok' }))
  await shop.cluster.scale(shop.service('web').id, 3)
  await shop.untilRelease(2)
  t.match(await shop.rollBack(), { restores: 1 })
  await t.rejects(shop.rollBack(), /no earlier release/)
})

t.test('a rollback says so if the earlier releases that were live equal what runs', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy(stack({ web: 'ok' }))
  await t.rejects(shop.rollBack(), /no earlier release that was live\./)
  await shop.deploy(stack({ web: 'crash-100' }), ROLLS_BACK)
  await shop.untilRelease(3)
  await t.rejects(shop.rollBack(), /no earlier release to return to: those that were live \(1\) equal what runs now\./)
})

t.test('a hotfix of an unchanged service during a release stays, and the failed release is undone', async (t) => {
  const shop = await ReleasedStack.start(t)
  const aux = shopService('aux', 'ok:v1')
  await shop.deploy([aux, shopService('api', 'ok:v1'), shopService('web', 'ok:v1')])
  const files = [aux, shopService('api', 'ok:v2'), shopService('web', 'crash-3000')]
  const { release } = await shop.submit(files, { RollbackOnFailure: true })
  await shop.pass(1_000)
  await shop.update('aux', (spec) => ({ ...spec, TaskTemplate: withImage(spec.TaskTemplate, 'ok:hotfix') }))
  t.equal((await shop.endOf(release)).state, 'failed')
  await shop.pass(60_000)
  t.same(shop.images, { aux: 'ok:hotfix', api: 'ok:v1', web: 'ok:v1' })
})
