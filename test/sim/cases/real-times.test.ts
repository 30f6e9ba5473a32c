// A simulated cluster notices a fault as soon and as late as a real one (docs/reference/failures.md).

import t from 'tap'
import { silentLog } from '../../../src/lib/log.ts'
import { createService } from '../../../src/manager/control/services/services.ts'
import { VirtualClock } from '../world/virtual-clock.ts'
import { type Action, type Case, servicesOf } from './case.ts'
import { CaseCluster } from './case-cluster.ts'
import { perform } from './perform.ts'
import { serviceSpec } from './service-spec.ts'
import { Watch } from './watch.ts'

const SERVICE = {
  replicas: 3,
  order: 'stop-first',
  parallelism: 1,
  onFailure: 'pause',
  program: 'good',
  traits: [],
} as const
const SEEDS = [1, 2, 3, 4, 5, 6, 7, 8]

/** For each seed, the seconds from the actions until the fact holds. Each seed meets the heartbeats at another moment. */
async function secondsUntil(actions: readonly Action[], fact: (watch: Watch) => boolean): Promise<readonly number[]> {
  const seconds: number[] = []
  for (const seed of SEEDS) {
    const given: Case = { seed, nodes: 3, hasLeftovers: false, services: [SERVICE], steps: [] }
    const clock = new VirtualClock()
    const cluster = new CaseCluster({ given, clock, log: () => silentLog, fail: (error) => t.error(error) })
    cluster.start()
    const watch = new Watch(
      cluster,
      given,
      () => {},
      () => {},
    )
    await clock.advance(1_000)
    await clock.wait(createService(cluster.request(), serviceSpec(servicesOf(given)[0]!, 0), ''), 1_000)
    await clock.advance(5_000 + 260 * seed)
    const startMs = clock.nowMs()
    for (const action of actions) void perform(cluster, given, action, 0)
    await clock.until(() => {
      watch.look()
      return fact(watch)
    }, 60_000)
    seconds.push((clock.nowMs() - startMs) / 1_000)
  }
  return seconds
}

for (const [kind, expected] of [
  ['power off', 5],
  ['cut', 5],
  ['kill swarmd', 10],
] as const) {
  t.test(`after "${kind}", a node is down in ${expected} s, give or take a second and a sweep`, async (t) => {
    const seconds = await secondsUntil(
      [{ kind, node: 0, seconds: 45 }],
      ({ scene }) => scene.machines[0]!.listed === 'down',
    )
    t.strictSame(
      seconds.filter((one) => Math.abs(one - expected) > 1.2),
      [],
    )
  })
}

t.test('without the leader, other nodes learn of a dead task within 10 s, and not at once', async (t) => {
  const actions = [
    { kind: 'kill swarmd', node: 0, seconds: 45 },
    { kind: 'cut leader', seconds: 45 },
    { kind: 'crash', service: 0, replica: 0 },
  ] as const
  const seconds = await secondsUntil(actions, ({ scene }) => scene.services[0]!.clients[1]!.targets.length === 2)
  t.ok(Math.min(...seconds) > 0 && Math.max(...seconds) > 1 && Math.max(...seconds) <= 10, String(seconds))
})
