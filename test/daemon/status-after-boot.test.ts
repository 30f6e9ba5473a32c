// After a boot, a manager's store still calls its own tasks running until their ends are committed.

import t from 'tap'
import type { NodeTaskJson } from '../../src/api/observe/own-restarts.ts'
import { NODE_ID } from '../support/api-cluster.ts'
import { aService, aTask, statusOf } from '../support/objects.ts'
import { serveApi } from '../support/served-api.ts'

const ENDED: NodeTaskJson = { ID: 't1', Name: 'web.1', State: 'restarting', Since: '', Restarts: 0, Error: '' }

t.test('status counts no task as running whose end its own node is about to report', async (t) => {
  const { call, cluster } = await serveApi(t)
  await call('POST', '/swarm/init', { ListenAddr: '0.0.0.0:2377' })
  cluster.apply([
    { kind: 'create', object: aService('web') },
    { kind: 'create', object: aTask('t1', 'web', { nodeId: NODE_ID, status: statusOf('running') }) },
  ])
  t.has((await call('GET', '/swarmd/status')).json, { Tasks: { Running: 1 } })

  let looks = 0
  cluster.nodeStatus = () => {
    if (++looks === 2) cluster.apply([{ kind: 'task-status', taskId: 't1', status: statusOf('failed') }])
    return { Tasks: [ENDED] }
  }
  t.has((await call('GET', '/swarmd/status')).json, { Tasks: { Running: 0 } })
})
