// Which images the leader tells nodes to fetch ahead of an update, and which of them other nodes may send.

import t from 'tap'
import { copyName } from '../../src/api/images/copy-name.ts'
import { nextImageOn } from '../../src/api/images/next-image.ts'
import { encodeLogin } from '../../src/api/images/registry-login.ts'
import { imageVolumeMount } from '../../src/api/mounts/image-volumes.ts'
import type { Service, StoreObject, Task } from '../../src/api/objects.ts'
import type { ContainerSpec, UpdateState } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { imageSources } from '../../src/manager/dispatcher/image-sources.ts'
import { newVolume } from '../../src/manager/volumes/claims/binding.ts'
import { aService, aTask, statusOf } from '../support/objects.ts'
import { Dispatched, type FakeWorker, node } from './support/dispatched.ts'

const LOGIN = encodeLogin({ username: 'ann', password: 'right' })
const [OLD, NEW] = [`app:1@sha256:${'a'.repeat(64)}`, `app:2@sha256:${'b'.repeat(64)}`]
const NODES = [node('m1', { role: 'manager' }), ...['w1', 'w2', 'w3'].map((id) => node(id, { role: 'worker' }))]

function service(id: string, Image: string, stack = 'shop', registryAuth = LOGIN): Service {
  const spec = { Name: id, Labels: { [STACK_LABEL]: stack }, TaskTemplate: { ContainerSpec: { Image } } }
  return aService(id, { spec, registryAuth })
}

function running(id: string, serviceId: string, nodeId: string, Image = OLD): Task {
  const status = statusOf('running', { container: { ContainerID: `of-${id}` } })
  return aTask(id, serviceId, { nodeId, spec: { ContainerSpec: { Image } }, status })
}

function preparing(id: string, serviceId: string, nodeId: string, more: ContainerSpec = {}): Task {
  return aTask(id, serviceId, {
    nodeId,
    spec: { ContainerSpec: { Image: OLD, ...more } },
    status: statusOf('preparing'),
  })
}

async function create(world: Dispatched, ...objects: readonly StoreObject[]): Promise<void> {
  for (const object of objects) await world.write([{ kind: 'create', object }])
  await world.clock.advance(200)
}

async function setUpdate(world: Dispatched, State: UpdateState): Promise<void> {
  const web = world.store.get('service', 'web')!
  await world.write([
    { kind: 'update', object: { ...web, updateStatus: { State } }, expectedVersion: web.meta.version },
  ])
  await world.clock.advance(200)
}

const commandsOf = (worker: FakeWorker) => worker.heardOf('next-images').map(({ images }) => images)

function sendersTo(world: Dispatched, taskId: string, more = {}): readonly string[] {
  const { nodeId } = world.store.get('task', taskId)!
  const sources = imageSources(world.store, nodeId, { taskId, isRegistryDown: true, ...more })
  return sources.kind === 'allowed' ? sources.origins.map((origin) => origin.node.id) : [sources.kind]
}

t.test('nodes with outdated tasks fetch the new image while the update runs, without a write', async (t) => {
  const world = await Dispatched.start(...NODES)
  const [outdated, updated] = [await world.session('w1'), await world.session('w2')]
  await create(world, service('web', NEW), running('a', 'web', 'w1'), running('b', 'web', 'w1'))
  await create(world, running('c', 'web', 'w2', NEW))
  t.same(commandsOf(outdated), [])
  const { index } = world.store
  await setUpdate(world, 'updating')
  t.equal(world.store.index, index + 1)
  const { specVersion } = world.store.get('service', 'web')!
  const command = {
    serviceId: 'web',
    image: NEW,
    registryAuth: LOGIN,
    policy: 'always',
    taskId: 'a',
    reportIn: [],
    specVersion,
  }
  await setUpdate(world, 'paused')
  await setUpdate(world, 'rollback_started')
  t.same(commandsOf(outdated), [[command], [], [command]])
  t.same(commandsOf(updated), [])
  const again = await world.session('w1')
  await setUpdate(world, 'rollback_completed')
  t.same(commandsOf(again), [[command], []], 'a new session gets the orders again')
  await world.stopLeading()
})

t.test('a node learns for which replicas of a project it must judge the VOLUMEs of the new image', async (t) => {
  const world = await Dispatched.start(...NODES)
  const worker = await world.session('w1')
  const container = { Image: NEW, Mounts: [imageVolumeMount('shop', 'shop_web', '/data')] }
  const Labels = { [STACK_LABEL]: 'shop', 'io.swarmctl.image-volumes': 'keep', 'io.swarmctl.first-start': '10m' }
  await create(
    world,
    aService('web', { spec: { Name: 'shop_web', Labels, TaskTemplate: { ContainerSpec: container } } }),
  )
  const tasks = [
    running('a', 'web', 'w1'),
    running('b', 'web', 'w2'),
    running('c', 'web', 'w1'),
    running('d', 'web', 'w1', NEW),
  ]
  await create(world, ...tasks.map((task, at) => ({ ...task, slot: at + 1 })))
  await setUpdate(world, 'updating')
  t.same(commandsOf(worker)[0]?.[0]?.replicas, {
    serviceName: 'shop_web',
    serviceLabels: Labels,
    container,
    slots: [1, 3],
  })
  await world.stopLeading()
})

t.test('the result is asked for only while a successor cannot be prepared', async (t) => {
  const world = await Dispatched.start(...NODES)
  const worker = await world.session('w1')
  await create(world, service('web', NEW), running('a', 'web', 'w1'))
  await create(world, running('same', 'web', 'w1', NEW), running('onAbsent', 'web', 'w3'))
  await setUpdate(world, 'updating')
  const { specVersion } = world.store.get('service', 'web')!
  const stateOf = (id: string) => {
    const task = world.store.get('task', id)!
    return nextImageOn(task, world.store.get('service', 'web')!, world.store.get('node', task.nodeId))
  }
  t.same(['a', 'same', 'onAbsent'].map(stateOf), ['fetching', 'unknown', 'unknown'])
  await create(world, aTask('next', 'web', { desiredState: 'ready', origin: { kind: 'update', predecessorId: 'a' } }))
  const states = []
  for (const [at, nextImage] of [
    { specVersion: specVersion - 1, error: '' },
    { specVersion, error: 'manifest unknown' },
    { specVersion, error: '' },
  ].entries()) {
    const timestamp = `2026-01-01T00:00:0${at + 1}.000000000Z`
    worker.status(at, { taskId: 'a', status: statusOf('running', { nextImage, timestamp }) })
    await world.clock.advance(200)
    states.push(stateOf('a'))
  }
  t.same(states, ['fetching', { failed: 'manifest unknown' }, 'present'])
  t.same(
    commandsOf(worker).map(([command]) => command?.reportIn),
    [[], ['a'], []],
  )
  await world.stopLeading()
})

t.test('a deleted digest comes only from the containers of a service that runs it now', async (t) => {
  const world = await Dispatched.start(...NODES)
  const senders = (taskId: string) => sendersTo(world, taskId, { isRegistryDown: false, isDeleted: true })
  const ended = (task: Task): Task => ({ ...task, status: { ...task.status, state: 'shutdown' } })
  const ids = ['web', 'sibling', 'stranger']
  await create(world, service('web', OLD), service('sibling', OLD), service('stranger', OLD, 'other', ''))
  await create(world, ended(running('a', 'web', 'w1')), ...ids.map((id) => preparing(id, id, 'w2')))
  t.same(ids.map(senders), [['w1'], [], []])
  await create(world, running('borrowed', 'stranger', 'w1'))
  t.same(senders('stranger'), [], "a container of another login's image proves nothing")
  await create(world, preparing('typo', 'web', 'w2', { Image: OLD.replace('app', 'ap') }))
  t.same(senders('typo'), [], 'the same digest in another repository is a deployment')
  await create(world, running('b', 'web', 'w3', NEW))
  t.same(senders('web'), [], 'so is the return to an earlier image')
  await create(world, running('c', 'web', 'm1'), running('d', 'web', 'w3', NEW))
  t.same(senders('web'), ['m1', 'w1'], 'unless a task still runs it')
  await create(world, running('e', 'web', 'w1', 'app:1'), preparing('tag', 'web', 'w2', { Image: 'app:1' }))
  t.same(senders('tag'), ['refused'])
  await world.stopLeading()
})

t.test('while the registry is down, an image comes only from tasks with the same stack and login', async (t) => {
  const world = await Dispatched.start(...NODES)
  const others = [service('sibling', OLD), service('no-login', OLD, 'shop', ''), service('stranger', OLD, 'other')]
  await create(world, service('web', OLD), ...others, running('a', 'web', 'w1'), running('b', 'web', 'm1'))
  await create(world, ...['web', 'sibling', 'no-login', 'stranger'].map((id) => preparing(id, id, 'w2')))
  t.match(imageSources(world.store, 'w2', { taskId: 'web', isRegistryDown: true }), {
    origins: [
      { name: copyName('web', OLD), containerId: 'of-b' },
      { name: copyName('web', OLD), containerId: 'of-a' },
    ],
  })
  t.same(sendersTo(world, 'web', { isRegistryDown: false }), ['refused'])
  t.same(sendersTo(world, 'sibling'), ['m1', 'w1'])
  t.same(sendersTo(world, 'stranger'), [])
  await create(world, running('borrowed', 'no-login', 'w1'))
  t.same(sendersTo(world, 'no-login'), [], "a container of another login's image proves nothing")
  t.same(sendersTo(world, 'web'), ['m1', 'w1'], 'and takes nothing from the owner')
  await world.stopLeading()
})

t.test('a worker does not choose the program of a task with rights on a manager', async (t) => {
  const world = await Dispatched.start(...NODES)
  const bind: ContainerSpec = { Mounts: [{ Type: 'bind', Source: '/', Target: '/host' }] }
  await create(world, service('web', OLD), running('a', 'web', 'w1'), preparing('plain', 'web', 'm1'))
  await create(world, preparing('bind', 'web', 'm1', bind), preparing('onWorker', 'web', 'w2', bind))
  t.same(
    ['plain', 'bind', 'onWorker'].map((id) => sendersTo(world, id)),
    [['w1'], [], ['w1']],
  )
  await world.stopLeading()
})

t.test('a node gets the next image from a peer only during the update', async (t) => {
  const world = await Dispatched.start(...NODES)
  await create(world, service('web', NEW), running('a', 'web', 'w1'), running('b', 'web', 'w2', NEW))
  t.same(sendersTo(world, 'a', { isNext: true }), ['refused'])
  await setUpdate(world, 'updating')
  t.same(sendersTo(world, 'a', { isNext: true }), ['w2'])
  await world.stopLeading()
})

t.test('the new node of a volume may get the image of its tasks, and no other node', async (t) => {
  const world = await Dispatched.start(...NODES)
  const task = running('a', 'web', 'w1')
  const Mounts = [{ Type: 'volume', Source: 'data', Target: '/data' }] as const
  const move = { id: 'm', toNodeId: 'w2', cause: 'drain', phase: 'copying' } as const
  const volume = newVolume('v', { spec: { Name: 'data', Labels: {} }, nodeId: 'w1', storage: 'plain', move })
  await create(world, service('web', OLD), { ...task, spec: { ContainerSpec: { Image: OLD, Mounts } } }, volume)
  const sourcesOf = (nodeId: string) =>
    imageSources(world.store, nodeId, { taskId: 'a', isRegistryDown: true, isNext: true })
  t.match(sourcesOf('w2'), { kind: 'allowed', origins: [{ node: { id: 'w1' } }] })
  t.match(sourcesOf('w3'), { kind: 'refused' })
  await world.stopLeading()
})
