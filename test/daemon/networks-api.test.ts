// /networks for cluster networks, with Docker's answers and errors.

import t from 'tap'
import { parsePruneTime } from '../../src/daemon/api/engine/engine-prune.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { Allocator } from '../../src/manager/allocator/allocator.ts'
import { type ApiCluster, NODE_ID } from '../support/api-cluster.ts'
import { aTask, statusOf } from '../support/objects.ts'
import { serveSwarm } from '../support/served-api.ts'

async function withIngress(test: Pick<typeof t, 'teardown'>) {
  const { call, cluster, engine } = await serveSwarm(test)
  cluster.addIngress()
  const create = (Name: string, more: object = {}) =>
    call('POST', '/networks/create', { Name, Driver: 'overlay', ...more })
  return { call, cluster, create, engine, allocate: () => allocate(cluster) }
}

/** Allocates networks and addresses, like the leader's loop. */
function allocate(cluster: ApiCluster): void {
  const allocator = new Allocator()
  const context = { nowMs: Date.parse('2026-02-01T00:00:00Z'), random: new SeededRandom(1) }
  for (const key of allocator.start(cluster.store)) {
    for (let look = 0; key !== undefined && look < 3; look++) {
      for (const transaction of allocator.reconcile(cluster.store, key, context).transactions)
        cluster.apply(transaction)
      allocator.settled(key, cluster.store)
    }
  }
}

t.test('an overlay network has Docker’s format', async (t) => {
  const { call, create } = await withIngress(t)
  t.equal((await create('plain')).status, 201)
  const shown = (await call('GET', '/networks/plain')).json as { readonly Labels: unknown }
  t.match(shown, {
    Name: 'plain',
    Scope: 'swarm',
    Driver: 'overlay',
    EnableIPv4: true,
    EnableIPv6: false,
    IPAM: { Driver: 'default', Options: null, Config: [{ Subnet: '10.0.0.0/24', Gateway: '10.0.0.1' }] },
    Attachable: false,
    Ingress: false,
    Internal: false,
    Containers: null,
    Options: { 'com.docker.network.driver.overlay.vxlanid_list': /^\d+$/ },
  })
  t.strictSame(shown.Labels, {})
  const given = { Driver: 'default', Options: { zone: 'a' } }
  t.equal((await create('with-options', { IPAM: given })).status, 201)
  t.strictSame(
    (await call('GET', '/networks/with-options')).json,
    (await call('GET', '/v1.41/networks/with-options')).json,
    'whichever version asks',
  )
  t.match((await call('GET', '/networks/with-options')).json, {
    IPAM: { Driver: 'default', Options: { 'com.docker.network.ipam.serial': 'true', zone: 'a' } },
  })
  const AuxiliaryAddresses = { router: '10.8.0.9' }
  const Config = [
    { Subnet: '10.8.0.0/16', IPRange: '10.8.3.0/24', Gateway: '10.8.0.5', AuxiliaryAddresses },
    { Subnet: 'fd00:8::/64' },
  ]
  const Options = { encrypted: '', 'com.docker.network.driver.mtu': '1400' }
  const flags = { EnableIPv6: true, Internal: true, Attachable: true, Labels: { a: 'b' } }
  t.equal((await create('full', { ...flags, IPAM: { Config }, Options })).status, 201)
  t.match((await call('GET', '/networks/full')).json, {
    ...flags,
    IPAM: { Config: [Config[0], { Subnet: 'fd00:8::/64', Gateway: 'fd00:8::1' }] },
    Options: { ...Options, 'com.docker.network.driver.overlay.vxlanid_list': /^\d+$/ },
  })
  t.match((await call('GET', '/networks/ingress')).json, {
    Ingress: true,
    IPAM: { Config: [{ Subnet: '100.64.0.0/11', Gateway: '100.64.0.1' }] },
    Options: { 'com.docker.network.driver.overlay.vxlanid_list': /^\d+$/ },
  })
})

t.test('an invalid network is refused and changes nothing', async (t) => {
  const { create, cluster } = await withIngress(t)
  const vxlan = 'com.docker.network.driver.overlay.vxlanid_list'
  const vni = String(cluster.store.ingressNetwork()?.allocated?.vni)
  const ipam = (...Config: readonly object[]) => ({ IPAM: { Config } })
  const cases: readonly (readonly [object, number, RegExp])[] = [
    [
      ipam({ Subnet: '10.0.0/24' }),
      400,
      /^rpc error: code = InvalidArgument desc = ipam configuration: invalid subnet 10.0.0\/24$/,
    ],
    [ipam({}), 400, /ipam configuration: invalid subnet $/],
    [
      ipam({ Subnet: '10.1.0.0/24', IPRange: '10.2.0.0/25' }),
      400,
      /subnet 10.1.0.0\/24 does not contain range 10.2.0.0\/25/,
    ],
    [
      ipam({ Subnet: '10.1.0.0/24', Gateway: '10.2.0.1' }),
      400,
      /subnet 10.1.0.0\/24 does not contain gateway 10.2.0.1/,
    ],
    [
      ipam({ Subnet: '10.1.0.0/24', AuxiliaryAddresses: { a: '10.2.0.1' } }),
      400,
      /does not contain aux-address 10.2.0.1/,
    ],
    [
      ipam({ Subnet: '10.1.0.0/16' }, { Subnet: '10.1.3.0/24' }),
      400,
      /multiple overlapping subnet configuration is not supported/,
    ],
    [ipam({ Subnet: '100.65.0.0/16' }), 403, /^Pool overlaps with other one on this address space: .* network ingress/],
    [{ Options: { [vxlan]: vni } }, 403, /requested vxlan id \d+ is in use by network ingress/],
    [{ Options: { [vxlan]: 'x' } }, 400, /invalid vxlan id value "x" passed/],
    [
      { Options: { 'com.docker.network.driver.mtu': 'x' } },
      400,
      /failed to parse x: strconv.Atoi: parsing "x": invalid syntax/,
    ],
    [{ Options: { 'com.docker.network.driver.mtu': '-1' } }, 400, /invalid MTU value: -1/],
    [{ Options: { foo: 'bar' } }, 400, /unknown option "foo"/],
    [{ Ingress: true }, 409, /ingress network \(ingress0\) is already present/],
    [{ Ingress: true, Attachable: true }, 400, /ingress network cannot be attachable/],
  ]
  for (const [body, status, message] of cases) {
    t.match(await create('bad', body), { status, message }, JSON.stringify(body))
  }
  t.match(await create('INGRESS'), { status: 409, message: 'network with name INGRESS already exists' })
  t.equal(cluster.store.count('network'), 1)
})

const publishing = {
  Name: 'web',
  TaskTemplate: { ContainerSpec: { Image: 'nginx' }, Networks: [{ Target: 'front', Aliases: ['www'] }] },
  EndpointSpec: { Ports: [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 8080 }] },
}

t.test('services, tasks and networks show their addresses', async (t) => {
  const { call, create, cluster, allocate } = await withIngress(t)
  const { Id: front } = (await create('front')).json as { Id: string }
  const { ID: id } = (await call('POST', '/services/create', publishing)).json as { ID: string }
  const service = cluster.store.get('service', id)!
  const spec = service.spec.TaskTemplate ?? {}
  cluster.apply([{ kind: 'create', object: aTask('t1', id, { spec, serviceName: 'web', nodeId: NODE_ID }) }])
  allocate()
  cluster.apply([{ kind: 'task-status', taskId: 't1', status: statusOf('running') }])
  t.match((await call('GET', '/services/web')).json, {
    Endpoint: {
      Ports: [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 8080 }],
      VirtualIPs: [
        { NetworkID: 'ingress0', Addr: '100.64.0.2/11' },
        { NetworkID: front, Addr: '10.0.0.2/24' },
      ],
    },
  })
  const shown = (await call('GET', '/tasks/t1')).json as {
    readonly NetworksAttachments: readonly {
      Network: { Spec: { DriverConfiguration: unknown; IPAMOptions: { Driver: unknown } } }
    }[]
  }
  t.match(shown, {
    NetworksAttachments: [
      {
        Network: {
          ID: 'ingress0',
          Spec: { Name: 'ingress', Ingress: true, Scope: 'swarm' },
          DriverState: { Name: 'overlay' },
        },
      },
      {
        Network: {
          ID: front,
          Spec: { Name: 'front' },
          DriverState: { Name: 'overlay', Options: { 'com.docker.network.driver.overlay.vxlanid_list': /^\d+$/ } },
          IPAMOptions: { Configs: [{ Subnet: '10.0.0.0/24', Gateway: '10.0.0.1' }] },
        },
        Addresses: ['10.0.0.3/24'],
      },
    ],
  })
  const ingress = shown.NetworksAttachments[0]?.Network.Spec
  t.strictSame([ingress?.DriverConfiguration, ingress?.IPAMOptions.Driver], [{}, {}])
  const plain = (await call('GET', '/networks/front')).json as object
  t.match(plain, { Peers: [{ Name: NODE_ID.slice(0, 12), IP: '127.0.0.1' }] })
  t.notOk('Services' in plain)
  t.match((await call('GET', '/networks/front?verbose=true')).json, {
    Services: {
      web: {
        VIP: '10.0.0.2',
        Ports: ['Target: 80, Publish: 8080'],
        Tasks: [{ Name: 'web.1.t1', EndpointIP: '10.0.0.3', Info: { 'Host IP': '127.0.0.1' } }],
      },
    },
  })
  t.match(await call('DELETE', '/networks/front'), {
    status: 400,
    message: `rpc error: code = FailedPrecondition desc = network ${front} is in use by service ${id}`,
  })
  t.match(await call('DELETE', '/networks/ingress'), {
    status: 400,
    message: `rpc error: code = FailedPrecondition desc = ingress network cannot be removed because service ${id} depends on it`,
  })
  t.equal((await call('DELETE', '/services/web')).status, 200)
  t.equal(cluster.store.get('task', 't1')?.desiredState, 'running', 'the orchestrator has not seen the removal yet')
  t.equal((await call('DELETE', '/networks/front')).status, 204, 'as `docker stack rm` expects')
})

t.test('a task keeps a network that its service has left', async (t) => {
  const { call, create, cluster, allocate } = await withIngress(t)
  await create('front')
  const { ID: id } = (await call('POST', '/services/create', publishing)).json as { ID: string }
  const spec = cluster.store.get('service', id)?.spec.TaskTemplate ?? {}
  cluster.apply([{ kind: 'create', object: aTask('t1', id, { spec, nodeId: NODE_ID }) }])
  allocate()
  const version = cluster.store.get('service', id)?.meta.version
  const without = { Name: 'web', TaskTemplate: { ContainerSpec: { Image: 'nginx' } } }
  t.equal((await call('POST', `/services/web/update?version=${version}`, without)).status, 200)
  allocate()
  t.match(await call('DELETE', '/networks/front'), { status: 400, message: /is in use by task t1/ })
})

t.test('a service fails if its network is removed while it is created', async (t) => {
  const { call, create, cluster } = await withIngress(t)
  const { Id: id } = (await create('front')).json as { Id: string }
  cluster.beforeApply = () => {
    cluster.beforeApply = () => {}
    cluster.apply([{ kind: 'remove', objectKind: 'network', id }])
  }
  t.match(await call('POST', '/services/create', publishing), { status: 404, message: 'network front not found' })
  t.equal(cluster.store.count('service'), 0)
})

t.test('the ingress network can be replaced', async (t) => {
  const { call, create, cluster } = await withIngress(t)
  t.equal((await call('DELETE', '/networks/ingress')).status, 204)
  const { EndpointSpec } = publishing
  const service = { Name: 'web', TaskTemplate: { ContainerSpec: { Image: 'nginx' } }, EndpointSpec }
  const refused = {
    status: 400,
    message:
      'rpc error: code = FailedPrecondition desc = service needs ingress network, but no ingress network is present',
  }
  t.match(await call('POST', '/services/create', service), refused)
  const inner = { ...service, Name: 'inner' }
  t.equal((await call('POST', '/services/create', { ...inner, EndpointSpec: {} })).status, 201)
  const { version } = cluster.store.byName('service', 'inner')?.meta ?? {}
  t.match(
    await call('POST', `/services/inner/update?version=${version}`, inner),
    refused,
    'nor does an update publish one',
  )
  const IPAM = { Config: [{ Subnet: '10.11.0.0/16', Gateway: '10.11.0.2' }] }
  t.equal((await create('mine', { Ingress: true, IPAM })).status, 201)
  t.match(cluster.store.ingressNetwork(), { spec: { Name: 'mine' }, allocated: { vni: Number } })
  t.equal((await call('POST', '/services/create', service)).status, 201)
})

t.test('prune removes unused networks of this engine and of the cluster, but never the ingress network', async (t) => {
  const { call, create, cluster, engine } = await withIngress(t)
  await create('front')
  await create('spare', { Labels: { keep: 'no' } })
  await create('kept', { Labels: { keep: 'yes' } })
  await call('POST', '/services/create', publishing)
  const filters = encodeURIComponent(JSON.stringify({ 'label!': ['keep=yes'] }))
  t.match(await call('POST', `/networks/prune?filters=${filters}`), {
    status: 200,
    json: { NetworksDeleted: ['spare'] },
  })
  t.match(engine.seen.join('\n'), /^POST \/v1.41\/networks\/prune/m, 'the engine was asked as well')
  t.same(new Set(cluster.store.list('network').map(({ spec }) => spec.Name)), new Set(['front', 'ingress', 'kept']))
  t.match((await call('POST', '/networks/prune?filters={"until":["2000-01-01"]}')).json, { NetworksDeleted: null })
  t.match((await call('POST', '/networks/prune')).json, { NetworksDeleted: ['kept'] })
})

t.test('until of a prune may be a Unix time, a date or a duration', async (t) => {
  const now = Date.parse('2026-01-02T00:00:00Z')
  t.equal(parsePruneTime('1h30m', now), now - 90 * 60_000)
  t.equal(parsePruneTime('1000.5', now), 1_000_500)
  t.equal(parsePruneTime('2026-01-01T00:00:00Z', now), now - 24 * 3_600_000)
  t.throws(() => parsePruneTime('yesterday', now), { code: 'INVALID_PARAMETER' })
})
