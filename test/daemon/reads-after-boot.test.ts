// After a boot, a manager's store still calls its own tasks running until their ends are committed.

import t, { type Test } from 'tap'
import type { NodeTaskJson } from '../../src/api/observe/own-restarts.ts'
import { NODE_ID } from '../support/api-cluster.ts'
import { aService, aTask, statusOf } from '../support/objects.ts'
import { serveApi } from '../support/served-api.ts'

const ENDED: NodeTaskJson = { ID: 't1', Name: 'web.1', State: 'restarting', Since: '', Restarts: 0, Error: '' }

/** The node reports the end of its only task at the third look at its own tasks. */
async function afterBoot(t: Test) {
  const { call, cluster } = await serveApi(t)
  await call('POST', '/swarm/init', { ListenAddr: '0.0.0.0:2377' })
  cluster.apply([
    { kind: 'create', object: aService('web') },
    { kind: 'create', object: aTask('t1', 'web', { nodeId: NODE_ID, status: statusOf('running') }) },
  ])
  let looks = 0
  cluster.nodeStatus = () => {
    if (++looks === 3) cluster.apply([{ kind: 'task-status', taskId: 't1', status: statusOf('failed') }])
    return { Tasks: [ENDED] }
  }
  return { cluster, get: async (path: string) => (await call('GET', path)).json, looks: () => looks }
}

t.test('status counts no task as running whose end its own node is about to report', async (t) => {
  const { get } = await afterBoot(t)
  t.has(await get('/swarmd/status'), { Tasks: { Running: 0 } })
})

t.test('nor does the list of services, and later reads do not wait again', async (t) => {
  const { get, looks } = await afterBoot(t)
  t.has(await get('/services?status=true'), [{ ServiceStatus: { RunningTasks: 0 } }])
  t.has(await get('/tasks'), [{ Status: { State: 'failed' } }])
  t.equal(looks(), 3)
})

t.test('a read before the engine has answered leaves the wait to a later one', async (t) => {
  const { cluster, get } = await afterBoot(t)
  const { nodeStatus } = cluster
  cluster.nodeStatus = () => ({ Tasks: [], WaitsFor: 'its Docker Engine' })
  t.has(await get('/swarmd/status'), { Tasks: { Running: 1 } })
  cluster.nodeStatus = nodeStatus
  t.has(await get('/swarmd/status'), { Tasks: { Running: 0 } })
})
