// Decides from readings of a service's tasks when a wait ends, and with which result.

import t from 'tap'
import { ServiceWatch, type Stage, type WatchOptions } from '../../src/api/convergence/service-watch.ts'
import type { NodeJson, ServiceJson, TaskJson } from '../../src/api/responses/docker-json.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { latestOfSlot } from '../../src/cli/commands/service/logs.ts'
import { RetryingReader } from '../../src/cli/docker/retrying-reader.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'

const SECOND_NS = 1e9
const HOUR_NS = 3600 * SECOND_NS

interface Case {
  readonly spec?: ServiceSpec
  readonly more?: Partial<ServiceJson>
  readonly options?: WatchOptions
  readonly nodes?: readonly NodeJson[]
}

const node = (id: string, more: object = {}) =>
  ({ ID: id, Spec: { Availability: 'active' }, Status: { State: 'ready' }, ...more }) as NodeJson

let made = 0
/** Creates a task that is newer than all earlier ones. */
function task(state: string, desired: string, err = '', more: Partial<TaskJson> = {}): TaskJson {
  made++
  const at = new Date(Date.UTC(2026, 0, 1) + made * 1000).toISOString()
  return {
    ID: `t${made}`,
    CreatedAt: at,
    Slot: 1,
    NodeID: 'n1',
    DesiredState: desired,
    Status: { State: state, Err: err, Timestamp: at },
    ...more,
  } as TaskJson
}
const failed = (err = 'task: non-zero exit (1)', more: Partial<TaskJson> = {}) => task('failed', 'shutdown', err, more)

/** The stage after the last reading. One second passes between readings. */
function stageAfter(readings: readonly (readonly TaskJson[])[], given: Case = {}, stepMs = 1_000): Stage {
  const { spec = {}, more = {}, options = { isNew: true }, nodes = [node('n1')] } = given
  const service = {
    ID: 's',
    Spec: { Name: 'web', Mode: { Replicated: { Replicas: 1 } }, ...spec },
    ...more,
  } as ServiceJson
  const watch = new ServiceWatch(options)
  let stage: Stage = { kind: 'coming', why: '' }
  for (const [i, tasks] of readings.entries()) stage = watch.look({ service, tasks, nodes }, i * stepMs).stage
  return stage
}
const restart = (policy: object): ServiceSpec => ({ TaskTemplate: { RestartPolicy: policy } })

t.test('a service has converged when its tasks have run for the monitor period', async (t) => {
  const running = [task('running', 'running')]
  t.match(stageAfter([running, running]), { kind: 'verifying', leftMs: 4000 })
  t.match(stageAfter([running, running], {}, 5000), { kind: 'converged' })
  const same = { Name: 'web', Mode: { Replicated: { Replicas: 1 } } }
  t.match(stageAfter([running], { options: { before: same } }), { kind: 'converged' }, 'nothing has changed')
})

t.test('a task that ends with 0 is complete if the next one waits for a restart delay', async (t) => {
  const done = task('complete', 'shutdown')
  t.match(stageAfter([[done]], { spec: restart({ Condition: 'on-failure' }) }), { kind: 'converged' })
  t.match(stageAfter([[done]], { spec: restart({ Condition: 'none' }) }), { kind: 'converged' })
  const next = task('ready', 'ready')
  t.match(stageAfter([[done, next]], { spec: restart({ Condition: 'any', Delay: HOUR_NS }) }), { kind: 'converged' })
  const global = { Mode: { Global: {} }, ...restart({ Condition: 'on-failure' }) }
  t.match(stageAfter([[{ ...done, Slot: 0 }]], { spec: global }), { kind: 'converged' })
  const two = { Mode: { Replicated: { Replicas: 2 } }, ...restart({ Condition: 'on-failure' }) }
  t.match(stageAfter([[done]], { spec: two }), { kind: 'coming' }, 'one of two')
})

t.test('the third failure in a row ends the wait, with its reason', async (t) => {
  const rejected = () => task('rejected', 'shutdown', 'No such image: nope:1')
  const row = [rejected(), rejected(), rejected()]
  const waiting = task('ready', 'ready')
  t.match(stageAfter([[row[0]!, row[1]!, waiting]]), { kind: 'coming', why: 'No such image: nope:1' })
  t.match(stageAfter([[...row, waiting]]), {
    kind: 'failed',
    reason: 'a task failed 3 times in a row: No such image: nope:1',
    next: /^The cluster keeps trying: `swarmctl service ps web`/,
  })
  t.match(stageAfter([[...row, task('preparing', 'running')]]), { kind: 'failed' }, 'without a delay')
  const onNode = (id: string) => failed('unhealthy', { Slot: 0, NodeID: id })
  const global = { spec: { Mode: { Global: {} } }, nodes: [node('n1'), node('n2')] }
  const spread = [onNode('n1'), onNode('n2'), onNode('n1')]
  const live = ['n1', 'n2'].map((id) => task('starting', 'running', '', { Slot: 0, NodeID: id }))
  t.match(stageAfter([[...spread, ...live]], global), { kind: 'coming' }, 'in a row on one node')
  t.match(stageAfter([[...spread, onNode('n1'), ...live]], global), { kind: 'failed', reason: /unhealthy/ })
})

t.test('a service that starts and fails again and again does not converge', async (t) => {
  const [a, b, c] = [failed(), failed(), failed()]
  const again = task('running', 'running')
  t.match(stageAfter([[a], [a, again], [a, b], [a, b, again], [a, b, c, task('ready', 'ready')]]), { kind: 'failed' })
})

t.test('failed tasks count even if the cluster has deleted them (--task-history-limit 1)', async (t) => {
  const [a, b, c] = [failed(), failed(), failed()]
  t.match(stageAfter([[a], [b], [task('ready', 'ready'), c]]), { kind: 'failed', reason: /3 times/ })
})

t.test('failures before the wait do not end it, because their cause may be gone', async (t) => {
  const row = [failed(), failed(), failed()]
  const options = { options: {} }
  t.match(stageAfter([[...row, task('ready', 'ready')]], options), { kind: 'coming' })
  t.match(stageAfter([row, [...row, failed(), task('ready', 'ready')]], options), { kind: 'failed' })
})

t.test('after a failure, a task is not stable because it has waited long for a node', async (t) => {
  const options = { before: { Name: 'web', Mode: { Replicated: { Replicas: 1 } } } }
  const [last, next] = [failed(), task('running', 'running')]
  const UpdatedAt = new Date(Date.parse(next.CreatedAt!) + 90_000).toISOString()
  const changed = { ...next, UpdatedAt, Failures: 1 }
  const late = [last, { ...changed, PlacedAt: UpdatedAt }]
  t.match(stageAfter([late], { options }), { kind: 'verifying', leftMs: 2_000 }, 'twice the life of the last one')
  t.match(stageAfter([late, late, late], { options }), { kind: 'converged' })
  t.match(stageAfter([[last, changed]], { options }), { kind: 'converged' }, 'a late report restarts no wait')
})

t.test('exit code 0 is a failure if the service should run all the time', async (t) => {
  const done = () => task('complete', 'shutdown')
  const tasks = [done(), done(), done()]
  t.match(stageAfter([[tasks[0]!, task('ready', 'ready')]]), { kind: 'coming' })
  t.match(stageAfter([[...tasks, task('ready', 'ready')]]), { kind: 'failed', reason: /exit code 0/ })
})

t.test('a failure without a restart ends the wait at once, except during an update', async (t) => {
  const spec = restart({ Condition: 'none' })
  t.match(stageAfter([[failed()]], { spec }), { kind: 'failed', next: /service update --force web/ })
  t.match(stageAfter([[failed()]], { spec, more: { UpdateStatus: { State: 'updating' } } }), { kind: 'coming' })
})

t.test('an update that was paused because its tasks have completed is a success', async (t) => {
  const more = { UpdateStatus: { State: 'paused', Message: 'early termination' } as const }
  const spec = restart({ Condition: 'on-failure' })
  t.match(stageAfter([[task('complete', 'shutdown')]], { spec, more }), { kind: 'converged' })
  t.match(stageAfter([[failed()]], { spec, more }), {
    kind: 'failed',
    reason: 'service update paused: early termination',
  })
  t.match(stageAfter([[task('running', 'running')]], { more }), { kind: 'failed' })
  const two = { ...spec, Mode: { Replicated: { Replicas: 2 } } }
  t.match(
    stageAfter([[task('complete', 'shutdown')]], { spec: two, more }),
    { kind: 'failed' },
    'the other has the old spec',
  )
})

t.test('the wait for a job ends when all tasks are complete, or at the third failure of one', async (t) => {
  const JobIteration = { Index: 4 }
  const job = (mode: object) => ({ spec: { Mode: mode }, more: { JobStatus: { JobIteration } } })
  const replicated = job({ ReplicatedJob: { MaxConcurrent: 2, TotalCompletions: 2 } })
  const done = (slot: number) => task('complete', 'complete', '', { Slot: slot, JobIteration })
  t.match(stageAfter([[done(0)]], replicated), { kind: 'coming' })
  t.match(stageAfter([[done(0), done(1)]], replicated), { kind: 'converged' })
  const fails = [1, 2, 3].map(() => failed('exit 1', { Slot: 1, JobIteration }))
  t.match(stageAfter([[done(0), ...fails, task('ready', 'ready', '', { JobIteration })]], replicated), {
    kind: 'failed',
  })
  const everywhere = { ...job({ GlobalJob: {} }), nodes: [node('n1'), node('n2', { Status: { State: 'down' } })] }
  const on = (id: string, state: string) => task(state, 'complete', '', { Slot: 0, NodeID: id, JobIteration })
  t.match(stageAfter([[on('n1', 'complete'), on('n2', 'running')]], everywhere), { kind: 'converged' }, 'n2 is down')
})

t.test('the wait for a global job does not end while a node is silent for less than a minute', async (t) => {
  const JobIteration = { Index: 1 }
  const service = { ID: 's', Spec: { Mode: { GlobalJob: {} } }, JobStatus: { JobIteration } } as ServiceJson
  const watch = new ServiceWatch({ isNew: true })
  const look = (seconds: number, State: string, desired: string): Stage['kind'] => {
    const tasks = [task('complete', 'complete'), task('running', desired, '', { NodeID: 'n2' })]
    const nodes = [node('n1'), node('n2', { Status: { State } })]
    return watch.look(
      { service, tasks: tasks.map((one) => ({ ...one, Slot: 0, JobIteration })), nodes },
      seconds * 1_000,
    ).stage.kind
  }
  t.same(
    [
      look(0, 'ready', 'complete'),
      look(100, 'down', 'complete'),
      look(150, 'down', 'shutdown'),
      look(155, 'ready', 'shutdown'),
    ],
    Array(4).fill('coming'),
  )
  t.equal(look(161, 'down', 'shutdown'), 'converged')
})

t.test('the progress shows no error from before the change', async (t) => {
  const earlier = [failed('old'), task('shutdown', 'shutdown')]
  const before = [...earlier, task('starting', 'running')]
  t.same(stageAfter([before], { options: {} }), { kind: 'coming', why: '' })
  const after = [...earlier, failed('new'), task('starting', 'running')]
  t.same(stageAfter([before, after], { options: {} }), { kind: 'coming', why: 'new' })
})

t.test('the wait reports that no node fits, and ends after a while unless there is a deadline', async (t) => {
  const err = 'no suitable node (scheduling constraints not satisfied on 1 node)'
  const pending = [task('pending', 'running', err, { NodeID: '' })]
  t.match(stageAfter([pending, pending]), { kind: 'coming', why: err })
  t.match(stageAfter([pending, pending], {}, 60_000), { kind: 'failed', reason: err })
  t.match(stageAfter([pending, pending], { options: { hasDeadline: true } }, 60_000), { kind: 'coming' })
  const waits = [task('pending', 'running', 'waiting for service db to start', { NodeID: '' })]
  t.match(stageAfter([waits, waits], {}, 60_000), { kind: 'coming' }, 'that is another matter')
})

t.test('the wait for a global service reports that no node fits', async (t) => {
  const spec = { Mode: { Global: {} }, TaskTemplate: { Placement: { Constraints: ['node.labels.a==b'] } } }
  const why = /^no suitable node \(1 node is ready, and none fits: its constraints are node\.labels\.a==b\)/
  t.match(stageAfter([[]], { spec }), { kind: 'coming', why: '' })
  t.match(stageAfter([[], []], { spec }, 2_000), { kind: 'coming', why })
  t.match(stageAfter([[], [], []], { spec }, 45_000), { kind: 'failed', reason: why })
  const drained = [node('n1', { Spec: { Availability: 'drain' } })]
  t.match(stageAfter([[], []], { spec, nodes: drained }, 2_000), { why: /no node is ready and active/ })
})

t.test('the task of a slot is the running one, or else the newest', async (t) => {
  const [first, second] = [failed(), task('running', 'running')]
  const next = task('ready', 'ready')
  t.equal(latestOfSlot([first, next, second], 1), second)
  t.equal(latestOfSlot([next, first], 1), next)
  t.equal(latestOfSlot([first, second], 1, first.ID), first)
  t.equal(latestOfSlot([first], 2), undefined)
  const [lost, starting] = [task('running', 'shutdown'), task('starting', 'running')]
  t.equal(latestOfSlot([lost, starting], 1), starting, 'not the task on a lost node')
})

t.test('the wait reports an update that keeps a task because its successor has no place', async (t) => {
  const why = 'no suitable node (insufficient resources on 1 node) for the successor of web.1, which keeps running'
  const more = { UpdateStatus: { State: 'updating', Message: `update waits: ${why}` }, UpdateWaitsFor: 'node' } as const
  t.match(stageAfter([[], []], { more }), { kind: 'coming', why })
  t.match(stageAfter([[], []], { more }, 60_000), { kind: 'failed', reason: why, next: /service rollback web/ })
})

const MINUTE_MS = 60_000
const GLOBAL = { Mode: { Global: {} } }
const onNode = (id: string, state: string, desired: string, err = '') =>
  task(state, desired, err, { Slot: 0, NodeID: id })

t.test('the wait ends if tasks lack a port or an address', async (t) => {
  const held = [onNode('n1', 'pending', 'running', 'host-mode port already in use on 1 node')]
  const more = {
    UpdateStatus: { State: 'updating' },
    Problem: { Code: 'START_FIRST_BLOCKED', Message: 'use stop-first' },
  } as const
  t.match(stageAfter([held, held], { spec: GLOBAL, more }), { kind: 'coming' })
  t.match(stageAfter([held, held], { spec: GLOBAL, more }, MINUTE_MS), {
    kind: 'failed',
    reason: 'host-mode port already in use on 1 node: use stop-first',
    next: /service rollback web/,
  })
  const err = 'no available IPv4 or IPv6 addresses on network small'
  const some = [task('running', 'running'), task('new', 'running', err, { Slot: 2, NodeID: '' })]
  t.match(stageAfter([some, some], { spec: { Mode: { Replicated: { Replicas: 2 } } } }, MINUTE_MS), {
    kind: 'failed',
    reason: err,
  })
})

t.test(
  'the wait for another service ends if that service does not exist, or has converged without a task',
  async (t) => {
    const stage = (what: string, isAwaited: ReadonlyMap<string, boolean>, afterMs: number): Stage => {
      const service = { ID: 's', Spec: { Name: 'web', Mode: { Replicated: { Replicas: 1 } } } } as ServiceJson
      const tasks = [task('pending', 'running', `waiting for service db ${what}`, { NodeID: '' })]
      const watch = new ServiceWatch({})
      watch.look({ service, tasks, nodes: [], isAwaited }, 0)
      return watch.look({ service, tasks, nodes: [], isAwaited }, afterMs).stage
    }
    t.match(stage('to be created', new Map(), MINUTE_MS), { kind: 'failed' })
    t.match(stage('to start', new Map([['db', false]]), MINUTE_MS), { kind: 'failed' })
    t.match(
      stage('to complete', new Map([['db', true]]), 600 * MINUTE_MS),
      { kind: 'coming' },
      'a migration of the same stack',
    )
    t.match(stage('to complete', new Map(), 600 * MINUTE_MS), { kind: 'failed', reason: /waiting for service db/ })
  },
)

t.test('a global service does not wait for a node that it has left', async (t) => {
  const tasks = [onNode('n1', 'running', 'running'), onNode('n2', 'shutdown', 'shutdown')]
  const nodes = [node('n1'), node('n2', { Spec: { Availability: 'drain' } })]
  t.match(stageAfter([tasks, tasks], { spec: GLOBAL, nodes }, MINUTE_MS), { kind: 'converged' })
})

t.test('the wait ends if nothing changes any more, but not during a planned pause or the work of a job', async (t) => {
  const running = [onNode('n1', 'running', 'running')]
  const nodes = [node('n1'), node('n2', { Spec: { Availability: 'pause' } })]
  const updating = { nodes, more: { UpdateStatus: { State: 'updating' } } } as const
  t.match(stageAfter([running, running], { ...updating, spec: GLOBAL }, MINUTE_MS), {
    kind: 'failed',
    reason: /no task is starting: .* n2 \(pause\)$/,
  })
  const slow = { ...GLOBAL, UpdateConfig: { Delay: HOUR_NS } }
  t.match(stageAfter([running, running], { ...updating, spec: slow }, 60 * MINUTE_MS), { kind: 'verifying' })
  for (const tasks of [
    [task('preparing', 'running')],
    [task('pending', 'running', 'waiting for the volume a to move to node n1')],
  ]) {
    t.match(stageAfter([tasks, tasks], {}, 29 * MINUTE_MS), { kind: 'coming' })
    t.match(stageAfter([tasks, tasks], {}, 31 * MINUTE_MS), { kind: 'failed', reason: /^nothing has changed for 30m/ })
  }
  const JobIteration = { Index: 1 }
  const job = { spec: { Mode: { ReplicatedJob: {} } }, more: { JobStatus: { JobIteration } } }
  const working = [task('running', 'complete', '', { JobIteration })]
  t.match(stageAfter([working, working], job, 600 * MINUTE_MS), { kind: 'coming' })
})

t.test('a failure of an earlier attempt does not end the wait for the same spec again', async (t) => {
  const attempt = { spec: { TaskTemplate: { ForceUpdate: 1 } }, options: {} }
  const earlier = [failed()]
  const more = { PreviousSpec: { TaskTemplate: { ForceUpdate: 0 } } }
  t.match(stageAfter([earlier], { ...attempt, more }), { kind: 'coming' })
  t.match(stageAfter([earlier, [...earlier, failed('anew')]], { ...attempt, more }), { reason: /anew/ })
  t.match(stageAfter([earlier], attempt), { kind: 'failed' }, 'no update is due')
})

t.test('a rollback names no error of the tasks that had the old spec long ago', async (t) => {
  const watch = new ServiceWatch({})
  const look = (ForceUpdate: number, State: string, tasks: readonly TaskJson[]): Stage => {
    const Spec = { Mode: { Replicated: { Replicas: 1 } }, TaskTemplate: { ForceUpdate } }
    return watch.look({ service: { Spec, UpdateStatus: { State } } as ServiceJson, tasks, nodes: [node('n1')] }, 0)
      .stage
  }
  const old = [failed('unauthorized')]
  look(1, 'updating', [])
  look(1, 'updating', [failed()])
  look(0, 'rollback_started', old)
  t.match(look(0, 'rollback_completed', old), { reason: /rolled back: task: non-zero exit \(1\)$/ })
})

t.test('the wait for a volume that is out of reach ends soon, in whatever words', async (t) => {
  const lost = 'waiting for the volume a, which has left its node since the backup, and no node has reported it'
  const older = [task('pending', 'running', lost, { NodeID: '' })]
  t.match(
    stageAfter([older, older], {}, MINUTE_MS),
    { kind: 'failed', reason: lost },
    'a stored task without a typed wait',
  )
  const typed = (For: 'volume' | 'volume-move') => {
    const Status = { State: 'pending', Err: 'other words', Wait: { For } } as const
    const tasks = [task('pending', 'running', '', { NodeID: '', Status })]
    return stageAfter([tasks, tasks], {}, MINUTE_MS)
  }
  t.match(typed('volume'), { kind: 'failed', reason: 'other words' })
  t.match(typed('volume-move'), { kind: 'coming' })
})

t.test('an update that holds for an image or a new task gets the time of a start', async (t) => {
  for (const UpdateWaitsFor of ['image', 'new-task'] as const) {
    const more = { UpdateStatus: { State: 'updating', Message: 'update waits: for it' }, UpdateWaitsFor } as const
    t.match(stageAfter([[], []], { more }, 29 * MINUTE_MS), { kind: 'coming', why: 'for it' })
    t.match(stageAfter([[], []], { more }, 31 * MINUTE_MS), { kind: 'failed', reason: /30m.*: for it$/ })
  }
})

t.test('a task that is not ready has not converged', async (t) => {
  const tasks = [task('running', 'running', '', { Status: { State: 'running', NotReady: true } })]
  t.match(stageAfter([tasks, tasks], {}, 10_000), { kind: 'coming', why: /not ready/ })
  t.match(stageAfter([tasks, tasks], {}, 2 * MINUTE_MS), { kind: 'failed', reason: /not ready/ })
})

t.test('tasks that their node has ended do not end the wait', async (t) => {
  const rebooted = () => failed('', { Status: { State: 'failed', Err: 'exit 255', Cause: { EndedByNode: true } } })
  t.match(stageAfter([[rebooted(), rebooted(), rebooted(), task('ready', 'ready')]]), { kind: 'coming' })
})

t.test('a crash loop ends the wait even if each reading finds a task running', async (t) => {
  const row = [failed(), failed(), failed()]
  const trial = task('running', 'running')
  const same = { options: { before: { Name: 'web', Mode: { Replicated: { Replicas: 1 } } } } }
  t.match(stageAfter([[...row, trial]], same), { kind: 'verifying' })
  const crashed = { ...failed(), ID: trial.ID }
  const readings = [
    [...row, trial],
    [...row, crashed, task('running', 'running')],
  ]
  t.match(stageAfter(readings, same), { kind: 'failed', reason: /4 times/ })
  t.match(stageAfter([readings[0]!, readings[0]!], same, 2 * MINUTE_MS), { kind: 'converged' }, 'it has recovered')
})

t.test('tasks that never become healthy get a hint, also from Docker', async (t) => {
  const Err = 'task: non-zero exit (137): dockerexec: unhealthy container'
  const row = (Message: string) => [1, 2, 3].map(() => failed('', { Status: { State: 'failed', Err, Message } }))
  t.match(stageAfter([[...row('starting'), task('ready', 'ready')]]), { next: /start_period.*\. The cluster keeps/ })
  t.match(stageAfter([[...row('started'), task('ready', 'ready')]]), { next: /^The cluster keeps/ })
  const more = { UpdateStatus: { State: 'paused' } } as const
  t.match(stageAfter([row('starting').slice(2)], { more }), { next: /start_period/ })
})

t.test('the time in which the daemon stands still does not count', async (t) => {
  const clock = new VirtualClock()
  const reader = new RetryingReader(clock)
  const startMs = reader.nowMs()
  await reader.read(() => clock.advance(40_000))
  t.equal(reader.nowMs() - startMs, 5_000)
})
