// The nftables rules in a real kernel. Nodes, containers on overlays and an outside client are network namespaces.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { projectRoot } from '../../lab/layout.ts'
import { dataPlaneKey, endpointMac } from '../../src/api/networks/data-plane.ts'
import { DEFAULT_NODE_RANGES } from '../../src/api/networks/node-ranges.ts'
import { Commands } from '../../src/overlay/kernel/commands.ts'
import { inboundOf, socketListing } from '../../src/overlay/kernel/container-sockets.ts'
import { hostInterfaces } from '../../src/overlay/kernel/host-interfaces.ts'
import { HostLink } from '../../src/overlay/kernel/host-link.ts'
import { gatewayIpv6 } from '../../src/overlay/records/data-plane-config.ts'
import { BALANCED_TABLE } from '../../src/overlay/rules/balanced-replies.ts'
import {
  connectionListing,
  DRAINING_QUERIES,
  drainingPackets,
  hasConnections,
} from '../../src/overlay/rules/draining.ts'
import { NO_HOST_LINKS } from '../../src/overlay/rules/host-table.ts'
import { quickTest, soakTest } from '../support/soak.ts'
import { CONTROL_PORT, endpoint, ingress, type Place, service } from './support/plain-node.ts'
import {
  back,
  CLASHING_ADDRESS,
  endpointRecord,
  front,
  networkRecord,
  PlainWorld,
  placesOf,
  serviceRecord,
} from './support/plain-world.ts'
import { FILE_TIMEOUT_MS } from './support/shared-lab.ts'
import { waitFor } from './support/wait-for.ts'

t.setTimeout(FILE_TIMEOUT_MS)
const world = new PlainWorld(`swr${process.pid}`)
const { client, nodes } = world
const [one, two, three] = nodes

const web1 = world.container('web1', one, front, 11)
const web2 = world.container('web2', two, front, 12)
const web3 = world.container('web3', two, front, 13)
const asker = world.container('ask1', one, front, 21)
const other = world.container('oth1', one, back, 31)
const webs = [web1, web2, web3]

const ports = [
  { protocol: 'tcp', published: 8080, target: 80, preferLocal: false },
  { protocol: 'udp', published: 8080, target: 80, preferLocal: false },
  { protocol: 'tcp', published: 8099, target: 80, preferLocal: false },
] as const
const onFront = service({ serviceId: 'web', networkId: front.id, virtualIps: ['10.0.1.2', 'fd00:1::2'] })
const onIngress = service({ serviceId: 'web', networkId: ingress.id, ports })
const empty = service({ serviceId: 'none', networkId: front.id, virtualIps: ['10.0.1.3', 'fd00:1::3'] })
const emptyIngress = service({
  serviceId: 'none',
  networkId: ingress.id,
  ports: [{ protocol: 'tcp', published: 8090, target: 80, preferLocal: false }],
})
world.announce(front, [...onFront.virtualIps, ...empty.virtualIps])
world.start([
  ...[ingress, front, back].map(networkRecord),
  ...[onFront, onIngress, empty, emptyIngress].map(serviceRecord),
  ...webs.flatMap((web) => placesOf(web, 'web')),
  ...[asker, other].flatMap((made) => placesOf(made, '')),
])
await Promise.all([
  ...webs.map((web) => web.place.request({ op: 'serve', name: web.taskId, port: 80 })),
  other.place.request({ op: 'serve', name: 'other', port: 80 }),
  ...nodes.map((node) => node.host.request({ op: 'serve', name: `host${node.number}`, port: CONTROL_PORT })),
])

const nextTurn = () => sleep(20)
const count = (names: readonly string[]) =>
  Object.fromEntries([...new Set(names)].toSorted().map((name) => [name, names.filter((n) => n === name).length]))
const evenly = { web1: 4, web2: 4, web3: 4 }

quickTest('connections to a virtual address go to the tasks in turn, on all nodes', async (t) => {
  t.same(count(await asker.place.answerers('10.0.1.2', 80, 12)), evenly)
  t.same(count(await asker.place.answerers('10.0.1.2', 80, 12, 'udp')), evenly)
  t.same(count(await asker.place.answerers('fd00:1::2', 80, 12)), evenly)
  t.match(
    await asker.place.ask('10.0.1.2', 80, { localPort: 4001 }),
    /^web\d 10\.0\.1\.21 4001$/,
    "the task sees the client's address and port",
  )
})

quickTest('a task can reach its own service, and itself through it', async (t) => {
  t.same(count(await web1.place.answerers('10.0.1.2', 80, 12)), evenly)
  t.same(count(await web2.place.answerers('fd00:1::2', 80, 12)), evenly)
})

quickTest('a virtual address without tasks refuses connections at once', async (t) => {
  t.equal(await asker.place.ask('10.0.1.3', 80), 'ECONNREFUSED')
  t.equal(await asker.place.ask('fd00:1::3', 80), 'ECONNREFUSED')
  t.equal(await asker.place.ask('10.0.1.3', 80, { protocol: 'udp' }), 'ECONNREFUSED')
  t.equal(await client.ask('10.78.0.1', 8090), 'ECONNREFUSED')
})

quickTest("a published port is open on every node, and the task sees the client's address", async (t) => {
  for (const node of nodes) {
    t.same(count(await client.answerers(node.address, 8080, 12)), evenly)
    t.same(count(await client.answerers(node.address, 8080, 12, 'udp')), evenly)
    t.same(count(await client.answerers(node.addressV6, 8080, 12)), evenly)
    for (let at = 0; at < 3; at++) {
      t.match(
        await client.ask(node.address, 8080, { localPort: 5001 + at }),
        new RegExp(`^web\\d 10.78.0.100 ${5001 + at}$`),
      )
      // another port for each request: conntrack still knows the last flow, and would change the port of an equal one
      const udpPort = 5000 + 10 * node.number + at
      t.match(
        await client.ask(node.address, 8080, { localPort: udpPort, protocol: 'udp' }),
        new RegExp(` 10.78.0.100 ${udpPort}$`),
      )
      t.match(await client.ask(node.addressV6, 8080, { localPort: 5001 + at }), / fd78::100 500\d$/)
    }
  }
})

quickTest('if nothing listens at the task, the client is refused', async (t) => {
  const closed = (['tcp', 'udp'] as const).map((protocol) => ({ ...ports[0], protocol, published: 8087, target: 81 }))
  world.change([serviceRecord({ ...onIngress, ports: [...ports, ...closed] })])
  for (const node of nodes) {
    for (let at = 0; at < 3; at++) {
      t.equal(await client.ask(node.address, 8087), 'ECONNREFUSED')
      t.equal(await client.ask(node.address, 8087, { protocol: 'udp' }), 'ECONNREFUSED')
      t.equal(await client.ask(node.addressV6, 8087, { protocol: 'udp' }), 'ECONNREFUSED')
    }
  }
  world.change([serviceRecord(onIngress)])
})

quickTest('large transfers pass through tunnels with a smaller MTU', async (t) => {
  for (const [host, port, from] of [
    [one.address, 8080, client],
    [two.addressV6, 8080, client],
    ['10.0.1.2', 80, asker.place],
    ['fd00:1::2', 80, asker.place],
  ] as const) {
    for (let at = 0; at < 3; at++) t.match(await from.ask(host, port, { bytes: 1_000_000 }), / 1000000$/)
  }
  const datagram = () => client.ask(three.address, 8080, { protocol: 'udp', bytes: 1472 })
  t.equal(await datagram(), 'EMSGSIZE', 'a datagram as large as the MTU of the link is too large')
  for (let at = 0; at < 3; at++) t.match(await datagram(), / 1472$/, 'then the sender knows the smaller MTU')
})

quickTest("a published port answers on the node's own addresses, including 127.0.0.1", async (t) => {
  for (const node of nodes) {
    t.same(count(await node.host.answerers('127.0.0.1', 8080, 12)), evenly)
    t.same(count(await node.host.answerers('127.0.0.1', 8080, 12, 'udp')), evenly)
    t.same(count(await node.host.answerers(node.address, 8080, 12)), evenly)
    t.equal(await node.host.ask('::1', 8080), 'ECONNREFUSED', 'refused at once: clients try IPv4 next')
  }
  t.same(count(await two.host.answerers(one.address, 8080, 12)), evenly, 'from another node')
  t.match(await two.host.ask(one.address, 8080), / 10\.78\.0\.2 /)
})

quickTest('a container reaches published ports through any node', async (t) => {
  for (const asking of [asker, other, web2]) {
    t.same(count(await asking.place.answerers(one.address, 8080, 12)), evenly)
    t.same(count(await asking.place.answerers(two.addressV6, 8080, 12)), evenly)
  }
})

const counted = (where: Place, name: string, table = 'inet swarmctl') =>
  Number(/packets (\d+)/.exec(where.exec('nft', 'list', 'counter', ...table.split(' '), name))?.[1])

quickTest("a client with an address of the task's own overlay is masqueraded and counted", async (t) => {
  const masked = () =>
    [one.host, two.host, three.host, one.dataPlane, two.dataPlane].map((at) => counted(at, 'masqueraded'))
  const expected = [0, 0, 0, 2, 4]
  for (const node of nodes) {
    const before = masked()
    const names: string[] = []
    for (let at = 0; at < 6; at++) {
      const protocol = at % 2 === 0 ? 'tcp' : 'udp'
      const answer = await client.ask(node.address, 8080, { localAddress: CLASHING_ADDRESS, protocol })
      t.match(answer, /^web\d 100\.64\.[24]\.1 /, 'masqueraded')
      names.push(answer.split(' ')[0] ?? '')
    }
    t.equal(new Set(names).size, 3, 'local and remote tasks answer')
    const counts = masked().map((now, at) => now - (before[at] ?? 0))
    t.same(counts, expected, "on the task's node")
  }
})

/** Gives the client these addresses too, until the test ends. */
function lendToClient(t: Test, addresses: readonly string[]): void {
  const change = (verb: 'add' | 'del'): void => {
    for (const address of addresses) {
      const isSix = address.includes(':')
      client.ip(`addr ${verb} ${address}${isSix ? '/128 nodad' : '/32'} dev eth0`)
      for (const { host } of nodes) host.ip(`route ${verb} ${address} via ${isSix ? 'fd78::100' : '10.78.0.100'}`)
    }
  }
  change('add')
  t.teardown(() => change('del'))
}

quickTest('an overlay hides its addresses only from its own members', async (t) => {
  // a task, a virtual address, the gateway, and the broadcast address of `front`
  const addresses = ['10.0.1.11', '10.0.1.2', '10.0.1.1', '10.0.1.255', 'fd00:1::11', 'fd00:1::2', 'fd00:1::1']
  lendToClient(t, addresses)
  await client.request({ op: 'serve', name: 'database', port: 80 })
  for (const address of addresses) {
    t.match(await other.place.ask(address, 80, { bytes: 100_000 }), /^database .* 100000$/, address)
    t.equal(other.place.attempt('busybox', 'ping', '-c1', '-W5', address).status, 0, 'a ping')
  }
  for (const address of ['10.0.1.11', '10.0.1.2', 'fd00:1::11']) {
    const [member, stranger] = await Promise.all(
      [asker, other].map(({ place }) => place.ask(address, 80, { localPort: 4100 })),
    )
    t.match([member, stranger], [/^web\d /, /^database /], 'from the same port at the same time')
  }
})

quickTest('a task sees the address of a client that only another overlay has', async (t) => {
  // a free address and a task of `back`
  const addresses = ['10.0.2.50', '10.0.2.31', 'fd00:2::50', 'fd00:2::31']
  lendToClient(t, addresses)
  for (const localAddress of addresses) {
    for (const node of nodes) {
      const entry = localAddress.includes(':') ? node.addressV6 : node.address
      for (const protocol of ['tcp', 'udp'] as const) {
        for (let at = 0; at < webs.length; at++)
          t.match(await client.ask(entry, 8080, { localAddress, protocol }), new RegExp(`^web\\d ${localAddress} `))
      }
      t.equal(await client.ask(entry, 8090, { localAddress }), 'ECONNREFUSED', 'a refusal reaches it too')
    }
  }
  const datagram = { localAddress: '10.0.2.31', protocol: 'udp', bytes: 1472 } as const
  t.equal(await client.ask(two.address, 8080, datagram), 'EMSGSIZE', 'and so does an ICMP error')
})

quickTest("a client with an address of an overlay's bridge reaches its tasks", async (t) => {
  const addresses = ['10.0.1.0', '10.0.1.1', '10.0.1.255', 'fd00:1::', 'fd00:1::1']
  lendToClient(t, addresses)
  for (const localAddress of addresses) {
    const entry = localAddress.includes(':') ? one.addressV6 : one.address
    const answers = await Promise.all(webs.map(() => client.ask(entry, 8080, { localAddress })))
    t.same(count(answers.map((answer) => answer.split(' ')[0] ?? '')), { web1: 1, web2: 1, web3: 1 }, localAddress)
    t.equal(await client.ask(entry, 8090, { localAddress }), 'ECONNREFUSED', 'a refusal reaches it too')
  }
})

quickTest('connections from one client port through two entry nodes to one task stay separate', async (t) => {
  world.change([
    serviceRecord(service({ serviceId: 'single', networkId: ingress.id, ports: [{ ...ports[0], published: 8085 }] })),
  ])
  world.change([
    endpointRecord(
      endpoint({
        taskId: 'web2',
        networkId: ingress.id,
        nodeNumber: 2,
        serviceId: 'single',
        addresses: [web2.gateway],
      }),
    ),
  ])
  const entries = [one, two, three]
  const holds = await Promise.all(
    entries.map((node) =>
      client.request({ op: 'hold', key: node.address, host: node.address, port: 8085, localPort: 6001 }),
    ),
  )
  for (const answer of holds) t.match(answer, /^web2 10\.78\.0\.100 /)
  for (const node of entries)
    t.match(await client.request({ op: 'again', key: node.address }), /^web2 /, 'both connections continue')
  world.change(placesOf(web2, 'web'), [{ kind: 'overlay-service', id: `single/${ingress.id}` }])
  t.equal(await client.ask(one.address, 8085), 'ECONNREFUSED', 'a port that is no longer published is refused')
})

quickTest('connections stay with their task, and new ones avoid a task that is about to stop', async (t) => {
  const keys = ['a', 'b', 'c']
  const held = await Promise.all(
    keys.map((key) => asker.place.request({ op: 'hold', key, host: '10.0.1.2', port: 80 })),
  )
  const outside = await Promise.all(
    keys.map((key) => client.request({ op: 'hold', key, host: one.address, port: 8080 })),
  )
  const name = (answer: string) => answer.split(' ')[0]
  t.same(new Set(held.map(name)).size, 3)
  world.change(placesOf(web2, 'web', false))
  t.same(count(await asker.place.answerers('10.0.1.2', 80, 12)), { web1: 6, web3: 6 })
  t.same(count(await client.answerers(one.address, 8080, 12)), { web1: 6, web3: 6 })
  for (const [at, key] of keys.entries()) {
    t.equal(name(await asker.place.request({ op: 'again', key })), name(held[at] ?? ''))
    t.equal(name(await client.request({ op: 'again', key })), name(outside[at] ?? ''))
  }
  one.load()
  t.equal(
    name(await asker.place.request({ op: 'again', key: 'a' })),
    name(held[0] ?? ''),
    'also when all tables are loaded again',
  )
  world.change(placesOf(web2, 'web'))
  t.same(count(await asker.place.answerers('10.0.1.2', 80, 12)), evenly)
})

soakTest('connections to a task on a dead node are reset when the node is down or the task is removed', async (t) => {
  const ways = [
    { who: asker.place, host: '10.0.1.2', port: 80 },
    { who: asker.place, host: 'fd00:1::2', port: 80 },
    { who: client, host: one.address, port: 8080 },
  ]
  const places = placesOf(web2, 'web')
  const lost = places.flatMap((record) =>
    record.kind === 'end-point' ? [endpointRecord({ ...record.endpoint, serving: false, lost: true })] : [],
  )
  for (const [when, end] of [
    ['known', () => world.change(lost)],
    ['given up', () => world.change([], places.map(dataPlaneKey))],
  ] as const) {
    const held = await Promise.all(
      ways.flatMap(({ who, ...way }, at) =>
        ['a', 'b', 'c'].map(async (turn) => {
          const key = `${when} ${at} ${turn}`
          const name = (await who.request({ op: 'hold', key, ...way })).split(' ')[0] ?? ''
          return { who, key, name }
        }),
      ),
    )
    world.change(placesOf(web2, 'web', false))
    web2.place.nft(
      'add table inet dead; add chain inet dead hears { type filter hook prerouting priority -400; policy drop; }',
    )
    end()
    for (const { who, key, name } of held) {
      const answer = await who.request({ op: 'again', key }).catch((error: unknown) => String(error))
      if (name === 'web2') t.match(answer, /ECONNRESET|EPIPE/, key)
      else t.equal(answer.split(' ')[0], name, `${key}: those to others stay`)
    }
    t.equal(held.filter(({ name }) => name === 'web2').length, 3)
    web2.place.nft('delete table inet dead')
    world.change(places)
  }
})

soakTest('connections that a dead task has not answered go to another one when the node doubts it', async (t) => {
  const ways = [
    { who: asker.place, host: '10.0.1.2', port: 80 },
    { who: asker.place, host: 'fd00:1::2', port: 80 },
    { who: client, host: one.address, port: 8080 },
  ]
  const places = placesOf(web2, 'web')
  const doubted = places.flatMap((record) =>
    record.kind === 'end-point' ? [endpointRecord({ ...record.endpoint, doubt: 'silent' })] : [],
  )
  const eachTask = <T>(ask: (way: (typeof ways)[number], turn: number) => Promise<T>) =>
    Promise.all(ways.flatMap((way) => webs.map((_, turn) => ask(way, turn))))
  const isAnswer = (answer: string) => answer.startsWith('web')
  const halfOpen = () =>
    ['ipv4', 'ipv6'].flatMap(
      (family) => one.dataPlane.attempt('conntrack', '-L', '-f', family, '-p', 'tcp').output.match(/SYN_SENT/g) ?? [],
    ).length
  const held = await eachTask(({ who, host, port }, turn) =>
    who.request({ op: 'hold', key: `open ${host} ${turn}`, host, port }),
  )
  web2.place.nft(
    'add table inet dead; add chain inet dead hears { type filter hook prerouting priority -400; policy drop; }',
  )
  const before = halfOpen()
  const givenUp = await eachTask(async ({ who, host, port }, turn) => {
    const from = { localPort: 7100 + turn }
    return isAnswer(await who.probe(host, port, from)) ? [] : [() => who.ask(host, port, from)]
  })
  const waiting = eachTask(({ who, host, port }) => who.ask(host, port, { timeoutMs: 20_000 }))
  await waitFor('two connections on each way hang', async () => halfOpen() === before + 2 * ways.length, 10_000)
  world.change(doubted)
  t.equal((await waiting).filter(isAnswer).length, held.length, 'the repeated SYN of a client that still waits')
  const later = await Promise.all(givenUp.flat().map((ask) => ask()))
  t.equal(later.filter(isAnswer).length, ways.length, 'a later connection from the port of a client that gave up')
  web2.place.nft('delete table inet dead')
  const again = await eachTask(({ who, host }, turn) => who.request({ op: 'again', key: `open ${host} ${turn}` }))
  const name = (answer: string) => answer.split(' ')[0]
  t.same(again.map(name), held.map(name), 'open connections stay, since the doubt may be wrong')
  world.change(places)
})

const STORM_ROUNDS = 6

/** Opens connections without a pause on four ways while `during` runs. */
async function noConnectionFails(t: Test, during: () => Promise<void>): Promise<void> {
  const storms = [
    { from: asker.place, key: 'vip', host: '10.0.1.2', port: 80 },
    { from: asker.place, key: 'vip6', host: 'fd00:1::2', port: 80 },
    { from: client, key: 'local', host: one.address, port: 8080 },
    { from: client, key: 'remote', host: three.addressV6, port: 8080 },
  ]
  await Promise.all(storms.map(({ from, ...storm }) => from.request({ op: 'storm', ...storm })))
  await during()
  for (const { from, key } of storms) {
    const told = await from.request({ op: 'calm', key })
    t.match(told, /^0 of \d{2,}$/, `${key}: ${told}`)
  }
}

soakTest('no connection fails while tasks come and go, even if its first packet is inside the rules', async (t) => {
  // With these rules a first packet needs about a millisecond instead of a microsecond, so that changes meet packets.
  one.dataPlane.nft(`table inet swarmctl {
    chain idle { ${'meta mark 77; '.repeat(300)} }
    chain detour { ${'jump idle; '.repeat(300)} }
  }
  insert rule inet swarmctl prerouting jump detour`)
  t.teardown(() => one.load())
  await noConnectionFails(t, async () => {
    for (let round = 0; round < STORM_ROUNDS; round++) {
      const web = webs[round % 3] ?? web1
      world.change(placesOf(web, 'web', false))
      await nextTurn()
      world.change(placesOf(web, 'web'))
      await nextTurn()
    }
  })
})

soakTest('no connection fails while all rules are loaded again', async (t) => {
  // On one core, no packet is inside the old tables at the instant at which they go. Such a packet can fail, see docs/design/overlay.md.
  t.teardown(world.keepToOneCore())
  await noConnectionFails(t, async () => {
    for (let round = 0; round < STORM_ROUNDS; round++) {
      for (const node of nodes) node.load()
      await nextTurn()
    }
  })
})

quickTest('UDP packets of one client port go to another task when theirs is about to stop', async (t) => {
  const ways = [
    { who: asker.place, host: '10.0.1.2', port: 80, localPort: 7001 },
    { who: asker.place, host: 'fd00:1::2', port: 80, localPort: 7001 },
    { who: client, host: one.address, port: 8080, localPort: 7001 },
  ]
  for (const { who, ...way } of ways) {
    const first = (await who.ask(way.host, way.port, { ...way, protocol: 'udp' })).split(' ')[0]
    t.equal(
      (await who.ask(way.host, way.port, { ...way, protocol: 'udp' })).split(' ')[0],
      first,
      'a flow stays with its task',
    )
    const web = webs.find(({ taskId }) => taskId === first) ?? web1
    world.change(placesOf(web, 'web', false))
    const next = (await who.ask(way.host, way.port, { ...way, protocol: 'udp' })).split(' ')[0]
    t.match(next, /^web/)
    t.not(next, first)
    world.change(placesOf(web, 'web'))
  }
})

quickTest(
  'UDP packets reach a port as soon as it is published, also from a client that sent some before',
  async (t) => {
    const early = () => client.ask(one.address, 8053, { protocol: 'udp', localPort: 7053 })
    t.equal(await early(), 'ECONNREFUSED')
    const port = { protocol: 'udp', published: 8053, target: 80, preferLocal: false } as const
    world.change([serviceRecord({ ...onIngress, ports: [...ports, port] })])
    t.match(await early(), /^web\d 10\.78\.0\.100 7053$/)
    world.change([serviceRecord(onIngress)])
    t.equal(await early(), 'ECONNREFUSED', 'refused again when it is no longer published')
  },
)

quickTest('a UDP sender to a host-mode port reaches the container that replaces the first', async (t) => {
  const ports = [{ protocol: 'udp', published: 5142, target: 80 }] as const
  for (const web of [web2, web3]) {
    const local = two.locals.find(({ addresses }) => addresses.includes(web.gateway))!
    two.run(two.rules.attach(two.store.state, { ...local, ports }))
    for (const address of [two.address, two.addressV6]) {
      t.match(await client.ask(address, 5142, { protocol: 'udp', localPort: 7142 }), web.taskId, `at ${address}`)
    }
    two.run(two.rules.attach(two.store.state, local))
  }
})

quickTest(
  'a steady UDP client reaches the next container, although the last one sent to it until its end',
  async (t) => {
    const leaving = world.container('udp1', two, front, 41)
    const local = two.locals.at(-1)!
    two.run(two.rules.attach(two.store.state, local))
    const next = two.locals.find(({ addresses }) => addresses.includes(web2.gateway))!
    const ways = [
      { node: two.address, outside: '10.78.0.100', port: 5143 },
      { node: two.addressV6, outside: 'fd78::100', port: 5144 },
    ]
    for (const { outside, port } of ways) {
      t.equal(await leaving.place.ask(outside, 7143, { protocol: 'udp', localPort: port }), 'ECONNREFUSED')
    }
    two.run(two.rules.detach(two.store.state, local.endpointId))
    const ports = ways.map(({ port }) => ({ protocol: 'udp', published: port, target: 80 }) as const)
    two.run(two.rules.attach(two.store.state, { ...next, ports }))
    for (const { node, port } of ways) {
      t.match(await client.ask(node, port, { protocol: 'udp', localPort: 7143 }), /^web2 /, `at ${node}`)
    }
    two.run(two.rules.attach(two.store.state, next))
  },
)

quickTest("only the host counts as a hop between a container and the outside, as on the engine's bridge", async (t) => {
  await client.request({ op: 'serve', name: 'world', port: 9001 })
  /** Until `reset`, packets leave with this limit, and only those that arrive with one less are accepted. */
  const expectOneHop = (sender: Place, receivers: readonly Place[], limit: number): (() => void) => {
    const table = (hook: string, rules: string) =>
      `table inet hops { chain ${hook} { type filter hook ${hook} priority 0; ${rules}; }; }`
    const set = `meta l4proto udp ip ttl set ${limit}; meta l4proto udp ip6 hoplimit set ${limit}`
    const check = `meta l4proto udp ip ttl != ${limit - 1} drop; meta l4proto udp ip6 hoplimit != ${limit - 1} drop`
    sender.nft(table('output', set))
    for (const receiver of receivers) receiver.nft(table('input', limit === 1 ? 'accept' : check))
    return () => {
      for (const place of [sender, ...receivers]) place.nft('delete table inet hops')
    }
  }
  const tasks = [asker, ...webs].map(({ place }) => place)
  const udp = { protocol: 'udp' } as const
  for (const limit of [1, 2, 3, 64, 128, 255]) {
    const expected = limit === 1 ? /^(TIMEOUT|EHOSTUNREACH)$/ : /^(world|web\d) /
    const ask = (from: Place, host: string, port: number) => from[limit === 1 ? 'probe' : 'ask'](host, port, udp)
    const outward = () => ['10.78.0.100', 'fd78::100'].map((host) => ask(asker.place, host, 9001))
    // The third node has no tasks, so its clients pass two data planes.
    const inward = () => [two.address, three.address, three.addressV6].map((host) => ask(client, host, 8080))
    let reset = expectOneHop(client, tasks, limit)
    for (const answer of await Promise.all([...outward(), ...inward()])) t.match(answer, expected, `in with ${limit}`)
    reset()
    reset = expectOneHop(asker.place, [client], limit)
    for (const answer of await Promise.all(outward())) t.match(answer, expected, `out with ${limit}`)
    if (limit === 1) {
      await one.host.request({ op: 'serve', name: 'host', port: 9325 })
      for (const host of [one.block.address, one.block.addressV6]) {
        t.match(await asker.place.ask(host, 9325, udp), /^host /, 'a limit of 1 reaches the host')
      }
    }
    reset()
  }
})

quickTest("a container's default gateway is its host", async (t) => {
  await one.host.request({ op: 'serve', name: 'host', port: 9323 })
  for (const gateway of [one.block.address, one.block.addressV6]) {
    for (const protocol of ['tcp', 'udp'] as const) {
      t.match(await asker.place.ask(gateway, 9323, { protocol }), /^host /, `${protocol} to ${gateway}`)
    }
    t.match(await asker.place.ask(gateway, 8080), /^web/, 'with its published ports')
  }
  await asker.place.request({ op: 'hold', key: 'host', host: one.block.address, port: 9323 })
  one.load()
  t.match(
    one.dataPlane.exec('conntrack', '-L', '-p', 'tcp', '--dport', '9323'),
    'ESTABLISHED',
    'a restart keeps the connection',
  )
  one.host.ip(
    'link add docker_gwbridge type bridge',
    'addr add 172.30.0.1/16 dev docker_gwbridge',
    'link set docker_gwbridge up',
  )
  one.run(one.rules.setHostLinks(one.store.state, { ...NO_HOST_LINKS, gatewayBridgeAddress: '172.30.0.1' }))
  await one.host.request({ op: 'serve', name: 'bridge', port: 9324, host: '172.30.0.1' })
  for (const address of [one.block.address, '172.30.0.1']) {
    t.match(await asker.place.ask(address, 9324), /^bridge /, `a program on docker_gwbridge answers at ${address}`)
  }
})

quickTest('with affinity a client reaches one task through all nodes', async (t) => {
  world.change([serviceRecord({ ...onFront, affinity: true }), serviceRecord({ ...onIngress, affinity: true })])
  t.equal(new Set(await asker.place.answerers('10.0.1.2', 80, 9)).size, 1)
  t.equal(new Set(await asker.place.answerers('fd00:1::2', 80, 9)).size, 1)
  const through = await Promise.all(nodes.map((node) => client.answerers(node.address, 8080, 6)))
  t.equal(new Set(through.flat()).size, 1)
  world.change([serviceRecord(onFront), serviceRecord(onIngress)])
})

quickTest('a port can prefer tasks on the entry node', async (t) => {
  const preferring = ports.map((port) => ({ ...port, preferLocal: true }))
  world.change([serviceRecord({ ...onIngress, ports: preferring })])
  t.same(count(await client.answerers(one.address, 8080, 4)), { web1: 4 })
  t.same(count(await client.answerers(two.address, 8080, 4)), { web2: 2, web3: 2 })
  t.same(count(await client.answerers(three.address, 8080, 6)), { web1: 2, web2: 2, web3: 2 })
  world.change(placesOf(web1, 'web', false))
  t.same(
    count(await client.answerers(one.address, 8080, 4)),
    { web2: 2, web3: 2 },
    'without local tasks, others are used',
  )
  world.change([...placesOf(web1, 'web'), serviceRecord(onIngress)])
})

quickTest('a port that this node does not serve is left to the program that has it', async (t) => {
  await one.host.request({ op: 'serve', name: 'owner', port: 8099 })
  one.run(one.rules.setServedPorts(one.store.state, { taken: new Set(['8099/tcp']), at: new Map() }))
  t.match(await client.ask(one.address, 8099), /^owner /)
  for (const node of [two, three]) t.match(await client.ask(node.address, 8099), /^web/)
  one.run(one.rules.setServedPorts(one.store.state, { taken: new Set(), at: new Map() }))
  t.match(await client.ask(one.address, 8099), /^web/)
})

quickTest(
  'a port that is published on one address is closed on the others, and 127.0.0.1 is open to the host only',
  async (t) => {
    const [second, port] = ['10.78.0.41', 8097]
    one.host.ip(`addr add ${second}/32 dev lo`)
    const published = { protocol: 'tcp', published: port, target: 80, preferLocal: false } as const
    world.change([serviceRecord({ ...onIngress, ports, portsAt: [{ ...published, addresses: ['x'] }] })])
    const openAt = (...addresses: string[]) =>
      one.run(
        one.rules.setServedPorts(one.store.state, { taken: new Set(), at: new Map([[`${port}/tcp`, addresses]]) }),
      )
    const at = async (address: string) => [await client.ask(address, port), await one.host.ask(address, port)]
    const refused = ['ECONNREFUSED', 'ECONNREFUSED']
    t.same(await at(one.address), refused)
    openAt(second)
    t.match(await at(second), [/^web/, /^web/])
    t.same(await at(one.address), refused)
    openAt('127.0.0.1', 'fd78::1')
    t.match(await one.host.ask('127.0.0.1', port), /^web/)
    t.match(await client.ask('fd78::1', port), /^web/)
    t.same([await at(one.address), await at(second)], [refused, refused])
    world.change([serviceRecord(onIngress)])
    openAt()
  },
)

quickTest("containers reach the outside with their node's address, unless their networks are internal", async (t) => {
  await client.request({ op: 'serve', name: 'world', port: 9000 })
  t.match(await asker.place.ask('10.78.0.100', 9000), /^world 10\.78\.0\.1 /)
  t.match(await web2.place.ask('10.78.0.100', 9000, { protocol: 'udp' }), /^world 10\.78\.0\.2 /)
  t.match(await web2.place.ask('fd78::100', 9000), /^world fd78::2 /)
  world.change([networkRecord({ ...back, internal: true })])
  t.equal(await other.place.probe('10.78.0.100', 9000), 'TIMEOUT')
  t.match(await asker.place.ask('10.78.0.100', 9000), /^world/)
  world.change([networkRecord(back)])
  t.match(await other.place.ask('10.78.0.100', 9000), /^world/)
})

quickTest('containers reach neither other networks nor protected ports', async (t) => {
  t.match(await web1.place.ask(web3.addresses[0], 80), /^web3 10\.0\.1\.11 /, 'within a network')
  const own = [one.address, two.address, one.config.hostLinkAddress, one.addressV6, one.block.address]
  const attempts = [
    ...['10.0.1.11', '10.0.1.12', '10.0.1.2', 'fd00:1::11', 'fd00:1::2'].map((host) => ({
      from: other,
      host,
      port: 80,
    })),
    { from: asker, host: other.gateway, port: 80 },
    { from: asker, host: web2.gateway, port: 80 },
    { from: web1, host: gatewayIpv6(DEFAULT_NODE_RANGES, web2.gateway), port: 80 },
    ...own.map((host) => ({ from: asker, host, port: CONTROL_PORT })),
  ]
  const answers = await Promise.all(attempts.map(({ from, host, port }) => from.place.probe(host, port)))
  for (const [at, { from, host, port }] of attempts.entries()) {
    t.match(answers[at], /^(TIMEOUT|E(HOST|NET)UNREACH|ECONNREFUSED)$/, `${from.taskId} to port ${port} of ${host}`)
  }
  t.match(await client.ask(one.address, CONTROL_PORT), /^host1 /, 'the port is open')
})

quickTest(
  "tasks do not reach the containers of the engine's own networks, except by ports that those publish",
  async (t) => {
    const bridges = ['docker0', 'br-0123456789ab', 'br-lan']
    const neighbours = bridges.map((bridge, at) => {
      const made = world.place(`eng${at}`)
      one.host.ip(
        `link add ${bridge} type bridge`,
        `addr add 172.${17 + at}.0.1/16 dev ${bridge}`,
        `link set ${bridge} up`,
      )
      one.host.ip(
        `link add e${at} type veth peer name eth0 netns ${made.namespace}`,
        `link set e${at} master ${bridge} up`,
      )
      made.ip(`addr add 172.${17 + at}.0.2/16 dev eth0`, 'link set eth0 up', `route add default via 172.${17 + at}.0.1`)
      return made
    })
    await Promise.all(neighbours.map((made, at) => made.request({ op: 'serve', name: bridges[at] ?? '', port: 80 })))
    one.run(one.rules.setHostLinks(one.store.state, { ...NO_HOST_LINKS, engineBridges: ['br-0123456789ab'] }))
    const answers = await Promise.all(['172.17.0.2', '172.18.0.2'].map((host) => asker.place.probe(host, 80)))
    t.same(answers, ['TIMEOUT', 'TIMEOUT'])
    t.match(
      await asker.place.ask('172.19.0.2', 80),
      /^br-lan 172\.19\.0\.1 /,
      "a bridge of the host's own is a way out like others",
    )
    one.host.nft(`table ip engine {
    chain published { type nat hook prerouting priority dstnat; policy accept;
      fib daddr type local tcp dport 9080 dnat to 172.17.0.2:80
    }
  }`)
    t.match(await asker.place.ask(one.address, 9080), /^docker0 /)
  },
)

quickTest('a container cannot send with the address of another', async (t) => {
  const rogue = world.container('rog1', one, front, 66)
  for (const local of one.locals.slice(-2)) one.run(one.rules.attach(one.store.state, local))
  t.match(await rogue.place.ask(web1.addresses[0], 80), /^web1 10\.0\.1\.66 /)
  t.match(await rogue.place.ask('fd00:1::11', 80), /^web1 fd00:1::66 /)
  const rogueMac = endpointMac([rogue.addresses[0]])
  asker.place.ip('neigh flush dev eth0')
  rogue.place.ip('addr add 10.0.1.12/32 dev eth0', 'addr add fd00:1::12/128 dev eth0 nodad')
  const before = counted(one.dataPlane, 'spoofed', 'bridge swarmctl')
  const answers = await Promise.all([
    rogue.place.probe('10.0.1.21', 80, { localAddress: '10.0.1.12' }),
    rogue.place.probe('10.0.1.11', 80, { localAddress: '10.0.1.12' }),
    rogue.place.probe('fd00:1::2', 80, { localAddress: 'fd00:1::12' }),
  ])
  for (const answer of answers) t.match(answer, /^(TIMEOUT|EHOSTUNREACH)$/)
  t.notMatch(asker.place.exec('ip', 'neigh', 'show', '10.0.1.12'), rogueMac, 'its ARP packets are dropped')
  t.ok(counted(one.dataPlane, 'spoofed', 'bridge swarmctl') > before)
  for (let at = 0; at < 3; at++) {
    asker.place.ip('neigh flush dev eth0')
    asker.place.exec('ip', '-6', 'neigh', 'flush', 'dev', 'eth0')
    t.match(await asker.place.ask('10.0.1.12', 80), /^web2/, 'packets still go to the real owner')
    t.match(await asker.place.ask('fd00:1::12', 80), /^web2/)
  }
  rogue.place.ip('addr del 10.0.1.12/32 dev eth0', 'link set eth0 address 02:42:0a:00:01:0c')
  t.match(await rogue.place.probe(web1.addresses[0], 80), /^(TIMEOUT|EHOSTUNREACH)$/, 'a foreign MAC is dropped, too')
})

quickTest('tunnels accept packets from nodes only', async (t) => {
  const before = counted(one.host, 'guarded')
  const attempts = [
    { from: client, to: one },
    { from: asker.place, to: one },
    { from: asker.place, to: two },
  ]
  await Promise.all(attempts.map(({ from, to }) => from.probe(to.address, 4789, { protocol: 'udp' })))
  t.equal(counted(one.host, 'guarded') - before, 3, 'none from outside, or from a container to its own or another node')
  two.host.ip('route add 100.97.0.0/16 via 10.78.0.1')
  await client.probe(one.address, one.config.encryptedPort, { protocol: 'udp' })
  t.equal(
    await two.host.ask('100.97.0.1', one.config.encryptedPort, { protocol: 'udp' }),
    'EPERM',
    'a node sends encrypted VXLAN packets over WireGuard only',
  )
  one.host.ip('addr add 100.97.5.5/32 dev lo')
  t.equal(await two.host.ask('100.97.5.5', 9), 'ECONNREFUSED', "the host's own peers at such addresses stay reachable")
  t.equal(counted(one.host, 'guarded') - before, 4, 'encrypted VXLAN packets are accepted over WireGuard only')
  t.match(await client.ask(one.address, 8080), /^web/)
})

quickTest('traffic of encrypted networks never leaves unencrypted', async (t) => {
  const sealed = endpoint({
    taskId: 'web2',
    networkId: ingress.id,
    nodeNumber: 2,
    serviceId: 'sealed',
    addresses: [web2.gateway],
    encrypted: true,
  })
  world.change([
    serviceRecord(service({ serviceId: 'sealed', networkId: ingress.id, ports: [{ ...ports[0], published: 8086 }] })),
    endpointRecord(sealed),
  ])
  t.equal(await client.probe(one.address, 8086), 'TIMEOUT', 'the encrypted tunnel is missing')
  t.match(await client.ask(two.address, 8086), /^web2/, "on the task's own node nothing needs encryption")
  world.change([endpointRecord({ ...sealed, encrypted: false })])
  t.match(await client.ask(one.address, 8086), /^web2/)
  world.change(placesOf(web2, 'web'), [{ kind: 'overlay-service', id: `sealed/${ingress.id}` }])
})

quickTest('reads the connections of a task that is about to stop, and whether they are active', async (t) => {
  const { routed, bridged } = two.rules.addressesOf(two.store.state, 'web2')
  const commands = new Commands({ dataPlane: two.dataPlane.namespace, host: `/run/netns/${two.host.namespace}` })
  const inside = async () =>
    inboundOf((await socketListing(commands, `/run/netns/${web2.place.namespace}`)) ?? '', bridged)
  const undelivered = async () =>
    inboundOf((await socketListing(commands, `/run/netns/${web2.place.namespace}`)) ?? '', [...routed, ...bridged])
      .undelivered
  const connected = async () => {
    const listings = routed.map((address) => two.dataPlane.attempt('conntrack', ...connectionListing(address)).output)
    return listings.filter(hasConnections).length + (await inside()).connections
  }
  const moved = async () => {
    const listings = DRAINING_QUERIES.map((query) => two.dataPlane.exec('nft', ...query)).join('')
    const counted = [...drainingPackets(listings).values()].reduce((sum, packets) => sum + packets, 0)
    return counted + (await inside()).segments
  }
  two.dataPlane.exec('conntrack', '-F')
  const atFirst = await connected()
  two.run(two.rules.drain(two.store.state, 'web2'))
  const movedAtFirst = await moved()
  await web2.place.request({ op: 'hold', key: 'out', host: web3.addresses[0], port: 80 })
  t.equal(await connected(), atFirst, 'connections that the task opened itself do not count')
  t.equal(await moved(), movedAtFirst)
  world.change(webs.filter((web) => web !== web2).flatMap((web) => placesOf(web, 'web', false)))
  for (const [at, { who, ...to }] of [
    { who: asker.place, host: web2.addresses[0], port: 80 },
    { who: asker.place, host: '10.0.1.2', port: 80 },
    { who: asker.place, host: 'fd00:1::2', port: 80 },
    { who: client, host: one.address, port: 8080 },
    { who: client, host: two.addressV6, port: 8080 },
  ].entries()) {
    const earlier = await moved()
    await who.request({ op: 'hold', key: `drain${at}`, ...to })
    t.equal(await connected(), atFirst + at + 1, to.host)
    const before = await moved()
    t.ok(before > earlier)
    t.equal(await moved(), before, 'at rest')
    await who.request({ op: 'again', key: `drain${at}` })
    t.ok((await moved()) > before)
  }
  for (const [at, who] of [asker.place, asker.place, asker.place, client, client].entries()) {
    await waitFor('all data is delivered', async () => (await undelivered()) === 0, 60_000)
    await who.request({ op: 'stall', key: `drain${at}` })
    await waitFor(`client ${at} has not got its data`, async () => (await undelivered()) === 1, 60_000)
    t.equal(await who.request({ op: 'read', key: `drain${at}` }), 'read')
  }
  world.change(webs.flatMap((web) => placesOf(web, 'web')))
  two.run(two.rules.undrain(two.store.state, 'web2'))
  t.equal(await socketListing(commands, '/run/netns/nobody'), undefined, 'the namespace does not exist')
})

quickTest('traffic between containers is tracked only for virtual addresses', async (t) => {
  for (const node of nodes) node.dataPlane.exec('conntrack', '-F')
  await asker.place.request({ op: 'hold', key: 'direct', host: web2.addresses[0], port: 80 })
  await asker.place.request({ op: 'hold', key: 'direct6', host: web1.addresses[1], port: 80 })
  t.match(await asker.place.ask(web2.addresses[0], 80, { protocol: 'udp', bytes: 9000 }), / 9000$/)
  const tracked = () => nodes.map((node) => node.dataPlane.exec('conntrack', '-L', '-p', 'tcp').trim()).join('')
  t.equal(tracked(), '')
  await asker.place.request({ op: 'hold', key: 'balanced', host: '10.0.1.2', port: 80 })
  t.match(tracked(), /dst=10\.0\.1\.2 /)
})

quickTest(
  'a client port can be used for a virtual address and then for a task directly, and the other way round',
  async (t) => {
    for (const protocol of ['tcp', 'udp'] as const) {
      for (const [at, address] of onFront.virtualIps.entries()) {
        for (let localPort = 7101; localPort <= 7103; localPort++) {
          const way = { protocol, localPort }
          const name = (await asker.place.ask(address, 80, way)).split(' ')[0]
          const web = webs.find(({ taskId }) => taskId === name) ?? web1
          const direct = await asker.place.ask(web.addresses[at]!, 80, way)
          t.equal(direct.split(' ')[0], web.taskId, `${protocol} ${localPort} straight to ${web.addresses[at]}`)
          t.match(await asker.place.ask(address, 80, way), /^web/, `${protocol} ${localPort} by ${address} again`)
        }
      }
    }
  },
)

quickTest('ICMP errors, fragments and echo replies come back through a virtual address', async (t) => {
  for (const address of onFront.virtualIps) {
    t.equal(await asker.place.ask(address, 81, { protocol: 'udp' }), 'ECONNREFUSED', 'nothing listens at the task')
    t.equal(await asker.place.ask(address, 81), 'ECONNREFUSED')
    t.match(await asker.place.ask(address, 80, { protocol: 'udp', bytes: 9000 }), / 9000$/, 'in fragments')
    t.equal(asker.place.attempt('busybox', 'ping', '-c', '2', '-w', '4', address).status, 0)
  }
})

quickTest('the answer to a request through a virtual address may take longer than some minutes', async (t) => {
  await asker.place.request({ op: 'hold', key: 'slow', host: '10.0.1.2', port: 80, localPort: 7333 })
  const answer = asker.place.request({ op: 'later', key: 'slow' })
  const kept = () => Promise.all(webs.map(({ place }) => place.request({ op: 'kept' })))
  await waitFor('a task has the request', async () => (await kept()).includes('1'), FILE_TIMEOUT_MS)
  t.match(one.dataPlane.exec('nft', 'list', 'set', 'bridge', BALANCED_TABLE, 'balanced4'), /\. 7333 [^,]*expires [45]d/)
  await Promise.all(webs.map(({ place }) => place.request({ op: 'answer' })))
  t.match(await answer, /^web/)
})

soakTest('a connection through a virtual address survives the loss of all rules', async (t) => {
  const losses = [
    () => one.load(),
    () => one.dataPlane.exec('nft', 'flush', 'ruleset'),
    () => one.dataPlane.exec('nft', 'delete', 'table', 'bridge', BALANCED_TABLE),
  ]
  for (const [at, lose] of losses.entries()) {
    for (const address of onFront.virtualIps) {
      const key = `${at} ${address}`
      const name = (await asker.place.request({ op: 'hold', key, host: address, port: 80 })).split(' ')[0] ?? '?'
      const answer = asker.place.request({ op: 'later', key })
      const server = (webs.find(({ taskId }) => taskId === name) ?? web1).place
      await waitFor('the task has the request', async () => (await server.request({ op: 'kept' })) === '1', 30_000)
      // The kernel delays its acknowledgement. Without rules, that packet would cause a reset.
      await sleep(150)
      lose()
      one.load()
      await server.request({ op: 'answer' })
      t.match(await answer, new RegExp(`^${name} `), key)
    }
  }
})

soakTest("the administrator's firewall rules close published ports, whichever were inserted last", async (t) => {
  const { host, config } = three
  const link = new HostLink(new Commands({ dataPlane: config.namespace, host: `/run/netns/${host.namespace}` }), config)
  const tools = ['iptables', 'ip6tables'] as const
  const both = (...args: readonly string[]) => tools.map((tool) => host.exec(tool, ...args))
  /** Does what an engine does at each start. */
  const startEngine = () => {
    if (tools.some((tool) => host.attempt(tool, '-N', 'DOCKER-USER').status !== 0))
      both('-D', 'FORWARD', '-j', 'DOCKER-USER')
    both('-I', 'FORWARD', '-j', 'DOCKER-USER')
  }
  const answers = () => Promise.all([three.address, three.addressV6].map((at) => client.probe(at, 8080)))
  const isOpen = async (what: string) => {
    await waitFor(`open: ${what}`, async () => (await answers()).every((answer) => answer.startsWith('web')), 30_000)
  }
  const isClosed = async (what: string) => t.same(await answers(), ['TIMEOUT', 'TIMEOUT'], `closed: ${what}`)

  both('-P', 'FORWARD', 'DROP')
  startEngine()
  // rules of an earlier release
  for (const way of ['-i', '-o']) both('-I', 'FORWARD', way, config.hostLink, '-j', 'ACCEPT')
  await link.openFirewalls(hostInterfaces(''))
  await isOpen('nobody has a rule')
  for (const rule of [
    '-i eth0 -p tcp --dport 8080 -j DROP',
    '-p tcp -m conntrack --ctorigdstport 8080 --ctdir ORIGINAL -j DROP',
  ]) {
    both('-I', 'DOCKER-USER', ...rule.split(' '))
    await isClosed(rule)
    startEngine()
    await link.openFirewalls(hostInterfaces(''))
    await isClosed(`${rule}, after a start of the engine`)
    both('-F', 'FORWARD')
    await link.openFirewalls(hostInterfaces(''))
    await isClosed(`${rule}, after somebody flushed the chain`)
    both('-D', 'FORWARD', '-j', 'DOCKER-USER')
    t.same(await link.openFirewalls(hostInterfaces('')), [], 'no repair is reported while the engine moves its jump')
    await isClosed(`${rule}, while the engine moves its jump`)
    both('-D', 'DOCKER-USER', ...rule.split(' '))
    await isOpen(`${rule} is gone`)
  }
  const from = (...sources: readonly string[]) =>
    tools.forEach((tool, at) => {
      host.exec(tool, '-F', 'DOCKER-USER')
      host.exec(tool, '-I', 'DOCKER-USER', '-i', 'eth0', '!', '-s', sources[at] ?? '', '-j', 'DROP')
    })
  from('10.99.0.0/16', 'fd99::/16')
  await isClosed('for all but others')
  from('10.78.0.0/16', 'fd78::/16')
  await isOpen('for the client, whose address the rules see')
  // ufw-docker and similar tools recognise containers by private addresses
  both('-F', 'DOCKER-USER')
  const isNew = ['-m', 'conntrack', '--ctstate', 'NEW', '-j', 'DROP']
  host.exec('iptables', '-A', 'DOCKER-USER', '-d', '172.16.0.0/12', ...isNew)
  host.exec('ip6tables', '-A', 'DOCKER-USER', '-d', 'fd00::/8', ...isNew)
  await isClosed('containers, by their private addresses')
  both('-F', 'DOCKER-USER')
  // an engine with nftables has no such chain, so administrators use tables of their own
  const guide = readFileSync(join(projectRoot, 'docs/guides/networks.md'), 'utf8')
  host.nft(/^table inet mine .*?^}\n/ms.exec(guide)![0])
  await isClosed('by a table of nftables')
  host.nft('delete table inet mine\n')
  both('-P', 'FORWARD', 'ACCEPT')
  both('-F', 'FORWARD')

  host.nft('table inet firewalld {\n}\n')
  await link.openFirewalls(hostInterfaces(''))
  t.match(
    link.firewallProblem,
    /"firewall-cmd --zone=trusted --change-interface=fab0" failed: \S/,
    'a refusal is reported',
  )
  host.nft('delete table inet firewalld\n')
  await link.openFirewalls(hostInterfaces(''))
  t.equal(link.firewallProblem, '')
})

/** Protocol number. */
const SCTP = 132
/** Types of chunks (RFC 9260). */
const [INIT, INIT_ACK] = [1, 2]
const INIT_TAG = 1

quickTest('a client and a task exchange SCTP packets through a published port of another node', async (t) => {
  const port = { protocol: 'sctp', published: 3868, target: 3869, preferLocal: false } as const
  const calls = serviceRecord(service({ serviceId: 'calls', networkId: ingress.id, ports: [port] }))
  world.change([calls, ...placesOf(other, 'calls')])

  const atTask = await other.place.nextPacket(SCTP)
  client.sendRaw(two.address, SCTP, sctpPacket({ from: 5000, to: 3868, tag: 0, chunk: INIT }))
  t.same(sctpHeader(await atTask.payload), { from: 5000, to: 3869, chunk: INIT, intact: true })

  const atClient = await client.nextPacket(SCTP, two.address)
  other.place.sendRaw('10.78.0.100', SCTP, sctpPacket({ from: 3869, to: 5000, tag: INIT_TAG, chunk: INIT_ACK }))
  t.same(sctpHeader(await atClient.payload), { from: 3868, to: 5000, chunk: INIT_ACK, intact: true })
  world.change(placesOf(other, ''), [dataPlaneKey(calls)])
})

interface SctpFields {
  readonly from: number
  readonly to: number
  /** The receiver's verification tag; 0 in an INIT. */
  readonly tag: number
  readonly chunk: number
}

/** An IPv4 payload: the common header and one INIT or INIT ACK chunk. */
function sctpPacket({ from, to, tag, chunk }: SctpFields): Buffer {
  const packet = Buffer.alloc(32)
  packet.writeUInt16BE(from, 0)
  packet.writeUInt16BE(to, 2)
  packet.writeUInt32BE(tag, 4)
  packet.set([chunk, 0, 0, 20], 12)
  packet.writeUInt32BE(INIT_TAG, 16)
  packet.writeUInt32BE(65535, 20)
  packet.writeUInt16BE(1, 24)
  packet.writeUInt16BE(1, 26)
  packet.writeUInt32BE(1, 28)
  packet.writeUInt32LE(crc32c(packet), 8)
  return packet
}

function sctpHeader(packet: Buffer) {
  const unsigned = Buffer.from(packet)
  unsigned.fill(0, 8, 12)
  const [from, to] = [packet.readUInt16BE(0), packet.readUInt16BE(2)]
  return { from, to, chunk: packet[12], intact: packet.readUInt32LE(8) === crc32c(unsigned) }
}

function crc32c(bytes: Uint8Array): number {
  let crc = 0xffffffff
  for (const byte of bytes) {
    crc ^= byte
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ 0x82f63b78 : crc >>> 1
  }
  return (crc ^ 0xffffffff) >>> 0
}

t.teardown(() => world.close())
