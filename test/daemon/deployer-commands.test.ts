// Deployers, operators and admins at the command line: ordinary stack files, exceptions, and what the docker CLI posts back.

import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { LIMITS } from '../../src/api/limits.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { newTask } from '../../src/manager/orchestrator/new-task.ts'
import { deployerApi, FILE, serviceOf } from '../support/deployer-api.ts'
import { bind, port } from '../support/deployer-cases.ts'
import { DOCKER_CLIENTS } from '../support/docker-clients.ts'
import { quickOrFull, quickTest, variants } from '../support/soak.ts'

const EXAMPLES = join(import.meta.dirname, '../../../compose-examples')
const DEPLOY = ['stack', 'deploy', '--detach', '--resolve-image', 'never', '-c']

t.test(
  'the example stacks need no exception but their ports and hosts, and a refused one changes nothing',
  async (t) => {
    const api = await deployerApi(t)
    await api.admin.ask('DELETE', '/services/blog_web')
    const ci = await api.user('all', { role: 'deployer' })
    const simple = ['hello', 'jobs', 'networks', 'rolling-update', 'secrets-and-configs']
    for (const file of ['https', 'voting-app/docker-stack', ...quickOrFull([], simple)]) {
      const stack = file.replace(/\/.*/, '')
      const deploy = () => ci.swarmctl(...DEPLOY, join(EXAMPLES, `${file}.yml`), stack)
      for (;;) {
        const before = api.objects().length
        const { code, stdout, stderr } = await deploy()
        const [, command] = /swarmctl (stack allow \S+( --(port|host) \S+)+)$/m.exec(stderr) ?? []
        if (command === undefined) {
          t.equal(code, 0, `${file}: ${stderr}`)
          break
        }
        t.same([stdout, api.objects().length], ['', before], `${file} needs ${command}`)
        t.equal((await api.admin.swarmctl(...command.split(' '))).code, 0)
      }
      t.equal((await deploy()).code, 0, 'again')
      t.equal((await ci.swarmctl('stack', 'rm', '--detach', stack)).code, 0, 'removed')
    }
  },
)

quickTest(
  'case 16: plan and deploy refuse a stack whose last service breaks a rule, before the first change',
  async (t) => {
    const api = await deployerApi(t)
    const file = join(api.folder, 'shop.yml')
    const write = (image: string, replicas: number): void =>
      writeFileSync(
        file,
        `services:
  app: { image: "${image}", networks: [back] }
  z: { image: "${image}", cap_add: [NET_ADMIN], networks: [back], deploy: { replicas: ${replicas} } }
networks: { back: {} }`,
      )
    const refusal = async (): Promise<string> => {
      const before = api.objects()
      const planned = await api.ci.swarmctl('stack', 'plan', '--resolve-image', 'never', '-c', file, 'shop')
      const deployed = await api.ci.swarmctl(...DEPLOY, file, 'shop')
      t.same([planned.code, planned.stderr, deployed.stdout], [1, deployed.stderr, ''])
      t.same(api.objects(), before)
      return deployed.stderr
    }
    write('app:1', 1)
    t.match(await refusal(), /service shop_z adds the capability \w*NET_ADMIN \(rule privileges\)\. Only an admin/)
    t.equal((await api.admin.swarmctl(...DEPLOY, file, 'shop')).code, 0)
    write('app:1', 2)
    t.equal((await api.ci.swarmctl(...DEPLOY, file, 'shop')).code, 0, 'what an admin has deployed can be scaled')
    write('app:2', 2)
    t.match(await refusal(), 'so a deployer may not change it')
  },
)

quickTest('a deployer is told of a hidden network, and that volumes are not his to remove', async (t) => {
  const { ci, folder, cluster } = await deployerApi(t)
  const file = join(folder, 'shop.yml')
  writeFileSync(file, 'services: { app: { image: app, networks: [front] } }\nnetworks: { front: { external: true } }')
  t.match((await ci.swarmctl(...DEPLOY, file, 'shop')).stderr, 'swarmctl stack allow shop --network front')
  t.match((await ci.swarmctl('stack', 'rm', '--volumes', 'shop')).stderr, 'only an admin may remove volumes')
  t.ok(cluster.store.byName('secret', 'shop_key'))
})

quickTest('exceptions are added, listed and taken back; services keep what they have', async (t) => {
  const { admin, ci, cluster, ...api } = await deployerApi(t)
  const given = ['--network', 'back', '--host', 'Shop.Example.com.', '--port', '8080', '--folder', '/srv/shop/']
  t.match(await admin.swarmctl('stack', 'allow', 'shop', ...given), {
    code: 0,
    stderr: 'there is no network back yet\n',
  })
  await admin.swarmctl('stack', 'allow', 'blog', '--port', '9000-9009/UDP')
  t.equal(
    (await ci.swarmctl('stack', 'exceptions')).stdout,
    `STACK     KIND      ALLOWED
shop      network   back
shop      host      shop.example.com
shop      port      8080/tcp
shop      folder    /srv/shop
`,
  )
  t.equal((await admin.swarmctl('stack', 'exceptions', '--format', '{{.Allowed}}', 'blog')).stdout, '9000-9009/udp\n')
  t.equal((await ci.swarmctl('stack', 'allow', 'shop', '--port', '22')).code, 1, 'only admins allow')

  const spec = serviceOf('shop', 'app', { ...bind('/srv/shop'), ...port({ PublishedPort: 8080 }) })
  t.equal((await ci.ask('POST', '/services/create', { body: spec })).status, 201)
  const service = cluster.store.byName('service', 'shop_app')
  t.match(
    (await admin.swarmctl('stack', 'disallow', 'shop', '--port', '80')).stderr,
    'has no exception for 80/tcp; its ports: 8080/tcp',
  )
  t.equal(
    (await admin.swarmctl('stack', 'disallow', 'shop', ...given)).stderr,
    `service shop_app still binds /srv/shop of its node, until an update removes that; deployers cannot change anything else in it
service shop_app still publishes the port 8080, until an update removes that
`,
  )
  t.equal(cluster.store.byName('service', 'shop_app'), service)
  t.equal(cluster.store.byName('stack', 'shop'), undefined)
  t.equal((await api.update(ci, { ...spec, UpdateConfig: { Parallelism: 2 } })).status, 403)
})

quickTest('case 19, 24: an exception that is malformed or would give the node away is refused', async (t) => {
  const api = await deployerApi(t)
  await api.admin.swarmctl(
    'stack',
    'allow',
    'blog',
    '--folder',
    '/srv/blog',
    '--folder',
    '/mnt/a/b',
    '--folder',
    '/etc/localtime:ro',
  )
  const before = api.objects()
  const refusals: readonly (readonly [string, readonly string[], RegExp])[] = [
    [
      'folder',
      ['/', '/var', '/etc:ro', '/var/run/docker.sock:ro', '/var/lib/docker/volumes', '/srv/a.sock'],
      /the whole node/,
    ],
    ['folder', ['/etc/cron.d', '/usr/local/bin'], /only be allowed read-only/],
    [
      'folder',
      ['srv', '/srv/../etc', '/srv//a', '/srv/{{.Node.ID}}', '', `/${'a'.repeat(1024)}`],
      /must be an absolute path/,
    ],
    ['folder', ['/srv/blog/uploads:ro', '/mnt/a'], /stack blog has .* by a link/],
    ['port', ['0', '65536', '9-8', '80/icmp', 'http'], /must be like 8080/],
    ['host', ['*', 'https://a.example.com', ''], /must be a name/],
    ['network', ['host', 'bridge', 'ingress', 'a b'], /invalid network/],
  ]
  for (const [flag, values, expected] of refusals)
    for (const value of values)
      t.match(
        (await api.admin.swarmctl('stack', 'allow', 'shop', `--${flag}`, value)).stderr,
        expected,
        value.slice(0, 40),
      )
  t.match(
    (await api.admin.swarmctl('stack', 'allow', 'shop')).stderr,
    'name a network, host, port, folder, volume, secret or config',
  )
  t.match((await api.admin.swarmctl('stack', 'allow', '*', '--port', '80')).stderr, 'invalid stack name')
  const Ports = Array.from({ length: LIMITS.stackExceptions + 1 }, (_, at) => String(at + 1))
  t.match((await api.admin.ask('POST', '/swarmd/stacks/shop/allow', { body: { Ports } })).message, 'too many ports')
  t.same(api.objects(), before)
})

t.test('an operator scales, restarts and rolls back with every client, and stores no hidden value', async (t) => {
  const api = await deployerApi(t)
  const operator = await api.user('ops', { role: 'operator', stacks: ['shop'] })
  const version = (Image: string): ServiceSpec =>
    serviceOf('shop', 'app', {
      container: {
        Image,
        Env: ['Z=secret', 'A=secret'],
        Secrets: [{ File: FILE, SecretID: api.idOf('secret', 'blog_key'), SecretName: 'blog_key' }],
        Ulimits: [
          { Name: 'nproc', Soft: 1, Hard: 1 },
          { Name: 'nofile', Soft: 1, Hard: 1 },
        ],
        CapabilityAdd: ['SYS_ADMIN', 'CAP_NET_ADMIN'],
        Hosts: ['192.0.2.2 b', '192.0.2.1 a'],
        Mounts: [
          { Type: 'bind', Source: '/z', Target: '/z' },
          { Type: 'volume', Source: 'shop_a', Target: '/a', ReadOnly: true },
        ],
      },
      task: {
        Networks: [{ Target: 'shop_default' }, { Target: 'front' }],
        Placement: { Constraints: ['node.role==worker'] },
      },
      service: {
        EndpointSpec: {
          Ports: [
            { TargetPort: 90, PublishedPort: 90 },
            { TargetPort: 80, PublishedPort: 80 },
          ],
        },
      },
    })
  const docker =
    (path: string) =>
    async (...words: readonly string[]) => {
      const env = { DOCKER_HOST: `unix://${operator.socket}`, DOCKER_CONFIG: api.folder }
      return promisify(execFile)(path, words, { env }).then(
        () => ({ stderr: '' }),
        (error: { stderr: string }) => error,
      )
    }
  const clients = [
    ['swarmctl', operator.swarmctl] as const,
    ...variants(DOCKER_CLIENTS).map((path) => [path, docker(path)] as const),
  ]
  for (const [name, run] of clients) {
    await t.test(name, async (t) => {
      await api.make('service', version('app:1'))
      const stored = (): ServiceSpec => api.cluster.store.byName('service', 'shop_app')!.spec
      const service = async (...words: readonly string[]): Promise<string> => (await run('service', ...words)).stderr
      t.equal(await service('scale', '--detach', 'shop_app=3'), '')
      t.equal(await service('update', '--detach', '--force', 'shop_app'), '')
      t.match(stored(), { Mode: { Replicated: { Replicas: 3 } }, TaskTemplate: { ForceUpdate: 1 } })
      t.same(stored().TaskTemplate?.ContainerSpec?.Env?.toSorted(), ['A=secret', 'Z=secret'])
      await api.update(api.admin, version('app:2'))
      t.equal(await service('rollback', '--detach', 'shop_app'), '')
      t.equal(stored().TaskTemplate?.ContainerSpec?.Image, 'app:1')
      const before = stored()
      t.match(
        await service('update', '--detach', '--user', 'root', 'shop_app'),
        /changes \S*User, but user "ops" .* user update --role deployer ops/,
      )
      t.match(await service('update', '--detach', '--env-add', 'A=secret', 'shop_app'), 'needs the role deployer')
      t.match(await service('rm', 'shop_app'), 'deployer')
      t.equal(stored(), before)
      await api.admin.ask('DELETE', '/services/shop_app')
    })
  }
})

quickTest('an operator rebalances his own services, and moves no volume', async (t) => {
  const api = await deployerApi(t)
  const operator = await api.user('ops', { role: 'operator', stacks: ['shop'] })
  await api.make('service', serviceOf('shop', 'app'))
  const rebalance = (body: object) => operator.ask('POST', '/swarmd/rebalance', { body })
  t.match(await rebalance({}), { status: 200, json: { Services: 1 } })
  t.equal((await rebalance({ Services: ['blog_db'] })).status, 404)
  t.equal((await rebalance({ Volumes: true })).status, 403)
})

quickTest('a refused stack rm does not wait for the tasks', async (t) => {
  const api = await deployerApi(t)
  const operator = await api.user('ops', { role: 'operator', stacks: ['shop'] })
  await api.make('service', serviceOf('shop', 'app'))
  const request = { id: 'a', slot: 1, nodeId: '', desiredState: 'running', origin: { kind: 'replica' } } as const
  const task = newTask(api.cluster.store.byName('service', 'shop_app')!, undefined, request, 0)
  api.cluster.apply([{ kind: 'create', object: task }])
  const { code, stderr } = await operator.swarmctl('stack', 'rm', 'shop')
  t.equal(code, 1)
  t.match(stderr, /Failed to remove service/)
  t.notMatch(stderr, /have not stopped/)
})

quickTest('a plan tells a deployer only about the paths that its stack may bind', async (t) => {
  const { admin, ci, cluster } = await deployerApi(t)
  const BindSources = { '/srv/shop': 'missing', '/srv/other': 'missing' } as const
  const BindContents = { '/srv/other': 'its-digest' }
  for (const node of cluster.store.list('node')) {
    const object = { ...node, description: { ...node.description, BindSources, BindContents } }
    cluster.apply([{ kind: 'update', object, expectedVersion: node.meta.version }])
  }
  await admin.swarmctl('stack', 'allow', 'shop', '--folder', '/srv/shop')
  const plan = async (...paths: readonly string[]): Promise<string> => {
    const Services = paths.map((path) => ({ Spec: serviceOf('shop', 'app', bind(path)) }))
    return JSON.stringify(await ci.ask('POST', '/swarmd/stacks/shop/plan', { body: { Services } }))
  }
  t.match(await plan('/srv/shop'), '/srv/shop does not exist')
  t.notMatch(await plan('/srv/other'), 'does not exist')
  t.notMatch(await plan('/srv/other', '/srv/shop'), '/srv/other does not exist')
  t.equal((await ci.ask('GET', '/swarmd/bind-sources?path=/srv/other')).status, 403)
  t.notMatch(JSON.stringify(await ci.ask('GET', '/nodes')), 'its-digest')
})
