// Published ports are reserved with real sockets of this machine: other programs are this test's own servers on loopback.

import { createSocket } from 'node:dgram'
import { readdirSync } from 'node:fs'
import { type AddressInfo, connect, createServer, type Server } from 'node:net'
import t, { type Test } from 'tap'
import { errorCode } from '../../src/lib/errors.ts'
import { silentLog } from '../../src/lib/log.ts'
import { ReservedPorts, type ReservedPortsOptions } from '../../src/overlay/ports/reserved-ports.ts'

function reservedPorts(t: Test, options: Partial<ReservedPortsOptions> = {}): ReservedPorts {
  const held = new ReservedPorts({
    ownerOf: async () => '',
    addresses: () => [],
    sctpEndpoints: () => '',
    log: silentLog,
    ...options,
  })
  t.teardown(() => held.close())
  return held
}

async function listen(port: number, host?: string): Promise<Server> {
  const server = createServer()
  await new Promise<void>((resolve) => server.listen(port, host, resolve))
  return server
}

const close = (server: Server) => new Promise((resolve) => server.close(resolve))

async function freePort(): Promise<number> {
  const server = await listen(0)
  const { port } = server.address() as AddressInfo
  await close(server)
  return port
}

/** Empty where another program can listen on the port. */
function listenError(port: number, host: string): Promise<string> {
  return new Promise((resolve) => {
    const server = createServer()
    server.on('error', (error) => resolve(errorCode(error) ?? ''))
    server.listen(port, host, () => server.close(() => resolve('')))
  })
}

function bindError(port: number): Promise<string> {
  return new Promise((resolve) => {
    const socket = createSocket('udp4')
    socket.on('error', (error) => resolve(errorCode(error) ?? ''))
    socket.bind(port, () => socket.close(() => resolve('')))
  })
}

t.test('a published port is reserved until it is published no longer', async (t) => {
  const port = await freePort()
  const held = reservedPorts(t)
  await held.set([
    { protocol: 'tcp', port },
    { protocol: 'udp', port },
  ])
  t.equal(await listenError(port, '127.0.0.1'), 'EADDRINUSE')
  t.equal(await listenError(port, '0.0.0.0'), 'EADDRINUSE')
  t.equal(await bindError(port), 'EADDRINUSE')
  const refused = await new Promise((resolve) => connect(port, '127.0.0.1').on('error', resolve).on('close', resolve))
  t.ok(refused, 'the socket itself serves nobody')
  await held.set([{ protocol: 'udp', port }])
  t.equal(await listenError(port, '0.0.0.0'), '')
  t.equal(await bindError(port), 'EADDRINUSE')
  await held.set([])
  t.equal(await bindError(port), '')
})

t.test('a port that another program has is reported with its owner, and reserved once it is free', async (t) => {
  const port = await freePort()
  const other = await listen(port, '127.0.0.1')
  const held = reservedPorts(t, { ownerOf: async () => 'nginx (process 7)' })
  t.equal(await held.set([{ protocol: 'tcp', port }]), true)
  t.same([...held.served.taken], [`${port}/tcp`])
  t.match(held.problems, [
    {
      code: 'PORT_IN_USE',
      subject: `${port}/tcp`,
      message: `published port ${port}/tcp is in use on this node by nginx (process 7); this node does not serve it`,
    },
  ])
  t.equal(await held.set([{ protocol: 'tcp', port }]), false, 'nothing changed')
  await close(other)
  t.equal(await held.set([{ protocol: 'tcp', port }]), true)
  t.same(held.problems, [])
  t.equal(await listenError(port, '127.0.0.1'), 'EADDRINUSE')
})

t.test('a port is reserved later even if its owner could not be found out before', async (t) => {
  const port = await freePort()
  const other = await listen(port, '127.0.0.1')
  const held = reservedPorts(t, { ownerOf: () => Promise.reject(new Error('cannot start ss')) })
  await t.rejects(held.set([{ protocol: 'tcp', port }]), /cannot start ss/)
  await close(other)
  await held.set([{ protocol: 'tcp', port }])
  t.same([...held.served.taken], [])
  t.equal(await listenError(port, '127.0.0.1'), 'EADDRINUSE')
})

t.test('retries for a UDP port of another program leave no descriptor open', async (t) => {
  const other = createSocket('udp6')
  await new Promise<void>((resolve) => other.bind(0, resolve))
  t.teardown(() => other.close())
  const held = reservedPorts(t)
  const port = { protocol: 'udp', port: other.address().port } as const
  const descriptors = () => readdirSync('/proc/self/fd').length
  await held.set([port])
  const before = descriptors()
  for (let i = 0; i < 5; i++) await held.set([port])
  t.match(held.problems, [{ code: 'PORT_IN_USE' }])
  t.equal(descriptors(), before)
})

t.test('an SCTP port is served without a socket, and still belongs to one container', async (t) => {
  const held = reservedPorts(t)
  const port = { protocol: 'sctp', port: 3868 } as const
  await held.set([port])
  t.same([held.problems, [...held.served.taken]], [[], []])
  await t.rejects(held.claim('one', [port]), { code: 'PORT_TAKEN' }, 'a service publishes it')
  await held.set([])
  await held.claim('one', [port])
  await t.rejects(held.claim('two', [port]), { code: 'PORT_TAKEN' }, 'another container has it')
})

/** As a kernel with SCTP prints it: the first program listens on two addresses, the others on all of IPv4 and of IPv6. */
const SCTP_ENDPOINTS = `\
 ENDPT     SOCK   STY SST HBKT LPORT   UID INODE LADDRS
ffff88017e0a0200 ffff880299f7fa00 2   10  29   3868    200 299689357 192.0.2.7 2001:0db8:0000:0000:0000:0000:0000:0007 
ffff880612e81c00 ffff8803c28a1b00 2   10  30   2905    200 273361203 0.0.0.0 
ffff88061fba9800 ffff88061f8a3180 2   10  31   2904    200 273361145 0000:0000:0000:0000:0000:0000:0000:0000 
`

t.test('an SCTP port on which another program listens is refused until it is free', async (t) => {
  const addresses = ['192.0.2.7', '192.0.2.8', '2001:db8::7'].map((address) => ({ device: 'eth0', address }))
  let endpoints = SCTP_ENDPOINTS
  const held = reservedPorts(t, {
    ownerOf: async () => 'hss (process 7)',
    addresses: () => addresses,
    sctpEndpoints: () => endpoints,
  })
  const sctp = (port: number, ...on: string[]) => ({ protocol: 'sctp', port, addresses: on }) as const
  await t.rejects(held.claim('one', [sctp(3868)]), {
    code: 'PORT_TAKEN',
    message: 'listen sctp 0.0.0.0:3868: bind: address already in use (by hss (process 7))',
  })
  await held.set([sctp(3868), sctp(2905, '192.0.2.8'), sctp(2904, '192.0.2.8'), sctp(3869)])
  t.same([...held.served.taken], ['3868/sctp'])
  t.same([...held.served.at.values()], [[], []])
  t.match(held.problems[0]?.message, 'published port 3868/sctp is in use on this node by hss (process 7)')
  await held.set([sctp(3868, '192.0.2.7', '192.0.2.8', '2001:db8::7')])
  t.same([...held.served.at], [['3868/sctp', ['192.0.2.8']]], 'an address without a listener is served')
  endpoints = ''
  await held.set([sctp(3868)])
  t.same(held.problems, [])
})

t.test('a port that is open on some addresses', async (t) => {
  const port = await freePort()
  const isFree = async (host: string) => (await listenError(port, host)) === ''
  const key = `${port}/tcp`
  const addresses: { device: string; address: string }[] = [{ device: 'lo', address: '127.0.0.1' }]
  const held = reservedPorts(t, { addresses: () => addresses })
  const onlyAt = (...wanted: string[]) => held.set([{ protocol: 'tcp', port, addresses: wanted }])

  t.equal(await onlyAt('127.0.0.1'), true)
  t.same([await isFree('127.0.0.1'), await isFree('127.0.0.2')], [false, true], 'is reserved on those only')
  t.same([...held.served.at], [[key, ['127.0.0.1']]])
  t.equal(await onlyAt('127.0.0.1'), false, 'nothing changed')

  await onlyAt('127.0.0.0/30')
  t.same([await isFree('127.0.0.1'), await isFree('127.0.0.2')], [false, true], 'a subnet: the node’s addresses in it')
  addresses.push({ device: 'lo', address: '127.0.0.2' })
  t.equal(await onlyAt('127.0.0.0/30'), true)
  t.same([await isFree('127.0.0.1'), await isFree('127.0.0.2')], [false, false], 'a new address is reserved too')

  t.equal(await onlyAt('10.9.9.9'), true)
  t.same(held.problems, [
    {
      code: 'ADDRESS_NOT_HERE',
      subject: key,
      message: `published port ${key} is for 10.9.9.9, which this node does not have; this node does not serve it`,
    },
  ])
  t.same([[...held.served.taken], [...held.served.at]], [[], [[key, []]]])
  t.ok(await isFree('0.0.0.0'), 'a port for another node’s address is not reserved here')

  const rival = await listen(port, '127.0.0.2')
  await onlyAt('127.0.0.1', '127.0.0.2')
  t.match(held.problems, [{ code: 'PORT_IN_USE', subject: key, message: `published port 127.0.0.2:${key} is in use` }])
  t.same([...held.served.at], [[key, ['127.0.0.1']]], 'the other address is served')
  await close(rival)

  await held.set([{ protocol: 'tcp', port }])
  t.notOk(await isFree('127.0.0.3'), 'once it is open on all addresses it is reserved on all')
  t.same([held.problems, held.served.at.size], [[], 0])
  await held.set([])

  await held.claim('one', [{ protocol: 'tcp', port, addresses: ['127.0.0.1'] }])
  t.same([await isFree('127.0.0.1'), await isFree('127.0.0.2')], [false, true], 'the same for a host-mode port')
  t.same([...held.served.at], [[key, ['127.0.0.1']]])
  await held.release('one')
  await t.rejects(held.claim('one', [{ protocol: 'tcp', port, addresses: ['10.9.9.9'] }]), {
    code: 'PORT_TAKEN',
    message: /is for 10\.9\.9\.9, which this node does not have/,
  })
})

t.test('a host-mode port belongs to one container', async (t) => {
  const other = await listen(0)
  const { port } = other.address() as AddressInfo
  const held = reservedPorts(t, { ownerOf: async () => 'nginx (process 7)' })
  const tcp = { protocol: 'tcp', port } as const
  const udp = { protocol: 'udp', port } as const
  await t.rejects(held.claim('one', [udp, tcp]), {
    code: 'PORT_TAKEN',
    message: `listen tcp 0.0.0.0:${port}: bind: address already in use (by nginx (process 7))`,
  })
  await close(other)
  await held.claim('two', [udp, tcp])
  await held.claim('two', [udp, tcp])
  await t.rejects(held.claim('three', [udp]), { message: `Bind for 0.0.0.0:${port} failed: port is already allocated` })
  await held.set([tcp])
  t.match(held.problems, [{ subject: `${port}/tcp`, message: /in use on this node by a container/ }])
  await held.release('two')
  await held.set([tcp])
  t.same(held.problems, [])
  await t.rejects(held.claim('three', [tcp]), { code: 'PORT_TAKEN' }, 'a service publishes it')
  await held.claim('three', [udp])
})

t.test('a container that ends while its ports are being reserved leaves none of them reserved', async (t) => {
  const port = await freePort()
  const held = reservedPorts(t, { addresses: () => [{ device: 'lo', address: '127.0.0.1' }] })
  const claimed = held.claim('container', [{ protocol: 'tcp', port, addresses: ['127.0.0.1'] }])
  await Promise.all([claimed, held.release('container')])
  t.equal(await listenError(port, '127.0.0.1'), '')
})

t.test('a shared port is served while a container has it, and is reserved when that one has ended', async (t) => {
  const held = reservedPorts(t)
  const port = { protocol: 'tcp', port: await freePort() } as const
  await held.set([port])
  await held.set([{ ...port, isShared: true }])
  await held.claim('container', [port])
  await held.set([port])
  t.same([[...held.served.taken], held.problems], [[], []])
  await held.release('container')
  await held.set([port])
  t.equal(await listenError(port.port, '127.0.0.1'), 'EADDRINUSE')
})
