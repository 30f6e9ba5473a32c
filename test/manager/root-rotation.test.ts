// Root rotation: which changes of the CA configuration start one, that old and new nodes trust each other during it, and that it ends
// when every node has renewed, under any leader.

import { generateKeyPairSync, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import t from 'tap'
import type { Cluster, Node } from '../../src/api/objects.ts'
import type { SwarmSpec } from '../../src/api/spec.ts'
import { swarmSpecWithDefaults } from '../../src/api/validation/defaults.ts'
import { createKey, createRequest, createRootCertificate } from '../../src/lib/crypto/x509.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { silentLog } from '../../src/lib/log.ts'
import { connectTls, createTlsServer, type TlsCredentials } from '../../src/lib/net/tls.ts'
import { createRootCa, issuerOf, readNodeCertificate, tlsInfo } from '../../src/lib/net/x509-node.ts'
import { SystemRandom } from '../../src/lib/random.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { changedRootCa } from '../../src/manager/ca/ca-config.ts'
import { CertificateAuthority } from '../../src/manager/ca/certificate-authority.ts'
import { createCluster } from '../../src/manager/ca/create-cluster.ts'
import type { ExternalSigner } from '../../src/manager/ca/external-ca.ts'
import { RootRotation, rotatedCluster, unrotatedNodes } from '../../src/manager/ca/root-rotation.ts'
import { KeyedLoop } from '../../src/manager/loop/keyed-loop.ts'
import { TurnBudget } from '../../src/manager/loop/turn-budget.ts'
import { encodeSwarm } from '../../src/manager/render/render.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import { Store } from '../../src/manager/store/store.ts'
import type { Proposer } from '../../src/manager/store/types.ts'
import { rootDigest } from '../../src/manager/trust/join-token.ts'
import { trustDigests } from '../../src/manager/trust/trusted-roots.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { noExternalCa } from '../support/no-external-ca.ts'
import { aNode } from '../support/objects.ts'

const clock = new SystemClock()
const random = new SystemRandom()
const wallMs = Date.now()

const newCluster = (): Cluster => createCluster({ wallMs, random, featureLevel: OWN_FEATURE_LEVEL })

/** The cluster after a change of its configuration. @param CAConfig as the API receives it */
async function changed(
  cluster: Cluster,
  CAConfig: NonNullable<SwarmSpec['CAConfig']>,
  external: ExternalSigner = noExternalCa,
): Promise<Cluster> {
  const wanted = swarmSpecWithDefaults({ CAConfig })
  const rootCa = await changedRootCa({ cluster, wanted, external, wallMs, random })
  const { SigningCACert: _cert, SigningCAKey: _key, ...config } = wanted.CAConfig ?? {}
  return { ...cluster, rootCa, spec: { ...wanted, CAConfig: config } }
}

/** A certificate authority that signs as the leader would in this state of `cluster`. */
function authorityOf(cluster: Cluster, ...nodes: readonly Node[]): CertificateAuthority {
  const store = new Store()
  store.apply(1, wallMs, [[cluster, ...nodes].map((object) => ({ kind: 'create', object }))])
  return new CertificateAuthority({
    view: store,
    proposer: { propose: async () => 1 },
    isLeader: () => true,
    forwardToLeader: () => Promise.reject(new Error('this manager is the leader')),
    external: noExternalCa,
    clock,
    random,
    log: silentLog,
  })
}

async function renewed(cluster: Cluster, nodeId: string, role: 'manager' | 'worker'): Promise<TlsCredentials> {
  const authority = authorityOf(cluster, aNode(nodeId, { role }))
  const keyPem = createKey()
  const csr = createRequest({ keyPem, subject: { commonName: nodeId } })
  const identity = { nodeId, clusterId: cluster.id, role }
  const { certPem, rootsPem } = await authority.issue({ csr }, { identity, remoteHost: '' })
  t.same(readNodeCertificate({ certPem, keyPem, rootsPem }).identity, identity)
  return { clusterId: cluster.id, certPem, keyPem, rootsPem }
}

/** Whether two nodes accept each other's certificates. */
async function meet(server: TlsCredentials, client: TlsCredentials): Promise<boolean> {
  const listener = createTlsServer(server).server
  const authorized = new Promise<boolean>((resolve) => {
    listener.once('secureConnection', (socket) => resolve(socket.authorized))
    listener.once('tlsClientError', () => resolve(false))
  })
  listener.listen(0, '127.0.0.1')
  await once(listener, 'listening')
  const address = `127.0.0.1:${(listener.address() as { port: number }).port}`
  try {
    const { socket } = await connectTls({
      address,
      trust: { kind: 'cluster', credentials: client },
      clock,
      timeoutMs: 5000,
    })
    // In TLS 1.3, the client finishes before the server has checked its certificate.
    const mutual = await authorized
    socket.destroy()
    return mutual
  } catch {
    return false
  } finally {
    listener.close()
  }
}

function aRoot(options: { readonly type?: 'rsa' | 'ec'; readonly years?: number; readonly name?: string } = {}) {
  const { type = 'ec', years = 10, name = 'mine' } = options
  const privateKeyEncoding = { type: 'pkcs8', format: 'pem' } as const
  const publicKeyEncoding = { type: 'spki', format: 'pem' } as const
  const { privateKey: keyPem } =
    type === 'ec'
      ? generateKeyPairSync('ec', { namedCurve: 'P-384', privateKeyEncoding, publicKeyEncoding })
      : generateKeyPairSync('rsa', { modulusLength: 2048, privateKeyEncoding, publicKeyEncoding })
  const notAfterMs = wallMs + years * 365 * 86_400_000
  const serial = random.bytes(16).map((byte, at) => (at === 0 ? 0x40 : byte))
  const certPem = createRootCertificate({
    keyPem,
    commonName: name,
    serial,
    notBeforeMs: wallMs - 3_600_000,
    notAfterMs,
  })
  return { certPem, keyPem }
}

t.test('during a root rotation, nodes with old and new certificates accept each other', async (t) => {
  for (const given of [undefined, aRoot({ type: 'ec' }), aRoot({ type: 'rsa' })]) {
    const cluster = newCluster()
    const rotating = await changed(
      cluster,
      given ? { SigningCACert: given.certPem, SigningCAKey: given.keyPem } : { ForceRotate: 1 },
    )
    t.match(rotating.rootCa, { certPem: cluster.rootCa.certPem, joinTokens: cluster.rootCa.joinTokens })
    const next = rotating.rootCa.rotation!
    t.not(next.certPem, cluster.rootCa.certPem)
    const old = [await renewed(cluster, 'm1', 'manager'), await renewed(cluster, 'w1', 'worker')] as const
    const during = [await renewed(rotating, 'm2', 'manager'), await renewed(rotating, 'w2', 'worker')] as const
    t.equal(issuerOf(during[0].certPem, during[0].rootsPem), next.certPem)
    t.same(during[0].rootsPem, [cluster.rootCa.certPem, next.certPem])
    t.same(trustDigests(rotating), { issuer: rootDigest(next.certPem), roots: during[0].rootsPem.map(rootDigest) })
    for (const [server, client] of [
      [old[0], during[1]],
      [during[0], old[1]],
      [during[0], during[1]],
    ] as const)
      t.ok(await meet(server, client))

    const over = rotatedCluster(rotating, random)
    const after = [await renewed(over, 'm3', 'manager'), await renewed(over, 'w3', 'worker')] as const
    t.same(after[0].rootsPem, [next.certPem])
    t.equal(after[0].certPem.split('-----BEGIN').length, 2, 'no intermediate is needed any more')
    t.ok(await meet(after[0], during[1]), 'who has not dropped the old root yet')
    t.ok(await meet(during[0], after[1]))
    t.notOk(await meet(old[0], after[1]), 'the old root is trusted no more')
    t.notOk(await meet(after[0], old[1]))
  }
})

t.test('the swarm shows the trusted root and the wanted issuer, and never a key', async (t) => {
  const cluster = newCluster()
  const show = (shown: Cluster) => JSON.parse(encodeSwarm(shown)) as Record<string, unknown>
  t.match(show(cluster), { RootRotationInProgress: false, TLSInfo: tlsInfo(cluster.rootCa.certPem) })
  const { certPem, keyPem } = aRoot()
  const rotating = await changed(cluster, { SigningCACert: certPem, SigningCAKey: keyPem })
  const issuer = tlsInfo(rotating.rootCa.rotation!.certPem)
  t.match(show(rotating), {
    RootRotationInProgress: true,
    TLSInfo: { ...issuer, TrustRoot: cluster.rootCa.certPem },
    JoinTokens: { Worker: cluster.rootCa.joinTokens.worker },
  })
  t.notMatch(encodeSwarm(rotating), /PRIVATE KEY/)
  const over = rotatedCluster(rotating, random)
  t.match(show(over), { RootRotationInProgress: false, TLSInfo: issuer })
  for (const token of Object.values(over.rootCa.joinTokens)) {
    t.equal(token.split('-')[2], rootDigest(over.rootCa.certPem))
    t.notOk(Object.values(cluster.rootCa.joinTokens).includes(token))
  }
})

t.test("changes of the CA configuration follow Swarm's rules", async (t) => {
  const cluster = newCluster()
  const { rootCa } = cluster
  const mine = aRoot()
  t.equal((await changed(cluster, {})).rootCa, rootCa, 'nothing is asked for')
  const first = await changed(cluster, { ForceRotate: 1 })
  t.equal((await changed(first, { ForceRotate: 1 })).rootCa, first.rootCa, 'the same again changes nothing')
  const second = await changed(first, { ForceRotate: 2 })
  t.not(second.rootCa.rotation?.certPem, first.rootCa.rotation?.certPem, 'another one begins anew')
  t.equal(
    new X509Certificate(second.rootCa.rotation!.crossSignedPem).verify(new X509Certificate(rootCa.certPem).publicKey),
    true,
  )

  const back = await changed(second, { SigningCACert: rootCa.certPem, SigningCAKey: rootCa.keyPem })
  t.equal(back.rootCa.rotation, undefined, 'the current root ends a rotation')
  t.equal(back.rootCa.keyPem, rootCa.keyPem)
  const toMine = await changed(cluster, { SigningCACert: mine.certPem, SigningCAKey: mine.keyPem })
  const same = await changed(toMine, {
    SigningCACert: `x\n${mine.certPem.replaceAll('\n', '\r\n')}`,
    SigningCAKey: mine.keyPem,
  })
  t.equal(same.rootCa.rotation?.crossSignedPem, toMine.rootCa.rotation?.crossSignedPem, 'that one is under way')

  const tooSoon = aRoot({ years: 0.5 })
  const expired = aRoot({ years: -0.00001 })
  const leaf = await renewed(cluster, 'w1', 'worker')
  const ed25519 = generateKeyPairSync('ed25519', {
    privateKeyEncoding: { type: 'pkcs8', format: 'pem' },
    publicKeyEncoding: { type: 'spki', format: 'pem' },
  }).privateKey
  const refusals: readonly (readonly [NonNullable<SwarmSpec['CAConfig']>, string])[] = [
    [{ SigningCAKey: mine.keyPem }, 'if a signing CA key is provided, the signing CA cert must also be provided'],
    [{ SigningCACert: 'x', SigningCAKey: mine.keyPem }, 'no valid root CA certificates found'],
    [
      { SigningCACert: mine.certPem + rootCa.certPem, SigningCAKey: mine.keyPem },
      'the desired CA certificate cannot contain multiple certificates',
    ],
    [
      { SigningCACert: '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----', SigningCAKey: mine.keyPem },
      'could not parse the desired CA certificate',
    ],
    [{ SigningCACert: mine.certPem, SigningCAKey: aRoot().keyPem }, 'certificate key mismatch'],
    [{ SigningCACert: mine.certPem, SigningCAKey: 'x' }, 'malformed private key'],
    [{ SigningCACert: mine.certPem, SigningCAKey: ed25519 }, 'certificate key mismatch'],
    [{ SigningCACert: tooSoon.certPem, SigningCAKey: tooSoon.keyPem }, 'CA certificate expires too soon'],
    [{ SigningCACert: expired.certPem, SigningCAKey: expired.keyPem }, 'certificate has expired or is not yet valid'],
    [{ SigningCACert: leaf.certPem, SigningCAKey: leaf.keyPem }, 'error while validating Root CA Certificate'],
    [
      { SigningCACert: mine.certPem },
      'there must be at least one valid, reachable external CA corresponding to the desired CA certificate',
    ],
  ]
  for (const [config, message] of refusals) {
    await t.rejects(changed(cluster, config), {
      message: new RegExp(`^rpc error: code = InvalidArgument desc = .*${message}`),
    })
  }
  await t.rejects(changed(cluster, { SigningCACert: aRootWith(rootCa.keyPem), SigningCAKey: rootCa.keyPem }), {
    message: /Cannot update to a cert with an identical key/,
  })
  const external = { ...cluster, rootCa: { ...rootCa, keyPem: '' } }
  await t.rejects(changed(external, { ForceRotate: 1 }), {
    message: /at least one valid, reachable external CA corresponding to the current CA certificate/,
  })
  t.equal(
    (await changed(external, { SigningCACert: rootCa.certPem, SigningCAKey: rootCa.keyPem })).rootCa.keyPem,
    rootCa.keyPem,
    'an external root comes back with its key',
  )
  const both = { ...noExternalCa, reach: async () => {} }
  const ExternalCAs = [{ URL: 'https://a' }, { URL: 'https://b', CACert: mine.certPem }]
  await t.rejects(changed(external, { SigningCACert: mine.certPem, ExternalCAs }, both), {
    message: /rotating from one external CA to a different external CA is not supported/,
  })
  t.equal((await changed(cluster, { SigningCACert: mine.certPem, ExternalCAs }, both)).rootCa.rotation?.keyPem, '')
})

function aRootWith(keyPem: string): string {
  return createRootCertificate({
    keyPem,
    commonName: 'swarm-ca',
    serial: random.bytes(16).map((byte, at) => (at === 0 ? 0x40 : byte)),
    notBeforeMs: wallMs,
    notAfterMs: wallMs + 5 * 365 * 86_400_000,
  })
}

t.test(
  'a rotation ends when the last node has renewed, under any leader, and waits for nodes that are down',
  async (t) => {
    const { certPem, keyPem } = createRootCa({ wallMs, random })
    const cluster = await changed(newCluster(), { SigningCACert: certPem, SigningCAKey: keyPem })
    const before = tlsInfo(cluster.rootCa.certPem)
    const after = tlsInfo(cluster.rootCa.certPem, certPem)
    const store = new Store()
    const apply: Proposer['propose'] = async (changes) => {
      const [result] = store.apply(store.index + 1, wallMs, [changes])
      if (result?.kind === 'refused') throw new Error(result.code)
      return store.index
    }
    const ids = ['n1', 'n2', 'n3', 'n4']
    const TLSInfo = { n1: after, n2: before, n4: before } as Readonly<Record<string, typeof before>>
    const nodes = ids.map((id, index) => aNode(id, { number: index + 1, description: { TLSInfo: TLSInfo[id] ?? {} } }))
    await apply([cluster, ...nodes].map((object) => ({ kind: 'create', object })))
    t.same(
      unrotatedNodes(cluster, nodes).map(({ id }) => id),
      ['n2', 'n3', 'n4'],
    )

    const time = new VirtualClock()
    let isDown = false
    const lead = () => {
      const stop = new AbortController()
      const loop = new KeyedLoop({
        controller: new RootRotation(),
        view: store,
        subscribe: (listener) => store.subscribe(listener),
        proposer: {
          propose: (changes) => (isDown ? Promise.reject(new CodedError('NO_LEADER', 'no quorum')) : apply(changes)),
        },
        clock: time,
        random,
        log: silentLog,
        budget: new TurnBudget(time),
      })
      const ended = loop.run({ signal: stop.signal })
      return () => {
        stop.abort()
        return time.wait(ended, 1_000, 'the end of the loop')
      }
    }
    const change = async (id: string) => {
      const node = store.get('node', id)!
      const object = { ...node, description: { TLSInfo: after } }
      await apply([{ kind: 'update', object, expectedVersion: node.meta.version }])
      await time.advance(10_000)
    }
    const first = lead()
    await change('n2')
    t.ok(store.cluster()?.rootCa.rotation, 'two nodes have not renewed yet')
    await first()
    const next = lead()
    await change('n3')
    t.ok(store.cluster()?.rootCa.rotation, 'one node is down')
    isDown = true
    await apply([
      { kind: 'remove', objectKind: 'node', id: 'n4', expectedVersion: store.get('node', 'n4')!.meta.version },
    ])
    await time.advance(10_000)
    t.ok(store.cluster()?.rootCa.rotation, 'no manager can write the end')
    isDown = false
    await time.until(() => store.cluster()?.rootCa.rotation === undefined, 10_000, 'the end of the rotation')
    t.match(store.cluster()?.rootCa, { certPem: cluster.rootCa.rotation?.certPem, keyPem, digest: rootDigest(certPem) })
    await next()
  },
)
