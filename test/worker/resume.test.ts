// With the cluster's label, a worker that finds no leader after a boot starts the tasks that it was running.

import t from 'tap'
import type { Assigned } from '../../src/api/messages/dispatcher.ts'
import type { Task } from '../../src/api/objects.ts'
import type { BindSourceStates, ContainerSpec, TaskSpec } from '../../src/api/spec.ts'
import { DEPENDS_ON_LABEL } from '../../src/api/stacks/depends-on.ts'
import { CodedError } from '../../src/lib/errors.ts'
import type { Dialer } from '../../src/lib/net/connection.ts'
import type { Behaviour } from '../sim/machine/simulated-engine.ts'
import { aSecret } from '../support/objects.ts'
import { world } from './agent-world.ts'
import { MemorySealedFiles } from './memory-sealed-files.ts'
import { makeTask } from './task-factory.ts'

const WORD = 'c2VjcmV0'
const SECRETS = { Secrets: [{ SecretID: 'word', File: { Name: 'word' } }] }
const DATA: ContainerSpec = { Mounts: [{ Type: 'volume', Source: 'data', Target: '/d' }] }
const SHARE: ContainerSpec = { Mounts: [{ Type: 'bind', Source: '/nfs', Target: '/d' }] }
const SECRET: Assigned = { kind: 'secret', secret: aSecret('word') }

function task(id: string, container: ContainerSpec = {}, over: Partial<Task> = {}, spec: TaskSpec = {}): Task {
  const made = makeTask({ id, spec: { ContainerSpec: { Image: 'box', ...container }, ...spec } })
  return { ...made, serviceId: id, serviceName: id, ...over }
}

function dependent(id: string, dependencies: string): Task {
  return task(id, {}, { serviceLabels: { [DEPENDS_ON_LABEL]: dependencies } })
}

async function node(
  tasks: readonly Task[],
  more: { objects?: Assigned[]; behaviour?: (task: Task) => Behaviour } = {},
) {
  const { clock, engine, network, storage, startAgent, until, ...rest } = world(more)
  const manager = rest.manager('m1')
  const sealedFiles = new MemorySealedFiles()
  const machine: { refusal?: CodedError | undefined; sources: BindSourceStates } = { sources: { '/nfs': 'network' } }
  const dialer: Dialer = {
    dial: (options) => (machine.refusal ? Promise.reject(machine.refusal) : network.dialer('worker1').dial(options)),
  }
  const start = () => startAgent([manager], { sealedFiles, dialer, lookAtSources: async () => machine.sources })
  const label = async (isOn: boolean, unresumedServices: readonly string[] = []): Promise<void> => {
    manager.tellCluster(isOn ? { resumes: true, unresumedServices } : {})
    await clock.advance(100)
  }
  const answer = (answers: boolean): void => {
    manager.mode = answers ? { kind: 'leads' } : { kind: 'redirects', leader: undefined }
    manager.answersHeartbeats = answers
    manager.acknowledges = answers
  }
  let worker = start()
  await until(() => manager.sessions > 0, 'a session')
  await label(true)
  manager.assign([...(more.objects ?? [SECRET]), ...tasks.map((one) => ({ kind: 'task', task: one }) as const)])
  await until(() => tasks.every(({ id }) => manager.state(id) === 'running'), 'the start')
  await clock.advance(2_000)
  const moments: string[] = []
  engine.onMoment = (taskId, moment) => moments.push(`${taskId} ${moment}`)
  return {
    ...{ clock, engine, manager, machine, moments, label, storage, sealedFiles },
    agent: () => worker.agent,
    executor: () => worker.executor,
    stop: () => worker.stop(),
    own: (id: string) => worker.agent.nodeStatus().Tasks.find(({ ID }) => ID === id),
    secrets: () => [...sealedFiles.files.keys()].filter((name) => name.startsWith('secret')),
    silence: () => answer(false),
    async restartWorker() {
      const { sessions } = manager
      await worker.stop()
      worker = start()
      await until(() => manager.sessions > sessions, 'a session')
      await label(true)
    },
    async boot({ hasLeader = false } = {}) {
      answer(hasLeader)
      await worker.stop()
      engine.goDown()
      engine.goUp()
      worker = start()
    },
    async heal() {
      const { sessions } = manager
      answer(true)
      await until(() => manager.sessions > sessions, 'a session')
      await clock.advance(1_000)
    },
  }
}

t.test('after 15 s without a leader, the same container starts, and a returning leader leaves it alone', async (t) => {
  const login: Assigned = { kind: 'registry-auth', serviceId: 'web', auth: 'e30=' }
  const web = task('web', SECRETS, {}, { RestartPolicy: { Delay: 60e9, MaxAttempts: 1 } })
  const { clock, manager, moments, own, boot, heal } = await node([web], { objects: [SECRET, login] })
  const before = manager.statuses.get('web')?.container?.ContainerID
  for (const round of ['the first boot', 'a second boot, which uses up no attempt either']) {
    await boot()
    await clock.advance(14_900)
    t.same(moments, [], round)
    t.match(own('web'), { State: 'restarting', NotRestarted: /looks for a leader for 15s/ })
    await clock.advance(1_000)
    t.same(moments.splice(0), ['web start'])
    t.match(own('web'), { State: 'running', Restarts: 0, ResumedAt: /Z$/, NotRestarted: undefined })
  }
  await heal()
  t.match(manager.statuses.get('web'), { state: 'running', error: /^$/, container: { ContainerID: before } })
  t.same(moments, [])
})

t.test('a leader that answers in time learns that the node has ended the task', async (t) => {
  const { clock, manager, moments, boot } = await node([task('web')])
  await boot({ hasLeader: true })
  await clock.advance(1_000)
  t.match(manager.statuses.get('web'), { state: 'failed', cause: { EndedByNode: true } })
  await clock.advance(60_000)
  t.same(moments, [])
})

t.test('a restart of the engine counts like a boot, however long it takes', async (t) => {
  for (const awayMs of [1_000, 120_000]) {
    const { clock, engine, moments, own, silence } = await node([task('web', SECRETS)])
    silence()
    engine.goDown()
    await clock.advance(awayMs)
    engine.goUp()
    await clock.advance(30_000)
    t.same([moments, own('web')?.State], [['web start'], 'running'])
  }
})

t.test('with a leader, a task still ends while its engine stays away', async (t) => {
  const { clock, engine, manager } = await node([task('web')])
  engine.goDown()
  await clock.advance(60_000)
  t.match(manager.statuses.get('web'), { state: 'failed', cause: { EndedByNode: true } })
})

t.test('the node says why a task stays down', async (t) => {
  const copies = {
    Type: 'volume',
    Source: 'data',
    Target: '/d',
    VolumeOptions: { Labels: { 'io.swarmctl.copies': '1' } },
  } as const
  const reasons: readonly (readonly [Task, RegExp])[] = [
    [task('job', {}, { jobIteration: 0, desiredState: 'complete' }), /job/],
    [task('fenced', {}, { stopAloneAfterMs: 60_000 }), /fenced/],
    [task('copied', { Mounts: [copies] }), /copy/],
    [task('shared', SHARE), /other nodes may share/],
    [task('driven', { Secrets: [{ SecretID: 'vault', File: { Name: 'v' } }] }), /driver/],
    [task('once', {}, {}, { RestartPolicy: { Condition: 'none' } }), /restart policy/],
    [task('left'), /io\.swarmctl\.resume=false/],
    [task('stopped'), /stopped by hand/],
  ]
  const objects: Assigned[] = [{ kind: 'secret', secret: aSecret('vault.driven') }]
  const tasks = [...reasons.map(([one]) => one), task('told'), task('web')]
  const { clock, engine, manager, machine, moments, own, secrets, label, silence, boot } = await node(tasks, {
    objects,
    behaviour: () => ({ stop: { afterMs: 5_000, code: 0 } }),
  })
  await label(true, ['left'])
  manager.assign([{ kind: 'task', task: task('told', {}, { desiredState: 'shutdown' }) }])
  await clock.advance(100)
  silence()
  engine.stopByHand('stopped')
  machine.sources = { '/nfs': 'local' }
  moments.length = 0
  await boot()
  await clock.advance(60_000)
  t.same([moments, secrets()], [['web start'], []])
  for (const [{ id }, NotRestarted] of reasons) t.match(own(id), { NotRestarted }, id)
})

t.test('a container that was stopped by hand gets its files back, so that the user can start it', async (t) => {
  const { clock, engine, moments, own, executor, silence, boot } = await node([task('web', SECRETS)])
  silence()
  engine.stopByHand('web')
  await clock.advance(30_000)
  await boot()
  await clock.advance(30_000)
  t.same([moments, own('web')?.State, [...executor().files()]], [[], 'shutdown', ['web']])
})

t.test('without the label, nothing is stored or resumed, and the node names the label', async (t) => {
  const { clock, moments, own, agent, sealedFiles, label, boot } = await node([task('web', SECRETS)])
  await label(false)
  t.equal(sealedFiles.files.size, 0)
  await boot()
  await clock.advance(60_000)
  t.same([moments, agent().nodeStatus().Resumes], [[], false])
  t.match(own('web'), { State: 'failed', NotRestarted: /io\.swarmctl\.resume=true/ })
})

t.test('a secret is sealed, and goes with the label, its last task and the membership', async (t) => {
  const { clock, manager, storage, sealedFiles, agent, secrets, label, stop } = await node([task('web', SECRETS)])
  const disk = Buffer.concat([...storage.records().values(), ...sealedFiles.files.values()])
  t.same([secrets().length, disk.includes(WORD)], [1, false])
  await label(true, ['web'])
  t.same(secrets(), [], 'its service is left out')
  await label(false)
  await label(true)
  t.equal(secrets().length, 1, 'the label reaches tasks that run already')
  manager.assign([], [{ kind: 'task', id: 'web' }])
  await clock.advance(100)
  t.same(secrets(), [])
  await stop()
  await clock.wait(agent().removeContainers({ signal: new AbortController().signal }), 60_000, 'the removal')
  t.equal(sealedFiles.files.size, 0)
})

t.test('a task whose sealed secret is damaged stays down, and the others start', async (t) => {
  const { clock, moments, own, sealedFiles, secrets, boot } = await node([task('db', SECRETS), task('web')])
  sealedFiles.files.set(secrets()[0]!, Uint8Array.of(1, 2, 3))
  await boot()
  await clock.advance(60_000)
  t.same(moments, ['web start'])
  t.match(own('db'), { NotRestarted: /has not stored its secrets/ })
})

t.test('a bind source that does not answer counts as a share, until it answers', async (t) => {
  const cases = [
    [['unknown'], []],
    [['unknown', 'local'], ['db start']],
  ] as const
  for (const [states, expected] of cases) {
    const { clock, machine, moments, own, restartWorker, boot } = await node([task('db', SHARE)])
    for (const state of states) {
      machine.sources = { '/nfs': state }
      if (state === 'unknown') await restartWorker()
      await clock.advance(60_000)
    }
    machine.sources = { '/nfs': 'local' }
    await boot()
    await clock.advance(60_000)
    t.same(moments, expected, states.join())
    if (expected.length === 0) t.match(own('db'), { NotRestarted: /other nodes may share/ })
  }
})

t.test('a full disk keeps a node from resuming only if it could not store a change', async (t) => {
  for (const change of ['none', 'left out', 'share'] as const) {
    const bind: ContainerSpec = { Mounts: [{ Type: 'bind', Source: '/srv', Target: '/d' }] }
    const { clock, manager, machine, moments, own, sealedFiles, label, boot } = await node([task('db', bind)])
    sealedFiles.write = () => Promise.reject(new Error('ENOSPC'))
    manager.assign([{ kind: 'task', task: task('web', SECRETS) }])
    if (change === 'share') machine.sources = { '/srv': 'network' }
    await label(true, change === 'left out' ? ['db'] : [])
    await clock.advance(60_000)
    machine.sources = { '/srv': 'local' }
    moments.length = 0
    await boot()
    await clock.advance(60_000)
    t.same(moments, change === 'none' ? ['db start'] : [], change)
    if (change !== 'none') t.match(own('db'), { NotRestarted: /could not store/ })
  }
})

t.test('a signal to a container that then runs until the shutdown is no stop by hand', async (t) => {
  const { clock, engine, moments, own, silence, boot } = await node([task('web'), task('stopped')])
  for (const { containerId } of engine.containers()) engine.signalled.add(containerId)
  silence()
  engine.stopByHand('stopped')
  await clock.advance(1_000)
  await boot()
  await clock.advance(60_000)
  t.same(moments, ['web start'])
  t.match(own('stopped'), { NotRestarted: /stopped by hand/ })
})

t.test('the restart policy decides on a program that exits while an engine with live-restore is away', async (t) => {
  for (const isOn of [true, false]) {
    const spent = task('web', {}, { failures: 1 }, { RestartPolicy: { MaxAttempts: 1 } })
    const { clock, engine, moments, own, label, silence } = await node([spent])
    await label(isOn)
    silence()
    engine.goDown({ liveRestore: true })
    engine.crash('web', 1)
    await clock.advance(120_000)
    engine.goUp()
    await clock.advance(30_000)
    t.same(moments, [])
    t.match(own('web'), { State: 'failed', NotRestarted: /restart policy/ })
  }
})

t.test('a node resumes nothing while a manager refuses it', async (t) => {
  const { clock, machine, moments, own, boot } = await node([task('web')])
  machine.refusal = new CodedError('CONNECTION_FORBIDDEN', 'its certificate has expired')
  await boot()
  await clock.advance(60_000)
  t.same(moments, [])
  t.match(own('web'), { NotRestarted: /certificate has expired/ })
  machine.refusal = undefined
  await clock.advance(10_000)
  t.same(moments, ['web start'])
})

t.test('a task waits for the dependencies that its node brings up, and for no others', async (t) => {
  const tasks = [
    task('db'),
    dependent('api', 'db:healthy'),
    dependent('cron', 'db:started,elsewhere:healthy,migrate:completed'),
    dependent('yang', 'yin:healthy'),
    dependent('yin', 'yang:healthy'),
  ]
  const behaviour = ({ id }: Task): Behaviour =>
    id === 'db' ? { health: [{ afterMs: 20_000, verdict: 'healthy' }] } : {}
  const { clock, moments, own, boot } = await node(tasks, { behaviour })
  await boot()
  await clock.advance(34_000)
  t.same(moments.splice(0), ['db start', 'yang start', 'yin start', 'cron start'])
  t.match(own('api'), { NotRestarted: /depends on db/ })
  await clock.advance(3_000)
  t.same(moments, ['api start'])
})

t.test('a joiner resumes after the task whose network it shares', async (t) => {
  const { clock, manager, moments, boot } = await node([task('vpn')])
  manager.assign([{ kind: 'task', task: task('app', {}, { joinedTaskId: 'vpn' }) }])
  await clock.advance(2_000)
  moments.length = 0
  await boot()
  await clock.advance(20_000)
  t.same(moments, ['vpn start', 'app start'])
})

t.test('a resumed task that was replaced stops before its successor starts on its data', async (t) => {
  const behaviour = (): Behaviour => ({ stop: { afterMs: 5_000, code: 0 } })
  const { clock, manager, moments, boot, heal } = await node([task('db', DATA)], { behaviour })
  await boot()
  await clock.advance(20_000)
  manager.assigned = [{ kind: 'task', task: task('db', DATA, { id: 'next' }) }]
  await heal()
  t.same(moments.splice(0), ['db start', 'db signal'])
  await clock.advance(6_000)
  t.same(moments, ['next start'])
})

t.test('a database waits for a rescue container', async (t) => {
  const { clock, engine, moments, own, boot } = await node([task('db', DATA, { soleWriterOf: ['data'] })])
  await boot()
  engine.writtenByHand.add('data')
  await clock.advance(60_000)
  t.match([moments.length, own('db')], [0, { NotRestarted: /another container/ }])
  engine.writtenByHand.clear()
  await clock.advance(3_000)
  t.same(moments, ['db start'])
})
