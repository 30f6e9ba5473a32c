// The engine networks of a task's container, and the content of its hosts file.

import { mkdtempSync } from 'node:fs'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import t, { type Test } from 'tap'
import type { Attachment, Network } from '../../src/api/objects.ts'
import type { ContainerSpec, NetworkSpec, PortConfig } from '../../src/api/spec.ts'
import { silentLog } from '../../src/lib/log.ts'
import { ENDPOINT_SIBLINGS_KEY, portsOf, portsOption } from '../../src/overlay/records/driver-options.ts'
import { containerBody, NETWORK_COUNT_LABEL } from '../../src/worker/docker/container-body.ts'
import { EngineClient } from '../../src/worker/docker/engine-client.ts'
import { numbered } from '../../src/worker/docker/free-port.ts'
import { LocalNetworks } from '../../src/worker/docker/local-networks.ts'
import { asksForGateway, gatewayIn, withGateway } from '../../src/worker/docker/network-files.ts'
import { observed } from '../../src/worker/docker/observed.ts'
import {
  containerNetworks,
  hostsFile,
  ownAddresses,
  withPartNames,
  withSiblings,
} from '../../src/worker/docker/task-networks.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { META, makeResolvedTask, makeTask } from './task-factory.ts'

const FACTS = {
  driver: 'swarmctl',
  dnsAddress: '169.254.77.53',
  egressSubnet: '100.96.0.0/16',
  egressGateway: '100.96.0.1',
}

function network(id: string, subnets: readonly (readonly [string, string])[], spec: NetworkSpec = {}): Network {
  const allocated = { vni: 4097, subnets: subnets.map(([subnet, gateway]) => ({ subnet, gateway, ipRange: '' })) }
  return { kind: 'network', id, meta: META, spec: { Name: `${id}-net`, ...spec }, allocated }
}

const NETWORKS = new Map(
  [
    network('ingress', [['100.64.0.0/11', '100.64.0.1']], { Ingress: true, Name: 'ingress' }),
    network('front', [['10.0.1.0/24', '10.0.1.1']]),
    network('dual', [
      ['10.0.2.0/24', '10.0.2.1'],
      ['fd00:2::/64', 'fd00:2::1'],
    ]),
    network('inner', [['10.0.3.0/24', '10.0.3.1']], { Internal: true }),
  ].map((one) => [one.id, one]),
)

const AT: Readonly<Record<string, Attachment>> = {
  ingress: { networkId: 'ingress', addresses: ['100.64.4.9/11'], aliases: [] },
  front: { networkId: 'front', addresses: ['10.0.1.9/24'], aliases: ['www'] },
  dual: { networkId: 'dual', addresses: ['10.0.2.9/24', 'fd00:2::9/64'], aliases: [] },
  inner: { networkId: 'inner', addresses: ['10.0.3.9/24'], aliases: [] },
}

interface Needs {
  readonly ports?: readonly PortConfig[]
  readonly predefined?: string
  readonly spec?: ContainerSpec
}

function resolvedOf(names: readonly string[], { ports, predefined, spec }: Needs = {}) {
  const Networks = [...names.filter((name) => name !== 'ingress'), ...(predefined ? [predefined] : [])]
  const task = {
    ...makeTask({
      id: 'a',
      ...(ports && { ports }),
      spec: { ContainerSpec: { Image: 'x', ...spec }, Networks: Networks.map((Target) => ({ Target })) },
    }),
    attachments: names.flatMap((name) => AT[name] ?? []),
  }
  return { ...makeResolvedTask(task), networks: NETWORKS }
}

const plan = (names: readonly string[], needs?: Needs) => containerNetworks(resolvedOf(names, needs), FACTS)
const IFNAME = 'com.docker.network.endpoint.ifname'
const HOST_PORT: PortConfig = { Protocol: 'tcp', TargetPort: 80, PublishedPort: 8080, PublishMode: 'host' }

t.test(
  'a task on a cluster network has a fixed address there, and reaches the outside through the egress network',
  async (t) => {
    t.strictSame(plan(['front']), {
      networks: [
        {
          id: 'front',
          name: 'front-net',
          driver: 'swarmctl',
          subnets: [{ subnet: '10.0.1.0/24', gateway: '10.0.1.1' }],
          options: { 'io.swarmctl.network.id': 'front', 'io.swarmctl.network.vni': '4097' },
        },
        {
          id: 'egress',
          name: 'swarmctl_egress',
          driver: 'swarmctl',
          subnets: [{ subnet: '100.96.0.0/16', gateway: '100.96.0.1' }],
          options: {
            'io.swarmctl.network.id': 'egress',
            'io.swarmctl.network.vni': '0',
            'io.swarmctl.network.gateway': 'true',
          },
        },
      ],
      endpoints: [
        ['front-net', { IPAMConfig: { IPv4Address: '10.0.1.9' }, Aliases: ['www'] }],
        ['swarmctl_egress', { DriverOpts: { [IFNAME]: 'ethgw0' } }],
      ],
      nameServer: '169.254.77.53',
      addresses: [['front-net', ['10.0.1.9']]],
      ports: [],
    })
    t.strictSame(plan(['dual'])?.endpoints[0]?.[1], {
      IPAMConfig: { IPv4Address: '10.0.2.9', IPv6Address: 'fd00:2::9' },
    })
    t.equal(plan([]), undefined, 'on no network of the cluster')
  },
)

t.test(
  "a task with published ports is on its node's block of the ingress network, which is its default route",
  async (t) => {
    const given = plan(['ingress', 'front'])
    t.strictSame(
      given?.endpoints.map(([name]) => name),
      ['front-net', 'ingress'],
    )
    t.match(given?.networks[0], {
      name: 'ingress',
      subnets: [{ subnet: '100.64.4.0/23', gateway: '100.64.4.1' }],
      options: { 'io.swarmctl.network.gateway': 'true' },
    })
    t.strictSame(ownAddresses(given!), ['10.0.1.9'], 'its name is not that of its gateway address')
    t.strictSame(ownAddresses(plan(['ingress'])!), ['100.64.4.9'], 'unless it has no other')
  },
)

t.test('a task on internal networks only has no default route, and the gateway is its name server', async (t) => {
  const given = plan(['inner'])
  t.strictSame([given?.endpoints.map(([name]) => name), given?.nameServer], [['inner-net'], '10.0.3.1'])
  t.strictSame(
    plan(['inner'], { ports: [HOST_PORT] })?.endpoints.map(([name]) => name),
    ['inner-net'],
  )
  t.equal(plan(['inner', 'front'])?.nameServer, FACTS.dnsAddress)
})

t.test('a host-mode port is bound on those of its addresses that this node has', async (t) => {
  const resolved = resolvedOf(['front'], { ports: [HOST_PORT] })
  const bound = (addresses: string) => {
    const serviceLabels = { 'io.swarmctl.publish.8080/tcp': addresses }
    const body = containerBody(
      { ...resolved, task: { ...resolved.task, serviceLabels } },
      {
        spec: { Image: 'x' },
        files: [],
        dockerSocket: undefined,
        hostAddresses: () => [
          { device: 'lo', address: '127.0.0.1' },
          { device: 'eth0', address: '10.1.2.3' },
          { device: 'eth0', address: 'fd00::5' },
          { device: 'eth0', address: 'fe80::5' },
        ],
      },
    )
    return (body.HostConfig as { PortBindings: object }).PortBindings
  }
  const on = (...addresses: string[]) => ({ '80/tcp': addresses.map((HostIp) => ({ HostIp, HostPort: '8080' })) })
  t.strictSame(bound('127.0.0.1'), on('127.0.0.1'))
  t.strictSame(bound('10.1.0.0/16, 10.9.9.9, 127.0.0.5'), on('10.1.2.3', '127.0.0.5'))
  t.strictSame(bound('eth0'), on('10.1.2.3', 'fd00::5'))
  t.throws(() => bound('10.9.9.9,eth7'), {
    code: 'TASK_FAILED',
    message: 'published port 8080/tcp is for 10.9.9.9, eth7, which this node does not have',
  })
  const chosen = await numbered([{ TargetPort: 80 }], { 'io.swarmctl.publish.target-80/tcp': '127.0.0.1' })
  t.match(chosen, [{ target: 80, addresses: ['127.0.0.1'] }])
  t.same(await numbered([HOST_PORT], { 'io.swarmctl.publish.8080/tcp': '127.0.0.1,10.0.0.0/8' }), [
    { protocol: 'tcp', published: 8080, target: 80, addresses: ['127.0.0.1', '10.0.0.0/8'] },
  ])
  const ports = [
    { protocol: 'tcp', published: 8080, target: 80, addresses: ['127.0.0.1', 'fd00::/8'] },
    { protocol: 'udp', published: 53, target: 53 },
  ] as const
  t.equal(portsOption(ports), 'tcp/8080/80@127.0.0.1;fd00::/8,udp/53/53')
  t.strictSame(portsOf(portsOption(ports)), ports)
})

t.test('host-mode ports arrive through a bridge of the engine', async (t) => {
  const given = plan(['front'], { ports: [HOST_PORT] })
  t.strictSame(
    [given?.endpoints.map(([name]) => name), given?.nameServer],
    [['front-net', 'swarmctl_ports'], '10.0.1.1'],
  )
  t.match(given?.networks[1], { id: 'ports', driver: undefined })
})

t.test(
  'host-mode ports of a task whose gateway is on the ingress network are passed to the driver there',
  async (t) => {
    const ports = [{ protocol: 'tcp', published: 8080, target: 80 }] as const
    const resolved = resolvedOf(['ingress', 'front'], { ports: [HOST_PORT] })
    const given = containerNetworks(resolved, FACTS, ports)
    t.strictSame(
      given?.endpoints.map(([name, { DriverOpts }]) => [name, DriverOpts]),
      [
        ['front-net', undefined],
        ['ingress', { [IFNAME]: 'ethgw0', 'io.swarmctl.ports': 'tcp/8080/80' }],
      ],
    )
    const body = containerBody(resolved, {
      spec: { Image: 'x' },
      files: [],
      dockerSocket: undefined,
      networks: { endpoints: {}, count: 0, ports, nameServer: FACTS.dnsAddress },
    })
    t.match(body, { Labels: { 'io.swarmctl.ports': 'tcp/8080/80' } })
    t.strictSame(body.ExposedPorts, { '80/tcp': {} })
    t.notMatch(body.HostConfig, { PortBindings: Object }, 'the engine is not to hold the port')
    t.strictSame(observed(inspectedWith({ 'io.swarmctl.ports': 'tcp/8080/80,udp/53/53' })).ports, [
      HOST_PORT,
      { Protocol: 'udp', TargetPort: 53, PublishedPort: 53, PublishMode: 'host' },
    ])
  },
)

const inspectedWith = (Labels: Readonly<Record<string, string>>) => ({
  Id: 'c',
  State: { Status: 'running', Pid: 1, ExitCode: 0, Error: '' },
  Config: { Labels, Tty: false },
  NetworkSettings: {},
})

t.test('a port without a number gets a free one', async (t) => {
  const [tcp, udp, given] = await numbered([
    { TargetPort: 80, PublishMode: 'host' },
    { Protocol: 'udp', TargetPort: 53, PublishMode: 'host' },
    HOST_PORT,
  ])
  t.ok(tcp !== undefined && tcp.published > 1023 && udp !== undefined && udp.published > 1023)
  t.strictSame(given, { protocol: 'tcp', published: 8080, target: 80 })
})

t.test('a task’s own name servers are passed to the driver on each of its networks', async (t) => {
  const given = plan(['front', 'dual'], { spec: { DNSConfig: { Nameservers: ['9.9.9.9', '1.1.1.1'] } } })
  t.strictSame(
    given?.endpoints.map(([, { DriverOpts }]) => DriverOpts?.['io.swarmctl.dns']),
    Array(3).fill('9.9.9.9,1.1.1.1'),
  )
})

t.test("the engine's own networks and cluster networks exclude each other as in Docker", async (t) => {
  t.throws(() => plan(['front'], { predefined: 'host' }), { code: 'TASK_FAILED', message: /^conflicting options/ })
  t.throws(() => plan(['front'], { predefined: 'none' }), { message: /in private \(none\) mode/ })
  t.strictSame(
    plan(['front'], { predefined: 'bridge' })?.endpoints.map(([name]) => name),
    ['front-net', 'bridge'],
  )
})

t.test('a task waits for a network that this node has not received yet', async (t) => {
  t.throws(() => containerNetworks({ ...resolvedOf(['front']), networks: new Map() }, FACTS), {
    code: 'NETWORK_NOT_ASSIGNED',
    retryable: true,
  })
})

t.test('a container whose networks are connected one by one has a label with their number', async (t) => {
  const resolved = resolvedOf(['front'])
  const body = (endpoints: object) =>
    containerBody(resolved, {
      spec: { Image: 'x' },
      files: [],
      dockerSocket: undefined,
      networks: { endpoints: { ...endpoints }, count: 2, nameServer: FACTS.dnsAddress },
    })
  const one = body({ 'front-net': {} })
  t.strictSame(one.NetworkingConfig, { EndpointsConfig: { 'front-net': {} } })
  t.match(one, { HostConfig: { NetworkMode: 'front-net' } })
  t.match(one, { Labels: { [NETWORK_COUNT_LABEL]: '2' } })
  t.notMatch(body({ 'front-net': {}, other: {} }), { Labels: { [NETWORK_COUNT_LABEL]: String } })
})

t.test("the engine's resolver forwards to the data plane, and keeps the task's other settings", async (t) => {
  const { HostConfig } = containerBody(resolvedOf(['front']), {
    spec: { Image: 'x', DNSConfig: { Nameservers: ['9.9.9.9'], Options: ['ndots:3'] } },
    files: [],
    dockerSocket: undefined,
    networks: { endpoints: { 'front-net': {} }, count: 1, nameServer: FACTS.dnsAddress },
  })
  t.hasStrict(HostConfig, { Dns: [FACTS.dnsAddress], DnsOptions: ['ndots:3'] })
})

t.test("a task's options of a network reach the driver, except for swarmd's own", async (t) => {
  const resolved = resolvedOf(['front'])
  const DriverOpts = { [IFNAME]: 'lan', 'io.swarmctl.ports': 'tcp/22/22' }
  const task = { ...resolved.task, spec: { ...resolved.task.spec, Networks: [{ Target: 'front', DriverOpts }] } }
  t.strictSame(containerNetworks({ ...resolved, task }, FACTS)?.endpoints[0]?.[1].DriverOpts, { [IFNAME]: 'lan' })
  t.equal(plan(['ingress'])?.endpoints[0]?.[1].DriverOpts, undefined, 'the only link of a task is eth0')
})

t.test('hosts lists the container with its cluster addresses, and the requested extra hosts', async (t) => {
  const file = hostsFile(['db:10.9.9.9', 'six:fd00::1'], ['10.0.1.9', 'fd00:2::9'], 'web.example.com')
  t.match(file, /^127\.0\.0\.1\tlocalhost\n/)
  t.ok(
    file.endsWith('10.9.9.9\tdb\nfd00::1\tsix\n10.0.1.9\tweb.example.com web\nfd00:2::9\tweb.example.com web\n'),
    file,
  )
})

interface EngineNetworkBody {
  readonly Name: string
  readonly Driver: string
  readonly IPAM: unknown
  readonly Labels: Readonly<Record<string, string>>
}

/** An engine that can only manage networks. */
async function networksOn(t: Test, apiVersion: string) {
  const networks = new Map<string, EngineNetworkBody>()
  /** Docker can keep an empty network until it restarts, after containers have left it in parallel. */
  const stuck = new Set<string>()
  const answer = async (request: IncomingMessage, response: ServerResponse) => {
    const url = new URL(request.url ?? '/', 'http://engine')
    const name = url.pathname.split('/').pop() ?? ''
    if (name === 'version') {
      response.writeHead(200, { 'content-type': 'application/json' })
      response.end(JSON.stringify({ ApiVersion: apiVersion, MinAPIVersion: '1.24' }))
      return
    }
    if (request.method === 'DELETE' && stuck.has(name)) {
      response.writeHead(403, { 'content-type': 'application/json' })
      response.end(JSON.stringify({ message: `network ${name} has active endpoints` }))
      return
    }
    const isThere = networks.has(name)
    if (request.method === 'DELETE') networks.delete(name)
    if (request.method !== 'POST') {
      const { label = [] } = JSON.parse(url.searchParams.get('filters') ?? '{}') as {
        readonly label?: readonly string[]
      }
      const has = ({ Labels }: EngineNetworkBody) =>
        label.every((each) => Object.entries(Labels).some(([key, value]) => [key, `${key}=${value}`].includes(each)))
      const list = [...networks.values()].filter(has).map((one) => ({ ...one, Id: one.Name }))
      response.writeHead(request.method === 'GET' ? 200 : isThere ? 204 : 404, { 'content-type': 'application/json' })
      response.end(request.method === 'GET' ? JSON.stringify(list) : '')
      return
    }
    const body = (await json(request)) as EngineNetworkBody
    const status = networks.has(body.Name) ? 409 : 201
    if (status === 201) networks.set(body.Name, body)
    response.writeHead(status, { 'content-type': 'application/json' })
    response.end(JSON.stringify(status === 201 ? { Id: body.Name } : { message: 'already exists' }))
  }
  const engine = createServer((request, response) => void answer(request, response))
  const socketPath = join(mkdtempSync(join(tmpdir(), 'engine-')), 's')
  await new Promise<void>((resolve) => engine.listen(socketPath, resolve))
  t.teardown(() => engine.close())
  const client = new EngineClient(`unix://${socketPath}`)
  t.teardown(() => client.close())
  const clock = new VirtualClock()
  const parts = new LocalNetworks(client, { clock, log: silentLog })
  const sweepLater = async () => {
    await parts.sweep()
    await clock.advance(60_000)
    await parts.sweep()
  }
  return { networks, stuck, parts, sweepLater }
}

t.test('the driver of older engines learns how many links a container gets', async (t) => {
  const counts = (names: readonly string[], needs?: Needs) =>
    withSiblings(plan(names, needs)!).map(([name, { DriverOpts }]) => [name, DriverOpts?.[ENDPOINT_SIBLINGS_KEY]])
  t.strictSame(counts(['front']), [
    ['front-net', '2'],
    ['swarmctl_egress', '2'],
  ])
  t.strictSame(counts(['inner']), [['inner-net', undefined]])
  t.strictSame(counts(['front'], { ports: [HOST_PORT] }), [
    ['front-net', undefined],
    ['swarmctl_ports', undefined],
  ])
})

t.test('the part of a network whose block of addresses has changed is created again', async (t) => {
  const { networks, stuck, parts } = await networksOn(t, '1.44')
  const block = (octet: number) => ({
    id: 'ingress',
    name: 'ingress',
    driver: 'swarmctl',
    subnets: [{ subnet: `100.64.${octet}.0/23`, gateway: `100.64.${octet}.1` }],
    options: {},
  })
  for (const octet of [2, 4]) {
    await parts.lease('task', [block(octet)])
    t.match(networks.get('ingress'), { IPAM: { Config: [{ Subnet: `100.64.${octet}.0/23` }] } })
  }
  stuck.add('ingress')
  for (const holder of ['first', 'second']) {
    parts.forget()
    const names = [...(await parts.lease(holder, [block(6)]))]
    t.same(names, [['ingress', 'ingress.ingress']], `the ${holder} task gets one beside a part that cannot be removed`)
  }
  t.match(networks.get('ingress.ingress'), { IPAM: { Config: [{ Subnet: '100.64.6.0/23' }] } })
})

t.test('another engine network with the same name stays, and the part gets another name', async (t) => {
  const { networks, parts, sweepLater } = await networksOn(t, '1.44')
  const own = { Name: 'front', Driver: 'bridge', IPAM: { Config: [] }, Labels: {} }
  networks.set('front', own)
  const front = {
    id: 'f1',
    name: 'front',
    driver: 'swarmctl',
    subnets: [{ subnet: '10.0.1.0/24', gateway: '10.0.1.1' }],
    options: {},
  }
  t.same([...(await parts.lease('a', [front]))], [['front', 'front.f1']])
  t.equal(networks.get('front'), own)
  t.match(networks.get('front.f1'), { Driver: 'swarmctl' })
  networks.delete('front')
  parts.forget()
  t.same([...(await parts.lease('b', [front]))], [['front', 'front.f1']], 'also when its name is free again')
  parts.release('a')
  await sweepLater()
  t.same([...networks.keys()], ['front.f1'], 'it stays while somebody has a lease on it')
  parts.release('b')
  await sweepLater()
  t.same([...networks.keys()], [])
})

t.test('the part of a removed network with the same name is replaced', async (t) => {
  const { networks, parts } = await networksOn(t, '1.44')
  const network = (id: string, subnet: string) => ({
    id,
    name: 'front',
    driver: 'swarmctl',
    subnets: [{ subnet, gateway: '' }],
    options: {},
  })
  await parts.lease('a', [network('old', '10.0.1.0/24')])
  parts.release('a')
  t.same([...(await parts.lease('b', [network('new', '10.0.2.0/24')]))], [['front', 'front']])
  t.match([...networks.values()], [{ IPAM: { Config: [{ Subnet: '10.0.2.0/24' }] } }])
})

t.test('host-gateway becomes each address that the engine has for it', async (t) => {
  const extra = ['h:host-gateway', 'db:10.9.9.9', 'h:10.8.8.8', 'other:host-gateway']
  t.ok(asksForGateway(extra))
  t.notOk(asksForGateway(['host-gateway:10.9.9.9']))
  t.same(withGateway(extra, ['172.17.0.1', 'fd00::1']), [
    'h:172.17.0.1',
    'h:fd00::1',
    'db:10.9.9.9',
    'h:10.8.8.8',
    'other:172.17.0.1',
    'other:fd00::1',
  ])
  const engines = '127.0.0.1\tlocalhost\n192.0.2.7\th\nfd00::7\th\n10.9.9.9\tdb\n10.8.8.8\th\n192.0.2.7\tother\n'
  t.same(gatewayIn(engines, extra), ['192.0.2.7', 'fd00::7'])
  t.same(gatewayIn(engines, ['db:10.9.9.9']), [])
})

t.test('a network without IPv4 is created if the engine supports it, and refused otherwise', async (t) => {
  const six = {
    id: 'six',
    name: 'six',
    driver: 'swarmctl',
    subnets: [{ subnet: 'fd00:6::/64', gateway: '' }],
    options: {},
  }
  const both = { ...six, id: 'both', name: 'both', subnets: [...six.subnets, { subnet: '10.0.6.0/24', gateway: '' }] }
  const able = await networksOn(t, '1.48')
  await able.parts.lease('task', [six, both])
  t.match(able.networks.get('six'), { EnableIPv4: false, EnableIPv6: true })
  t.notOk('EnableIPv4' in (able.networks.get('both') ?? {}))
  const old = await networksOn(t, '1.41')
  await t.rejects(old.parts.lease('task', [six]), {
    code: 'TASK_FAILED',
    message: "network six has no IPv4 subnet: it needs a Docker Engine with API 1.48 or later: this node's has 1.41",
  })
  await old.parts.lease('task', [both])
  t.same([...old.networks.keys()], ['both'])
})

/** The networks of a task that `up` has deployed. `app-db.ID` would sort before `app.ID`. */
function ofProject() {
  const Labels = { 'com.docker.stack.namespace': 'shop' }
  const networks = new Map([
    ['front', network('front', [['10.0.1.0/24', '10.0.1.1']], { Name: 'app', Labels })],
    ['inner', network('inner', [['10.0.3.0/24', '10.0.3.1']], { Name: 'app-db', Labels })],
  ])
  const { task, ...rest } = resolvedOf(['inner', 'front'])
  const serviceLabels = { 'io.swarmctl.first-start': '10m' }
  return containerNetworks({ ...rest, networks, task: { ...task, serviceLabels } }, FACTS)!
}

t.test("a project's networks have their own names, and the first gives the host name its address", async (t) => {
  const { parts } = await networksOn(t, '1.44')
  const { networks } = ofProject()
  t.strictSame([...(await parts.lease('task', networks)).values()], ['app-db', 'app', 'swarmctl_egress'])
  t.equal(ownAddresses(ofProject())[0], '10.0.1.9')
})

t.test("the host name's addresses follow the engine's names of the networks, as the links do", async (t) => {
  const named = (app: string, db: string) =>
    ownAddresses(withPartNames(ofProject(), new Map(Object.entries({ app, 'app-db': db }))))
  t.strictSame(named('app.front', 'app-db.inner'), ['10.0.3.9', '10.0.1.9'], 'both from 0.6.0')
  t.strictSame(named('app.front', 'app-db'), ['10.0.3.9', '10.0.1.9'], 'app-db was added later')
  t.strictSame(named('app', 'app-db.inner'), ['10.0.1.9', '10.0.3.9'], 'app was added later')
})

t.test('a network that is named NAME.ID serves new tasks too, and gets its name after the last', async (t) => {
  const { networks, parts, sweepLater } = await networksOn(t, '1.44')
  const nameFor = async (task: string) => (await parts.lease(task, ofProject().networks)).get('app')
  networks.set('app', { Name: 'app', Driver: 'bridge', IPAM: {}, Labels: {} })
  t.equal(await nameFor('first'), 'app.front')
  networks.delete('app')
  parts.forget()
  t.equal(await nameFor('second'), 'app.front')
  for (const task of ['first', 'second']) parts.release(task)
  await sweepLater()
  t.equal(await nameFor('third'), 'app')
})
