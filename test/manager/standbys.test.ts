// Whom a new leader calls, in which order, and how often.

import t from 'tap'
import { SESSION_CLOSE } from '../../src/api/messages/dispatcher.ts'
import type { Connection } from '../../src/lib/net/connection.ts'
import { Standbys } from '../../src/manager/standbys.ts'
import { aTask } from '../support/objects.ts'

function held(isAdmitted = true) {
  const happened: string[] = []
  const standbys = new Standbys({
    view: { tasksOfNode: (id) => [aTask('t', 's', id === 'fenced' ? { stopAloneAfterMs: 10_000 } : {})] },
    gate: (decided) => decided(isAdmitted),
    acceptSession: () => {},
  })
  const connect = (nodeId: string, isLeader = false): void => {
    const connection: Connection = {
      ...{ peer: { nodeId, clusterId: 'c', role: 'worker' }, remoteAddress: '', bufferedBytes: 0 },
      send: () => happened.push(nodeId),
      close: (code) => happened.push(`${nodeId} ${code}`),
      listen: () => {},
      destroy: () => {},
    }
    standbys.accept(connection, isLeader)
  }
  return { standbys, connect, happened }
}

t.test('nodes with fenced tasks are called first, each node once, and a late one at once', async (t) => {
  const { standbys, connect, happened } = held()
  for (const id of ['n1', 'fenced', 'n2']) connect(id)
  standbys.callAll()
  standbys.callAll()
  connect('late', true)
  t.same(happened, ['fenced', 'n1', 'n2', 'late'])
})

t.test('a manager that has lost its leadership calls nobody', async (t) => {
  const { standbys, connect, happened } = held(false)
  connect('n1')
  standbys.callAll()
  t.same(happened, [])
})

t.test('a node has one standby connection with a manager', async (t) => {
  const { standbys, connect, happened } = held()
  connect('n1')
  connect('n1')
  t.same([standbys.size, ...happened], [1, `n1 ${SESSION_CLOSE.replaced}`])
})
