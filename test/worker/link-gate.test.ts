// Whom a node lets in for a transfer, over real TLS.

import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { buffer } from 'node:stream/consumers'
import t from 'tap'
import type { LinkCommand } from '../../src/api/links/commands.ts'
import { tlsPeerSockets } from '../../src/lib/net/peer-sockets.ts'
import type { TlsCredentials } from '../../src/lib/net/tls.ts'
import { SystemRandom } from '../../src/lib/random.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import type { LinkStream } from '../../src/worker/links/link-stream.ts'
import { LinkGate } from '../../src/worker/links/node-links.ts'
import { TestAuthority } from '../support/credentials.ts'

const [clock, random, cluster] = [new SystemClock(), new SystemRandom(), new TestAuthority()]
const gateOf = (credentials: TlsCredentials): LinkGate =>
  new LinkGate(
    tlsPeerSockets('127.0.0.1', () => credentials, clock),
    clock,
  )
const worker = (nodeId: string): LinkGate => gateOf(cluster.credentials({ role: 'worker', nodeId }))

async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  await once(server.close(), 'close')
  return port
}

t.test('a node accepts the named node with its ticket once, and listens only meanwhile', async (t) => {
  const [hostId, guestId, port] = [random.id(), random.id(), await freePort()]
  const command: LinkCommand = { kind: 'link', ticket: random.id(), peerId: guestId, port }
  const accepted: LinkStream[] = []
  const expecting = new AbortController()
  t.teardown(() => expecting.abort())
  await worker(hostId).expect(command, (stream) => accepted.push(stream), expecting.signal)
  const dial = (gate: LinkGate, given: Partial<LinkCommand> = {}): Promise<LinkStream> =>
    gate.dial({ ...command, peerId: hostId, ...given }, `127.0.0.1:${port}`, new AbortController().signal)
  const guest = worker(guestId)
  const foreign = new TestAuthority(cluster.clusterId).credentials({
    role: 'worker',
    nodeId: guestId,
    rootsPem: [cluster.root.certPem],
  })
  const refused = { code: 'CONNECTION_FORBIDDEN' }

  await t.rejects(dial(worker(random.id())), refused, 'another node with the ticket')
  await t.rejects(dial(gateOf(foreign)), refused, 'the name of the node, signed by another root')
  await t.rejects(dial(guest, { ticket: random.id() }), refused, 'the node with another ticket')
  await t.rejects(dial(guest, { peerId: random.id() }), /is node .*, not/, 'the ticket goes only to the named node')
  t.equal(accepted.length, 0)

  const near = await dial(guest)
  await t.rejects(dial(guest), refused, 'the ticket a second time')
  expecting.abort()
  await t.rejects(dial(guest), { code: 'CONNECTION_REFUSED' }, 'nobody listens')

  const [far] = accepted as [LinkStream]
  const data = Buffer.from(random.bytes(60_000)).toString('hex').repeat(10)
  near.end(data)
  far.pipe(far)
  t.ok((await buffer(near)).toString() === data, 'one direction goes on after the other has ended')
  t.equal(near.flow.sentBytes, far.flow.receivedBytes)
  t.equal(near.flow.receivedBytes, far.flow.sentBytes)
})
