// A worker takes nothing from a leader that is older than 0.9.0.

import t from 'tap'
import { OLDEST_LEVEL } from '../../src/api/feature-levels.ts'
import { DISPATCHER_PROTOCOL_VERSION, type WorkerMessage } from '../../src/api/messages/dispatcher.ts'
import { decode, encode } from '../../src/lib/encoding/codec.ts'
import { world } from './agent-world.ts'
import { makeTask } from './task-factory.ts'

for (const level of [{ featureLevel: OLDEST_LEVEL - 1 }, {}])
  t.test(`a worker keeps its container and its place under a leader that says ${JSON.stringify(level)}`, async (t) => {
    const { manager, startAgent, until, engine, network, clock } = world()
    const m1 = manager('m1')
    m1.assigned = [{ kind: 'task', task: makeTask({ id: 'a' }) }]
    const first = startAgent([m1])
    await until(() => m1.state('a') === 'running', 'a running task')
    await first.stop()

    const heard: WorkerMessage[] = []
    let isOld = true
    const end = network.listen('old:2377', (connection) => {
      const send = (message: object): void => connection.send(encode([DISPATCHER_PROTOCOL_VERSION, message]))
      const onMessage = (bytes: Uint8Array): void => {
        const [, message] = decode(bytes) as [number, WorkerMessage]
        heard.push(message)
        if (message.kind !== 'hello') return
        send({ kind: 'welcome', sessionId: 's', heartbeatMs: 5_000, silenceMs: 5_000, managers: [], ...level })
        send({ kind: 'assignments', complete: true, more: false, sequence: 1, set: [], removed: [] })
      }
      connection.listen({ onMessage, onClose: () => {} })
    })
    const dialer = network.dialer('worker1')
    const { agent, stop } = startAgent([m1], {
      dialer: { dial: ({ nodeId: _any, ...to }) => dialer.dial(isOld ? { ...to, address: 'old:2377' } : to) },
    })
    await clock.advance(120_000)
    t.match(engine.containers(), [{ state: 'running' }])
    t.match(agent.oldLeader, /older than 0\.9\.0.*--finish.*stop swarmd on all nodes/)
    t.same([...new Set(heard.map(({ kind }) => kind))], ['hello', 'goodbye'])
    t.match(heard[1], { graceMs: 60_000 })
    t.ok(heard.length >= 2 * 20 && heard.length <= 2 * 60, 'it asks again every few seconds')

    isOld = false
    end()
    await clock.advance(8_000)
    t.same([m1.sessions, agent.oldLeader], [2, undefined], 'a newer leader has its session before the node is down')
    await stop()
  })
