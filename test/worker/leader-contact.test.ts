// A task with `stopAloneAfterMs` stops when its worker has had no answer of a leader for that long.

import t from 'tap'
import type { Task } from '../../src/api/objects.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import { Agent } from '../../src/worker/agent.ts'
import { SimulatedDataPlane } from '../sim/machine/simulated-data-plane.ts'
import { type Behaviour, SimulatedEngine } from '../sim/machine/simulated-engine.ts'
import { SimulatedExecutor } from '../sim/machine/simulated-executor.ts'
import { SimulatedNetwork } from '../sim/world/network.ts'
import { StallingClock } from '../sim/world/stalling-clock.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { FakeManager } from './fake-manager.ts'
import { MemoryWorkerStorage } from './memory-worker-storage.ts'
import { makeTask } from './task-factory.ts'

const LIMIT_MS = 20_000
const fenced = (over: Partial<Task> = {}): Task => ({ ...makeTask({ id: 'db' }), stopAloneAfterMs: LIMIT_MS, ...over })

async function world(task = fenced(), behaviour: Behaviour = {}) {
  const clock = new VirtualClock()
  const machine = new StallingClock(clock)
  const random = new SeededRandom(11)
  const network = new SimulatedNetwork({ clock, random: random.fork() })
  const engine = new SimulatedEngine({ clock, description: {}, behaviour: ({ id }) => (id === 'db' ? behaviour : {}) })
  const storage = new MemoryWorkerStorage()
  const manager = new FakeManager(network, 'm1')
  manager.assigned = [task, makeTask({ id: 'web' })].map((task) => ({ kind: 'task', task }))
  const signalled: string[] = []
  engine.onStopSignal = (taskId) => signalled.push(taskId)
  const start = (): (() => Promise<void>) => {
    const abort = new AbortController()
    const ended = new Agent({
      nodeId: 'node1',
      dialer: network.dialer('worker1'),
      executor: new SimulatedExecutor({ engine, clock }),
      dataPlane: new SimulatedDataPlane({ clock }),
      storage,
      clock: machine,
      random: random.fork(),
      log: silentLog,
      managers: [manager.address],
      address: '',
      dataPathAddress: '',
      featureLevel: OWN_FEATURE_LEVEL,
      describe: (description) => description,
      onClusterChange: () => {},
    }).run({ signal: abort.signal })
    return () => {
      abort.abort()
      return clock.wait(ended, 60_000)
    }
  }
  const stop = start()
  const until = (state: string, id = 'db') => clock.until(() => manager.state(id) === state, 60_000, state)
  await until('running', 'web')
  await clock.advance(1_500)
  const cut = (): void => {
    manager.mode = { kind: 'redirects', leader: undefined }
    manager.answersHeartbeats = false
  }
  const heal = (): void => {
    manager.mode = { kind: 'leads' }
    manager.answersHeartbeats = true
  }
  return { clock, machine, engine, manager, signalled, start, stop, until, cut, heal }
}

t.test('it runs while a leader answers, stops at its limit without one, and has then failed', async (t) => {
  const { clock, manager, signalled, until, cut, heal } = await world()
  await clock.advance(3 * LIMIT_MS)
  cut()
  await clock.advance(LIMIT_MS - 1_100)
  t.same(signalled, [])
  await clock.advance(1_100)
  t.same(signalled, ['db'])
  heal()
  await until('failed')
  t.match(manager.statuses.get('db'), { error: /no contact with the managers/ }, 'although it exited with 0')
  t.equal(manager.state('web'), 'running')
})

t.test('a stall of the worker counts', async (t) => {
  const { clock, machine, signalled } = await world()
  machine.stall()
  await clock.advance(LIMIT_MS)
  machine.resume()
  await clock.advance(100)
  t.same(signalled, ['db'])
})

t.test('a heartbeat that became due during a stall goes out as soon as the worker runs again', async (t) => {
  const { clock, machine, manager, stop, start } = await world(makeTask({ id: 'db' }))
  manager.periodMs = 30_000
  manager.pace = { nextMs: 12_000 }
  await stop()
  start()
  await clock.advance(3_000)
  const beats = (): number => manager.heardOf('heartbeat').length
  const before = beats()
  machine.stall()
  await clock.advance(20_000)
  machine.resume()
  await clock.advance(100)
  t.equal(beats(), before + 1)
})

t.test('after a restart, or a jump of the wall clock, the worker has a few seconds to reach a leader', async (t) => {
  for (const event of ['restart', 'jump'])
    for (const isCut of [false, true]) {
      const { clock, signalled, start, stop, cut } = await world()
      if (isCut) cut()
      if (event === 'jump') clock.setAhead(3_600_000)
      else await stop().then(() => void start())
      await clock.advance(4_000)
      t.same(signalled, [])
      await clock.advance(2_500)
      t.same(signalled, isCut ? ['db'] : [], `${event}, ${isCut ? 'without' : 'with'} a leader`)
    }
})

t.test('the reason outlives a restart of the worker during the stop', async (t) => {
  const { clock, signalled, start, stop, until, cut, heal } = await world(fenced(), {
    stop: { afterMs: 8_000, code: 0 },
  })
  cut()
  await clock.until(() => signalled.length > 0, 60_000)
  await clock.advance(1_000)
  await stop()
  heal()
  start()
  await t.resolves(until('failed'))
})

t.test('it does not start without a leader, but when one answers again', async (t) => {
  const { clock, engine, until, cut, heal } = await world(fenced(), { pullMs: 2 * LIMIT_MS })
  cut()
  await clock.advance(3 * LIMIT_MS)
  t.match(
    engine.containers().find(({ taskId }) => taskId === 'db'),
    { state: 'created' },
  )
  heal()
  await t.resolves(until('running'))
})

t.test('its drain ends at the limit', async (t) => {
  const attachments = [{ networkId: 'net', addresses: ['10.0.0.2/24'], aliases: [] }]
  const { clock, manager, signalled, cut } = await world()
  manager.assign([{ kind: 'task', task: fenced({ attachments, desiredState: 'shutdown' }) }])
  await clock.advance(100)
  cut()
  await clock.advance(LIMIT_MS - 1_100)
  t.same(signalled, [])
  await clock.advance(1_200)
  t.same(signalled, ['db'])
})
