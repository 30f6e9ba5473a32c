// `swarmctl why` explains from the store alone what the loops have done in a cluster on virtual time.

import t from 'tap'
import { type AuditRecord, storedRecord } from '../../src/api/cluster/audit.ts'
import type { WhyJson } from '../../src/api/observe/why.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { needsMap, why } from '../../src/manager/control/why/why.ts'
import { whySubject } from '../../src/manager/control/why/why-subject.ts'
import { taskEvents } from '../../src/manager/diagnosis/why-history.ts'
import { ClusterMap } from '../../src/manager/placement/cluster-map.ts'
import { QUIET_REPORT } from '../sim/machine/simulated-data-plane.ts'
import { aTask, statusOf } from '../support/objects.ts'
import { nanos, replicatedSpec, SmallCluster, withImage } from './support/small-cluster.ts'

function ask(cluster: SmallCluster, of: string, limit = 8): WhyJson {
  const subject = whySubject(cluster.store, of)
  const map = new ClusterMap()
  for (const _ of map.build(cluster.store)) void _
  const needed = needsMap(cluster.store, subject) ? map : undefined
  return why(cluster.store, subject, needed, { nowMs: cluster.clock.wallMs(), limit })
}

const lines = ({ Because }: WhyJson): string => Because.join('\n')
const told = ({ History }: WhyJson): string => History.map(({ By, Task, What }) => `${By}: ${Task}: ${What}`).join('\n')

t.test('a task stores what the scheduler could choose from', async (t) => {
  const cluster = await SmallCluster.start({ nodes: 4 })
  await cluster.setAvailability('n4', 'drain')
  await cluster.changeNode('n1', ({ spec }) => ({ spec: { ...spec, Labels: { disk: 'ssd' } } }))
  await cluster.changeNode('n2', ({ spec }) => ({ spec: { ...spec, Labels: { disk: 'ssd' } } }))
  const Placement = { Constraints: ['node.labels.disk==ssd'] }
  await cluster.create('web', replicatedSpec(2, { TaskTemplate: { ...withImage({}, 'ok'), Placement } }))
  await cluster.untilRunning('web', 2)
  const [task] = cluster.running('web')
  t.match(task!.placement, { nodes: 4, fit: 2, there: 0 })
  t.ok(JSON.stringify(task!.placement).length <= 200, 'small')
  const answer = ask(cluster, task!.id)
  t.match(answer, { Kind: 'task', Name: `web.${task!.slot}`, Now: /^running on node n[12] since 2026-/ })
  t.notOk(answer.Placement, 'it has a node')
  t.match(
    lines(answer),
    /placed on n[12]: 4 nodes considered, 2 refused \(.*constraints not satisfied on 1 node.*\); it had no task of the service/,
  )
  t.match(told(answer), /orchestrator: web\.\d: created because slot \d was empty\nscheduler: web\.\d: placed on n/)
  t.match(told(answer), /node n[12]: web\.\d: running$/)
  await cluster.stop()
})

t.test('a task that fits nowhere names the filter that refuses each node, and the exact obstacle', async (t) => {
  const cluster = await SmallCluster.start({ nodes: 3 })
  await cluster.setAvailability('n3', 'pause')
  await cluster.changeNode('n2', ({ spec }) => ({ spec: { ...spec, Labels: { disk: 'ssd' } } }))
  const TaskTemplate = {
    ...withImage({}, 'ok'),
    Placement: { Constraints: ['node.labels.disk==ssd'] },
    Resources: { Reservations: { NanoCPUs: 9e9 } },
  }
  await cluster.create('web', replicatedSpec(2, { TaskTemplate }))
  await cluster.until(() => cluster.tasks('web').some((task) => task.status.error !== ''), 'a refusal')
  const writes = cluster.store.index
  const answer = ask(cluster, 'web')
  t.match(answer, {
    Now: '0 running of 2',
    Placement: {
      Waiting: 2,
      Nodes: 3,
      Fit: 0,
      Candidates: [
        { Hostname: 'n1', Reason: 'insufficient resources', Detail: '9 CPUs wanted, 4 not reserved' },
        { Hostname: 'n2', Reason: 'insufficient resources' },
        { Hostname: 'n3', Reason: 'not available for new tasks', Detail: 'its availability is pause' },
      ],
    },
  })
  t.match(
    lines(answer),
    /2 of its tasks wait for a node; no node is suitable: 3 nodes considered; refused: 2 insufficient/,
  )
  t.match(ask(cluster, 'web.1'), { Kind: 'task', Name: 'web.1', Placement: { Waiting: 1, Fit: 0 } })
  t.match(lines(ask(cluster, 'n3')), /it was paused: it keeps its tasks and gets no new ones/)
  t.match(lines(ask(cluster, 'n2')), /not chosen for 2 waiting tasks of service web: insufficient resources \(9 CPUs/)
  const small = { ...TaskTemplate, Resources: {} }
  await cluster.create(
    'small',
    replicatedSpec(1, { TaskTemplate: { ...small, Placement: { Constraints: ['node.labels.disk==hdd'] } } }),
  )
  await cluster.until(() => cluster.tasks('small').some((task) => task.status.error !== ''), 'a refusal')
  t.match(ask(cluster, 'small').Placement?.Candidates, [
    { Reason: 'scheduling constraints not satisfied', Detail: 'node.labels.disk==hdd: the node has none' },
    { Detail: 'node.labels.disk==hdd: the node has ssd' },
    { Hostname: 'n3' },
  ])
  t.ok(writes > 0 && cluster.log.refused === 0)
  await cluster.stop()
})

t.test('a restarted task that has just ended is not explained by the end of the task before it', async (t) => {
  const cluster = await SmallCluster.start({ nodes: 1 })
  await cluster.create('web', replicatedSpec(1, { TaskTemplate: withImage({}, 'crash=500') }))
  let atSecondEnd: WhyJson | undefined
  cluster.store.subscribe(() => {
    const ended = cluster.tasks('web').filter((task) => task.status.state === 'failed')
    if (ended.length === 2) atSecondEnd ??= ask(cluster, 'web')
  })
  await cluster.until(() => atSecondEnd !== undefined, 'two failures')
  t.notMatch(lines(atSecondEnd!), /is being restarted/)
  await cluster.stop()
})

t.test('the history calls a drained node by its host name', async (t) => {
  const cluster = await SmallCluster.start({ nodes: 1 })
  await cluster.changeNode('n1', ({ description }) => ({ description: { ...description, Hostname: 'attic' } }))
  await cluster.create('web', replicatedSpec(1))
  await cluster.untilRunning('web', 1)
  await cluster.setAvailability('n1', 'drain')
  await cluster.until(() => cluster.tasks('web').length === 2, 'a successor')
  t.match(told(ask(cluster, 'web')), /created because node attic is drained/)
  await cluster.stop()
})

t.test('a restart shows its cause and its delay; an exhausted policy is reported', async (t) => {
  const cluster = await SmallCluster.start({ nodes: 1 })
  const RestartPolicy = { Delay: nanos(20_000), MaxAttempts: 1 }
  await cluster.create('web', replicatedSpec(1, { TaskTemplate: { ...withImage({}, 'crash=500'), RestartPolicy } }))
  await cluster.until(() => cluster.tasks('web').length === 2, 'a restart')
  const waiting = ask(cluster, 'web')
  t.match(lines(waiting), /web\.1 is being restarted: task \w+ failed: task: non-zero exit \(1\)/)
  t.match(waiting.Waits, [{ For: 'the start of web.1', Until: /^2026-/ }])
  const untilMs = Date.parse(waiting.Waits[0]!.Until.slice(0, 23)) - cluster.clock.wallMs()
  t.ok(untilMs > 18_000 && untilMs <= 20_000, `in ${untilMs} ms`)
  const first = cluster.tasks('web').find((task) => task.origin?.kind === 'replica')!
  t.match(lines(ask(cluster, first.id)), /task \w+ replaced it/)
  t.match(told(waiting), /restart supervisor: web\.1: created because task \w+ failed.*; to start after 2026-/)
  await cluster.until(() => cluster.tasks('web').every((task) => task.status.state === 'failed'), 'two failures')
  await cluster.clock.advance(1_000)
  const rests = ask(cluster, 'web')
  t.match(
    lines(rests),
    /web\.1 failed \(task: non-zero exit \(1\)\) and is not restarted: .* allows 1 restart, and they are used up/,
  )
  t.same(rests.Waits, [])
  t.match(lines(ask(cluster, 'web.1')), /it is not replaced: the restart policy allows 1 restart/)
  await cluster.stop()
})

t.test('an update shows its changes, what its next step waits for, and why it paused', async (t) => {
  const cluster = await SmallCluster.start({ nodes: 2 })
  const UpdateConfig = { Parallelism: 1, Monitor: nanos(1_000), Delay: nanos(30_000) }
  await cluster.create('web', replicatedSpec(2, { UpdateConfig, image: 'ok:v=1' }))
  await cluster.untilRunning('web', 2)
  await cluster.setImage('web', 'ok:v=2')
  await cluster.untilRunning('web', 1, 'ok:v=2')
  await cluster.clock.advance(1_000)
  const delayed = ask(cluster, 'web', 20)
  t.match(delayed.Now, /^2 running of 2; update in progress$/)
  t.match(lines(delayed), /1 of 2 tasks have an older version of the spec; stop-first, 1 at a time/)
  t.match(delayed.Waits, [{ For: /^the update's next slot \(delay after web\.\d\)$/, Until: /^2026-/ }])
  t.match(told(delayed), /updater: web\.\d: created by the update for task \w+: Image ok:v=1 → ok:v=2/)
  t.match(told(delayed), /orchestrator: web\.\d: told to stop: task \w+ takes over \(update\)/)
  t.match(told(delayed), /^user: : service created$/m, 'without an audit record')
  t.match(told(delayed), /updater: : update started: the spec was changed/)
  await cluster.setImage('web', 'broken:v=3')
  await cluster.untilUpdate('web', 'paused')
  const paused = ask(cluster, 'web')
  t.match(paused.Now, /update paused due to failure or early termination of task/)
  t.match(lines(paused), /web\.\d \(task \w+\) failed on node n\d: task: non-zero exit/)
  t.match(lines(paused), /the next update or rollback of the service ends the pause/)
  t.equal(paused.History.length, 8, 'no more than was asked for')
  await cluster.changeService('web', ({ spec }) => ({
    spec: { ...spec, Labels: { 'io.swarmctl.update.progress-deadline': '1m' } },
  }))
  await cluster.setImage('web', 'ok:v=4:start=3600000')
  await cluster.clock.advance(20_000)
  t.match(ask(cluster, 'web').Waits, [{ For: /^web\.\d to run \(progress deadline\)$/ }])
  await cluster.untilUpdate('web', 'paused')
  const late = ask(cluster, 'web')
  t.match(late.Now, /update paused as task \w+ did not run within 60s/)
  t.match(lines(late), /web\.\d \(task \w+\) starting on node/)
  await cluster.stop()
})

t.test('the wait for an old task is said once, and the history does not show that task as started', async (t) => {
  const cluster = await SmallCluster.start({ nodes: 1 })
  await cluster.create('web', replicatedSpec(1, { image: 'ok:stop=8000' }))
  await cluster.untilRunning('web', 1)
  const [old] = cluster.running('web')
  await cluster.setImage('web', 'ok:v=2')
  await cluster.clock.advance(3_000)
  const answer = ask(cluster, 'web', 20)
  t.same(
    answer.Because.filter((line) => line.includes('web.1')),
    [`web.1 is waiting for the old task ${old!.id.slice(0, 12)} to finish and stop`],
  )
  t.same(
    answer.Waits.map(({ For }) => For),
    ['the start of web.1'],
  )
  t.match(told(answer), /web\.1: told to stop: task \w+ takes over/)
  t.notMatch(told(answer), /web\.1: running/)
  await cluster.stop()
})

t.test('a rejected task names the restart delay that it waits for', async (t) => {
  const cluster = await SmallCluster.start({ nodes: 1 })
  const RestartPolicy = { Delay: nanos(60_000) }
  await cluster.create('web', replicatedSpec(1, { TaskTemplate: { ...withImage({}, 'missing'), RestartPolicy } }))
  await cluster.clock.advance(30_000)
  const waiting = cluster.tasks('web').find((task) => task.desiredState === 'ready')!
  t.equal(waiting.status.state, 'rejected')
  for (const of of ['web', 'web.1'])
    t.same(ask(cluster, of).Waits, [{ For: 'the replacement of web.1 (restart delay)', Until: waiting.startAfter }], of)
  t.notMatch(lines(ask(cluster, 'web.1')), /about to/)
  t.match(lines(ask(cluster, 'web')), waiting.status.error)
  await cluster.stop()
})

t.test('a crash loop has its error once and its wait once', async (t) => {
  const cluster = await SmallCluster.start({ nodes: 1 })
  await cluster.create('web', replicatedSpec(1, { TaskTemplate: withImage({}, 'crash=500') }))
  await cluster.until(
    () => cluster.tasks('web').some(({ failures, status }) => failures === 4 && status.state === 'ready'),
    'four failures',
  )
  t.same(ask(cluster, 'web').Because, ['web.1 keeps failing (4 times in a row): task: non-zero exit (1)'])
  t.notMatch(lines(ask(cluster, 'web.1')), /delay|start/)
  for (const of of ['web', 'web.1'])
    t.match(ask(cluster, of).Waits, { length: 1, 0: { For: 'the start of web.1 (restart delay)' } }, of)
  await cluster.stop()
})

t.test('the cause of a restart is not cut while the failed task exists', async (t) => {
  const cluster = await SmallCluster.start({ nodes: 1 })
  const RestartPolicy = { Delay: nanos(20_000) }
  await cluster.create('web', replicatedSpec(1, { TaskTemplate: { ...withImage({}, 'ok'), RestartPolicy } }))
  await cluster.untilRunning('web', 1)
  const { id: taskId, status } = cluster.running('web')[0]!
  const error = `${'a long error '.repeat(40)}ends here`
  await cluster.write([{ kind: 'task-status', taskId, status: { ...status, state: 'failed', error } }])
  await cluster.clock.advance(1_000)
  for (const of of ['web', 'web.1']) t.match(lines(ask(cluster, of)), error, of)
  await cluster.stop()
})

t.test('a task that stops slowly counts as an older one, and the history keeps when it was told to stop', async (t) => {
  const cluster = await SmallCluster.start({ nodes: 1 })
  await cluster.create('web', replicatedSpec(1, { image: 'ok:stop=8000' }))
  await cluster.untilRunning('web', 1)
  const { id } = cluster.running('web')[0]!
  const events = () => ask(cluster, 'web', 20).History.filter(({ TaskID }) => TaskID === id)
  await cluster.setImage('web', 'ok:v=2')
  await cluster.clock.advance(3_000)
  t.match(lines(ask(cluster, 'web')), '1 of 2 tasks have an older version of the spec (1 still stopping)')
  const order = events().at(-1)!
  t.match(order.What, /^told to stop/)
  await cluster.untilRunning('web', 1, 'ok:v=2')
  t.match(events().slice(-2), [order, { By: 'node n1', What: /^stopped$/ }])
  const { stopAt: _, ...ofOlderLeader } = cluster.store.get('task', id)!
  t.match(taskEvents(cluster.store, ofOlderLeader).at(-1), {
    By: 'node n1',
    What: /^stopped, as it was told to earlier: task \w+ takes over/,
  })
  await cluster.stop()
})

t.test("the history does not date a health check's result to the start of the task", async (t) => {
  const cluster = await SmallCluster.start({ nodes: 1 })
  await cluster.create('web', replicatedSpec(1, { image: 'sick=60000' }))
  await cluster.clock.advance(5_000)
  const answer = ask(cluster, 'web')
  t.match(lines(answer), /health check/)
  t.match(told(answer), /web\.1: starting$/)
  await cluster.stop()
})

t.test('a running task names the port for which its update waits', async (t) => {
  const cluster = await SmallCluster.start({ nodes: 1 })
  const EndpointSpec = { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] }
  await cluster.create('web', replicatedSpec(1, { image: 'ok:listens=80', EndpointSpec }))
  await cluster.untilRunning('web', 1)
  await cluster.setImage('web', 'ok:listens=81')
  await cluster.until(() => cluster.service('web').updateProgress?.waitsFor === 'port', 'the wait for the port')
  const answer = ask(cluster, 'web.1')
  t.match(answer.Now, /^running/)
  t.match(lines(answer), 'it does not listen on port 80, only on port 81; the update waits for that port')
  await cluster.stop()
})

t.test("a node's history names only the fields of its spec", async (t) => {
  const cluster = await SmallCluster.start({ nodes: 1 })
  const record: AuditRecord = {
    Time: formatTime(cluster.clock.wallMs()),
    User: 'ann',
    From: 'socket',
    Node: 'n1',
    Action: 'administer',
    Request: 'POST /nodes/n1/update',
    Outcome: 'done',
    Objects: [{ Kind: 'node', ID: 'n1', Name: 'n1', Change: 'update', Fields: ['Availability', 'drainedAt'] }],
  }
  const { meta } = cluster.store.get('node', 'n1')!
  await cluster.write([{ kind: 'create', object: { kind: 'audit', id: 'a1', meta, ...storedRecord(record) } }])
  t.match(told(ask(cluster, 'n1')), /changed the node: Availability$/m)
  await cluster.stop()
})

t.test('a health check that holds an update up has one line', async (t) => {
  const cluster = await SmallCluster.start({ nodes: 1 })
  const about = () => ask(cluster, 'web').Because.filter((line) => line.includes('web.1'))
  await cluster.create('web', replicatedSpec(1, { image: 'ok' }))
  await cluster.untilRunning('web', 1)
  for (const [image, line] of [
    ['ok:early=60000', /^web\.1 is starting, and gets .*: it has passed an early health check/],
    ['sick=60000', /^web\.1 is starting: health check/],
  ] as const) {
    await cluster.setImage('web', image)
    await cluster.clock.advance(5_000)
    t.match(about(), { length: 1, 0: line }, image)
  }
  await cluster.stop()
})

t.test('a node that is down or drained is reported, with the tasks that it lost', async (t) => {
  const cluster = await SmallCluster.start({ nodes: 2 })
  await cluster.create('web', replicatedSpec(2))
  await cluster.untilRunning('web', 2)
  await cluster.takeDown('n1')
  await cluster.until(() => cluster.tasks('web').filter((task) => task.nodeId === 'n2').length === 2, 'a move')
  await cluster.clock.advance(1_000)
  const down = ask(cluster, 'n1', 20)
  t.match(down.Now, /^down, availability active/)
  t.match(lines(down), /it sends no heartbeats since 2026-.*: its tasks are replaced elsewhere/)
  t.match(told(down), /manager: : went down/)
  t.match(told(down), /told to stop: task \w+ takes over/)
  const moved = cluster.tasks('web').find((task) => task.origin?.kind === 'restart')!
  t.match(lines(ask(cluster, moved.id)), /created because node n1 is down/)
  const original = moved.origin!.predecessorId!
  t.match(lines(ask(cluster, original)), /if the node returns and the task is healthy, the task may keep running/)
  cluster.stallOn('n2')
  await cluster.heal('n1')
  await cluster.clock.advance(1_000)
  t.match(lines(ask(cluster, moved.id)), `told to stop: task ${original} has returned with its node`)
  await cluster.setAvailability('n2', 'drain')
  t.match(lines(ask(cluster, 'n2')), /it was drained: its tasks move elsewhere/)
  await cluster.stop()
})

t.test('tasks of a global service wait for their own nodes; a job shows its completions', async (t) => {
  const cluster = await SmallCluster.start({ nodes: 3 })
  await cluster.changeNode('n3', ({ description }) => ({
    description: { ...description, Resources: { NanoCPUs: 9e9 } },
  }))
  const Resources = { Reservations: { NanoCPUs: 5e9 } }
  await cluster.create('agent', { TaskTemplate: { ...withImage({}, 'ok'), Resources }, Mode: { Global: {} } })
  await cluster.untilRunning('agent', 1)
  await cluster.clock.advance(1_000)
  const agent = ask(cluster, 'agent')
  t.match(agent.Placement, { Waiting: 2, Nodes: 2, Fit: 0, Candidates: [{ Hostname: 'n1' }, { Hostname: 'n2' }] })
  t.match(agent.Now, /^1 running of one on each node/)
  t.match(ask(cluster, 'agent.n1').Placement, { Waiting: 1, Nodes: 1 })
  const Mode = { ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 3 } }
  const jobStatus = { iteration: 0, lastExecution: '' }
  await cluster.create('job', { TaskTemplate: withImage({}, 'exit=500'), Mode }, { jobStatus })
  await cluster.until(() => cluster.tasks('job').some((task) => task.slot === 1), 'the second run')
  t.match(ask(cluster, 'job').Now, /^1 completed of 3/)
  const first = cluster.tasks('job').find((task) => task.slot === 0)!
  t.match(
    lines(ask(cluster, `job.${first.nodeId}`)),
    /it is not replaced: the job is complete\ncreated for run 1 of the job/,
  )
  await cluster.stop()
})

t.test('subjects are found by ids, prefixes, slots and hosts; ambiguous and unknown ones are refused', async (t) => {
  const cluster = await SmallCluster.start({ nodes: 2 })
  await cluster.create('n1', replicatedSpec(1))
  await cluster.create('agent', { TaskTemplate: withImage({}, 'ok'), Mode: { Global: {} } })
  await cluster.untilRunning('agent', 2)
  const { store } = cluster
  const [task] = cluster.running('agent')
  const of = (input: string, kind?: 'task' | 'service' | 'node') => whySubject(store, input, kind)
  t.equal(of(task!.id).id, task!.id)
  t.equal(of(task!.id.slice(0, 12)).id, task!.id)
  t.equal(of(`agent.${task!.nodeId}`).id, task!.id)
  t.equal(of('n1.1').kind, 'task')
  t.equal(of('n1').kind, 'service', 'an id of both kinds: the service, and --type for the node')
  t.equal(of('n1', 'node').kind, 'node')
  await cluster.write([
    { kind: 'create', object: aTask('zzz1', 'agent', { status: statusOf('shutdown'), desiredState: 'shutdown' }) },
    { kind: 'create', object: aTask('zzz2', 'agent', { status: statusOf('shutdown'), desiredState: 'shutdown' }) },
  ])
  t.throws(() => of('zzz'), { code: 'AMBIGUOUS', message: /ambiguous \(2 matches found: task zzz1, task zzz2\)/ })
  t.throws(() => of('nope'), { code: 'NO_SUCH_OBJECT', message: 'task, service or node nope not found' })
  t.throws(() => of('agent', 'node'), { code: 'NO_SUCH_OBJECT' })
  t.throws(() => of(''), { code: 'NO_SUCH_OBJECT' })
  await cluster.stop()
})

t.test('both ends of a broken tunnel name it', async (t) => {
  const cluster = await SmallCluster.start({ nodes: 4 })
  const brokenPaths = ['n1', 'n2'].map((nodeId) => ({ nodeId, mtu: 0, encrypted: false }))
  await cluster.changeNode('n3', () => ({ dataPath: { ...QUIET_REPORT, brokenPaths } }))
  const tunnel = 'the tunnel between node n3 and n1, n2 does not work: no packet passes on UDP 4789'
  t.same(ask(cluster, 'n3').Because, [tunnel, 'nodes with fewer broken tunnels get new tasks before it'])
  t.same(ask(cluster, 'n1').Because, [tunnel])
  t.same(ask(cluster, 'n4').Because, [])
  await cluster.stop()
})

t.test('a rollback by hand is not called an update', async (t) => {
  const cluster = await SmallCluster.start({ nodes: 2 })
  await cluster.create('web', replicatedSpec(1))
  await cluster.untilRunning('web', 1)
  await cluster.setImage('web', 'ok:v=2')
  await cluster.untilUpdate('web', 'completed')
  await cluster.rollBack('web')
  await cluster.untilUpdate('web', 'rollback_completed')
  const history = told(ask(cluster, 'web', 30))
  t.match(history, /updater: : rollback started: the previous spec was restored/)
  t.notMatch(history, /update started/)
  await cluster.stop()
})
