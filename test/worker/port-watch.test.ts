// What the watch of a task's ports costs at rest, and what it still notices.

import t from 'tap'
import type { Task, TaskStatus } from '../../src/api/objects.ts'
import type { ObservedContainer } from '../../src/worker/executor.ts'
import { PortWatch } from '../../src/worker/tasks/port-watch.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { makeTask } from './task-factory.ts'

const MINUTE_MS = 60_000

function watched(given: Partial<Task> = {}, ports = [80], state: TaskStatus['state'] = 'running') {
  const clock = new VirtualClock()
  const program = { ports, connections: 0, looks: 0 }
  const executor = {
    socketCount: () => program.ports.length + program.connections,
    listeningPorts: async () => {
      program.looks++
      return { ports: program.ports, isOnLoopback: false }
    },
  }
  const [container, status] = [{} as ObservedContainer, { state } as TaskStatus]
  const watch = new PortWatch({
    task: { ...makeTask({ id: 'a' }), ...given },
    container,
    status,
    executor,
    clock,
    onChange: () => {},
  })
  return { clock, program, watch, ports: () => watch.facts.listeningPorts }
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

t.test('the first listener of a healthy task is seen within 5 s, because a migration may wait for it', async (t) => {
  const { clock, program, watch, ports } = watched({}, [])
  watch.follow(makeTask({ id: 'a' }), { health: 'healthy' } as ObservedContainer)
  await clock.advance(5 * MINUTE_MS)
  program.ports = [5432]
  await clock.advance(5_000)
  t.same(ports(), [5432])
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

t.test('a port is quick if the task runs and listens on it within 10 s', async (t) => {
  for (const [runsMs, listensMs, quick] of [
    [0, 9_900, [80]],
    [0, 10_100, undefined],
    [9_900, 1_000, [80]],
    [10_100, 1_000, undefined],
  ] as const) {
    const { clock, program, watch } = watched({}, [], 'starting')
    clock.setTimer(runsMs, () => watch.hurry())
    clock.setTimer(listensMs, () => program.ports.push(80))
    clock.setTimer(20_000, () => program.ports.push(9090))
    await clock.advance(MINUTE_MS)
    t.same(watch.facts, { listeningPorts: [80, 9090], ...(quick && { quickPorts: quick }) })
  }
})

t.test('a port for which clients wait is seen at once', async (t) => {
  const { clock, program, watch, ports } = watched({ heldPorts: [80] }, [], 'starting')
  watch.hurry()
  await clock.advance(5_500)
  program.ports = [80]
  await clock.advance(250)
  t.same(ports(), [80])
})

t.test('a successor says when its start has stopped being quick', async (t) => {
  const { clock, watch } = watched({ heldPorts: [80] }, [], 'starting')
  watch.hurry()
  await clock.advance(9_900)
  t.equal(watch.facts.quickPorts, undefined)
  await clock.advance(100)
  t.strictSame(watch.facts.quickPorts, [])
})

const ON_OVERLAY = { attachments: [{} as Task['attachments'][number]] }

t.test('a new task on an overlay that opens no socket has its ports read six times in 11 s', async (t) => {
  const { clock, program, watch } = watched(ON_OVERLAY, [], 'starting')
  watch.hurry()
  await clock.advance(11_000)
  t.equal(program.looks, 6)
})

t.test('its first port counts as quick, even if a connection closes as the port opens', async (t) => {
  for (const [connections, listensMs, seenMs] of [
    [0, 4_100, 4_500],
    [1, 2_100, 4_000],
    [1, 9_900, 10_000],
  ] as const) {
    const { clock, program, watch } = watched(ON_OVERLAY, [], 'starting')
    program.connections = connections
    watch.hurry()
    clock.setTimer(listensMs, () => Object.assign(program, { ports: [80], connections: 0 }))
    await clock.advance(seenMs)
    t.same(watch.facts.quickPorts, [80])
  }
})
