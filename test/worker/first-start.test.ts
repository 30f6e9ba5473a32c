// Which failed health checks count against a task that must listen on its predecessor's ports.

import t from 'tap'
import type { TaskStatus } from '../../src/api/objects.ts'
import type { ObservedContainer } from '../../src/worker/executor.ts'
import { PortWatch } from '../../src/worker/tasks/port-watch.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { makeTask } from './task-factory.ts'

const INTERVAL_MS = 5_000

function watched(failsOnPorts: readonly number[] | undefined, retries = 3) {
  const clock = new VirtualClock()
  const program = { ports: [] as number[] }
  const task = { ...makeTask({ id: 'a' }), ...(failsOnPorts && { failsOnPorts }) }
  const container = { health: 'unhealthy' } as ObservedContainer
  const executor = {
    socketCount: () => program.ports.length,
    listeningPorts: async () => ({ ports: program.ports, isOnLoopback: false }),
  }
  const status = { state: 'starting' } as TaskStatus
  const watch = new PortWatch({ task, container, status, executor, clock, onChange: () => {} })
  const startsMs: number[] = []
  /** Lets so many checks fail, and then shows the container to the watch. */
  const fail = async (checks: number): Promise<boolean> => {
    for (let n = 0; n < checks; n++) {
      await clock.advance(INTERVAL_MS)
      startsMs.push(clock.wallMs())
    }
    await clock.advance(1)
    watch.follow(task, { ...container, streak: { failures: startsMs.length, retries, startsMs: startsMs.slice(-5) } })
    return watch.hasFailedWhileListening
  }
  return { program, fail }
}

t.test('a program gets all its retries from the moment that it listens on all ports', async (t) => {
  const { program, fail } = watched([80, 443])
  t.notOk(await fail(20))
  program.ports = [80]
  t.notOk(await fail(20))
  program.ports = [80, 443]
  t.same([await fail(2), await fail(1)], [false, true])
})

t.test('retries beyond the few checks that the engine shows count too', async (t) => {
  const { program, fail } = watched([80], 12)
  program.ports = [80]
  t.same([await fail(3), await fail(8), await fail(1)], [false, false, true])
})

t.test('the count begins anew if the program stops listening', async (t) => {
  const { program, fail } = watched([80])
  program.ports = [80]
  await fail(2)
  program.ports = []
  t.notOk(await fail(5))
  program.ports = [80]
  t.same([await fail(2), await fail(1)], [false, true])
})

t.test('nothing counts unless the leader names ports', async (t) => {
  const { program, fail } = watched(undefined)
  program.ports = [80]
  t.notOk(await fail(20))
})
