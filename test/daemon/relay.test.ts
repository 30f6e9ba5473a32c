// A manager passes a worker's connection on to another manager, over real sockets.

import { EventEmitter, once } from 'node:events'
import t, { type Test } from 'tap'
import { ControlPort } from '../../src/daemon/control-port.ts'
import { serveRelays } from '../../src/daemon/relay-route.ts'
import { silentLog } from '../../src/lib/log.ts'
import { type CloseInfo, type Connection, isUnreachable } from '../../src/lib/net/connection.ts'
import { type Refusal, WsDialer } from '../../src/lib/net/ws-connection.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { TestAuthority } from '../support/credentials.ts'

const TIMEOUT_MS = 60_000
const REMOVED: Refusal = { status: 403, reason: 'removed', message: 'the node was removed', retryable: false }
const clock = new SystemClock()
const authority = new TestAuthority()

async function startManager(t: Test) {
  const credentials = authority.credentials({ role: 'manager' })
  const removed = new Set<string>()
  const authorize = ({ nodeId }: { readonly nodeId: string }) => (removed.has(nodeId) ? REMOVED : undefined)
  const port = new ControlPort({ credentials, authorize, clock, log: silentLog })
  t.teardown(() => port.close())
  const bound = await port.listen({ host: '127.0.0.1', port: 0 })
  return { port, removed, at: { nodeId: credentials.nodeId, address: `127.0.0.1:${bound.port}` } }
}

async function setUp(t: Test) {
  const [leader, follower] = [await startManager(t), await startManager(t)]
  const addresses = new Map([[leader.at.nodeId, leader.at.address]])
  serveRelays(follower.port, (nodeId) => addresses.get(nodeId), clock)
  const arrivals = new EventEmitter()
  leader.port.onConnection('/session', 'node', (connection) => arrivals.emit('connection', connection))
  const worker = authority.credentials({ role: 'worker' })
  const dialer = new WsDialer({ credentials: () => worker, clock })
  const dial = (options: object = {}) =>
    dialer.dial({ ...leader.at, path: '/session', timeoutMs: TIMEOUT_MS, via: follower.at, ...options })
  const connect = async (): Promise<readonly [atWorker: Connection, atLeader: Connection]> => {
    const [atWorker, [atLeader]] = await Promise.all([dial(), once(arrivals, 'connection')])
    return [atWorker, atLeader as Connection]
  }
  return { leader, follower, worker, addresses, dial, connect }
}

function readAll(connection: Connection): Promise<{ readonly bytes: Buffer; readonly end: CloseInfo }> {
  const chunks: Uint8Array[] = []
  return new Promise((resolve) => {
    connection.listen({
      onMessage: (message) => chunks.push(message),
      onClose: (end) => resolve({ bytes: Buffer.concat(chunks), end }),
    })
  })
}

t.test('the two ends see each other, and every byte and the reason for the end arrive', async (t) => {
  const { leader, worker, connect } = await setUp(t)
  const sent = Buffer.alloc(8 * 1024 * 1024, 'relay')
  for (const isUpward of [true, false]) {
    const [atWorker, atLeader] = await connect()
    t.match([atWorker.peer, atLeader.peer], [{ nodeId: leader.at.nodeId }, { nodeId: worker.nodeId, role: 'worker' }])
    const [from, to] = isUpward ? [atWorker, atLeader] : [atLeader, atWorker]
    const read = readAll(to)
    for (let at = 0; at < sent.length; at += 65_536) from.send(sent.subarray(at, at + 65_536))
    from.close(4001, 'enough')
    const { bytes, end } = await read
    t.ok(bytes.equals(sent))
    t.strictSame(end, { clean: true, code: 4001, reason: 'enough' })
  }
})

t.test('the loss of any of the three ends the connection for the others', async (t) => {
  const { follower, connect } = await setUp(t)
  for (const lost of ['worker', 'leader', 'follower']) {
    const [atWorker, atLeader] = await connect()
    const ends = Promise.all([readAll(atWorker), readAll(atLeader)])
    if (lost === 'follower') await follower.port.close()
    else (lost === 'worker' ? atWorker : atLeader).destroy()
    t.match(await ends, [{ end: { clean: false } }, { end: { clean: false } }], lost)
  }
})

t.test('a removed node loses its relays, and gets no new one', async (t) => {
  const { follower, worker, dial, connect } = await setUp(t)
  const ends = Promise.all((await connect()).map(readAll))
  follower.removed.add(worker.nodeId)
  follower.port.recheck(worker.nodeId)
  await ends
  await t.rejects(dial(), { code: 'CONNECTION_FORBIDDEN', details: { reason: 'removed' } })
})

t.test('a relay leads only to a known manager, which has to prove who it is', async (t) => {
  const { leader, follower, addresses, dial } = await setUp(t)
  await t.rejects(dial({ nodeId: 'other' }), { code: 'CONNECTION_REFUSED', message: /it knows no such manager/ })
  addresses.set(leader.at.nodeId, follower.at.address)
  await t.rejects(dial(), {
    code: 'CONNECTION_REFUSED',
    message: `is node ${follower.at.nodeId}, not ${leader.at.nodeId}`,
  })
})

t.test('a node that relays nothing, and one that cannot reach the leader either, refuse with the reason', async (t) => {
  const { leader, dial } = await setUp(t)
  await t.rejects(dial({ via: (await startManager(t)).at }), { code: 'CONNECTION_REFUSED', message: /does not serve/ })
  await leader.port.close()
  await t.rejects(dial(), { code: 'CONNECTION_REFUSED', message: /it cannot reach 127\.0\.0\.1:\d+ either/ })
  t.ok(isUnreachable(await dial({ via: undefined }).catch((error: unknown) => error)), 'a closed port')
})

t.test('a node has 256 relays at most, and each that ends makes room', async (t) => {
  const { dial, connect } = await setUp(t)
  const open: (readonly [Connection, Connection])[] = []
  while (open.length < 256) open.push(await connect())
  await t.rejects(dial(), { message: /it passes on 256 connections of this node already/ })
  const ends = open.flat().map(readAll)
  for (const [atWorker] of open) atWorker.destroy()
  await Promise.all(ends)
  t.ok((await dial()).peer)
})
