// A default may choose between replicas, or hold an update while old tasks serve. It never keeps down a service that would run without it.

import t from 'tap'
import { serves } from '../../src/api/convergence/slot-task.ts'
import type { Task } from '../../src/api/objects.ts'
import { SERVICE } from '../../src/api/settings/services.ts'
import type { MountSpec, ServiceSpec, TaskSpec } from '../../src/api/spec.ts'
import { keepingWayBack } from '../../src/manager/specs/open-update.ts'
import { isLive } from '../../src/manager/tasks/slots.ts'
import { ReleasedStack, shopService } from './support/released-stack.ts'
import { imageOf, replicatedSpec, SmallCluster, withImage } from './support/small-cluster.ts'

type Test = Pick<typeof t, 'teardown'>

const OLD = 'ok:v=1'
const ORDERS = ['stop-first', 'start-first'] as const
const MODES = [{ Replicated: { Replicas: 1 } }, { Replicated: { Replicas: 3 } }, { Global: {} }] as const

async function started(test: Test, over: ServiceSpec = {}, template: TaskSpec = {}): Promise<SmallCluster> {
  const cluster = await SmallCluster.start()
  test.teardown(() => cluster.stop())
  const TaskTemplate = { RestartPolicy: {}, ...withImage(template, OLD) }
  const spec = replicatedSpec(1, { UpdateConfig: { Parallelism: 1 }, TaskTemplate, ...over })
  await cluster.create('web', spec)
  await cluster.untilRunning('web', spec.Mode?.Replicated?.Replicas ?? 3)
  return cluster
}

/** Pauses an update to the image `missing`, which no node can pull. */
async function pause(cluster: SmallCluster, template: TaskSpec = {}): Promise<void> {
  await cluster.update('web', (spec) => ({
    ...spec,
    TaskTemplate: { ...withImage(spec.TaskTemplate, 'missing'), ...template },
  }))
  await cluster.untilUpdate('web', 'paused')
  await cluster.clock.advance(10_000)
}

/** For this time, the chosen tasks crash within a second of their start. */
async function crashing(cluster: SmallCluster, seconds: number, isChosen: (task: Task) => boolean): Promise<void> {
  for (let second = 0; second < seconds; second++) {
    for (const task of cluster.running('web').filter(isChosen)) await cluster.kill(task)
    await cluster.clock.advance(1_000)
  }
}

const isOld = (task: Task): boolean => imageOf(task) === OLD
const served = (cluster: SmallCluster): readonly string[] => cluster.tasks('web').filter(serves).map(imageOf)
const createdSince = ({ events }: SmallCluster, from: number): readonly string[] =>
  events.slice(from).flatMap(({ kind, new: made }) => (kind === 'create' && made?.kind === 'task' ? imageOf(made) : []))

t.test('during a pause, the new version runs if the old one cannot any more', async (t) => {
  for (const Order of ORDERS) {
    for (const Mode of MODES) {
      for (const RestartPolicy of [{}, { MaxAttempts: 1 }]) {
        const cluster = await started(t, { Mode, UpdateConfig: { Parallelism: 1, Order } }, { RestartPolicy })
        const wanted = served(cluster).map(() => 'missing')
        await pause(cluster)
        cluster.push('missing')
        await crashing(cluster, 40, isOld)
        t.same(served(cluster), wanted, JSON.stringify([Order, Mode, RestartPolicy]))
      }
    }
  }
})

t.test('during a pause, the old version returns after an outage in which the new one has failed too', async (t) => {
  for (const Mode of MODES) {
    for (const isPushed of [false, true]) {
      const cluster = await started(t, { Mode })
      const wanted = served(cluster)
      await pause(cluster)
      if (isPushed) cluster.push('missing')
      const from = cluster.events.length
      await crashing(cluster, 90, () => true)
      t.ok(createdSince(cluster, from).length < 12 * wanted.length, 'the attempts back off')
      await crashing(cluster, 40, (task) => !isOld(task))
      t.same(served(cluster), wanted, JSON.stringify([Mode, isPushed]))
    }
  }
})

t.test('during a pause, one failing replica keeps its version while another one serves with it', async (t) => {
  const cluster = await started(t, { Mode: MODES[1] })
  await pause(cluster)
  const from = cluster.events.length
  await crashing(cluster, 60, ({ slot }) => slot === 2)
  t.same(new Set(createdSince(cluster, from)), new Set([OLD]))
})

t.test('during a pause, the old version does not return to data that the new one has written', async (t) => {
  const cluster = await started(t, {}, { ContainerSpec: { Mounts: [{ Type: 'bind', Source: '/srv', Target: '/db' }] } })
  await pause(cluster)
  cluster.push('missing')
  const from = cluster.events.length
  await crashing(cluster, 90, () => true)
  const images = createdSince(cluster, from)
  t.same(new Set(images.slice(images.indexOf('missing'))), new Set(['missing']))
})

t.test('during a pause, the new version runs if only it has a node', async (t) => {
  const on = (node: string): TaskSpec => ({ Placement: { Constraints: [`node.hostname==${node}`] } })
  for (const isPushed of [true, false]) {
    const cluster = await started(t, {}, on('n1'))
    await pause(cluster, on('n2'))
    if (isPushed) cluster.push('missing')
    const from = cluster.events.length
    await cluster.takeDown('n1')
    await cluster.clock.advance(60_000)
    t.same(served(cluster), isPushed ? ['missing'] : [])
    t.ok(createdSince(cluster, from).length < 12, 'the attempts back off')
    await cluster.bringBack('n1')
    await cluster.clock.advance(40_000)
    t.same(served(cluster), [isPushed ? 'missing' : OLD])
  }
})

t.test('during a pause, a replica does not leave its version for one that fits on no node', async (t) => {
  const cluster = await started(t, { Labels: { [SERVICE.progressDeadline.label]: '30s' } })
  await pause(cluster, { Placement: { Constraints: ['node.hostname==none'] } })
  await crashing(cluster, 60, isOld)
  await cluster.clock.advance(20_000)
  t.same(served(cluster), [OLD])
})

t.test('members that stay up only if all have one version get there, although their update has paused', async (t) => {
  const cluster = await started(t, { Mode: MODES[1] })
  await cluster.setImage('web', 'ok:v=2')
  await cluster.untilRunning('web', 1, 'ok:v=2')
  await crashing(cluster, 90, () => cluster.tasks('web').some((task) => isLive(task) && isOld(task)))
  t.same([cluster.service('web').updateStatus?.State, served(cluster)], ['paused', ['ok:v=2', 'ok:v=2', 'ok:v=2']])
})

t.test('an update replaces a version that keeps crashing, in either order', async (t) => {
  for (const Order of ORDERS) {
    const cluster = await started(t, { Mode: MODES[1], UpdateConfig: { Parallelism: 1, Order } })
    await crashing(cluster, 60, isOld)
    await cluster.setImage('web', 'ok:v=2')
    await crashing(cluster, 10, isOld)
    t.same(served(cluster), ['ok:v=2', 'ok:v=2', 'ok:v=2'], Order)
  }
})

t.test('a rollback does not skip a version that serves for one that keeps crashing', async (t) => {
  const cluster = await started(t, { Mode: MODES[1], UpdateConfig: { Parallelism: 1, Delay: 600e9 } })
  await crashing(cluster, 30, isOld)
  await cluster.untilRunning('web', 3)
  await cluster.setImage('web', 'ok:v=2')
  await cluster.untilRunning('web', 1, 'ok:v=2')
  const current = cluster.service('web')
  const spec = { ...current.spec, TaskTemplate: withImage(current.spec.TaskTemplate, 'broken') }
  const next = { ...current, spec, previousSpec: current.spec }
  t.equal(keepingWayBack(cluster.store, current, next, cluster.clock.wallMs()).previousSpec, current.spec)
})

t.test('a drain does not wait for a stopped engine because of a socket or the time zone', async (t) => {
  const Mounts = ['/var/run/docker.sock', '/etc/localtime'].map(
    (Source): MountSpec => ({ Type: 'bind', Source, Target: Source }),
  )
  const cluster = await started(t, {}, { ContainerSpec: { Mounts } })
  const { nodeId } = cluster.running('web')[0]!
  const outage = { EngineOutage: 'containers-stay', EngineProblem: 'refused' } as const
  await cluster.changeNode(nodeId, ({ description }) => ({ description: { ...description, ...outage } }))
  cluster.stallOn(nodeId)
  await cluster.setAvailability(nodeId, 'drain')
  await cluster.clock.advance(2_000)
  t.same(served(cluster), [OLD])
})

t.test('a pruned service gives up the GPU that a new one waits for', async (t) => {
  const stack = await ReleasedStack.start(t)
  const GenericResources = [{ NamedResourceSpec: { Kind: 'gpu', Value: 'one' } }]
  await stack.cluster.changeNode('n1', ({ description }) => ({
    description: { ...description, Resources: { ...description.Resources, GenericResources } },
  }))
  const Reservations = { GenericResources: [{ DiscreteResourceSpec: { Kind: 'gpu', Value: 1 } }] }
  const withGpu = { Mode: MODES[0], TaskTemplate: { Resources: { Reservations } } }
  await stack.deploy([shopService('web', 'ok', withGpu)])
  t.match(await stack.deploy([shopService('app', 'ok', withGpu)], { Prune: true }), { state: 'live' })
})

t.test("a pruned service leaves the host's network, whose ports no spec names, before a new one comes", async (t) => {
  const stack = await ReleasedStack.start(t)
  const onHost = { TaskTemplate: { Networks: [{ Target: 'host' }] } }
  await stack.deploy([shopService('web', 'ok', onHost)])
  let haveMet = false
  stack.cluster.store.subscribe(() => {
    haveMet ||= stack.cluster.store.list('service').length > 1
  })
  t.match(await stack.deploy([shopService('app', 'ok', onHost)], { Prune: true }), { state: 'live' })
  t.notOk(haveMet)
})
