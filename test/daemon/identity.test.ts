// Nodes of a cluster over real TLS on loopback: joins with a token, access to the control port, and renewal during a connection.

import { EventEmitter, once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect as connectSecurely } from 'node:tls'
import t from 'tap'
import { remoteAddress } from '../../src/daemon/addresses.ts'
import { ControlPort } from '../../src/daemon/control-port.ts'
import { reportingClock, serveClockReports } from '../../src/daemon/identity/clock-report.ts'
import { CurrentIdentity, certificateOf, type Identity } from '../../src/daemon/identity/identity.ts'
import { IdentityFile } from '../../src/daemon/identity/identity-file.ts'
import { joinCluster } from '../../src/daemon/identity/join-cluster.ts'
import { CertificateRenewer, renewalTimeMs } from '../../src/daemon/identity/renewal.ts'
import { createKey, createRequest, readRequest } from '../../src/lib/crypto/x509.ts'
import { silentLog } from '../../src/lib/log.ts'
import type { CloseInfo, Connection } from '../../src/lib/net/connection.ts'
import { LEADER_NAME } from '../../src/lib/net/tls.ts'
import { PeerClient, type PeerRequest, readBody, requestOverTls } from '../../src/lib/net/tls-request.ts'
import { WsDialer } from '../../src/lib/net/ws-connection.ts'
import { createNodeCertificate, createRootCa } from '../../src/lib/net/x509-node.ts'
import type { Clock, Timer } from '../../src/lib/time/clock.ts'
import { askCa } from '../../src/manager/ca/ca-routes.ts'
import { parseIssueReply } from '../../src/manager/ca/issue-request.ts'
import { makeJoinToken, rootDigest } from '../../src/manager/trust/join-token.ts'
import { TestAuthority } from '../support/credentials.ts'
import { joinAsManager, joinWith, random, startCaManager, systemClock, TIMEOUT_MS } from './support/ca-manager.ts'

const directory = mkdtempSync(join(tmpdir(), 'identity-'))
t.teardown(() => rmSync(directory, { recursive: true }))

/** Time that only the test advances, so that a slow machine does not matter. */
class ManualClock implements Clock {
  readonly #startWallMs = systemClock.wallMs()
  readonly #timers = new Set<{ readonly atMs: number; readonly fire: () => void }>()
  #nowMs = 0

  nowMs(): number {
    return this.#nowMs
  }

  wallMs(): number {
    return this.#startWallMs + this.#nowMs
  }

  setTimer(delayMs: number, fire: () => void): Timer {
    const timer = { atMs: this.#nowMs + delayMs, fire }
    this.#timers.add(timer)
    return { cancel: () => this.#timers.delete(timer) }
  }

  advance(durationMs: number): void {
    this.#nowMs += durationMs
    for (const timer of [...this.#timers]) if (timer.atMs <= this.#nowMs && this.#timers.delete(timer)) timer.fire()
  }
}

function dial(address: string, identity: Identity, path: string): Promise<Connection> {
  return new WsDialer({ credentials: () => identity, clock: systemClock }).dial({
    address,
    path,
    timeoutMs: TIMEOUT_MS,
  })
}

/** Echoes messages, so that a test can check that a connection works. */
function echo(connection: Connection): void {
  connection.listen({ onMessage: (message) => connection.send(message), onClose: () => {} })
}

class Caller {
  readonly closed: Promise<CloseInfo>
  readonly #connection: Connection
  #answered: (text: string) => void = () => {}

  constructor(connection: Connection) {
    this.#connection = connection
    this.closed = new Promise((resolve) => {
      connection.listen({ onMessage: (message) => this.#answered(String(Buffer.from(message))), onClose: resolve })
    })
  }

  ask(text: string): Promise<string> {
    const answer = new Promise<string>((resolve) => {
      this.#answered = resolve
    })
    this.#connection.send(Buffer.from(text))
    return answer
  }
}

t.test('a machine joins with a token, through the leader or a follower, and can connect then', async (t) => {
  const leader = await startCaManager(t)
  const follower = await startCaManager(t, { leader })
  for (const manager of [leader, follower]) {
    const joined = await joinWith(leader.tokens.worker, manager.address)
    t.equal(joined.role, 'worker')
    t.same(joined.managers, [{ nodeId: leader.identity.value.nodeId, address: '127.0.0.1:2377' }])
    t.match(leader.store.get('node', joined.identity.nodeId), { role: 'worker', status: { address: '127.0.0.1' } })
    manager.port.onConnection('/session', 'node', echo)
    const caller = new Caller(await dial(manager.address, joined.identity, '/session'))
    t.equal(await caller.ask('hello'), 'hello')
  }
  const { token } = { token: leader.tokens.worker }
  for (const { logged } of [leader, follower]) {
    t.notOk(logged().includes(token), 'no token in the log')
    t.notOk(/PRIVATE/.test(logged()), 'no key in the log')
  }
})

t.test('an invalid join is refused with a reason and creates no node', async (t) => {
  const manager = await startCaManager(t)
  const other = await startCaManager(t)
  await t.rejects(joinWith('SWMTKN-1-nonsense', manager.address), {
    code: 'INVALID_JOIN_TOKEN',
    message: 'invalid join token',
  })
  await t.rejects(joinWith(other.tokens.worker, manager.address), {
    code: 'ROOT_MISMATCH',
    message:
      /^remote CA does not match fingerprint\. Expected: [0-9a-f]{64}, got: [0-9a-f]{64}\. The join token is of another swarm/,
  })
  const guessed = makeJoinToken(rootDigest(manager.identity.value.rootsPem[0]!), random)
  await t.rejects(joinWith(guessed, manager.address), {
    code: 'FORBIDDEN',
    message: 'A valid join token is necessary to join this cluster',
  })
  t.equal(manager.store.count('node'), 1)
  t.equal((await joinWith(manager.tokens.worker, '127.0.0.1:1', manager.address)).role, 'worker', 'the second address')
  const options = { addresses: ['127.0.0.1:1'], token: manager.tokens.worker, clock: systemClock, random }
  await t.rejects(joinCluster({ ...options, timeoutMs: 400 }), { code: 'CONNECTION_REFUSED' })
  await t.rejects(joinCluster({ ...options, addresses: [], timeoutMs: 400 }), { code: 'INVALID_ADDRESS' })
})

t.test('a join whose answer came too late is repeated and gives the same node', async (t) => {
  const manager = await startCaManager(t)
  /** Delays between attempts pass at once; the time limit of an attempt is advanced explicitly. */
  class AttemptsClock extends ManualClock {
    override setTimer(delayMs: number, fire: () => void): Timer {
      return delayMs < 1_000 ? systemClock.setTimer(0, fire) : super.setTimer(delayMs, fire)
    }
  }
  const clock = new AttemptsClock()
  const propose = manager.proposer.propose.bind(manager.proposer)
  manager.proposer.propose = async (actions) => {
    manager.proposer.propose = propose
    await propose(actions)
    clock.advance(6_000)
    return new Promise(() => {}) // the manager never answers
  }
  const { address, tokens, store } = manager
  const joined = await joinCluster({ addresses: [address], token: tokens.worker, clock, random, timeoutMs: 20_000 })
  t.same(
    store
      .list('node')
      .map(({ id }) => id)
      .toSorted(),
    [manager.identity.value.nodeId, joined.identity.nodeId].toSorted(),
  )
})

t.test('a man in the middle that has the root certificate but not its key gets no token', async (t) => {
  const manager = await startCaManager(t)
  const impostor = new TestAuthority().credentials({ role: 'manager' })
  const port = new ControlPort({
    credentials: impostor,
    authorize: () => undefined,
    clock: systemClock,
    log: silentLog,
  })
  const asked: (string | undefined)[] = []
  port.onRequest('/ca/', 'anyone', {
    request: (message, response) => {
      asked.push(message.url)
      message.resume()
      response.end(JSON.stringify({ rootPem: manager.identity.value.rootsPem[0] }))
    },
  })
  const { port: number } = await port.listen({ host: '127.0.0.1', port: 0 })
  t.teardown(() => port.close())
  await t.rejects(joinWith(manager.tokens.worker, `127.0.0.1:${number}`), { code: 'CONNECTION_UNTRUSTED' })
  t.same(asked, ['/ca/root'])
})

t.test('every path requires its role, and the refused side learns the reason', async (t) => {
  const manager = await startCaManager(t)
  const { port, address, store, proposer } = manager
  port.onConnection('/raft', 'raft', echo)
  port.onConnection('/session', 'node', echo)
  const worker = (await joinWith(manager.tokens.worker, address)).identity
  const second = await joinAsManager(manager)
  const role = { code: 'CONNECTION_FORBIDDEN', retryable: false, details: { reason: 'role' } }
  await t.rejects(dial(address, worker, '/raft'), {
    ...role,
    message: new RegExp(`node ${worker.nodeId} is not a manager`),
  })
  t.equal(await new Caller(await dial(address, second, '/raft')).ask('vote'), 'vote')
  await t.rejects(dial(address, second, '/nowhere'), { code: 'CONNECTION_REFUSED', details: { reason: 'no-path' } })
  await proposer.propose([{ kind: 'remove', objectKind: 'node', id: worker.nodeId }])
  await t.rejects(dial(address, worker, '/session'), { code: 'CONNECTION_FORBIDDEN', details: { reason: 'removed' } })
  const demoted = store.get('node', second.nodeId)!
  await proposer.propose([
    { kind: 'update', object: { ...demoted, role: 'worker' }, expectedVersion: demoted.meta.version },
  ])
  await t.rejects(dial(address, second, '/raft'), role, 'with the certificate of a manager that it still has')
  const stop = port.onConnection('/bulk', 'node', echo)
  stop()
  await t.rejects(dial(address, second, '/bulk'), { code: 'CONNECTION_REFUSED' })
})

t.test('removal and demotion close the node’s connections and no others', async (t) => {
  const manager = await startCaManager(t)
  const { port, address, store, proposer } = manager
  port.onConnection('/raft', 'raft', echo)
  port.onConnection('/session', 'node', echo)
  const unsubscribe = store.subscribe((events) => {
    for (const event of events) if (event.objectKind === 'node') port.recheck(event.id)
  })
  t.teardown(unsubscribe)
  const second = await joinAsManager(manager)
  const worker = (await joinWith(manager.tokens.worker, address)).identity
  const raft = new Caller(await dial(address, second, '/raft'))
  const session = new Caller(await dial(address, second, '/session'))
  const bystander = new Caller(await dial(address, worker, '/session'))
  const node = store.get('node', second.nodeId)!
  await proposer.propose([{ kind: 'update', object: { ...node, role: 'worker' }, expectedVersion: node.meta.version }])
  t.match(await raft.closed, { clean: true, code: 4003, reason: /is not a manager/ })
  t.equal(await session.ask('a worker has a session, too'), 'a worker has a session, too')
  await proposer.propose([{ kind: 'remove', objectKind: 'node', id: second.nodeId }])
  t.match(await session.closed, { clean: true, code: 4003, reason: /not part of the cluster any more/ })
  t.equal(await bystander.ask('undisturbed'), 'undisturbed')
})

t.test('requests with streams and upgrades work; demotion ends the manager’s open request', async (t) => {
  const manager = await startCaManager(t)
  const { port, address, store, proposer } = manager
  port.onRequest('/v1/', 'manager', {
    request: (message, response, client) => {
      response.writeHead(200, { 'x-client': client?.nodeId })
      response.flushHeaders()
      message.pipe(response)
    },
    upgrade: (message, socket, head) => {
      socket.write(`HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n${message.url}|`)
      socket.write(head)
      socket.pipe(socket)
    },
  })
  port.onRequest('/v1/fails', 'manager', { request: () => Promise.reject(new Error('broken')) })
  const second = await joinAsManager(manager)
  const worker = (await joinWith(manager.tokens.worker, address)).identity
  const clientOf = (identity: Identity) => {
    const client = new PeerClient({ credentials: () => identity, clock: systemClock })
    t.teardown(() => client.close())
    return client
  }
  const client = clientOf(second)
  const get = { method: 'GET', path: '/v1/x', timeoutMs: TIMEOUT_MS }
  const refused = await clientOf(worker).request({ address }, get)
  if (refused.kind !== 'response') throw new Error('no response')
  t.equal(refused.status, 403)
  t.match(JSON.parse(String(await readBody(refused.message, 1000))), { reason: 'role' })
  const failed = await client.request({ address }, { ...get, path: '/v1/fails' })
  t.equal(failed.kind === 'response' && failed.status, 500)
  const headers = { connection: 'Upgrade', upgrade: 'tcp' }
  const upgraded = await client.request({ address }, { ...get, method: 'POST', path: '/v1/exec', headers })
  if (upgraded.kind !== 'upgrade') throw new Error('no upgrade')
  const chunks: Buffer[] = [upgraded.head]
  upgraded.socket.write('typed')
  while (!String(Buffer.concat(chunks)).endsWith('|typed'))
    chunks.push(await new Promise<Buffer>((resolve) => upgraded.socket.once('data', resolve)))
  t.equal(String(Buffer.concat(chunks)), '/v1/exec|typed')
  const ended = new Promise((resolve) => upgraded.socket.once('close', resolve))
  upgraded.socket.on('error', () => {})
  const node = store.get('node', second.nodeId)!
  await proposer.propose([{ kind: 'update', object: { ...node, role: 'worker' }, expectedVersion: node.meta.version }])
  port.recheck()
  await ended
  const after = await client.request({ address }, get)
  t.equal(after.kind === 'response' && after.status, 403)
})

t.test('the error for a used port contains the port', async (t) => {
  const { address, identity } = await startCaManager(t)
  const port = new ControlPort({
    credentials: identity.value,
    authorize: () => undefined,
    clock: systemClock,
    log: silentLog,
  })
  await t.rejects(port.listen({ host: '127.0.0.1', port: Number(address.split(':')[1]) }), {
    code: 'LISTEN_FAILED',
    message: `listen tcp ${address}: bind: address already in use`,
  })
})

t.test('a port that closes also ends a connection in the middle of its handshake', async (t) => {
  const credentials = new TestAuthority().credentials({ role: 'manager' })
  const atGate = new EventEmitter()
  const port = new ControlPort({
    credentials,
    authorize: () => undefined,
    gate: (decided) => atGate.emit('waits', decided),
    clock: systemClock,
    log: silentLog,
  })
  const address = await port.listen({ host: '127.0.0.1', port: 0 })
  const client = connectSecurely({ ...address, servername: LEADER_NAME, rejectUnauthorized: false })
  t.teardown(() => client.destroy())
  const outcome = new Promise((resolve) => {
    client.on('secureConnect', () => resolve('connected')).on('error', () => resolve('ended'))
  })
  const [admit] = (await once(atGate, 'waits')) as [(isAdmitted: boolean) => void]
  const closed = port.close()
  admit(true)
  t.equal(await outcome, 'ended')
  client.destroy()
  await closed
})

t.test('the identity on disk is complete, private, and never silently replaced', async (t) => {
  const file = new IdentityFile(join(directory, 'disk', 'swarm'), random, systemClock)
  t.equal(await file.load(), undefined)
  await file.remove()
  const authority = new TestAuthority()
  const identity = authority.credentials({ role: 'worker' })
  await file.save(identity)
  t.same(await file.load(), identity)
  t.equal(statSync(file.path).mode & 0o777, 0o600)
  t.equal(statSync(join(directory, 'disk', 'swarm')).mode & 0o777, 0o700)
  writeFileSync(`${file.path}.new`, 'left over by a crash', { mode: 0o644 })
  const next = authority.credentials({ role: 'worker' })
  await file.save(next)
  t.same(await file.load(), next)
  t.equal(statSync(file.path).mode & 0o777, 0o600)
  const text = readFileSync(file.path, 'utf8')
  const unreadable = { code: 'IDENTITY_UNREADABLE', message: new RegExp(file.path) }
  for (const damaged of [
    text.slice(0, 300),
    'null',
    text.replace('"formatVersion": 1', '"formatVersion": 3'),
    JSON.stringify({ ...JSON.parse(text), keyPem: createKey() }),
    JSON.stringify({ ...JSON.parse(text), keyPem: 'x' }),
    JSON.stringify({ ...JSON.parse(text), nodeId: 'other' }),
  ]) {
    writeFileSync(file.path, damaged)
    const error = await file.load().then(
      () => undefined,
      (failure: unknown) => failure,
    )
    t.match(error, unreadable)
    t.notOk(String(error).includes('PRIVATE'), 'the message does not show the key')
  }
  await file.remove()
  t.equal(await file.load(), undefined)
})

t.test('renewal happens after 50 to 80 % of a certificate’s life', async (t) => {
  const certificate = certificateOf(new TestAuthority().credentials({ role: 'worker', lifeMs: 120_000 }))
  const { issuedMs } = certificate
  t.equal(renewalTimeMs(certificate, { ...random, float: () => 0 } as typeof random), issuedMs + 60_000)
  t.ok(renewalTimeMs(certificate, { ...random, float: () => 0.999999 } as typeof random) <= issuedMs + 96_000)
})

t.test('certificates with a life of two minutes are renewed repeatedly during one connection', async (t) => {
  // OpenSSL's clock stays behind this one, within the hour before the certificate's issue.
  const clock = new ManualClock()
  const manager = await startCaManager(t, { clock, certExpiryMs: 120_000 })
  manager.port.onConnection('/session', 'node', echo)
  const { identity: first } = await joinWith(manager.tokens.worker, manager.address)
  const worker = new CurrentIdentity(first)
  const workerFile = new IdentityFile(join(directory, 'renewal'), random, systemClock)
  const caller = new Caller(await dial(manager.address, first, '/session'))
  const stop = new AbortController()
  // After a failed attempt, the next one waits for a delay.
  const warn = () => setImmediate(() => clock.advance(1000))
  let attempts = 0
  const start = (identity: CurrentIdentity, file: IdentityFile) => {
    const client = new PeerClient({ credentials: identity.credentials, clock })
    t.teardown(() => client.close())
    // The first address does not answer, so the next attempt uses the other one.
    const managers = () => ['127.0.0.1:1', manager.address]
    const request = (target: { readonly address: string }, options: PeerRequest) => {
      attempts++
      return client.request(target, options)
    }
    const log = { ...silentLog, warn }
    const renewer = new CertificateRenewer({
      identity,
      save: (saved) => file.save(saved),
      managers,
      request,
      clock,
      random,
      log,
    })
    return renewer.run({ signal: stop.signal })
  }
  const running = [
    start(worker, workerFile),
    start(manager.identity, new IdentityFile(join(directory, 'renewal-manager'), random, systemClock)),
  ]
  const next = (identity: CurrentIdentity) =>
    new Promise<Identity>((resolve) => {
      const unsubscribe = identity.subscribe((renewed) => {
        unsubscribe()
        resolve(renewed)
      })
    })
  let before = { worker: worker.value, manager: manager.identity.value }
  for (let round = 1; round <= 3; round++) {
    const [renewedWorker, renewedManager] = [next(worker), next(manager.identity)]
    const attemptsBefore = attempts
    clock.advance(59_000 - (round > 1 ? 10_000 : 0)) // later rounds begin up to some seconds late
    await new Promise((resolve) => setImmediate(resolve))
    t.equal(attempts, attemptsBefore, `round ${round}: not before half of its life`)
    clock.advance(37_000 + (round > 1 ? 10_000 : 0))
    before = { worker: await renewedWorker, manager: await renewedManager }
    t.same(certificateOf(before.worker).identity, { ...certificateOf(first).identity })
    t.equal(certificateOf(before.manager).identity.role, 'manager')
    t.equal(await caller.ask(`round ${round}`), `round ${round}`)
  }
  stop.abort()
  await Promise.all(running)
  t.ok(clock.wallMs() > certificateOf(first).expiresMs, 'the first certificate has expired')
  t.same(await workerFile.load(), worker.value)
  t.not(worker.value.keyPem, first.keyPem, 'each certificate has a key of its own')
  const anew = new Caller(await dial(manager.address, worker.value, '/session'))
  t.equal(await anew.ask('a new connection'), 'a new connection')
  const late = new PeerClient({ credentials: () => first, clock })
  t.teardown(() => late.close())
  const csr = createRequest({ keyPem: createKey(), subject: { commonName: 'x' } })
  const send = (options: PeerRequest) => late.request({ address: manager.address }, options)
  const reply = parseIssueReply(await askCa(send, '/ca/issue', { csr }, { timeoutMs: TIMEOUT_MS }))
  t.equal(reply.nodeId, first.nodeId, 'a certificate that has expired is good for a renewal')
})

t.test('an expired certificate gets its node a new one, and nothing else', async (t) => {
  const manager = await startCaManager(t)
  manager.port.onConnection('/session', 'node', echo)
  const { identity } = await joinWith(manager.tokens.worker, manager.address)
  const issue = async (
    credentials: Identity,
    request: { onBehalfOf?: { nodeId: string; remoteHost: string } } = {},
  ) => {
    const client = new PeerClient({ credentials: () => credentials, clock: systemClock })
    t.teardown(() => client.close())
    const csr = createRequest({ keyPem: createKey(), subject: { commonName: 'x' } })
    const send = (options: PeerRequest) => client.request({ address: manager.address }, options)
    return parseIssueReply(await askCa(send, '/ca/issue', { csr, ...request }, { timeoutMs: TIMEOUT_MS }))
  }
  const root = manager.store.cluster()!.rootCa
  const expiredOf = (role: 'worker' | 'manager', signer: { certPem: string; keyPem: string }): Identity => {
    const keyPem = createKey()
    const publicKey = readRequest(createRequest({ keyPem, subject: { commonName: 'x' } }))
    const { nodeId, clusterId } = identity
    const wallMs = systemClock.wallMs() - 100 * 24 * 3_600_000
    const options = {
      root: signer,
      identity: { nodeId, clusterId, role },
      publicKey,
      wallMs,
      lifeMs: 3_600_000,
      random,
    }
    return { ...identity, keyPem, certPem: createNodeCertificate(options) }
  }
  const expired = expiredOf('worker', root)
  t.match(await issue(expired), { nodeId: identity.nodeId, role: 'worker' })
  await t.rejects(dial(manager.address, expired, '/session'), { code: 'CONNECTION_FORBIDDEN' })
  await t.rejects(issue(expiredOf('manager', root), { onBehalfOf: { nodeId: 'other', remoteHost: '' } }), {
    message: /only managers may ask for other nodes/,
  })
  const stranger = createRootCa({ wallMs: systemClock.wallMs(), random })
  await t.rejects(issue(expiredOf('worker', stranger)), { message: /expired|not trusted/ }, 'another root signed it')
  const node = manager.store.get('node', identity.nodeId)!
  await manager.proposer.propose([{ kind: 'remove', objectKind: 'node', id: node.id }])
  await t.rejects(issue(expired), { message: /not part of the cluster any more/ })
})

t.test('a manager whose certificate has expired renews it by itself, since the others refuse it', async (t) => {
  const manager = await startCaManager(t)
  const { rootCa } = manager.store.cluster()!
  const { nodeId, clusterId } = manager.identity.value
  const keyPem = createKey()
  const certPem = createNodeCertificate({
    root: rootCa,
    identity: { nodeId, clusterId, role: 'manager' },
    publicKey: readRequest(createRequest({ keyPem, subject: { commonName: 'x' } })),
    wallMs: systemClock.wallMs() - 7_200_000,
    lifeMs: 3_600_000,
    random,
  })
  const identity = new CurrentIdentity({ ...manager.identity.value, certPem, keyPem })
  const stop = new AbortController()
  const renewed = new Promise<Identity>((resolve) => identity.subscribe(resolve))
  const running = new CertificateRenewer({
    identity,
    save: async () => {},
    managers: () => [],
    issueHere: (csr) => manager.authority.renewOwn(nodeId, csr),
    request: () => Promise.reject(new Error('nobody is asked')),
    clock: systemClock,
    random,
    log: silentLog,
  }).run({ signal: stop.signal })
  t.ok(certificateOf(await renewed).expiresMs > systemClock.wallMs())
  stop.abort()
  await running
})

t.test('a changed role is renewed at once; an expired certificate is logged with the remedy', async (t) => {
  const manager = await startCaManager(t)
  const { identity } = await joinWith(manager.tokens.worker, manager.address)
  const node = manager.store.get('node', identity.nodeId)!
  const promoted = { ...node, role: 'manager' } as const
  await manager.proposer.propose([{ kind: 'update', object: promoted, expectedVersion: node.meta.version }])
  const current = new CurrentIdentity(identity)
  const client = new PeerClient({ credentials: current.credentials, clock: systemClock })
  t.teardown(() => client.close())
  const messages: string[] = []
  const note = (_: unknown, message: string) => void messages.push(message)
  const renewer = new CertificateRenewer({
    identity: current,
    save: (saved) => new IdentityFile(join(directory, 'role'), random, systemClock).save(saved),
    managers: () => [manager.address],
    request: client.request.bind(client),
    clock: systemClock,
    random,
    log: { ...silentLog, info: note, error: note },
  })
  const stop = new AbortController()
  const running = renewer.run({ signal: stop.signal })
  const renewed = new Promise<Identity>((resolve) => current.subscribe(resolve))
  renewer.requestRenewal()
  t.equal(certificateOf(await renewed).identity.role, 'manager')
  stop.abort()
  await running
  const { certPem, keyPem, rootsPem } = new TestAuthority(identity.clusterId).credentials({
    role: 'worker',
    lifeMs: -1,
  })
  const expired = new CurrentIdentity({ ...identity, certPem, keyPem, rootsPem })
  const reported = new Promise<string>((resolve) => {
    const log = { ...silentLog, error: (_: unknown, message: string) => resolve(message) }
    const end = new AbortController()
    t.teardown(() => end.abort())
    const options = { save: async () => {}, clock: systemClock, random, log }
    void new CertificateRenewer({
      ...options,
      identity: expired,
      managers: () => ['127.0.0.1:1'],
      request: client.request.bind(client),
    }).run({ signal: end.signal })
  })
  t.match(await reported, /has expired.*run "swarm rejoin ADDRESS"/)
})

const YEAR_MS = 365 * 86_400_000

/** The identity with a certificate that a manager has signed while its clock was `aheadMs` ahead. */
function misdated(identity: Identity, root: { certPem: string; keyPem: string }, aheadMs: number): Identity {
  const publicKey = readRequest(createRequest({ keyPem: identity.keyPem, subject: { commonName: 'x' } }))
  const options = { root, identity: certificateOf(identity).identity, publicKey, lifeMs: 3_600_000, random }
  return { ...identity, certPem: createNodeCertificate({ ...options, wallMs: systemClock.wallMs() + aheadMs }) }
}

t.test('a certificate from the future opens no session, and gets its node a new one', async (t) => {
  const manager = await startCaManager(t)
  manager.port.onConnection('/session', 'node', echo)
  const { identity } = await joinWith(manager.tokens.worker, manager.address)
  const future = misdated(identity, manager.store.cluster()!.rootCa, YEAR_MS)
  const forged = misdated(identity, createRootCa({ wallMs: systemClock.wallMs(), random }), YEAR_MS)
  const issue = async (credentials: Identity) => {
    const client = new PeerClient({ credentials: () => credentials, clock: systemClock })
    t.teardown(() => client.close())
    const csr = createRequest({ keyPem: createKey(), subject: { commonName: 'x' } })
    const send = (options: PeerRequest) => client.request({ address: manager.address }, options)
    return parseIssueReply(await askCa(send, '/ca/issue', { csr }, { timeoutMs: TIMEOUT_MS }))
  }
  await t.rejects(dial(manager.address, future, '/session'), { code: 'CONNECTION_FORBIDDEN' })
  await t.rejects(issue(forged), { message: /valid only from|not trusted/ })
  t.match(await issue(future), { nodeId: identity.nodeId })
})

t.test('a node that refuses a manager for its dates, or is refused, still tells its time', async (t) => {
  const manager = await startCaManager(t)
  manager.port.onConnection('/session', 'node', echo)
  const { identity } = await joinWith(manager.tokens.worker, manager.address)
  const { rootCa } = manager.store.cluster()!
  const reports = new EventEmitter()
  serveClockReports(manager.port, (...report) => reports.emit('report', ...report))
  const clock = new ManualClock()
  for (const [own, managers, code] of [
    [misdated(identity, rootCa, -YEAR_MS), manager.identity.value, 'CONNECTION_FORBIDDEN'],
    [identity, misdated(manager.identity.value, rootCa, YEAR_MS), 'CONNECTION_UNTRUSTED'],
  ] as const) {
    manager.port.renew(managers)
    const reported = once(reports, 'report')
    const dialer = reportingClock(new WsDialer({ credentials: () => own, clock }), () => own, clock)
    await t.rejects(dialer.dial({ address: manager.address, path: '/session', timeoutMs: TIMEOUT_MS }), { code })
    t.same(await reported, [identity.nodeId, clock.wallMs()])
  }
  const request = { method: 'POST', path: '/clock', headers: { 'x-swarmd-time': '1' }, timeoutMs: TIMEOUT_MS }
  const answer = await requestOverTls({ address: manager.address, trust: { kind: 'unverified' }, clock, ...request })
  answer.message.resume()
  t.equal(answer.status, 401, 'nobody tells a time without a certificate')
})

t.test('the address of a manager to join may omit the port, as in Docker', (t) => {
  t.equal(remoteAddress('10.0.0.1'), '10.0.0.1:2377')
  t.equal(remoteAddress('tcp://manager:4000'), 'manager:4000')
  t.equal(remoteAddress('fe80::1'), '[fe80::1]:2377')
  for (const wrong of [':2377', 'a:b', 'a:70000', '']) {
    t.throws(() => remoteAddress(wrong), {
      code: 'INVALID_ADDRESS',
      message: `invalid remoteAddr "${wrong}": expected host[:port]`,
    })
  }
  t.end()
})
