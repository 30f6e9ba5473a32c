// Values with which no task could start are refused before any work, unless the service already has them.

import t from 'tap'
import type { Node } from '../../src/api/objects.ts'
import type { ContainerSpec, MountSpec } from '../../src/api/spec.ts'
import { swarmctl } from '../cli/compose-run.ts'
import { ask } from '../support/api-client.ts'
import { aNode, aService } from '../support/objects.ts'
import { serveSwarm } from '../support/served-api.ts'

const api = await serveSwarm(t)
const environment = { HOME: api.folder, DOCKER_HOST: `unix://${api.socket}` }

const specOf = (container: ContainerSpec) => ({ TaskTemplate: { ContainerSpec: { Image: 'x', ...container } } })
const create = (container: ContainerSpec) => ask(api.socket, 'POST', '/services/create', { body: specOf(container) })
const mounting = (mount: MountSpec): ContainerSpec => ({ Mounts: [{ Type: 'volume', Target: '/data', ...mount }] })
const variable = (bytes: number): ContainerSpec => ({ Env: ['BIG='.padEnd(bytes, 'x')] })

const REFUSED: readonly (readonly [ContainerSpec, RegExp])[] = [
  [{ StopSignal: 'SIGFOO' }, /invalid stop signal "SIGFOO"/],
  [{ StopSignal: '0' }, /invalid stop signal "0"/],
  [{ StopSignal: 'RTMIN+16' }, /invalid stop signal/],
  [mounting({ Target: 'data' }), /invalid mount target, must be an absolute path: "data"/],
  [mounting({ Target: '/' }), /invalid mount target, must not be \//],
  [mounting({ Source: 'my data' }), /invalid volume name "my data"/],
  [mounting({ Source: '/srv' }), /invalid volume name "\/srv".* a mount of type bind/],
  [mounting({ Type: 'bind', Source: 'srv' }), /invalid bind mount source/],
  [mounting({ Type: 'tmpfs', Source: 'srv' }), /invalid tmpfs source/],
  [variable(131_072), /variable BIG is too long for Linux: 131071 bytes at most/],
  [{ Args: ['x'.repeat(131_072)] }, /an argument of the command is too long/],
]

t.test('a new service is refused, and a stored one is scaled and removed', async (t) => {
  for (const [container, message] of REFUSED) {
    t.match(await create(container), { status: 400, message })
    const spec = { ...specOf(container), Name: 'old', Mode: { Replicated: { Replicas: 1 } } }
    api.cluster.apply([{ kind: 'create', object: aService('old', { spec }) }])
    t.match(await swarmctl(['service', 'scale', '-d', 'old=2'], environment), { exitCode: 0 })
    const worse = await swarmctl(['service', 'update', '-d', '--stop-signal', 'BAR', 'old'], environment)
    t.match(worse, { exitCode: 1, stderr: /invalid stop signal "BAR"/ })
    t.match(await swarmctl(['service', 'rm', 'old'], environment), { exitCode: 0 })
  }
})

t.test('a stack is refused before it has a network', async (t) => {
  const deploy = ['stack', 'deploy', '-d', '--resolve-image', 'never', '-c', '-', 'shop']
  const refused = await swarmctl(deploy, environment, 'services: {web: {image: x, stop_signal: SIGFOO}}')
  t.match(refused, { exitCode: 1, stderr: /shop_web.*invalid stop signal/ })
  t.equal(refused.stdout, '')
  t.equal(api.cluster.store.byName('network', 'shop_default'), undefined)
})

t.test('what can start is accepted', async (t) => {
  for (const container of [
    ...['SIGHUP', 'term', '9', 'SIGRTMIN+3', 'SIGCLD', 'PWR'].map((StopSignal) => ({ StopSignal })),
    mounting({}),
    mounting({ Source: 'data-{{.Task.Slot}}', Target: '{{"/data"}}' }),
    mounting({ Source: 'pool/data', VolumeOptions: { DriverConfig: { Name: 'zfs' } } }),
    variable(131_071),
  ]) {
    t.equal((await create(container)).status, 201, JSON.stringify(container).slice(0, 100))
  }
})

t.test('what may start on one of the nodes is accepted', async (t) => {
  const description: Node['description'] = {
    Platform: { Architecture: 'aarch64' },
    Engine: { Plugins: [{ Type: 'Volume', Name: 'zfs' }] },
  }
  api.cluster.apply([{ kind: 'create', object: aNode('other', { description }) }])
  t.equal((await create(mounting({ Source: 'pool/other' }))).status, 201)
  t.equal((await create(variable(200_000))).status, 201)
})
