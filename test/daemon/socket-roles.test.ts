// The role of a service's tasks on the Docker socket: which specs are accepted, and what the socket then allows.

import t from 'tap'
import type { Service } from '../../src/api/objects.ts'
import { SOCKET_ROLE_LABEL as ROLE, SOCKET_STACKS_LABEL as STACKS } from '../../src/api/rbac/socket-role.ts'
import type { Labels, MountSpec, ServiceSpec } from '../../src/api/spec.ts'
import { newTask } from '../../src/manager/orchestrator/new-task.ts'
import { DirtyTasks } from '../../src/manager/tasks/task-dirty.ts'
import { containerBody } from '../../src/worker/docker/container-body.ts'
import { aService, aTask } from '../support/objects.ts'
import { type Client, rbacApi } from '../support/rbac-api.ts'

const api = await rbacApi(t)
const { admin, cluster } = api
const bind = (Source: string): MountSpec => ({ Type: 'bind', Source, Target: `/at${Source.length}` })
const SOCKET = bind('/var/run/docker.sock')
const VIEWER = { [ROLE]: 'viewer' }

function spec(Labels: Labels, Mounts: readonly MountSpec[] = [SOCKET], ofContainers: Labels = {}): ServiceSpec {
  return { Name: 'traefik', Labels, TaskTemplate: { ContainerSpec: { Image: 'x', Mounts, Labels: ofContainers } } }
}

t.test('case 39: a spec whose tasks would stay admins against its intent is refused', async (t) => {
  const volume: MountSpec = {
    Type: 'volume',
    Target: '/v',
    VolumeOptions: { DriverConfig: { Name: 'local', Options: { type: 'none', o: 'bind', device: '/run' } } },
  }
  const refusals: readonly (readonly [ServiceSpec, RegExp])[] = [
    [spec({ [ROLE]: 'veiwer' }), /must be viewer, operator, deployer or admin/],
    [spec({ [ROLE]: '' }), /must be viewer/],
    [spec({ ...VIEWER, [STACKS]: '' }), /invalid stack name ""/],
    [spec({ [STACKS]: 'shop' }), /it needs io.swarmctl.docker-socket.role/],
    [spec({ [ROLE]: 'admin', [STACKS]: 'shop' }), /with a role below admin/],
    [spec({}, [SOCKET], VIEWER), /set it on the service \(deploy.labels\)/],
    [spec(VIEWER, [bind('/srv/link')]), /does not bind \/var\/run\/docker.sock/],
    [spec(VIEWER, [SOCKET, volume]), /the mount of \/run would give/],
    ...['/', '/var', '/var/run/', '/run', '/etc/../run/swarmd/cluster.sock'].map(
      (path) => [spec(VIEWER, [SOCKET, bind(path)]), /a socket without its role/] as const,
    ),
    ...[
      'io.swarmctl.docker-socket.rol',
      'io.swarmctl.docker-socket-role',
      'io.swarmctl.task-docker-socket.role',
      'io.swarmctl.socket.role',
      'io.swarmctl.docker-socket',
      'io.swarmctl.dokcer-socket.role',
      'io.swarmclt.docker-socket.role',
      'swarmctl.docker-socket.role',
      ROLE.toUpperCase(),
    ].map((label) => [spec({ [label]: 'viewer' }), /there is no such label/] as const),
  ]
  for (const [body, message] of refusals) {
    t.match(await admin.ask('POST', '/services/create', { body }), { status: 400, message }, JSON.stringify(body))
  }
  t.equal(cluster.store.count('service'), 0)
})

t.test('case 39: every spelling of the socket is replaced in a task with a role', async (t) => {
  const paths = ['//var/run/docker.sock', '/run/./docker.sock', '/var/run/docker.sock/', '/run/swarmd/swarmd.sock']
  const resolved = { task: aTask('a', 's', { serviceLabels: VIEWER }) } as Parameters<typeof containerBody>[0]
  const options = {
    spec: { Image: 'x', Mounts: paths.map(bind) },
    files: [],
    dockerSocket: { path: '/own', isShared: false },
  }
  t.has(containerBody(resolved, options), { HostConfig: { Mounts: paths.map(() => ({ Source: '/own' })) } })
})

t.test('case 39: the socket has the rights that the labels give now, and none without them', async (t) => {
  await admin.ask('POST', '/services/create', { body: spec(VIEWER, [SOCKET, bind('/var/log')]) })
  const stored = (): Service => cluster.store.byName('service', 'traefik')!
  const task = await api.clientFor({ kind: 'service', name: 'traefik', serviceId: stored().id })
  const relabel = (Labels: Labels) =>
    cluster.apply([
      { kind: 'update', object: { ...stored(), spec: spec(Labels) }, expectedVersion: stored().meta.version },
    ])
  const whoami = () => task.ask('GET', '/swarmd/whoami')
  t.match(await whoami(), { json: { Kind: 'service', Role: 'viewer', AllStacks: true } })
  t.match(await task.ask('POST', '/containers/create', { body: {} }), { status: 403 })
  relabel({ [ROLE]: 'operator', [STACKS]: 'shop, blog' })
  t.match(await whoami(), { json: { Role: 'operator', AllStacks: false, Stacks: ['shop', 'blog'] } })
  // as another version may have stored them
  for (const labels of [{}, { [ROLE]: 'root' }, { [STACKS]: 'shop' }, { ...VIEWER, [STACKS]: '' }]) {
    relabel(labels)
    t.match(await whoami(), { status: 403 }, JSON.stringify(labels))
  }
  await admin.ask('DELETE', '/services/traefik')
  await admin.ask('POST', '/services/create', { body: spec({ [ROLE]: 'admin' }) })
  t.match(await whoami(), { status: 403 }, 'a new service of the same name')
})

t.test('tasks are replaced when their service gains or loses a role, not when it changes', async (t) => {
  const isDirty = (before: Labels, after: Labels): boolean => {
    const service = aService('s', { spec: spec(after), specVersion: 2 })
    const task = aTask('a', 's', {
      spec: service.spec.TaskTemplate ?? {},
      specVersion: 1,
      serviceLabels: before,
      ...(ROLE in before && { hasRoleSocket: true }),
    })
    return new DirtyTasks(service).has(task, undefined)
  }
  t.same([isDirty({}, VIEWER), isDirty(VIEWER, {}), isDirty(VIEWER, { [ROLE]: 'operator' })], [true, true, false])
})

t.test('a stored task with a role is replaced if it lacks the role’s socket', async (t) => {
  const service = aService('s', { spec: spec(VIEWER), specVersion: 2 })
  const task = newTask(
    service,
    undefined,
    { id: 'a', slot: 1, nodeId: '', desiredState: 'running', origin: { kind: 'restart' } },
    0,
  )
  const { hasRoleSocket: _, ...older } = task
  t.same(
    [task, older].map((each) => new DirtyTasks(service).has(each, undefined)),
    [false, true],
  )
})

t.test('case 39: only admins give, change or take a role, also by a rollback', async (t) => {
  const dev = await api.user('dev', { role: 'deployer', stacks: ['shop'] })
  const stack = { 'com.docker.stack.namespace': 'shop' }
  const named = (labels: Labels): ServiceSpec => ({ ...spec({ ...stack, ...labels }), Name: 'shop_traefik' })
  t.match(await dev.ask('POST', '/services/create', { body: named(VIEWER) }), { status: 403 })
  await admin.ask('POST', '/services/create', { body: named({}) })
  const stored = (): Service => cluster.store.byName('service', 'shop_traefik')!
  const update = (client: Client, labels: Labels, query = '') =>
    client.ask('POST', `/services/shop_traefik/update?version=${stored().meta.version}${query}`, {
      body: named(labels),
    })
  const confined = { ...VIEWER, [STACKS]: 'shop' }
  t.match(await update(admin, confined), { status: 200 })
  for (const labels of [{}, VIEWER, { ...confined, [ROLE]: 'deployer' }]) {
    t.match(await update(dev, labels), { status: 403 }, JSON.stringify(labels))
  }
  t.match(await update(dev, confined, '&rollback=previous'), { status: 403 })
  t.has(stored().spec.Labels, confined)
})
