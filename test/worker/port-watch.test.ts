// What the watch of a task's ports costs at rest, and what it still notices.

import t from 'tap'
import type { Task, TaskStatus } from '../../src/api/objects.ts'
import type { ObservedContainer } from '../../src/worker/executor.ts'
import { PortWatch } from '../../src/worker/tasks/port-watch.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { makeTask } from './task-factory.ts'

const MINUTE_MS = 60_000

function watched(given: Partial<Task> = {}, ports = [80]) {
  const clock = new VirtualClock()
  const program = { ports, looks: 0 }
  const executor = {
    socketCount: () => program.ports.length,
    listeningPorts: async () => {
      program.looks++
      return { ports: program.ports, isOnLoopback: false }
    },
  }
  const [container, status] = [{} as ObservedContainer, { state: 'running' } as TaskStatus]
  const watch = new PortWatch({
    task: { ...makeTask({ id: 'a' }), ...given },
    container,
    status,
    executor,
    clock,
    onChange: () => {},
  })
  return { clock, program, ports: () => watch.facts.listeningPorts }
}

t.test('after its start, a task at rest gets one look in five minutes at most', async (t) => {
  const { clock, program } = watched()
  await clock.advance(1.5 * MINUTE_MS)
  program.looks = 0
  await clock.advance(4.5 * MINUTE_MS)
  t.equal(program.looks, 0)
  await clock.advance(60 * MINUTE_MS)
  t.ok(program.looks <= 13, `${program.looks} looks`)
})

t.test('a new listener is not seen later for that', async (t) => {
  const { clock, program, ports } = watched()
  await clock.advance(2 * MINUTE_MS)
  program.ports = [80, 443]
  await clock.advance(MINUTE_MS)
  t.same(ports(), [80, 443])
})

t.test('the first listener of a task that publishes a port is seen within 2 s, however late it comes', async (t) => {
  for (const startMs of [20_000, 5 * MINUTE_MS]) {
    const { clock, program, ports } = watched(
      { endpoint: { spec: { Ports: [{ TargetPort: 80 }] }, ports: [], virtualIps: [] } },
      [],
    )
    await clock.advance(startMs)
    program.ports = [80]
    await clock.advance(2_000)
    t.same(ports(), [80])
  }
})

t.test('a listener that replaces another one is seen soon in the first minute, and in the end later', async (t) => {
  const { clock, program, ports } = watched()
  await clock.advance(MINUTE_MS - 1)
  program.ports = [81]
  await clock.advance(MINUTE_MS / 2)
  t.same(ports(), [81])
  program.ports = [82]
  await clock.advance(10 * MINUTE_MS)
  t.same(ports(), [82])
})
