// How a worker fetches images ahead of an update. test/soak/images/registry-outage.test.ts does it with real engines.

import t from 'tap'
import type { NextImage } from '../../src/api/images/next-image.ts'
import { Scope } from '../../src/lib/async/scope.ts'
import { silentLog } from '../../src/lib/log.ts'
import { type MissingImage, stepAborted } from '../../src/worker/executor.ts'
import { ImagePrefetcher } from '../../src/worker/images/image-prefetcher.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { world } from './agent-world.ts'
import { makeTask } from './task-factory.ts'

function command(image: string, reportIn: readonly string[] = []): NextImage {
  return { serviceId: image, image, registryAuth: '', policy: 'always', specVersion: 7, taskId: 'old', reportIn }
}

function bench() {
  const clock = new VirtualClock()
  const fetches: { image: string; signal: AbortSignal; end: (missing?: MissingImage) => void }[] = []
  const reports: string[] = []
  const prefetcher = new ImagePrefetcher({
    executor: {
      fetchImage: ({ image }, signal) =>
        new Promise((end, reject) => {
          fetches.push({ image, signal, end })
          signal.addEventListener('abort', () => reject(stepAborted()))
        }),
    },
    report: (taskId, { specVersion, error }) => reports.push(`${taskId} ${specVersion} ${error}`),
    scope: new Scope(),
    clock,
    log: silentLog,
  })
  return { clock, fetches, reports, prefetcher, begun: () => fetches.map(({ image }) => image) }
}

t.test('two images are fetched at a time, each once, and only while they are ordered', async (t) => {
  const { clock, fetches, reports, prefetcher, begun } = bench()
  prefetcher.set(['a', 'b', 'c', 'd'].map((image) => command(image)))
  await clock.advance(1)
  t.same(begun(), ['a', 'b'])
  fetches[0]!.end()
  prefetcher.set([command('a'), command('d')])
  await clock.advance(600_000)
  t.same(begun(), ['a', 'b', 'd'])
  t.ok(fetches[1]!.signal.aborted)
  t.same(reports, [])
  prefetcher.set([command('a', ['old'])])
  t.same(reports, ['old 7 '], 'a result that the leader asks for later')
})

t.test('a fetch is repeated after an outage, but not after a refusal', async (t) => {
  const { clock, fetches, reports, prefetcher, begun } = bench()
  prefetcher.set([command('down', ['t1']), command('typo', ['t2'])])
  await clock.advance(1)
  fetches[0]!.end({ kind: 'missing', problem: 'connection refused', isRefused: false })
  fetches[1]!.end({ kind: 'missing', problem: 'manifest unknown', isRefused: true })
  await clock.advance(1)
  await clock.advance(600_000)
  t.same(begun(), ['down', 'typo', 'down'])
  fetches[2]!.end()
  await clock.advance(1)
  t.same(reports, ['t1 7 connection refused', 't2 7 manifest unknown', 't1 7 '])
})

t.test("a worker reports the result in the old task's status, and spares the image while it is ordered", async (t) => {
  const { manager, startAgent, until } = world()
  const m1 = manager('m1')
  m1.assigned = [{ kind: 'task', task: makeTask({ id: 'old' }) }]
  const { stop, agent } = startAgent([m1])
  await until(() => m1.state('old') === 'running', 'the old task')
  const last = () => m1.heardOf('status').at(-1)!.updates[0]!.status
  const before = last()
  m1.send({ kind: 'next-images', images: [command('app:2', ['old'])] })
  await until(() => last() !== before, 'the report')
  t.match(last(), { state: 'running', nextImage: { specVersion: 7, error: '' } })
  t.ok(last().timestamp > before.timestamp, 'managers take only a later status')
  t.ok(agent.taskImages().includes('app:2'))
  m1.send({ kind: 'next-images', images: [] })
  await until(() => !agent.taskImages().includes('app:2'), 'the end of the order')
  await stop()
})
