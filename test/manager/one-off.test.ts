// The job of a one-off command: when it starts, where it runs, and how it ends.

import t from 'tap'
import { ONE_OFF_LEASE_MS, type OneOffJson, type OneOffRequest } from '../../src/api/jobs/one-off.ts'
import type { Task } from '../../src/api/objects.ts'
import type { MountSpec, ServiceSpec } from '../../src/api/spec.ts'
import { createNetwork } from '../../src/manager/control/networks/networks.ts'
import { createOneOff, oneOffJson, renewOneOff } from '../../src/manager/control/services/one-offs.ts'
import { ReleasedStack, shopService } from './support/released-stack.ts'

const WITH_DATA: ServiceSpec = {
  Mode: { Replicated: { Replicas: 1 } },
  Labels: { 'io.swarmctl.volumes': 'stay' },
  TaskTemplate: {
    ContainerSpec: {
      Mounts: [
        { Type: 'volume', Source: 'data', Target: '/data', VolumeOptions: { Labels: { 'io.swarmctl.writers': '1' } } },
      ],
    },
  },
}

function create(shop: ReleasedStack, more: OneOffRequest = {}): Promise<string> {
  return shop.request((context) => createOneOff(context, 'web', { Cmd: ['shell'], ...more }))
}

async function reach({ cluster }: ReleasedStack, id: string, state: OneOffJson['State']): Promise<Task> {
  await cluster.until(() => oneOffJson(cluster.store, id).State === state, state)
  return cluster.tasks(id)[0]!
}

t.test('the container starts when its client asks, and never again', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy([
    shopService('web', 'ok:v1', { EndpointSpec: { Ports: [{ TargetPort: 80, PublishMode: 'host' }] } }),
  ])
  const id = await create(shop)
  await shop.pass(10_000)
  t.equal((await reach(shop, id, 'created')).status.state, 'ready')
  await shop.request((context) => renewOneOff(context, id, { mayStart: true }))
  const task = await reach(shop, id, 'running')
  t.match(task.spec, { ContainerSpec: { Image: 'ok:v1', Args: ['shell'], Healthcheck: { Test: ['NONE'] } } })
  t.same(task.endpoint?.ports, [])
  const status = {
    ...task.status,
    state: 'failed',
    error: 'task: non-zero exit (3)',
    container: { ExitCode: 3 },
  } as const
  await shop.cluster.write([{ kind: 'task-status', taskId: task.id, status }])
  await shop.deploy([shopService('web', 'ok:v2')], { Prune: true })
  t.same(oneOffJson(shop.cluster.store, id), { State: 'exited', Reason: '', ExitCode: 3 }, 'a release leaves it alone')
  t.equal(shop.cluster.tasks(id).length, 1)
  t.same(shop.summary, ['1 deploy live', '2 deploy live'])
})

t.test('the job lasts as long as its lease is renewed', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy([shopService('web', 'ok:v1')])
  const id = await create(shop)
  for (let times = 0; times < 3; times++) {
    await shop.pass(ONE_OFF_LEASE_MS - 1_000)
    await shop.request((context) => renewOneOff(context, id))
  }
  await shop.pass(ONE_OFF_LEASE_MS + 1_000)
  t.throws(() => oneOffJson(shop.cluster.store, id), { code: 'NO_SUCH_OBJECT' })
  await shop.cluster.until(() => shop.cluster.tasks(id).length === 0, 'its task is gone')
})

t.test('a command that has not started fails when its node is lost', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy([shopService('web', 'ok:v1')])
  const id = await create(shop)
  await shop.cluster.setAvailability((await reach(shop, id, 'created')).nodeId, 'drain')
  await reach(shop, id, 'failed')
  t.match(oneOffJson(shop.cluster.store, id).Reason, /is down or was drained/)
})

t.test('a command gets the data of a stopped service, and is then its single writer', async (t) => {
  const shop = await ReleasedStack.start(t)
  const { cluster } = shop
  await shop.deploy([shopService('web', 'ok:v1', WITH_DATA)])
  const service = shop.service('web').id
  const { nodeId } = cluster.running(service)[0]!
  await t.rejects(create(shop), { code: 'CONFLICT', message: /volume data allows one writer.*scale web=0/ })
  await cluster.scale(service, 0)
  await cluster.until(() => cluster.tasks(service).length === 0, 'the service has stopped')
  const id = await create(shop)
  t.equal((await reach(shop, id, 'created')).nodeId, nodeId)
  await t.rejects(create(shop), { code: 'CONFLICT', message: /which is web-run-\w{8}: wait/ })
  await cluster.scale(service, 1)
  await shop.pass(10_000)
  t.same(cluster.running(service), [], 'the service waits')
  await cluster.untilRunning(service, 1)
})

const FOLDER: MountSpec = { Type: 'bind', Source: '/home/backup', Target: '/backup' }
const UPLOADS: MountSpec = { Type: 'volume', Source: 'uploads', Target: '/uploads' }

function mounting(name: string, nodeId: string | undefined, ...Mounts: readonly MountSpec[]): ServiceSpec {
  const Placement = { Constraints: nodeId ? [`node.id==${nodeId}`] : [] }
  return shopService(name, 'ok:v1', { ...WITH_DATA, TaskTemplate: { Placement, ContainerSpec: { Mounts } } })
}

t.test('a command runs where its added mounts are, and its replica claims none of them', async (t) => {
  const shop = await ReleasedStack.start(t)
  const { cluster } = shop
  await shop.deploy([mounting('web', undefined), mounting('files', 'n2', UPLOADS)])
  await cluster.changeNode('n2', ({ description }) => ({
    description: { ...description, BindSources: { '/home/backup': 'local' } },
  }))
  for (const more of [{ Mounts: [UPLOADS] }, { Mounts: [FOLDER], NodeID: 'n2' }]) {
    const task = await reach(shop, await create(shop, more), 'created')
    t.has(task, { nodeId: 'n2', spec: { ContainerSpec: { Mounts: more.Mounts } } })
  }
  await shop.pass(1_000)
  const records = cluster.store
    .list('volume')
    .map(({ spec, slots }) => [spec.Name, slots.map(({ service }) => service)])
  t.strictSame(records, [['uploads', ['files']]])
})

t.test('a command is refused at once if the node of its path cannot run it', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy([mounting('web', undefined, UPLOADS)])
  const { nodeId } = shop.cluster.running(shop.service('web').id)[0]!
  const other = nodeId === 'n1' ? 'n2' : 'n1'
  await t.rejects(create(shop, { Mounts: [FOLDER], NodeID: other }), { message: /but the volume uploads is on node/ })
  const replacing = { Mounts: [{ ...FOLDER, Target: '/uploads/' }], NodeID: other }
  t.equal((await reach(shop, await create(shop, replacing), 'created')).nodeId, other, 'unless it replaces that volume')
  await shop.cluster.setAvailability(other, 'pause')
  await t.rejects(create(shop, replacing), { message: /which is paused/ })
  await shop.deploy([mounting('web', nodeId, UPLOADS)])
  await t.rejects(create(shop, replacing), { message: /the constraints of web exclude/ })
})

t.test('a command lacks the host name only if that would hide a running or starting task of its service', async (t) => {
  const shop = await ReleasedStack.start(t)
  const { cluster } = shop
  const Target = await shop.request((context) => createNetwork(context, { Name: 'net' }))
  const named = (name: string, image: string, Hostname: string, more: ServiceSpec = {}): ServiceSpec =>
    shopService(name, image, {
      TaskTemplate: { ContainerSpec: { Hostname }, Networks: [{ Target, Aliases: [`${name}-alias`] }] },
      ...more,
    })
  const none = { Mode: { Replicated: { Replicas: 0 } } }
  const temporary = (name: string, Hostname: string): ServiceSpec =>
    shopService(`${name}-run-abcde`, 'ok', {
      ...none,
      Labels: { 'io.swarmctl.image-volumes': 'drop' },
      EndpointSpec: { Mode: 'dnsrr' },
      TaskTemplate: { ContainerSpec: { Hostname } },
    })
  const hidden = [
    named('a', 'ok:listens-5432', 'a'),
    named('b', 'ok:listens-5432', 'B-alias.example.org'),
    named('c', 'ok:listens-5432', 'no-alias'),
    named('d', 'ok:listens-0', 'not-listening'),
  ]
  const Placement = { Constraints: ['node.hostname==absent'] }
  const waiting = shopService('w', 'ok', {
    TaskTemplate: { ContainerSpec: { Hostname: 'waiting' }, Networks: [{ Target }], Placement },
  })
  const stopped = named('e', 'ok', 'e', none)
  const others = [waiting, temporary('b', 'b-alias'), temporary('c', 'no-alias'), temporary('a', 'edited')]
  await shop.deploy([...hidden, stopped])
  for (const spec of others) await cluster.create(spec.Name ?? '', spec)
  await shop.pass(1_000)
  const hostnames = []
  for (const { Name = '' } of [...hidden, ...others, stopped]) {
    const id = await shop.request((context) => createOneOff(context, Name, { Cmd: ['shell'], HasHostname: true }))
    hostnames.push(cluster.service(id).spec.TaskTemplate?.ContainerSpec?.Hostname)
  }
  t.strictSame(hostnames, [...Array(7).fill(undefined), 'edited', 'e'])
})
