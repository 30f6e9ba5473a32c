// When a release with Prune removes a service: last, unless it is in the way.

import t from 'tap'
import { PRE_START_LABEL } from '../../src/api/hooks/pre-start.ts'
import type { MountSpec, ServiceSpec } from '../../src/api/spec.ts'
import { ingressNetwork } from '../../src/manager/addresses/ingress-network.ts'
import { createNetwork } from '../../src/manager/control/networks/networks.ts'
import { after, ReleasedStack, shopJob, shopService } from './support/released-stack.ts'

const PRUNE = { Prune: true }
const migrating = (image: string, over: ServiceSpec = {}): ServiceSpec => ({
  ...over,
  Labels: { ...over.Labels, [PRE_START_LABEL]: JSON.stringify([{ image }]) },
})
const mounting = (...Mounts: readonly MountSpec[]): ServiceSpec => ({ TaskTemplate: { ContainerSpec: { Mounts } } })
const FOLDER: MountSpec = { Type: 'bind', Source: '/srv/db', Target: '/data' }
const NFS = { DriverConfig: { Options: { type: 'nfs', device: ':/db' } } }
const HELD: Readonly<Record<string, ServiceSpec>> = {
  port: { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] } },
  route: { Labels: { 'io.swarmctl.http': 'http://shop.example.com' } },
  folder: mounting(FOLDER),
  'volume on NFS': mounting({ Type: 'volume', Source: 'data', Target: '/data', VolumeOptions: NFS }),
  'host network': { TaskTemplate: { Networks: [{ Target: 'host' }] } },
  address: { Labels: { 'io.swarmctl.network.net.ip': '10.9.0.200' }, TaskTemplate: { Networks: [{ Target: 'net' }] } },
}
const VOLUME: ServiceSpec = {
  Mode: { Replicated: { Replicas: 1 } },
  TaskTemplate: { ContainerSpec: { Mounts: [{ Type: 'volume', Source: 'data', Target: '/data' }] } },
}

async function start(test: Parameters<typeof ReleasedStack.start>[0], old: ServiceSpec = {}): Promise<ReleasedStack> {
  const stack = await ReleasedStack.start(test)
  const { store, clock } = stack.cluster
  const ingress = ingressNetwork({ cluster: store.cluster()!, id: 'ingress0', wallMs: clock.wallMs() })
  await stack.cluster.write([{ kind: 'create', object: ingress }])
  const IPAMOptions = { Configs: [{ Subnet: '10.9.0.0/24' }] }
  await stack.request((context) => createNetwork(context, { Name: 'net', EnableIPv4: true, IPAMOptions }))
  await stack.deploy([shopService('web', 'ok', old)])
  return stack
}

/** The creations and removals of `web` and `app`, in their order. */
function changes({ cluster }: ReleasedStack): readonly string[] {
  return cluster.events.flatMap(({ kind, old, new: next }) => {
    const object = next ?? old
    const name = object?.kind === 'service' && kind !== 'update' ? object.spec.Name : undefined
    return name === 'web' || name === 'app' ? `${kind} ${name}` : []
  })
}

t.test('a service is pruned only when the others have converged', async (t) => {
  const stack = await start(t)
  const tasks = stack.taskIds('web')
  for (const failing of [shopService('app', 'ok', migrating('crash-100')), shopService('app', 'broken')]) {
    t.match(await stack.deploy([failing], PRUNE), { state: 'failed' })
    t.same(stack.taskIds('web'), tasks)
  }
  t.match(await stack.deploy([shopService('app', 'ok')], PRUNE), { state: 'live' })
  t.same(stack.images, { app: 'ok' })
})

t.test('an automatic rollback finds the old service untouched', async (t) => {
  const stack = await start(t)
  const before = stack.service('web')
  await stack.deploy([shopService('app', 'broken')], { ...PRUNE, RollbackOnFailure: true })
  t.match(await stack.untilRelease(3), { state: 'live' })
  t.same([stack.service('web'), stack.images], [before, { web: 'ok' }])
})

for (const [what, held] of Object.entries(HELD)) {
  t.test(`a service whose ${what} is needed goes after the migrations, and before its successor comes`, async (t) => {
    const stack = await start(t, held)
    const awaiting = { ...held, Labels: { ...held.Labels, ...after('migrate:completed').Labels } }
    t.match(await stack.deploy([shopService('app', 'ok', migrating('crash-100', held))], PRUNE), { state: 'failed' })
    const withJob = [shopJob('migrate', 'crash-100'), shopService('app', 'ok', awaiting)]
    t.match(await stack.deploy(withJob, PRUNE), { state: 'failed' })
    t.same(changes(stack), ['create web'])
    t.match(await stack.deploy([shopService('app', 'ok', migrating('exit-100', held))], PRUNE), { state: 'live' })
    t.same(changes(stack), ['create web', 'remove web', 'create app'])
  })
}

t.test(
  'a service goes before another one writes to its volume, but not before a migration has succeeded',
  async (t) => {
    const stack = await start(t, VOLUME)
    const app = shopService('app', 'ok', { ...VOLUME, ...after('migrate:completed') })
    t.match(await stack.deploy([shopJob('migrate', 'crash-100'), app], PRUNE), { state: 'failed' })
    t.same(changes(stack), ['create web'])
    await stack.deploy([shopJob('migrate', 'exit-100'), app], PRUNE)
    t.same(changes(stack), ['create web', 'remove web', 'create app'])
  },
)

t.test('a reader, a job or an earlier fellow writer of its folder does not make a service go early', async (t) => {
  const folder = mounting(FOLDER)
  const stack = await start(t, folder)
  await stack.deploy([shopService('web', 'ok', folder), shopService('fellow', 'ok', folder)])
  const others = [
    shopService('fellow', 'broken', folder),
    shopService('reader', 'ok', mounting({ ...FOLDER, ReadOnly: true })),
    shopJob('migrate', 'exit-100', folder),
  ]
  t.match(await stack.deploy(others, PRUNE), { state: 'failed' })
  t.same(changes(stack), ['create web'])
})

t.test('a service gives up the GPU that its successor waits for', async (t) => {
  const GenericResources = [{ DiscreteResourceSpec: { Kind: 'gpu', Value: 1 } }]
  const gpu = {
    Mode: { Replicated: { Replicas: 1 } },
    TaskTemplate: { Resources: { Reservations: { GenericResources } } },
  }
  const stack = await ReleasedStack.start(t)
  await stack.cluster.changeNode('n1', ({ description }) => ({
    description: { ...description, Resources: { ...description.Resources, GenericResources } },
  }))
  await stack.deploy([shopService('web', 'ok', gpu)])
  t.match(await stack.deploy([shopService('app', 'ok', gpu)], { ...PRUNE, TimeoutMs: 20_000 }), { state: 'live' })
})

t.test('a service gives up the room that its successor waits for, unless that one could not use it', async (t) => {
  const large = (Constraints: readonly string[] = []): ServiceSpec => ({
    Mode: { Replicated: { Replicas: 3 } },
    TaskTemplate: { Resources: { Reservations: { MemoryBytes: 5e9 } }, Placement: { Constraints } },
  })
  const stack = await start(t, large())
  const options = { ...PRUNE, TimeoutMs: 20_000 }
  t.match(await stack.deploy([shopService('app', 'ok', large(['node.id==none']))], options), { state: 'failed' })
  t.ok(stack.service('web'))
  t.match(await stack.deploy([shopService('app', 'ok', large())], options), { state: 'live' })
})
