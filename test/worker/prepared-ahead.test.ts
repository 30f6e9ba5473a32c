// Tasks that are prepared before their turn: their container may be removed meanwhile, or must not be created yet.

import t from 'tap'
import type { Task } from '../../src/api/objects.ts'
import { SERVICE } from '../../src/api/settings/services.ts'
import type { Behaviour } from '../sim/machine/simulated-engine.ts'
import { world } from './agent-world.ts'
import { makeSecret, makeTask } from './task-factory.ts'

const DISK = {
  Type: 'volume',
  Source: 'rows',
  Target: '/d',
  VolumeOptions: { DriverConfig: { Name: 'disk' } },
} as const
const ON_PLUGIN = { spec: { ContainerSpec: { Image: 'db:2', Mounts: [DISK] } } }
const JOB = { spec: { ContainerSpec: { Image: 'migrate' }, RestartPolicy: { Condition: 'none' } } } as const

function prepared(facts: Partial<Task> = {}, behaviour: Behaviour = {}) {
  const { manager, startAgent, until, engine, clock } = world({ behaviour: () => behaviour })
  const task: Task = { ...makeTask({ id: 'a', desiredState: 'ready' }), ...facts }
  const m1 = manager('m1')
  m1.assigned = [
    { kind: 'secret', secret: makeSecret('s', 'x') },
    { kind: 'task', task },
  ]
  const moments: string[] = []
  engine.onMoment = (_, moment) => moments.push(moment)
  let agent = startAgent([m1])
  return {
    engine,
    executor: agent.executor,
    clock,
    task,
    m1,
    moments,
    until,
    reach: (state: string) => until(() => m1.state('a') === state, state),
    giveTurn: () => m1.assign([{ kind: 'task', task: { ...task, desiredState: 'running' } }]),
    restart: async (meanwhile = () => {}) => {
      await agent.stop()
      meanwhile()
      agent = startAgent([m1])
    },
  }
}

t.test('a container that is removed before its turn is created again at once, also after a restart', async (t) => {
  const { engine, reach, until, giveTurn, restart, moments } = prepared(JOB)
  await reach('ready')
  engine.destroy('a')
  await until(() => engine.containers().length === 1, 'a second container')
  await restart(() => engine.destroy('a'))
  await until(() => engine.containers().length === 1, 'a third container')
  giveTurn()
  await reach('running')
  t.same(moments, ['start'])
})

t.test('only the first container of a task asks the registry for its image', async (t) => {
  const { engine, executor, reach, until } = prepared()
  const calls = t.capture(executor, 'prepare', executor.prepare.bind(executor))
  await reach('ready')
  engine.destroy('a')
  await until(() => engine.containers().length === 1, 'a second container')
  t.match(calls.args(), [[{ isFetched: false }], [{ isFetched: true }]])
})

t.test('a container that is removed during its start is created again, but not without end', async (t) => {
  for (const [removals, state] of [
    [2, 'running'],
    [Infinity, 'failed'],
  ] as const) {
    const { engine, clock, reach, moments } = prepared({ desiredState: 'running' })
    let left = removals
    engine.onState = (_, now) => now === 'created' && left-- > 0 && clock.setTimer(30, () => engine.destroy('a'))
    await reach(state)
    t.same(moments, state === 'running' ? ['start'] : [])
  }
})

t.test('a container that may have run is never created again', async (t) => {
  const starting = prepared({ ...JOB, desiredState: 'running' }, { health: [] })
  await starting.reach('starting')
  starting.engine.destroy('a')
  await starting.reach('failed')
  t.same(starting.moments, ['start'])

  const { m1, task, engine, reach, restart, moments } = prepared(JOB)
  await reach('ready')
  await restart(() => {
    m1.assigned = [{ kind: 'task', task: { ...task, desiredState: 'running' } }]
    engine.start(engine.containers()[0]!.containerId)
    engine.destroy('a')
  })
  await reach('failed')
  t.same(moments, ['start'], 'the worker had ended between the start and its record of it')
})

t.test('a pre_start step runs on, and only once, if the container is removed meanwhile', async (t) => {
  const step = { command: ['sh', '-c', 'sleep 5'], per_replica: true }
  const steps = JSON.stringify([step, step])
  const serviceLabels = { [SERVICE.preStart.label]: steps }
  const { engine, clock, until, reach, moments } = prepared({ serviceLabels, desiredState: 'running' })
  await until(() => moments.length > 0, 'the step')
  engine.destroy('a')
  await clock.advance(2_000)
  t.same(engine.containers(), [], 'the worker does not stop waiting for the step')
  await reach('running')
  t.same(moments, ['pre_start 1', 'pre_start 2', 'start'])
})

t.test("with a plugin's volume, a task is ready with its image, and gets its container at its turn", async (t) => {
  const { engine, clock, reach, giveTurn, restart } = prepared(ON_PLUGIN, { pullMs: 5_000 })
  await reach('ready')
  t.same([...engine.images], ['db:2'])
  await restart()
  await clock.advance(20_000)
  t.same(engine.containers(), [])
  giveTurn()
  await reach('running')

  await prepared(ON_PLUGIN, { imageMissing: true }).reach('rejected')
})

t.test('a task keeps the secrets that managers withdraw once it is ready', async (t) => {
  const Secrets = [{ SecretID: 's', SecretName: 's', File: { Name: 's' } }]
  const { m1, reach, giveTurn } = prepared({ spec: { ContainerSpec: { ...ON_PLUGIN.spec.ContainerSpec, Secrets } } })
  await reach('ready')
  m1.assign([], [{ kind: 'secret', id: 's' }])
  giveTurn()
  await t.resolves(reach('running'))
})

t.test('a one-off command has one container from the start, because its client attaches to it', async (t) => {
  const { engine, reach, giveTurn } = prepared({ ...ON_PLUGIN, oneOff: {} })
  await reach('ready')
  t.equal(engine.containers().length, 1)
  engine.destroy('a')
  giveTurn()
  await reach('failed')
})
