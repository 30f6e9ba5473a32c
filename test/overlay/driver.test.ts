// The network driver and the IPAM driver without an engine: their answers, and the state that they save and remove.
import t, { type Test } from 'tap'
import type { Ipv6Support, OverlayNetwork } from '../../src/api/networks/data-plane.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { silentLog } from '../../src/lib/log.ts'
import { EngineState, Leftovers } from '../../src/overlay/driver/engine-state.ts'
import { ipamDriverMethods } from '../../src/overlay/driver/ipam-driver.ts'
import { LINK_NAME_KEY, linkNaming } from '../../src/overlay/driver/link-name.ts'
import { type Answer, networkDriverMethods } from '../../src/overlay/driver/network-driver.ts'
import { correctedHosts } from '../../src/overlay/driver/own-name.ts'
import { engineSettings } from '../../src/overlay/engine-settings.ts'
import { DesiredStore, EGRESS_NETWORK_ID } from '../../src/overlay/records/desired-state.ts'
import { ENDPOINT_SIBLINGS_KEY, NETWORK_ID_KEY } from '../../src/overlay/records/driver-options.ts'
import { peer } from './support/records.ts'

const id = (digit: string) => digit.repeat(64)
const NET = id('a')
const EGRESS = id('e')
const GATEWAY = id('9')
const overlay: OverlayNetwork = {
  id: 'overlay0',
  name: 'front',
  vni: 4097,
  subnets: [{ subnet: '10.0.1.0/24', gateway: '10.0.1.1' }],
  internal: false,
  encrypted: false,
  attachable: true,
  ingress: false,
  mtu: 0,
}

interface DriverOptions {
  readonly ipv6?: Ipv6Support
  /** What another node has. */
  readonly peersIpv6?: Ipv6Support
  /** Creating a link waits for this; a rejection is an error of the kernel. */
  readonly link?: (endpointId: string) => Promise<void>
}

async function driver(t: Test, options: DriverOptions = {}) {
  const path = `${t.testdir({})}/engine.json`
  const engine = new EngineState(path, silentLog)
  await engine.load()
  const store = new DesiredStore()
  store.apply({
    self: { nodeId: 'node1', number: 3, address: '192.0.2.1', dataPathPort: 4789 },
    revision: 1,
    complete: true,
    set: [
      { kind: 'overlay-network', network: overlay },
      {
        kind: 'overlay-network',
        network: {
          ...overlay,
          id: 'ingress0',
          ingress: true,
          subnets: [{ subnet: '100.64.0.0/11', gateway: '100.64.0.1' }],
        },
      },
    ],
    removed: [],
  })
  if (options.peersIpv6) {
    const set = [{ kind: 'peer', peer: { ...peer(9, '192.0.2.9'), ipv6: options.peersIpv6 } }] as const
    store.apply({ self: store.state.self, revision: 2, complete: false, set, removed: [] })
  }
  const kernel: string[] = []
  const methods = {
    ...networkDriverMethods({
      engine,
      state: () => store.state,
      network: async (networkId) => {
        if (networkId !== EGRESS_NETWORK_ID && !store.state.networks.has(networkId)) {
          throw new CodedError('NETWORK_UNKNOWN', 'unknown')
        }
      },
      attach: async (local) => {
        await options.link?.(local.endpointId)
        kernel.push(`attach ${local.endpointId.slice(0, 2)} ${local.addresses.join(' ')}`)
      },
      detach: async (endpointId) => void kernel.push(`detach ${endpointId.slice(0, 2)}`),
      containerSetup: {
        joined: async (_, linkName) => linkNaming(linkName, false).prefix,
        placed: async () => {},
        left: async () => {},
      },
      ipv6: () => options.ipv6,
    }),
    ...ipamDriverMethods(engine),
  }
  const call = async (name: string, request: Answer = {}): Promise<Answer> => {
    const method = methods[name]
    if (!method) throw new Error(`no ${name}`)
    return method(request, new AbortController().signal)
  }
  const create = (NetworkID: string, networkId: string, pool: string) =>
    call('NetworkDriver.CreateNetwork', {
      NetworkID,
      Options: { 'com.docker.network.generic': { [NETWORK_ID_KEY]: networkId } },
      IPv4Data: [{ Pool: pool }],
    })
  await create(NET, 'overlay0', '10.0.1.0/24')
  await create(EGRESS, EGRESS_NETWORK_ID, '100.96.0.0/16')
  await create(GATEWAY, 'ingress0', '100.64.6.0/23')
  const join = async (NetworkID: string, EndpointID: string, Address: string, Options: Answer = {}) => {
    const Interface = { Address }
    const created = await call('NetworkDriver.CreateEndpoint', { NetworkID, EndpointID, Interface, Options })
    const joined = await call('NetworkDriver.Join', { NetworkID, EndpointID, SandboxKey: '/box' })
    return { created, joined }
  }
  return { call, join, engine, kernel, path }
}

t.test('only networks of the cluster can be created', async (t) => {
  const { call } = await driver(t)
  await t.rejects(call('NetworkDriver.CreateNetwork', { NetworkID: NET, Options: {} }), {
    code: 'NOT_A_CLUSTER_NETWORK',
  })
  await t.rejects(call('NetworkDriver.CreateNetwork', { NetworkID: '../../etc', Options: {} }), CodedError)
})

t.test('an end point on an overlay gets a MAC derived from its address, a link and no gateway', async (t) => {
  const { join, kernel } = await driver(t)
  const { created, joined } = await join(NET, id('1'), '10.0.1.20/24')
  t.same(
    created,
    { Interface: { MacAddress: '02:42:0a:00:01:14' } },
    "the answer does not repeat the engine's own values",
  )
  t.same(joined, {
    InterfaceName: { SrcName: 'fc11111111111', DstPrefix: 'eth' },
    DisableGatewayService: true,
  })
  t.same(kernel, ['attach 11 10.0.1.20'])
})

t.test('links of a container are created in parallel, and the last Join waits for all of them', async (t) => {
  const two = { [ENDPOINT_SIBLINGS_KEY]: '2' }
  let release = () => {}
  const slow = new Promise<void>((resolve) => {
    release = resolve
  })
  const { join, kernel, path } = await driver(t, { link: async (one) => (one === id('1') ? slow : undefined) })
  await join(NET, id('1'), '10.0.1.20/24', two)
  t.same(kernel, [], 'the first Join answers at once')
  const read = new EngineState(path, silentLog)
  await read.load()
  t.same(
    [...read.endpoints.values()].map(({ joined, siblings }) => [joined, siblings]),
    [[true, 2]],
    'saved, so that a restarted driver continues to count',
  )
  let answered = false
  const last = join(EGRESS, id('2'), '100.96.0.2/16', two).then(() => {
    answered = true
  })
  while (kernel.length === 0) await new Promise((resolve) => setTimeout(resolve, 5))
  t.same([kernel, answered], [['attach 22 100.96.0.2'], false])
  release()
  await last
  t.same(kernel, ['attach 22 100.96.0.2', 'attach 11 10.0.1.20'])
})

t.test('the last Join fails if one of the links cannot be created', async (t) => {
  const link = async (one: string) => {
    if (one === id('1')) throw new CodedError('NETWORK_UNUSABLE', 'no')
  }
  const { call, join } = await driver(t, { link })
  const two = { [ENDPOINT_SIBLINGS_KEY]: '2' }
  await join(NET, id('1'), '10.0.1.20/24', two)
  await t.rejects(join(EGRESS, id('2'), '100.96.0.2/16', two), { code: 'NETWORK_UNUSABLE' })
  for (const [NetworkID, EndpointID] of [
    [NET, id('1')],
    [EGRESS, id('2')],
  ])
    await call('NetworkDriver.Leave', { NetworkID, EndpointID })
  await join(NET, id('3'), '10.0.1.21/24', two)
  await join(EGRESS, id('4'), '100.96.0.3/16', two)
  t.pass('the next container is another matter')
})

t.test('the gateway networks provide the default route, with IPv6 if the host has it', async (t) => {
  const four = await driver(t)
  t.match((await four.join(EGRESS, id('2'), '100.96.0.2/16')).joined, { Gateway: '100.96.0.1' })
  t.notOk('GatewayIPv6' in (await four.join(GATEWAY, id('3'), '100.64.6.9/23')).joined)
  const both = await driver(t, { ipv6: 'address' })
  const { created, joined } = await both.join(GATEWAY, id('3'), '100.64.6.9/23')
  t.match(created, { Interface: { AddressIPv6: 'fd73:7761:726d:1::6440:609/119' } })
  t.match(joined, { Gateway: '100.64.6.1', GatewayIPv6: 'fd73:7761:726d:1::6440:601' })
})

t.test('a task with published ports gets IPv6 for the clients of another node, if its kernel can', async (t) => {
  const hasIpv6 = async (options: DriverOptions, network: string, address: string) =>
    'GatewayIPv6' in (await (await driver(t, options)).join(network, id('3'), address)).joined
  t.ok(await hasIpv6({ peersIpv6: 'address' }, GATEWAY, '100.64.6.9/23'))
  t.notOk(await hasIpv6({ peersIpv6: 'address' }, EGRESS, '100.96.0.2/16'))
  t.notOk(await hasIpv6({ peersIpv6: 'address', ipv6: 'disabled' }, GATEWAY, '100.64.6.9/23'))
  t.notOk(await hasIpv6({ peersIpv6: 'disabled' }, GATEWAY, '100.64.6.9/23'))
})

t.test('repeated calls, and calls that are missing after a crash, do no harm', async (t) => {
  const { call, join, engine, kernel } = await driver(t)
  await join(NET, id('1'), '10.0.1.20/24')
  // the engine crashed, and a new container has the address
  await join(NET, id('2'), '10.0.1.20/24')
  t.same(kernel, ['attach 11 10.0.1.20', 'detach 11', 'attach 22 10.0.1.20'])
  t.same([...engine.endpoints.keys()], [id('2')])
  for (const EndpointID of [id('2'), id('2'), id('7')]) {
    await call('NetworkDriver.Leave', { NetworkID: NET, EndpointID })
    await call('NetworkDriver.DeleteEndpoint', { NetworkID: NET, EndpointID })
  }
  t.same([...engine.locals()], [])
  await t.rejects(call('NetworkDriver.Join', { NetworkID: NET, EndpointID: id('2') }), { code: 'NO_END_POINT' })
})

t.test('the state is saved even if its folder is missing', async (t) => {
  const path = `${t.testdir({})}/net/engine.json`
  const [engine, read] = [new EngineState(path, silentLog), new EngineState(path, silentLog)]
  engine.egress.add('100.96.0.2')
  await engine.save()
  await read.load()
  t.same([...read.egress], ['100.96.0.2'])
})

t.test('networks, end points and allocated addresses survive a restart', async (t) => {
  const { join, call, path } = await driver(t)
  const pool = await call('IpamDriver.RequestPool', {
    Pool: '100.96.0.0/16',
    Options: { [NETWORK_ID_KEY]: EGRESS_NETWORK_ID },
  })
  await call('IpamDriver.RequestAddress', { PoolID: pool.PoolID })
  await join(NET, id('1'), '10.0.1.20/24')
  const again = new EngineState(path, silentLog)
  await again.load()
  t.same([...again.networks.keys()], [NET, EGRESS, GATEWAY])
  t.match(
    [...again.locals()],
    [{ endpointId: id('1'), networkId: 'overlay0', sandbox: '/box', addresses: ['10.0.1.20'] }],
  )
  t.same([...again.egress], ['100.96.0.2'])
})

t.test('IPAM accepts all subnets and addresses of the cluster, even overlapping ones', async (t) => {
  const { call } = await driver(t)
  const request = { Pool: '10.0.1.0/24', Options: { [NETWORK_ID_KEY]: 'overlay0' } }
  const [one, two] = [await call('IpamDriver.RequestPool', request), await call('IpamDriver.RequestPool', request)]
  t.same(one, two)
  t.equal(one.Pool, '10.0.1.0/24')
  const { PoolID } = one
  for (const _ of [1, 2]) {
    t.same(await call('IpamDriver.RequestAddress', { PoolID, Address: '10.0.1.20' }), {
      Address: '10.0.1.20/24',
      Data: {},
    })
  }
  const Options = { RequestAddressType: 'com.docker.network.gateway' }
  t.match(await call('IpamDriver.RequestAddress', { PoolID, Options }), { Address: '10.0.1.1/24' })
  await t.rejects(call('IpamDriver.RequestAddress', { PoolID }), { code: 'NO_ADDRESS' }, 'not created through swarmd')
  t.same(await call('IpamDriver.ReleaseAddress', { PoolID, Address: '10.0.1.20' }), {})
  await call('IpamDriver.ReleaseAddress', { PoolID: '', Address: 'fd73::1' })
  await t.rejects(call('IpamDriver.RequestPool', {}), { code: 'INVALID_POOL' })
})

t.test('addresses on the egress network are reused late', async (t) => {
  const { call, engine } = await driver(t)
  const { PoolID } = await call('IpamDriver.RequestPool', {
    Pool: '100.96.0.0/16',
    Options: { [NETWORK_ID_KEY]: EGRESS_NETWORK_ID },
  })
  const next = async () => String((await call('IpamDriver.RequestAddress', { PoolID })).Address)
  t.same([await next(), await next()], ['100.96.0.2/16', '100.96.0.3/16'])
  await call('IpamDriver.ReleaseAddress', { PoolID, Address: '100.96.0.2' })
  t.equal(await next(), '100.96.0.4/16')
  engine.egress.clear()
  engine.egress.add('100.96.255.254')
  t.equal(await next(), '100.96.0.2/16', 'after the last address comes the first one, except the gateway')
})

t.test('what a crash left behind is removed after a while, not at once', async (t) => {
  const { call, join, engine, kernel } = await driver(t)
  const { PoolID } = await call('IpamDriver.RequestPool', {
    Pool: '100.96.0.0/16',
    Options: { [NETWORK_ID_KEY]: EGRESS_NETWORK_ID },
  })
  for (const [EndpointID, Address] of [
    [id('1'), '100.96.0.2/16'],
    [id('2'), '100.96.0.3/16'],
  ] as const) {
    await call('IpamDriver.RequestAddress', { PoolID })
    await join(EGRESS, EndpointID, Address)
  }
  await call('IpamDriver.RequestAddress', { PoolID })
  const leftovers = new Leftovers({ engine, forget: async (endpointId) => void kernel.push(`forgot ${endpointId[0]}`) })
  const sweep = (seconds: number, ...linked: string[]) => leftovers.sweep(new Set(linked), seconds * 1000)
  t.same(await sweep(0, id('1')), [])
  t.same(await sweep(20, id('1'), id('2')), [], 'its link was there again')
  t.same(await sweep(40, id('1')), [])
  t.same(await sweep(71, id('1')), [id('2')])
  t.same([...engine.egress], ['100.96.0.2', '100.96.0.4'])
  t.same(await sweep(700, id('1')), ['100.96.0.4'], 'an address without an end point')
  t.equal(kernel.at(-1), 'forgot 2')
})

t.test('a link gets its wanted name from the prefix if it can, and else by a later change', async (t) => {
  const { join, engine } = await driver(t)
  const { joined } = await join(EGRESS, id('1'), '100.96.0.2/16', { [LINK_NAME_KEY]: 'ethgw0' })
  t.match(joined, { InterfaceName: { DstPrefix: 'ethgw' } })
  t.same(linkNaming('lan', true), { prefix: 'swc', rename: 'lan' })
  t.same(linkNaming('eth0', true), { prefix: 'swc', rename: 'eth0' }, 'another link may come first')
  t.same(linkNaming('lan', false), { prefix: 'eth', rename: undefined }, 'an older engine ignores it, as in Docker')
  for (const name of ['a b', 'x\nlink del eth0', '..', 'a/b', 'n'.repeat(16)]) {
    await t.rejects(join(NET, id('2'), '10.0.1.20/24', { [LINK_NAME_KEY]: name }), { code: 'INVALID_REQUEST' })
  }
  t.notOk(engine.endpoints.has(id('2')))
})

const FIREWALL = { hasFirewall: true, masquerades: true }

t.test("the engine's name servers come from its flags or its daemon.json", async (t) => {
  t.same(engineSettings(['dockerd'], '{"dns": ["10.0.0.2", "fd00::2", "nonsense", 7], "data-root": "/srv/docker"}'), {
    dataRoot: '/srv/docker',
    nameServers: ['10.0.0.2', 'fd00::2'],
    ...FIREWALL,
  })
  const flags = ['dockerd', '--dns', '10.0.0.3', '--dns-search=lan', '--dns=10.0.0.4,10.0.0.5', '--data-root=/d']
  t.same(engineSettings(flags, ''), { dataRoot: '/d', nameServers: ['10.0.0.3', '10.0.0.4', '10.0.0.5'], ...FIREWALL })
  for (const config of ['', 'null', '[', '{"dns": "10.0.0.2"}']) {
    t.same(engineSettings([], config), { dataRoot: '/var/lib/docker', nameServers: [], ...FIREWALL }, config)
  }
})

t.test("the engine's firewall can be switched off by a flag or in its daemon.json", async (t) => {
  t.has(engineSettings(['dockerd', '--iptables=false', '--ip-masq'], ''), { hasFirewall: false, masquerades: true })
  t.has(engineSettings(['dockerd', '--iptables=true'], '{"ip-masq": false}'), { hasFirewall: true, masquerades: false })
  t.has(engineSettings(['dockerd'], '{"iptables": false}'), { hasFirewall: false })
})

t.test('the addresses of the egress link leave a hosts file, and an extra host at its gateway stays', async (t) => {
  const kept = ['127.0.0.1\tlocalhost', '100.96.0.1\thost', '# 100.96.0.7', '10.0.1.20\tweb', '']
  const hosts = [...kept.slice(0, 3), '::ffff:100.96.0.7\tweb', 'fd73::7\tweb', '::ffff:10.0.1.20\tweb', ''].join('\n')
  t.equal(correctedHosts(hosts, ['100.96.0.0/16', 'fd73::/96']), kept.join('\n'))
})
