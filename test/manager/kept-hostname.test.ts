// A project's replica with data keeps its host name, as a container of Compose does.

import t from 'tap'
import { imageVolumeMount } from '../../src/api/mounts/image-volumes.ts'
import type { Task } from '../../src/api/objects.ts'
import type { ContainerSpec, Labels, ServiceSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { firstVolumeName } from '../../src/api/volumes/project-names.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { AssignmentSet } from '../../src/manager/dispatcher/assignment-set.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { hostnameOfNew } from '../../src/manager/tasks/kept-hostname.ts'
import { bindVolumes, newVolume } from '../../src/manager/volumes/claims/binding.ts'
import { FOLDER, finds } from './support/database-cluster.ts'
import { SmallCluster } from './support/small-cluster.ts'
import { DATA, random, spec } from './support/volume-cluster.ts'

const OF_UP: Labels = { 'io.swarmctl.first-start': '10m', 'io.swarmctl.image-volumes': 'keep' }
const OFF: Labels = { 'io.swarmctl.keep-hostname': 'false' }
const OF_COMPOSE = ['aaaaaaaaaaaa', 'bbbbbbbbbbbb']

function broker(container: ContainerSpec = {}, labels: Labels = {}, replicas = 1): ServiceSpec {
  const ContainerSpec = { Image: 'ok', Mounts: [DATA], ...container }
  return { ...spec([], replicas, { ...OF_UP, ...labels }), Name: 'mq', TaskTemplate: { ContainerSpec } }
}

function moved(endedMs: number): Labels {
  return { 'io.swarmctl.former-hostnames': OF_COMPOSE.map((name) => `${name}@${formatTime(endedMs)}`).join() }
}

async function started(given: ServiceSpec): Promise<SmallCluster> {
  const c = await SmallCluster.start()
  c.namesContainers = true
  for (const id of ['n1', 'n2', 'n3']) await finds(c, id, 'empty')
  await c.create('mq', given)
  await c.clock.advance(30_000)
  return c
}

function running(c: SmallCluster): readonly Task[] {
  return c.running(c.store.byName('service', 'mq')!.id).toSorted((a, b) => a.slot - b.slot)
}

/** The host names that the engines would give the running tasks, after some time. */
async function names(c: SmallCluster): Promise<readonly string[]> {
  await c.clock.advance(60_000)
  return running(c).map(({ id, nodeId }) => {
    const [assigned] = new AssignmentSet(nodeId, new Map()).difference(c.store, [id]).set.slice(-1)
    return (assigned?.kind === 'task' && assigned.task.spec.ContainerSpec?.Hostname) || id.slice(0, 12)
  })
}

async function crash(c: SmallCluster): Promise<void> {
  for (const task of running(c)) await c.kill(task)
}

/** Leaves tasks and claims as a version without kept names has stored them. */
async function storeWithoutNames(c: SmallCluster): Promise<void> {
  const tasks = c.store.list('task').map(({ keptHostname: _, ...task }) => updateTo(task))
  const volumes = c.store
    .list('volume')
    .map((volume) => updateTo({ ...volume, slots: volume.slots.map(({ hostname: _, ...claim }) => claim) }))
  await c.write([...tasks, ...volumes])
}

async function downAndUp(c: SmallCluster, given: ServiceSpec): Promise<void> {
  const { id, meta } = c.store.byName('service', 'mq')!
  await c.write([{ kind: 'remove', objectKind: 'service', id, expectedVersion: meta.version }])
  await c.until(() => c.store.list('task').length === 0, 'the end of the tasks')
  await c.create(`${id}-again`, given)
}

t.test('each replica keeps a name of its own through a crash, an update and a stop', async (t) => {
  const c = await started(broker({}, {}, 2))
  const first = await names(c)
  t.equal(new Set(first).size, 2)
  await crash(c)
  t.same(await names(c), first)
  await c.setImage('mq', 'ok:2')
  t.same(await names(c), first)
  await c.scale('mq', 0)
  t.same(await names(c), [])
  await c.scale('mq', 2)
  t.same(await names(c), first)
})

for (const [what, mount] of Object.entries({ volume: DATA, folder: FOLDER })) {
  t.test(`a task of an older version runs on, and its name stays with the claim on its ${what}`, async (t) => {
    const given = broker({ Mounts: [mount] })
    const c = await started(given)
    await storeWithoutNames(c)
    const [task] = running(c)
    const first = [task!.id.slice(0, 12)]
    t.same(await names(c), first)
    await c.keepHistory(0)
    await c.clock.advance(60_000)
    t.equal(running(c)[0]?.id, task!.id)
    await crash(c)
    t.same(await names(c), first)
    await c.setImage('mq', 'ok:2')
    t.same(await names(c), first)
    await downAndUp(c, given)
    t.same(await names(c), first)
    await c.scale('mq-again', 0)
    await c.clock.advance(60_000)
    c.elect()
    await c.scale('mq-again', 1)
    t.same(await names(c), first)
  })
}

t.test('a task that has ended before the upgrade passes its name on', async (t) => {
  const given = broker()
  const c = await started({ ...given, TaskTemplate: { ...given.TaskTemplate, RestartPolicy: { Condition: 'none' } } })
  const first = [running(c)[0]!.id.slice(0, 12)]
  await crash(c)
  await c.clock.advance(1_000)
  await storeWithoutNames(c)
  await c.force('mq')
  t.same(await names(c), first)
})

t.test('the replicas take the names of Compose’s containers, and keep them when those are gone', async (t) => {
  const c = await started(broker({}, moved(0), 3))
  const first = await names(c)
  t.same(first.slice(0, 2), OF_COMPOSE)
  t.equal(new Set(first).size, 3)
  await downAndUp(c, broker({}, {}, 3))
  t.same(await names(c), first)
})

t.test('after `down`, the name of whoever ran last counts', async (t) => {
  const c = await started(broker())
  const first = await names(c)
  await downAndUp(c, broker({}, moved(0)))
  t.same(await names(c), first)
  await downAndUp(c, broker({}, moved(c.clock.wallMs())))
  t.same(await names(c), OF_COMPOSE.slice(0, 1))
})

t.test('the label restarts nothing, and without it the present name stays', async (t) => {
  const c = await started(broker())
  const first = await names(c)
  await c.update('mq', () => broker({}, OFF))
  t.same(await names(c), first)
  await crash(c)
  const own = await names(c)
  t.same(own, [running(c)[0]!.id.slice(0, 12)])
  await c.update('mq', () => broker())
  await crash(c)
  t.same(await names(c), own)
})

t.test('a rollback from a spec with `hostname` returns to the kept name', async (t) => {
  const c = await started(broker({}, moved(0)))
  await c.update('mq', () => broker({ Hostname: 'given' }))
  t.same(await names(c), ['given'])
  await c.update('mq', () => broker())
  t.same(await names(c), OF_COMPOSE.slice(0, 1))
})

t.test('a volume of the image counts as data before the spec lists it', async (t) => {
  const c = await started({ ...broker({ Mounts: [] }, { [STACK_LABEL]: 'shop' }), Name: 'shop_mq' })
  const [task] = c.running('mq')
  const { Source = '', VolumeOptions } = imageVolumeMount('shop', 'shop_mq', '/data')
  const found = { Name: firstVolumeName(Source), Labels: VolumeOptions?.Labels ?? {} }
  t.equal(hostnameOfNew(c.store, task!), undefined)
  await c.write([{ kind: 'create', object: newVolume('v', { spec: found, nodeId: task!.nodeId, storage: 'plain' }) }])
  await c.kill(task!)
  await c.clock.advance(60_000)
  t.equal(c.running('mq')[0]?.keptHostname, task!.id.slice(0, 12))
})

t.test('a one-off command neither gets the name nor removes it from the claim', async (t) => {
  const c = await started(broker())
  const [task] = running(c)
  const { serviceId, serviceName, serviceLabels, slot, nodeId, keptHostname } = task!
  const command = { ...task!, standsFor: { serviceId, serviceName, serviceLabels, slot } }
  t.equal(hostnameOfNew(c.store, command), undefined)
  const { changes } = bindVolumes(c.store, command, nodeId, { nowMs: c.clock.wallMs(), random })
  t.match(changes, [{ object: { slots: [{ hostname: { name: keptHostname! } }] } }])
})

t.test('only a stop-first service of a project keeps the name, if it has data and no other use for it', async (t) => {
  const plain = broker()
  const socket = (Source: string): ServiceSpec =>
    broker({ Mounts: [DATA, { Type: 'bind', Source, Target: '/s', ReadOnly: true }] })
  const onShare = { ...DATA, VolumeOptions: { DriverConfig: { Options: { type: 'nfs' } } } }
  const c = await started(plain)
  const [task] = running(c)
  const keeps = async (given: ServiceSpec): Promise<boolean> => {
    await c.changeService('mq', () => ({ spec: given }))
    return hostnameOfNew(c.store, { ...task!, spec: given.TaskTemplate!, serviceLabels: given.Labels! }) !== undefined
  }
  const keeping: Readonly<Record<string, ServiceSpec>> = {
    'a volume': plain,
    'a share': broker({ Mounts: [onShare] }),
    'a database, which never starts first': {
      ...broker({}, { 'io.swarmctl.database': '/data' }),
      UpdateConfig: { Order: 'start-first' },
    },
  }
  const others: Readonly<Record<string, ServiceSpec>> = {
    'stack deploy': { ...plain, Labels: {} },
    'stack deploy with time for a first start': { ...plain, Labels: { 'io.swarmctl.first-start': '1m' } },
    'the label': broker({}, OFF),
    'no mount': broker({ Mounts: [] }),
    'a read-only volume': broker({ Mounts: [{ ...DATA, ReadOnly: true }] }),
    'a system path': broker({ Mounts: [{ ...FOLDER, Source: '/etc/localtime' }] }),
    hostname: broker({ Hostname: 'mq' }),
    'the socket': socket('/var/run/docker.sock'),
    'a rootless socket': socket('/run/user/1000/docker.sock'),
    'the folder of the socket': socket('/var/run'),
    DOCKER_HOST: broker({ Env: ['DOCKER_HOST=tcp://proxy:2375'] }),
    'start-first': { ...plain, UpdateConfig: { Order: 'start-first' } },
    'a start-first rollback': { ...plain, RollbackConfig: { Order: 'start-first' } },
    'a joiner': broker({}, { 'io.swarmctl.network-of': 'vpn' }),
    'uts: host': broker({}, { 'io.swarmctl.container.uts': 'host' }),
    'the host’s network': { ...plain, TaskTemplate: { ...plain.TaskTemplate, Networks: [{ Target: 'host' }] } },
    global: { ...plain, Mode: { Global: {} } },
  }
  for (const [what, given] of Object.entries(keeping)) t.ok(await keeps(given), what)
  for (const [what, given] of Object.entries(others)) t.notOk(await keeps(given), what)
})
