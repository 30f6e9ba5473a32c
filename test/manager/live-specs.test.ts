// What clients use of a service stays as long as a task has it: names, virtual addresses, published ports and routes.

import t, { type Test } from 'tap'
import type { OverlayService } from '../../src/api/networks/data-plane.ts'
import type { Cluster } from '../../src/api/objects.ts'
import { ADMIN } from '../../src/api/rbac/rights.ts'
import { routeUrl } from '../../src/api/routes/route.ts'
import type { PortConfig, ServiceSpec } from '../../src/api/spec.ts'
import { ingressNetwork } from '../../src/manager/addresses/ingress-network.ts'
import { allocateNetwork } from '../../src/manager/addresses/subnets.ts'
import { deriveRecord } from '../../src/manager/dispatcher/data-plane-records.ts'
import { ownRoutePorts } from '../../src/manager/http/live-routes.ts'
import { proxyService } from '../../src/manager/http/proxy-service.ts'
import { routeTable } from '../../src/manager/http/route-table.ts'
import { serviceJson } from '../../src/manager/render/render.ts'
import { checkUnused } from '../../src/manager/specs/in-use.ts'
import { replacementOf, updatedService } from '../../src/manager/specs/service-changes.ts'
import { aNetwork } from '../support/objects.ts'
import { nanos, replicatedSpec, SmallCluster } from './support/small-cluster.ts'

const ROUTE = 'io.swarmctl.http'
const ALLOW = 'io.swarmctl.http.allow'

function port(PublishedPort: number, PublishMode: 'ingress' | 'host' = 'ingress'): PortConfig {
  return { Protocol: 'tcp', TargetPort: 80, PublishedPort, PublishMode }
}

function version(image: string, network: string, alias: string, over: ServiceSpec = {}): ServiceSpec {
  return {
    Name: 'api',
    ...replicatedSpec(2, {
      image,
      TaskTemplate: { Networks: [{ Target: network, Aliases: [alias] }] },
      UpdateConfig: { Parallelism: 1, Order: 'start-first', FailureAction: 'pause', Monitor: nanos(1_000) },
      EndpointSpec: { Mode: 'vip', Ports: [port(8081)] },
      ...over,
    }),
  }
}

function routed(image: string, route: string, labels: Record<string, string> = {}): ServiceSpec {
  return version(image, 'old', 'a', { Labels: { [ROUTE]: route, ...labels }, EndpointSpec: {} })
}

async function start(t: Test, spec: ServiceSpec, over: Partial<Cluster> = {}): Promise<SmallCluster> {
  const cluster = await SmallCluster.start({ cluster: over })
  t.teardown(() => cluster.stop())
  const { store } = cluster
  await cluster.write([{ kind: 'create', object: ingressNetwork({ cluster: store.cluster()!, id: 'in', wallMs: 0 }) }])
  for (const id of ['old', 'new']) {
    const made = allocateNetwork(store, id, {})
    if (made.kind !== 'allocated') throw new Error(made.message)
    await cluster.write([{ kind: 'create', object: aNetwork(id, { allocated: made.allocated }) }])
  }
  await cluster.create('api', spec, spec.Labels?.[ROUTE] ? { httpRole: 'backend' } : {})
  await cluster.untilRunning('api', spec.Mode?.Replicated?.Replicas ?? 3)
  return cluster
}

async function deploy(cluster: SmallCluster, spec: ServiceSpec, outcome?: string): Promise<void> {
  const current = cluster.service('api')
  const writer = { wallMs: cluster.clock.wallMs(), rights: ADMIN }
  const next = updatedService(writer, current, spec, { registryAuth: '', registryAuthFrom: '' })
  await cluster.write(replacementOf(cluster.store, current, next))
  if (outcome) await cluster.untilUpdate('api', outcome)
}

function recordOn({ store }: SmallCluster, networkId: string): OverlayService | undefined {
  const record = deriveRecord(store, { kind: 'overlay-service', id: `api/${networkId}` })
  return record?.kind === 'overlay-service' ? record.service : undefined
}

function openPorts(cluster: SmallCluster): readonly number[] {
  const { ports = [], sharedPorts = [] } = recordOn(cluster, 'in') ?? {}
  return [...ports, ...sharedPorts].map(({ published }) => published)
}

function routes({ store }: SmallCluster): readonly string[] {
  const entries = [...routeTable(store).values()].flatMap(({ entries }) => entries.filter(({ isActive }) => isActive))
  return entries.map(({ route, service, port }) => `${routeUrl(route)} ${service.id}:${port}`).sort()
}

/** The result lists each value that `look` has had after any entry. */
function watch(cluster: SmallCluster, look: () => unknown): ReadonlySet<string> {
  const seen = new Set([JSON.stringify(look())])
  cluster.store.subscribe(() => void seen.add(JSON.stringify(look())))
  return seen
}

const FAILING: Record<string, ServiceSpec> = {
  'another network, and host mode': version('broken', 'new', 'a', { EndpointSpec: { Ports: [port(8081, 'host')] } }),
  'another alias and port': version('broken', 'old', 'b', { EndpointSpec: { Ports: [port(8082)] } }),
  'no network and no port': version('broken', '', '', { TaskTemplate: {}, EndpointSpec: {} }),
  dnsrr: version('broken', 'old', 'a', { EndpointSpec: { Mode: 'dnsrr' } }),
}

for (const [title, failing] of Object.entries(FAILING))
  t.test(`old tasks keep their name, address and port through failed updates and a rollback: ${title}`, async (t) => {
    const good = version('ok', 'old', 'a')
    const cluster = await start(t, good)
    const seen = watch(cluster, () => [
      recordOn(cluster, 'old')?.aliases.includes('a'),
      recordOn(cluster, 'old')?.virtualIps,
      openPorts(cluster).includes(8081),
    ])
    await deploy(cluster, failing, 'paused')
    cluster.elect()
    t.throws(() => checkUnused(cluster.store, cluster.store.get('network', 'old')!, new Set()), /in use/)
    for (const task of cluster.running('api')) await cluster.kill(task)
    await cluster.untilRunning('api', 2, 'ok')
    await deploy(cluster, version('broken:again', 'new', 'c', { EndpointSpec: {} }), 'paused')
    await deploy(cluster, good)
    await cluster.until(() => !cluster.service('api').liveSpecs, 'the failed versions are forgotten')
    t.strictSame([...seen], ['[true,["10.0.0.2"],true]'])
    t.strictSame(
      [recordOn(cluster, 'old')?.aliases, recordOn(cluster, 'new'), openPorts(cluster)],
      [['a'], undefined, [8081]],
    )
  })

t.test('a name, port and network go with their last task', async (t) => {
  const cluster = await start(t, version('ok', 'old', 'a'))
  await deploy(cluster, version('ok', 'new', 'a', { EndpointSpec: { Ports: [port(8082)] } }))
  await cluster.until(
    () => cluster.running('api').some(({ spec }) => spec.Networks?.[0]?.Target === 'new'),
    'a new task',
  )
  t.strictSame(openPorts(cluster), [8081, 8082])
  t.match(serviceJson(cluster.service('api')), {
    Endpoint: { Ports: [{ PublishedPort: 8081 }, { PublishedPort: 8082 }] },
  })
  await cluster.untilUpdate('api', 'completed')
  t.strictSame([openPorts(cluster), recordOn(cluster, 'old')], [[8082], undefined])
  await t.resolves(cluster.write([{ kind: 'remove', objectKind: 'network', id: 'old' }]))
})

t.test('a port in both modes is shared', async (t) => {
  const cluster = await start(t, version('ok', 'old', 'a', { EndpointSpec: { Ports: [port(8081, 'host')] } }))
  await deploy(cluster, version('broken', 'old', 'a'), 'paused')
  t.match(recordOn(cluster, 'in'), { ports: { length: 0 }, sharedPorts: [{ published: 8081 }] })
})

t.test('a name leads to the tasks themselves until the last one without a virtual address is replaced', async (t) => {
  const cluster = await start(t, version('ok', 'old', 'a', { EndpointSpec: { Mode: 'dnsrr' } }))
  await deploy(cluster, version('broken', 'old', 'a'), 'paused')
  t.strictSame(recordOn(cluster, 'old')?.virtualIps, [])
  await deploy(cluster, version('ok', 'old', 'a'), 'completed')
  t.equal(recordOn(cluster, 'old')?.virtualIps.length, 1)
})

t.test('an automatic rollback returns to the virtual address, although no task has kept it', async (t) => {
  const over: ServiceSpec = { Mode: { Replicated: { Replicas: 1 } }, UpdateConfig: { FailureAction: 'rollback' } }
  const cluster = await start(t, version('ok', 'old', 'a', over))
  const seen = watch(cluster, () => recordOn(cluster, 'old')?.virtualIps ?? [])
  await deploy(cluster, version('broken', 'new', 'a', over), 'rollback_completed')
  t.strictSame([...seen], ['["10.0.0.2"]', '[]'])
  t.strictSame(recordOn(cluster, 'old')?.virtualIps, ['10.0.0.2'])
})

t.test('the nodes of a global service return to the old name and port during a pause', async (t) => {
  const over = { Mode: { Global: {} } }
  const cluster = await start(t, version('ok', 'old', 'a', over))
  await deploy(cluster, version('broken', 'new', 'b', { ...over, EndpointSpec: {} }), 'paused')
  for (const id of ['n1', 'n2', 'n3']) await cluster.setAvailability(id, 'drain')
  await cluster.until(() => cluster.tasks('api').every(({ status }) => status.state !== 'running'), 'no task runs')
  for (const id of ['n1', 'n2', 'n3']) await cluster.setAvailability(id, 'active')
  await cluster.until(() => cluster.running('api').length > 0, 'a copy runs')
  t.strictSame([recordOn(cluster, 'old')?.aliases, openPorts(cluster)], [['a'], [8081]])
})

t.test('old tasks keep their route and its port, and so their proxy', async (t) => {
  const cluster = await start(t, routed('ok', 'http://first.test:80'))
  await deploy(cluster, routed('ok', 'http://a.test:80'))
  t.strictSame(routes(cluster), ['http://a.test api:80'], 'a change that replaces no task takes effect at once')
  await deploy(cluster, routed('broken', 'http://b.test:81'), 'paused')
  t.strictSame(routes(cluster), ['http://a.test api:80', 'http://b.test api:81'])
  await deploy(cluster, routed('broken:again', 'http://a.test:82'), 'paused')
  t.ok(routes(cluster).includes('http://a.test api:80'))
  await deploy(cluster, version('broken:third', 'old', 'a'), 'paused')
  t.ok(routes(cluster).includes('http://a.test api:80') && proxyService(cluster.store))
  await deploy(cluster, version('ok:new', 'old', 'a'), 'completed')
  t.strictSame([routes(cluster), proxyService(cluster.store)], [[], undefined])
})

t.test('the proxy reaches every serving task on its own port throughout an update', async (t) => {
  const cluster = await start(t, routed('ok', 'http://a.test:80'))
  const reached = new Set<string>()
  cluster.store.subscribe(() => {
    const asked = routeTable(cluster.store).get('a.test')?.entries[0]?.port ?? 0
    for (const task of cluster.running('api'))
      reached.add(`${task.spec.ContainerSpec?.Image} ${asked}>${ownRoutePorts(cluster.store, task)?.[asked] ?? asked}`)
  })
  await deploy(cluster, routed('ok:new', 'http://a.test:81'), 'completed')
  t.strictSame([...reached], ['ok 80>80', 'ok:new 80>81', 'ok:new 81>81'])
})

t.test('a new access check applies at once, and an old one stays with its tasks', async (t) => {
  const cluster = await start(t, routed('ok', 'http://a.test:80', { [ALLOW]: '10.1.0.0/16' }))
  const steps = (): string => JSON.stringify(routeTable(cluster.store).get('a.test')?.entries[0]?.steps)
  await deploy(cluster, routed('broken', 'http://a.test:80'), 'paused')
  t.match(steps(), '10.1.0.0/16')
  await deploy(cluster, routed('broken:again', 'http://a.test:80', { [ALLOW]: '10.2.0.0/16' }), 'paused')
  t.match(steps(), '10.2.0.0/16')
  await deploy(cluster, routed('broken:again', 'http://a.test:80'))
  t.notMatch(steps(), '/16', 'a change of labels alone reaches the old tasks too')
})

t.test('a route moves to another service when that one serves', async (t) => {
  const cluster = await start(t, routed('ok', 'http://a.test:80'))
  await deploy(cluster, version('broken', 'old', 'a'), 'paused')
  const spec = replicatedSpec(1, { image: 'ok:start=5000', Labels: { [ROUTE]: 'http://a.test:90' } })
  await cluster.create('next', spec, { httpRole: 'backend' })
  t.strictSame(routes(cluster), ['http://a.test api:80'])
  await cluster.untilRunning('next', 1)
  t.strictSame(routes(cluster), ['http://a.test next:90'])
})
