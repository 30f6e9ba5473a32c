// Pure functions of the Docker executor: image references, and parts of the container's body that a real engine does not show.

import t from 'tap'
import type { Task } from '../../src/api/objects.ts'
import { Limiter } from '../../src/lib/async/limiter.ts'
import { containerBody, type SocketSource } from '../../src/worker/docker/container-body.ts'
import { nodeDescription } from '../../src/worker/docker/describe-engine.ts'
import { checkFeatures } from '../../src/worker/docker/engine-features.ts'
import { pullTarget } from '../../src/worker/docker/image-puller.ts'
import { observed } from '../../src/worker/docker/observed.ts'
import { makeResolvedTask, makeTask } from './task-factory.ts'

t.test('an image reference without a tag means latest, and a digest takes precedence over a tag', async (t) => {
  const digest = `sha256:${'a'.repeat(64)}`
  t.strictSame(pullTarget('nginx'), { name: 'nginx', tag: 'latest' })
  t.strictSame(pullTarget('localhost:5000/a/b'), { name: 'localhost:5000/a/b', tag: 'latest' })
  t.strictSame(pullTarget('localhost:5000/a/b:1'), { name: 'localhost:5000/a/b', tag: '1' })
  t.strictSame(pullTarget(`nginx:1@${digest}`), { name: 'nginx', tag: digest })
})

t.test('a mount of type cluster, which needs CSI, fails the task with that reason', async (t) => {
  const mount = { Type: 'cluster' as const, Source: 'group:fast', Target: '/srv', ClusterOptions: {} }
  t.throws(() => checkFeatures({ Image: 'x', Mounts: [mount] }, '1.51'), {
    code: 'TASK_FAILED',
    message: 'mounts of type "cluster" are not supported on this node',
  })
})

t.test("a bind of the engine's socket gets swarmd's, and survives restarts if the mount is shared", async (t) => {
  const asked = { Type: 'bind' as const, Source: '/var/run/docker.sock', Target: '/sock', ReadOnly: true }
  const mountOf = (dockerSocket: SocketSource | undefined) => {
    const spec = { Image: 'x', Mounts: [asked] }
    const body = containerBody(makeResolvedTask(makeTask({ id: 'a' })), { spec, files: [], dockerSocket })
    return (body.HostConfig as { Mounts: unknown[] }).Mounts
  }
  t.strictSame(mountOf(undefined), [asked], 'the cluster wants the engine itself')
  t.strictSame(mountOf({ path: '/run/s', isShared: false }), [{ ...asked, Source: '/run/s' }])
  t.strictSame(mountOf({ path: '/run/s', isShared: true }), [
    { ...asked, Source: '/run/s', BindOptions: { Propagation: 'rslave' } },
  ])
})

t.test('an engine without CreateMountpoint creates a bind source through Binds', async (t) => {
  const BindOptions = { CreateMountpoint: true, Propagation: 'rslave' } as const
  const created = { Type: 'bind', Source: '/srv/new', Target: '/d', ReadOnly: true, BindOptions } as const
  const plain = { Type: 'bind', Source: '/srv/old', Target: '/e' } as const
  const spec = { Image: 'x', Mounts: [created, plain] }
  t.doesNotThrow(() => checkFeatures(spec, '1.41'))
  t.throws(() => checkFeatures({ Mounts: [{ ...created, Target: '/d:z' }] }, '1.41'), /API 1.42/)
  const options = { spec, files: [], dockerSocket: undefined, lacksCreateMountpoint: true }
  const { Binds, Mounts } = containerBody(makeResolvedTask(makeTask({ id: 'a' })), options).HostConfig as Record<
    string,
    unknown
  >
  t.strictSame([Binds, Mounts], [['/srv/new:/d:ro,rslave'], [plain]])
})

t.test('command and args become entrypoint and command as in Swarm', async (t) => {
  const body = (spec: object) => {
    const task = makeTask({ id: 'a' })
    return containerBody(makeResolvedTask(task), { spec: { Image: 'x', ...spec }, files: [], dockerSocket: undefined })
  }
  t.match(body({ Command: ['a'], Args: ['b'] }), { Entrypoint: ['a'], Cmd: ['b'] })
  t.match(body({ Args: ['b'] }), { Entrypoint: undefined, Cmd: ['b'] })
  t.notOk('Cmd' in body({ Command: ['a'] }))
  t.notOk('Healthcheck' in body({}), 'the image’s own stays')
  t.match(body({ StopGracePeriod: 1_500_000_000 }), { StopTimeout: 2 })
  t.equal(body({ StopGracePeriod: 0 }).StopTimeout, 0)
  t.notOk('StopTimeout' in body({ StopGracePeriod: null }), 'Go sends null for nil')
  t.match(
    body({
      Mounts: [{ Type: 'bind', Source: '/var/run/docker.sock', Target: '/s' }],
      Privileges: {
        Seccomp: { Mode: 'custom', Profile: Buffer.from('{"a":1}').toString('base64') },
        AppArmor: { Mode: 'disabled' },
        SELinuxContext: { User: 'u', Role: 'r', Type: 't', Level: 'l' },
      },
    }),
    {
      HostConfig: {
        Mounts: [{ Type: 'bind', Source: '/var/run/docker.sock', Target: '/s' }],
        SecurityOpt: [
          'label=user:u',
          'label=role:r',
          'label=level:l',
          'label=type:t',
          'seccomp={"a":1}',
          'apparmor=unconfined',
        ],
      },
    },
  )
})

t.test('assigned generic resources and the cluster’s log driver reach the container', async (t) => {
  const task = {
    ...makeTask({ id: 'a' }),
    logDriver: { Name: 'local' },
    genericResources: [
      { NamedResourceSpec: { Kind: 'gpu', Value: 'g1' } },
      { NamedResourceSpec: { Kind: 'gpu', Value: 'g2' } },
      { DiscreteResourceSpec: { Kind: 'ssd', Value: 3 } },
    ],
  }
  const body = containerBody(makeResolvedTask(task), { spec: { Image: 'x' }, files: [], dockerSocket: undefined })
  t.match(body.Env, ['DOCKER_RESOURCE_GPU=g1,g2', 'DOCKER_RESOURCE_SSD=3'])
  t.strictSame((body.HostConfig as { readonly LogConfig: unknown }).LogConfig, { Type: 'local', Config: {} })
})

t.test('a log has a limit, and keeps the driver and the limit that the user or the engine has chosen', async (t) => {
  const logOf = (over: Partial<Task>, defaultLogDriver: string, engineLogOptions = {}): unknown => {
    const options = { spec: { Image: 'x' }, files: [], dockerSocket: undefined, defaultLogDriver, engineLogOptions }
    const { HostConfig } = containerBody(
      makeResolvedTask({ ...makeTask({ id: 'a' }), httpRole: 'proxy', ...over }),
      options,
    )
    return (HostConfig as { LogConfig?: unknown }).LogConfig
  }
  t.same(logOf({}, 'json-file'), { Type: 'json-file', Config: { 'max-size': '10m', 'max-file': '3' } })
  t.has(logOf({ logDriver: { Name: 'json-file', Options: { 'max-size': '1g' } } }, 'local'), {
    Config: { 'max-size': '1g' },
  })
  t.equal(logOf({}, 'journald'), undefined)
  const ofTask = (engines: object) => logOf({ httpRole: 'backend' }, 'json-file', engines)
  t.same(ofTask({ tag: 'a' }), { Type: 'json-file', Config: { 'max-size': '20m', 'max-file': '5', tag: 'a' } })
  t.equal(ofTask({ 'max-size': '1g' }), undefined)
})

t.test('a field that the engine is too old for is refused by name', async (t) => {
  const refused = (spec: object, version: string) => {
    try {
      checkFeatures(spec, version)
      return ''
    } catch (error) {
      return error instanceof Error ? error.message : ''
    }
  }
  const subpath = { Mounts: [{ Type: 'volume', VolumeOptions: { Subpath: 'a' } }] }
  t.equal(refused(subpath, '1.45'), '')
  t.match(refused(subpath, '1.44'), /^Mounts.VolumeOptions.Subpath needs a Docker Engine with API 1.45 or later/)
  t.match(refused({ Mounts: [{ Type: 'image' }] }, '1.41'), /API 1.48/)
  t.match(refused({ Mounts: [{ Type: 'bind', BindOptions: { CreateMountpoint: true } }] }, '1.41'), /API 1.42/)
  t.match(refused({ Mounts: [{ Type: 'cluster' }] }, '1.51'), /not supported/)
  t.equal(refused({ Mounts: null, Privileges: null }, '1.41'), '')
})

t.test('a port that is bound on IPv4 and IPv6 is reported once', async (t) => {
  const container = observed({
    Id: 'c1',
    State: { Status: 'paused', Pid: 5, ExitCode: 0, Error: '', Health: { Status: 'none' } },
    Config: { Labels: { 'com.docker.swarm.task.id': 't1' }, Tty: false },
    NetworkSettings: { Ports: { '80/tcp': [{ HostPort: '32768' }, { HostPort: '32768' }], '90/udp': null } },
  })
  t.match(container, { taskId: 't1', state: 'running', health: 'none' })
  t.strictSame(container.ports, [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 32_768, PublishMode: 'host' }])
})

t.test('the engine’s info becomes a node description with fixed order', async (t) => {
  const info = {
    ...{ Name: 'h', OSType: 'linux', Architecture: 'x86_64', NCPU: 2, MemTotal: 5, ServerVersion: '20.10' },
    Labels: ['b=1=2', 'a'],
    Plugins: { Network: ['null', 'bridge'], Volume: ['local'], Authorization: null, Log: null },
  }
  t.strictSame(nodeDescription(info), {
    Hostname: 'h',
    Platform: { Architecture: 'x86_64', OS: 'linux' },
    Resources: { NanoCPUs: 2e9, MemoryBytes: 5 },
    Engine: {
      EngineVersion: '20.10',
      Labels: { a: '', b: '1=2' },
      Plugins: [
        { Type: 'Network', Name: 'bridge' },
        { Type: 'Network', Name: 'null' },
        { Type: 'Volume', Name: 'local' },
      ],
    },
  })
})

t.test('a limiter limits parallel operations and keeps their order, even if some fail', async (t) => {
  const limiter = new Limiter(2)
  let active = 0
  let most = 0
  const order: number[] = []
  const runs = Array.from({ length: 7 }, (_, at) =>
    limiter.run('begin', async () => {
      order.push(at)
      most = Math.max(most, ++active)
      await new Promise((resolve) => setImmediate(resolve))
      active--
      if (at % 2 === 0) throw new Error('failed')
    }),
  )
  const last = limiter.run('finish', async () => {
    order.push(99)
  })
  await Promise.allSettled([...runs, last])
  t.equal(most, 2)
  t.strictSame(order, [0, 1, 99, 2, 3, 4, 5, 6], 'what finishes something goes first')
})

t.test('all options of a mount reach the engine', async (t) => {
  const Mounts = [
    {
      Type: 'bind',
      Source: '/a',
      Target: '/a',
      ReadOnly: true,
      Consistency: 'cached',
      BindOptions: {
        Propagation: 'rslave',
        NonRecursive: true,
        CreateMountpoint: true,
        ReadOnlyNonRecursive: true,
        ReadOnlyForceRecursive: true,
      },
    },
    { Type: 'image', Source: 'nginx:1', Target: '/b', ImageOptions: { Subpath: 'etc' } },
    { Type: 'volume', Source: 'v', Target: '/c', VolumeOptions: { NoCopy: true, Subpath: 'x' } },
    { Type: 'tmpfs', Target: '/d', TmpfsOptions: { SizeBytes: 5, Mode: 511, Options: [['noexec']] } },
  ] as const
  const body = containerBody(makeResolvedTask(makeTask({ id: 'a' })), {
    spec: { Image: 'x', Mounts },
    files: [],
    dockerSocket: undefined,
  })
  t.match(body.HostConfig, { Mounts })
})

t.test('a container that is pruned before its start does not look like a job that has completed', async (t) => {
  const removing = (StartedAt: string) =>
    observed({
      Id: 'c',
      State: { Status: 'removing', Pid: 0, ExitCode: 0, Error: '', StartedAt },
      Config: { Labels: {}, Tty: false },
      NetworkSettings: {},
    }).state
  t.equal(removing('0001-01-01T00:00:00Z'), 'created')
  t.equal(removing('2026-01-01T00:00:00Z'), 'exited')
})
