// The names of services that stand for a host outside the cluster, for containers and for the HTTP proxy.

import type { Answer } from 'dns-packet'
import t, { type Test } from 'tap'
import { BACKEND_SUFFIX, externalBackend } from '../../src/api/networks/backend-address.ts'
import type { DataPlaneRecord, OverlayService } from '../../src/api/networks/data-plane.ts'
import { PROXY_WAIT_MS } from '../../src/overlay/dns/host-lookups.ts'
import { REFUSAL_CHECK_MS } from '../../src/overlay/dns/refusal-watch.ts'
import { closedSubnets } from '../../src/overlay/driver/engine-containers.ts'
import { EngineNames } from '../../src/overlay/driver/engine-names.ts'
import { attachment, Fake, HOST_SERVERS, INTERNAL, OWN_ADDRESS, task, until, WEB, World } from './support/dns-world.ts'

const HOST = 'db.example.com'
const PROXY = '127.0.0.20'
const NODE = '198.51.100.2'
const SERVFAIL = 2
const NXDOMAIN = 3

function service(serviceId: string, networkId: string, fields: Partial<OverlayService>): DataPlaneRecord {
  const plain = {
    serviceId,
    networkId,
    name: `shop_${serviceId}`,
    aliases: [],
    virtualIps: [],
    ports: [],
    affinity: false,
  }
  return { kind: 'overlay-service', service: { ...plain, ...fields } }
}

const db = (external: string | undefined, networkId = 'front'): DataPlaneRecord =>
  service('db', networkId, { aliases: ['db', 'sql'], virtualIps: ['10.0.1.9'], ...(external && { external }) })

const routed = (external: string, port = 5001, subnet = '10.7.0.0/24'): DataPlaneRecord =>
  service('nas', 'ingress', { external, externalRoutes: { ports: [port], subnets: [{ network: 'far', subnet }] } })

const backend = (port: number): string => `${externalBackend('nas', port)}${BACKEND_SUFFIX}`

/** A node with a proxy. Its outside name server gives every name the addresses in `zone`, behind a CNAME. */
async function start(t: Test) {
  const world = new World()
  await world.open()
  const outside = await Fake.open(HOST_SERVERS[0], world.forwardPort)
  t.teardown(() => {
    world.close()
    outside.close()
  })
  const zone = { addresses: ['192.0.2.1', '2001:db8::1'], ttl: 0 }
  outside.script = ({ name, type }) => {
    const addresses = zone.addresses.filter((one) => one.includes(':') === (type === 'AAAA'))
    const records = addresses.map((data) => ({ name: 'real.example.com', type, ttl: zone.ttl, data }) as Answer)
    return { answers: [{ name, type: 'CNAME', ttl: 300, data: 'real.example.com' }, ...records] }
  }
  world.hostServers = [HOST_SERVERS[0]]
  world.self = { nodeId: 'n1', number: 1, address: '198.51.100.1', dataPathPort: 4789 }
  world.locals.splice(0, Infinity, ...world.locals.slice(0, 3), attachment('ingress', 'proxy', PROXY))
  const record = task(9, PROXY)
  const ports = [80, 443].map((port) => ({
    protocol: 'tcp' as const,
    published: port,
    target: port,
    preferLocal: true,
  }))
  const peer = {
    nodeId: 'n2',
    hostname: '',
    number: 2,
    address: NODE,
    port: 0,
    mtu: 0,
    encryptionKeys: [],
    encryptionProblem: '',
  }
  if (record.kind === 'end-point')
    world.change([
      { ...record, endpoint: { ...record.endpoint, networkId: 'ingress', serviceId: 'proxy', httpRole: 'proxy' } },
      service('proxy', 'ingress', { ports }),
      { kind: 'peer', peer },
    ])
  const data = async (...asked: Parameters<World['ask']>): Promise<readonly string[]> =>
    (await world.ask(...asked)).data
  return { world, outside, zone, data }
}

t.test('all names are a CNAME with the addresses, which follow the outside and its time to live', async (t) => {
  const { world, zone, data } = await start(t)
  zone.ttl = 30
  world.change([db(HOST)])
  for (const name of ['db', 'shop_db', 'SQL', 'db.front', 'tasks.db', 'all.tasks.db', 'tasks.shop_db.front', '1.db'])
    t.same(await data(name), [HOST, '192.0.2.1'], name)
  t.same((await world.askTcp(['db']))[0]?.data, [HOST, '192.0.2.1'])
  t.same(await data('db', WEB, { type: 'AAAA' }), [HOST, '2001:db8::1'])
  t.same(await data('db', WEB, { type: 'CNAME' }), [HOST])
  t.match(await world.ask('db', WEB, { type: 'MX' }), { rcode: 'NOERROR', data: { length: 0 } })
  zone.addresses = ['192.0.2.2']
  await world.clock.advance(10_000)
  t.match((await world.ask('db')).packet.answers, [
    { name: 'db', type: 'CNAME', ttl: 1 },
    { name: HOST, type: 'A', ttl: 20, data: '192.0.2.1' },
  ])
  await world.clock.advance(20_000)
  t.same(await data('db'), [HOST, '192.0.2.2'])
  world.change([db(undefined)])
  t.same([await data('db'), await data('tasks.db')], [['10.0.1.9'], []], 'without the label')
})

t.test('the host name of its containers leads outside too, unless something inside has that name', async (t) => {
  const { world, zone, data } = await start(t)
  const withHostname = (hostname: string): DataPlaneRecord => service('db', 'front', { external: HOST, hostname })
  world.change([withHostname('Postgres')])
  for (const name of ['postgres', 'postgres.front']) t.same(await data(name), [HOST, '192.0.2.1'], name)
  const inside = task(7, '10.0.1.77')
  if (inside.kind === 'end-point') world.change([{ ...inside, endpoint: { ...inside.endpoint, hostname: 'postgres' } }])
  t.same(await data('postgres'), ['10.0.1.77'], 'a container')
  world.change([withHostname('pg'), service('other', 'front', { aliases: ['pg'], virtualIps: ['10.0.1.8'] })])
  t.same(await data('pg'), ['10.0.1.8'], 'a service')
  world.locals.push(attachment('closed', 'web', '10.0.2.200'))
  for (const [outer, inner] of [
    ['front', 'closed'],
    ['closed', 'front'],
  ] as const) {
    world.change([
      service('out', outer, { external: HOST, hostname: inner }),
      service(`in-${inner}`, inner, { aliases: [inner], virtualIps: ['10.0.2.8'] }),
    ])
    t.same(await data(inner), ['10.0.2.8'], `a service on the other network, ${inner}`)
  }
  world.change([withHostname(HOST)])
  t.same(await data(HOST), ['192.0.2.1'], 'the name of the host itself makes no loop')
  world.change([withHostname('old')])
  world.change([db(HOST)])
  zone.addresses = []
  t.notMatch(await data('old'), [HOST], 'a name that it no longer has')
})

t.test('an address is answered as it is, and nobody is asked', async (t) => {
  const { world, outside, data } = await start(t)
  world.change([db('192.0.2.5')])
  t.match((await world.ask('db')).packet.answers, [{ name: 'db', type: 'A', ttl: 1, data: '192.0.2.5' }])
  t.same(await data('db', WEB, { type: 'AAAA' }), [])
  world.change([db('2001:db8::5')])
  t.same([await data('db'), await data('db', WEB, { type: 'AAAA' }), outside.asked], [[], ['2001:db8::5'], []])
})

t.test('failures pass through, a long answer needs TCP, and an internal network asks nobody', async (t) => {
  const { world, outside, zone } = await start(t)
  world.change([db(HOST), db(HOST, 'closed')])
  t.same([(await world.ask('db', INTERNAL)).rcode, outside.asked], ['SERVFAIL', []])
  zone.addresses = Array.from({ length: 40 }, (_, at) => `192.0.2.${at}`)
  t.ok((await world.ask('db')).packet.flag_tc)
  t.equal((await world.askTcp(['db']))[0]?.data.length, 41)
  world.change([db('new.example.com')])
  for (const [rcode, flags] of Object.entries({ SERVFAIL, NXDOMAIN })) {
    outside.script = () => ({ flags })
    t.equal((await world.ask('db')).rcode, rcode)
  }
})

t.test('a host that is a name of the cluster is asked outside, and gets no CNAME', async (t) => {
  const { world, data } = await start(t)
  for (const host of ['db', 'sql', 'vip', 'tasks.rr']) {
    world.change([db(host)])
    t.same(await data('db'), ['192.0.2.1'], host)
  }
  world.change([service('local', 'front', { aliases: ['sql'], virtualIps: ['10.0.1.8'] })])
  t.same(await data('sql'), ['10.0.1.8'], 'a shared alias stays inside')
})

t.test('refused addresses are left out', async (t) => {
  const { world, zone, data } = await start(t)
  world.change([db(HOST), routed(HOST)])
  world.engine.names = new EngineNames([], [], [{ network: 'bridge', subnet: '172.17.0.0/16' }])
  const own = [
    '127.0.0.1',
    '0.0.0.0',
    '169.254.1.1',
    '100.96.0.1',
    '240.0.0.1',
    '172.31.254.77',
    '::1',
    '::ffff:127.0.0.1',
  ]
  zone.addresses = [...own, '10.7.0.3', '172.17.0.2', NODE, OWN_ADDRESS, '192.0.2.1']
  t.same(await data(backend(5001), PROXY), [NODE, OWN_ADDRESS, '192.0.2.1'])
  t.same(await data(backend(443), PROXY), ['192.0.2.1'])
  t.same(await data(backend(5001), PROXY, { type: 'AAAA' }), [])
  t.same(await data(backend(5001)), [], 'only the proxy is told')
  zone.addresses = [...own, '10.0.1.2', '10.7.0.3']
  t.same(await data('db'), [HOST, '10.7.0.3'], 'a container loses only the subnets of its own networks')
  world.change([routed('192.0.2.1', 5001, '192.0.2.0/24')])
  t.same(await data(backend(5001), PROXY), [], 'a later network')
})

t.test('a refusal is reported without a query, and ends with its cause', async (t) => {
  const { world, zone } = await start(t)
  const reported = async (...causes: string[]): Promise<void> => {
    const before = world.problems
    await world.clock.advance(REFUSAL_CHECK_MS)
    await until(() => world.problems !== before)
    t.same(
      world.problems.map(({ message }) => message),
      causes,
    )
  }
  zone.addresses = ['127.0.0.1']
  world.change([db(HOST)])
  await reported(`the host ${HOST} of the service shop_db is refused: 127.0.0.1 is a loopback address`)
  t.match(world.problems, [{ code: 'EXTERNAL_REFUSED', subject: 'db' }])
  zone.addresses = ['192.0.2.1', 'fe80::1']
  await reported()
  world.change([db(undefined), routed(NODE, 80)])
  const refused = `the host ${NODE} of the service shop_nas is refused: ${NODE} is`
  await reported(`${refused} the address of a node, and port 80 there is the proxy itself`)
  world.change([routed(NODE, 8080)])
  await reported()
  world.change([routed(NODE, 8080, '198.51.100.0/24')])
  await reported(`${refused} in 198.51.100.0/24, the subnet of the network far`)
  world.change([], [{ kind: 'overlay-service', id: 'nas/ingress' }])
  t.same(world.problems, [])
})

t.test('a host that the name server does not know is reported, but not a fault of the name server', async (t) => {
  const { world, outside, zone } = await start(t)
  const reported = async (): Promise<string> => {
    const before = world.problems
    await world.clock.advance(REFUSAL_CHECK_MS)
    await until(() => world.problems !== before)
    return world.problems.map(({ code, subject, message }) => `${code} ${subject}: ${message}`).join()
  }
  const unknown = (host: string): string =>
    `EXTERNAL_UNKNOWN db: the host ${host} of the service shop_db does not resolve: the name server knows no`
  zone.addresses = []
  world.change([db('empty.example.com')])
  t.equal(await reported(), `${unknown('empty.example.com')} address for that name`)
  outside.script = () => ({ flags: NXDOMAIN })
  world.change([db('typo.example.com')])
  t.equal(await reported(), `${unknown('typo.example.com')} such name`)
  outside.script = () => ({ flags: SERVFAIL })
  world.change([db(HOST)])
  t.equal(await reported(), '')
  world.change([db('nas')])
  t.equal(await reported(), `${unknown('nas')} such name`)
  world.hostServers = []
  t.equal(await reported(), '', 'nobody was asked')
})

t.test('the last addresses outlast the name server, and can still be refused', async (t) => {
  const { world, outside, data } = await start(t)
  world.change([db(HOST), routed(HOST)])
  t.same(await data(backend(5001), PROXY), ['192.0.2.1'])
  outside.script = () => undefined
  const before = outside.asked.length
  const waiting = data(backend(5001), PROXY)
  await until(() => outside.asked.length > before)
  await world.clock.advance(PROXY_WAIT_MS)
  t.same(await waiting, ['192.0.2.1'])
  world.change([routed(HOST, 5001, '192.0.2.0/24')])
  t.same(await data(backend(5001), PROXY), [])
  // The lookup gives up, and closes its sockets.
  await world.clock.advance(4500)
})

t.test("the subnet of a macvlan stays open, because the node's neighbours are in it", async (t) => {
  const networks = ['bridge', 'macvlan', 'null'].map((Driver) => ({
    Name: Driver,
    Driver,
    IPAM: { Config: [{ Subnet: '10.1.0.0/16' }] },
  }))
  t.same(closedSubnets(networks), [{ network: 'bridge', subnet: '10.1.0.0/16' }])
})
