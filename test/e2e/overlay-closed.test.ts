// The rules for closed copies of stacks in a real kernel. A copy, production and a second copy share one overlay.
import t from 'tap'
import type { DataPlaneRecord } from '../../src/api/networks/data-plane.ts'
import { ingress, service } from './support/plain-node.ts'
import { type Container, front, networkRecord, PlainWorld, placesOf, serviceRecord } from './support/plain-world.ts'
import { FILE_TIMEOUT_MS } from './support/shared-lab.ts'

t.setTimeout(FILE_TIMEOUT_MS)
const world = new PlainWorld(`swc${process.pid}`)
const { client, nodes } = world
const [one, two] = nodes

const app = world.container('app', one, front, 11, true)
const db = world.container('db', two, front, 12, true)
const near = world.container('near', one, front, 21)
const far = world.container('far', two, front, 22)
const drill = world.container('drill', one, front, 31, true)
/** Its records have not arrived. */
const early = world.container('early', one, front, 41, true)

const PROTOCOLS = ['tcp', 'udp'] as const
const vipsOf = ({ addresses }: Container): readonly string[] => addresses.map((one) => one.replace(/\d+$/, '1$&'))
const everyAddress = (made: Container): readonly string[] => [...made.addresses, ...vipsOf(made)]
const published = (made: Container, port: number): DataPlaneRecord => {
  const ports = PROTOCOLS.map((protocol) => ({ protocol, published: port, target: 80, preferLocal: false }))
  return serviceRecord(service({ serviceId: made.taskId, networkId: ingress.id, ports }))
}
const staging = (closed: boolean): readonly DataPlaneRecord[] =>
  [app, db].flatMap((made) => placesOf(made, made.taskId, true, { copy: 'staging', closed }))

const servers = [app, db, near, far, drill]
world.announce(front, servers.flatMap(vipsOf))
world.start([
  ...[ingress, front].map(networkRecord),
  ...servers.map((made) =>
    serviceRecord(service({ serviceId: made.taskId, networkId: front.id, virtualIps: vipsOf(made) })),
  ),
  published(app, 8081),
  published(far, 8080),
  ...staging(true),
  ...[near, far].flatMap((made) => placesOf(made, made.taskId)),
  ...placesOf(drill, 'drill', true, { copy: 'drill', closed: true }),
])
await Promise.all([
  ...servers.map(({ place, taskId }) => place.request({ op: 'serve', name: taskId, port: 80 })),
  client.request({ op: 'serve', name: 'outside', port: 80 }),
  one.host.request({ op: 'serve', name: 'host', port: 80 }),
])

/** The names of those who answer, or the errors, over TCP and UDP. */
async function outcomes(from: Container['place'], hosts: readonly string[], port = 80): Promise<readonly string[]> {
  const answers = new Set<string>()
  for (const host of hosts)
    for (const protocol of PROTOCOLS) answers.add((await from.ask(host, port, { protocol })).split(' ')[0] ?? '')
  return [...answers]
}

const OUTSIDE = ['10.78.0.100', 'fd78::100']
const REFUSED = ['ECONNREFUSED']
// The kernel sends only six errors in a row to one address.
for (const { dataPlane } of nodes)
  dataPlane.exec('sysctl', '-qw', 'net.ipv4.icmp_ratelimit=0', 'net.ipv6.icmp.ratelimit=0')

t.test('a closed task is refused by the outside, its host and published ports', async (t) => {
  t.same(await outcomes(app.place, OUTSIDE), REFUSED)
  t.same(await outcomes(app.place, [one.address, one.block.address, one.block.addressV6]), REFUSED)
  t.same(await outcomes(app.place, [one.address, two.address, two.addressV6, one.block.address], 8080), REFUSED)
  t.same(await outcomes(app.place, [far.gateway]), REFUSED)
  t.same(await outcomes(near.place, OUTSIDE), ['outside'], 'its neighbour is not')
})

t.test('on a shared network it reaches its own copy, and no other stack', async (t) => {
  t.same(await outcomes(app.place, everyAddress(db)), ['db'])
  t.same(await outcomes(app.place, vipsOf(app)), ['app'])
  t.match(await app.place.ask(db.addresses[0], 80, { bytes: 1_000_000 }), / 1000000$/)
  t.same(await outcomes(app.place, [near, far, drill].flatMap(everyAddress)), REFUSED)
})

t.test('it answers other stacks, and clients of its published port', async (t) => {
  for (const from of [near, far]) t.same(await outcomes(from.place, everyAddress(app)), ['app'], from.taskId)
  const entrances = nodes.flatMap(({ address, addressV6 }) => [address, addressV6])
  t.same(await outcomes(client, entrances, 8081), ['app'])
})

t.test("a copy's task without records reaches nothing", async (t) => {
  t.same(await outcomes(early.place, [...OUTSIDE, ...everyAddress(near)]), REFUSED)
})

t.test('an opened copy gets out, and closing it ends only its connections to others', async (t) => {
  world.change(staging(false))
  t.same(await outcomes(app.place, OUTSIDE), ['outside'])
  t.same(await outcomes(app.place, everyAddress(far)), ['far'])
  const hosts = { outside: '10.78.0.100', direct: far.addresses[0], virtual: vipsOf(far)[0]!, own: db.addresses[0] }
  for (const [key, host] of Object.entries(hosts)) await app.place.request({ op: 'hold', key, host, port: 80 })
  world.change(staging(true))
  for (const key of ['outside', 'direct', 'virtual'])
    t.match(await app.place.request({ op: 'again', key }), /^(ECONNRESET|closed)/, key)
  for (const node of nodes) node.load()
  t.match(await app.place.request({ op: 'again', key: 'own' }), /^db /)
  t.same(
    await outcomes(app.place, [...OUTSIDE, ...everyAddress(far)]),
    REFUSED,
    'also after all rules are loaded again',
  )
})

t.teardown(() => world.close())
