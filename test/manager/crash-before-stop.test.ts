// Tasks that failed before `compose stop` say nothing about what follows it.

import t from 'tap'
import { atOnce } from '../../src/lib/async/slices.ts'
import { startService, stopService } from '../../src/manager/control/services/stop-service.ts'
import { findProblems } from '../../src/manager/problems/find-problems.ts'
import { hasEnded } from '../../src/manager/tasks/slots.ts'
import { after, ReleasedStack, shopService } from './support/released-stack.ts'

const ONE = { Mode: { Replicated: { Replicas: 1 } } }

async function crash(shop: ReleasedStack, times: number): Promise<void> {
  const { id } = shop.service('db')
  for (let done = 0; done < times; done++) {
    await shop.pass(10_000)
    await shop.cluster.kill(shop.cluster.running(id)[0]!)
    await shop.cluster.untilRunning(id, 1)
  }
}

async function stop(shop: ReleasedStack, ...names: readonly string[]): Promise<void> {
  for (const name of names) {
    await shop.request((context) => stopService(context, name))
    await shop.cluster.until(() => shop.cluster.tasks(shop.service(name).id).every(hasEnded), 'the tasks have ended')
  }
}

t.test('they neither fail nor delay the release that starts the service', async (t) => {
  const specs = [shopService('db', 'ok', ONE), shopService('web', 'ok', { ...ONE, ...after('db:started') })]
  const releaseSeconds = async (crashes: number): Promise<number> => {
    const shop = await ReleasedStack.start(t)
    await shop.deploy(specs)
    await crash(shop, crashes)
    await stop(shop, 'web', 'db')
    const sinceMs = shop.cluster.clock.wallMs()
    t.equal((await shop.deploy(specs, { StartEnded: true })).state, 'live', `after ${crashes} crashes`)
    return Math.round((shop.cluster.clock.wallMs() - sinceMs) / 1000)
  }
  const usual = await releaseSeconds(0)
  t.strictSame([await releaseSeconds(1), await releaseSeconds(3)], [usual, usual])
})

t.test('their crash loop is no problem after the start', async (t) => {
  const shop = await ReleasedStack.start(t)
  const { store, clock } = shop.cluster
  const problems = () =>
    atOnce(findProblems(store, { nowMs: clock.wallMs(), hasLeader: true, reachability: () => 'reachable' }))
  await shop.deploy([shopService('db', 'ok:start-8000', ONE)])
  await crash(shop, 3)
  t.match(problems(), [{ Kind: 'crash-loop' }])
  await stop(shop, 'db')
  await shop.pass(600_000)
  await shop.request((context) => startService(context, 'db'))
  await shop.pass(2_000)
  t.strictSame(problems(), [])
  await crash(shop, 1)
  t.strictSame(problems(), [], 'the count of failures begins anew')
})
