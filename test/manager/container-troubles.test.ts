// What `status` and `why` say of containers that do not end or do not listen, and of those whose processes the kernel keeps killing.

import t, { type Test } from 'tap'
import { atOnce } from '../../src/lib/async/slices.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { whyService } from '../../src/manager/control/why/why-service.ts'
import { clusterStatus } from '../../src/manager/problems/find-problems.ts'
import { listed, problemsOf } from './support/problem-watch.ts'
import { replicatedSpec, SmallCluster } from './support/small-cluster.ts'

async function started(t: Test): Promise<SmallCluster> {
  const c = await SmallCluster.start({ nodes: 1 })
  t.teardown(() => c.stop())
  c.namesContainers = true
  await c.create('app', replicatedSpec(1))
  await c.untilRunning('app', 1)
  return c
}

const why = (c: SmallCluster): string =>
  whyService(c.store, c.service('app'), undefined, { nowMs: c.clock.wallMs(), limit: 10 }).Because.join('\n')
const statusOf = (c: SmallCluster) =>
  atOnce(clusterStatus(c.store, { nowMs: c.clock.wallMs(), hasLeader: true, reachability: () => 'reachable' }))
const NOT_ENDED = /the engine on node n1 has not ended the container of app\.1 .*log driver may be blocked/

t.test('a service whose old container does not end is listed soon after its grace period', async (t) => {
  const c = await started(t)
  await c.setImage('app', 'ok:stop=900000')
  await c.untilRunning('app', 1, 'ok:stop=900000')
  await c.setImage('app', 'ok:v=2')
  await c.clock.advance(30_000)
  t.same(listed(c), [])
  await c.clock.advance(20_000)
  t.match(problemsOf(c), [{ Kind: 'replicas-missing', Severity: 'critical', Cause: NOT_ENDED }])
  t.match(why(c), NOT_ENDED)
})

t.test('so is one whose container stays although its process is gone', async (t) => {
  const c = await started(t)
  const { id, status } = c.running('app')[0]!
  await c.clock.advance(1_000)
  const gone = { ...status, error: 'the process is gone', timestamp: formatTime(c.clock.wallMs()) }
  await c.write([{ kind: 'task-status', taskId: id, status: gone }])
  await c.clock.advance(90_000)
  t.match(problemsOf(c), [{ Kind: 'replicas-missing', Cause: NOT_ENDED }])
})

t.test('repeated kills in a running task are a hint, until that task is replaced', async (t) => {
  const c = await started(t)
  const KilledAtLimit = [c.running('app')[0]!.id]
  await c.changeNode('n1', ({ description }) => ({ description: { ...description, KilledAtLimit } }))
  const KILLS = /the kernel keeps killing processes of app\.1 at its memory limit/
  t.same(statusOf(c).Problems, [])
  t.match(statusOf(c).Hints, [{ Summary: KILLS }])
  t.match(why(c), KILLS)
  await c.setImage('app', 'ok:v=2')
  await c.untilRunning('app', 1, 'ok:v=2')
  t.equal(statusOf(c).Hints, undefined)
})

t.test('a published port that has never been opened is a hint after a minute', async (t) => {
  const c = await started(t)
  await c.update('app', () => ({
    Name: 'app',
    ...replicatedSpec(1, {
      image: 'ok:listens=8080',
      EndpointSpec: { Ports: [{ TargetPort: 80, PublishMode: 'host' }] },
    }),
  }))
  await c.clock.advance(50_000)
  t.equal(statusOf(c).Hints, undefined)
  await c.clock.advance(20_000)
  const Summary = 'app does not listen on port 80, only on port 8080'
  t.match(statusOf(c), { Problems: { length: 0 }, Hints: [{ Summary }] })
  t.match(why(c), Summary)
  await c.setImage('app', 'ok:listens=80')
  await c.clock.advance(120_000)
  t.equal(statusOf(c).Hints, undefined)
})
