// What people do while a release runs, or just before it, is not lost.

import t from 'tap'
import { after, ReleasedStack, shopJob, shopService } from './support/released-stack.ts'
import { imageOf } from './support/small-cluster.ts'
import { stepped } from './support/stepped-stack.ts'

const migrated = (migration: string, web: string) => [
  shopJob('migrate', migration),
  shopService('web', web, after('migrate:completed')),
]
const replicas = (Replicas: number) => ({ Mode: { Replicated: { Replicas } } })

t.test('a deployment lets the migration of the release that it overtakes finish', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy(migrated('exit-100', 'ok:v1'))
  await shop.submit(migrated('exit-20000', 'ok:v2'))
  await shop.pass(3_000)
  const { release } = await shop.submit(migrated('exit-200', 'ok:v3'))
  await shop.pass(3_000)
  t.match(shop.history.at(-1)?.steps[0], { state: 'waiting', reason: 'its earlier run has not ended' })
  t.equal((await shop.endOf(release)).state, 'live')
  const ends = shop.cluster.events.flatMap(({ new: next }) =>
    next?.kind === 'task' && next.status.state === 'complete' ? imageOf(next) : [],
  )
  t.same([...new Set(ends)], ['exit-100', 'exit-20000', 'exit-200'])
})

/** The ways to write a migration with the image `image`, under the name `name`. */
const FORMS = {
  job: (name: string, image: string) => [
    shopJob(name, image),
    shopService('web', `ok:${name}`, after(`${name}:completed`)),
  ],
  'one-shot': (name: string, image: string) => [
    shopService(name, image, { ...replicas(1), TaskTemplate: { RestartPolicy: { Condition: 'none' } } }),
    shopService('web', `ok:${name}`, after(`${name}:completed`)),
  ],
  pre_start: (name: string, image: string) => [stepped(name, 'ok', {}, [{ image }])],
}

/** The first release. A release that still has to create the service `old` could not be overtaken by one without it. */
const firstFor = (form: string) =>
  (form === 'pre_start' ? ['web', 'old'] : ['web']).map((name) => shopService(name, 'ok:v1'))

t.test('a migration waits for that of an earlier release, whatever their names and forms', async (t) => {
  for (const [earlier, second] of Object.entries(FORMS))
    for (const [later, third] of Object.entries(FORMS)) {
      const shop = await ReleasedStack.start(t)
      await shop.deploy(firstFor(earlier))
      await shop.submit(second('old', 'exit-20000'))
      await shop.pass(3_000)
      const { release } = await shop.submit(third('new', 'exit-200'), { Prune: true })
      await shop.pass(3_000)
      const step = shop.history.at(-1)?.steps.find(({ service }) => service === 'new')
      t.match(step, { state: 'waiting', reason: /of an earlier release still runs; .*service rm old/ })
      t.equal((await shop.endOf(release)).state, 'live')
      const ends = shop.cluster.events.flatMap(({ new: next }) =>
        next?.kind === 'task' && next.status.state === 'complete' ? imageOf(next) : [],
      )
      t.same([...new Set(ends)], ['exit-20000', 'exit-200'], `${later} after ${earlier}`)
    }
})

t.test('a migration does not start while a renamed one may run on a lost node', async (t) => {
  for (const [form, state] of [
    ['job', 'failed'],
    ['pre_start', 'waiting'],
  ] as const) {
    const shop = await ReleasedStack.start(t)
    await shop.deploy(firstFor(form))
    await shop.submit(FORMS[form]('old', 'exit-900000'))
    await shop.pass(3_000)
    await shop.submit(FORMS.job('new', 'exit-200'), { Prune: true })
    await shop.cluster.takeDown(shop.cluster.store.list('task').find((task) => imageOf(task) === 'exit-900000')!.nodeId)
    await shop.pass(90_000)
    const { steps, state: ofRelease } = shop.history.at(-1)!
    t.match(
      steps.find(({ service }) => service === 'new'),
      { state, reason: /on the lost node/ },
    )
    t.same([ofRelease, shop.images.new], [state === 'failed' ? 'failed' : 'running', undefined])
  }
})

t.test('an update of a service that still waits overtakes the release, and a scale stays', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy(migrated('exit-100', 'ok:v1'))
  const { id } = shop.service('web')
  const second = await shop.submit(migrated('exit-9000', 'ok:v2'))
  await shop.pass(1_000)
  await shop.cluster.scale(id, 3)
  t.equal((await shop.endOf(second.release)).state, 'live')
  t.same(shop.cluster.running(id).map(imageOf), ['ok:v2', 'ok:v2', 'ok:v2'])

  const third = await shop.submit(migrated('exit-9000', 'ok:v3'))
  await shop.pass(1_000)
  await shop.cluster.setImage(id, 'ok:hotfix')
  t.match(await shop.endOf(third.release), { state: 'overtaken', reason: 'an update of service web' })
  await shop.pass(60_000)
  t.equal(shop.images.web, 'ok:hotfix')
})

t.test('an automatic rollback keeps a scale by hand, and undoes that of the failed release', async (t) => {
  const shop = await ReleasedStack.start(t)
  const stack = (image: string, count: number) =>
    ['a', 'b', 'c'].map((name) => shopService(name, image, replicas(count)))
  await shop.deploy(stack('start-3000', 1))
  await shop.cluster.scale(shop.service('a').id, 3)
  await shop.submit(stack('broken:start-2000', 2), { RollbackOnFailure: true })
  await shop.pass(500)
  await shop.cluster.scale(shop.service('b').id, 4)
  t.match(await shop.untilRelease(4), { state: 'live', restores: 1 })
  t.same(
    ['a', 'b', 'c'].map((name) => shop.cluster.running(shop.service(name).id).length),
    [3, 4, 1],
  )
})

t.test('a migration that ends before a new leader looks at it counts', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy(migrated('exit-100', 'ok:v1'))
  const { release } = await shop.submit(migrated('exit-2000', 'ok:v2'))
  await shop.pass(1_000)
  await shop.cluster.stop()
  await shop.pass(5_000)
  shop.cluster.elect()
  t.equal((await shop.endOf(release)).state, 'live')
})

t.test('a failed release goes on when its migration succeeds in a forced run', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy(migrated('exit-100', 'ok:v1'))
  t.equal((await shop.deploy(migrated('missing:exit-100', 'ok:v2'))).state, 'failed')
  shop.cluster.push('missing:exit-100')
  await shop.cluster.force(shop.service('migrate').id)
  await shop.pass(60_000)
  t.same([shop.summary.at(-1), shop.images.web], ['2 deploy live', 'ok:v2'])
})

t.test('a step that still waits at the time limit is applied later', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy(migrated('exit-100', 'ok:v1'))
  await shop.submit(migrated('exit-20000', 'ok:v2'))
  await shop.pass(3_000)
  await shop.submit(migrated('exit-200', 'ok:v3'), { TimeoutMs: 5_000 })
  await shop.pass(60_000)
  t.same([shop.summary.at(-1), shop.images.web], ['3 deploy live', 'ok:v3'])
})
