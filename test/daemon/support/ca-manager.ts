// A manager's certificate authority behind its real control port, and nodes that join it.

import { ControlPort } from '../../../src/daemon/control-port.ts'
import { CurrentIdentity, type Identity } from '../../../src/daemon/identity/identity.ts'
import { joinCluster } from '../../../src/daemon/identity/join-cluster.ts'
import { serveCaOn } from '../../../src/daemon/identity/serve-ca.ts'
import { createKey, createRequest } from '../../../src/lib/crypto/x509.ts'
import { CodedError } from '../../../src/lib/errors.ts'
import { createLog, silentLog } from '../../../src/lib/log.ts'
import { PeerClient } from '../../../src/lib/net/tls-request.ts'
import { SystemRandom } from '../../../src/lib/random.ts'
import { type Clock, SystemClock } from '../../../src/lib/time/clock.ts'
import { authorizeNode } from '../../../src/manager/ca/authorize.ts'
import { forwardIssue } from '../../../src/manager/ca/ca-routes.ts'
import { CertificateAuthority } from '../../../src/manager/ca/certificate-authority.ts'
import { createCluster, createFirstNode } from '../../../src/manager/ca/create-cluster.ts'
import { OWN_FEATURE_LEVEL } from '../../../src/manager/store/own-level.ts'
import { Store } from '../../../src/manager/store/store.ts'
import { StoreMachine } from '../../../src/manager/store/store-machine.ts'
import { StoreProposer } from '../../../src/manager/store/store-proposer.ts'
import type { Teardown } from '../../support/listen.ts'
import { noExternalCa } from '../../support/no-external-ca.ts'

export const random = new SystemRandom()
export const systemClock = new SystemClock()
export const TIMEOUT_MS = 10_000

interface TestManager {
  readonly address: string
  readonly port: ControlPort
  readonly store: Store
  readonly proposer: StoreProposer
  readonly authority: CertificateAuthority
  readonly identity: CurrentIdentity
  readonly tokens: { readonly worker: string; readonly manager: string }
  readonly logged: () => string
}

/** A manager with its control port and a real store, without Raft. */
export async function startCaManager(
  t: Teardown,
  options: { readonly clock?: Clock; readonly certExpiryMs?: number; readonly leader?: TestManager } = {},
): Promise<TestManager> {
  const { clock = systemClock, certExpiryMs = 3_600_000, leader } = options
  const store = leader?.store ?? new Store()
  const machine = new StoreMachine({ store, log: silentLog })
  const propose = async (data: Uint8Array) => machine.apply({ index: store.index + 1, data })
  const proposer = new StoreProposer({
    propose,
    takeCheckpoint: () => undefined,
    clock,
  })
  let lines = ''
  const destination = { write: (line: string) => (lines += line) } as unknown as NodeJS.WritableStream
  const log = createLog({ level: 'debug', destination })
  const identity = new CurrentIdentity(leader ? await joinAsManager(leader) : await found())

  async function found(): Promise<Identity> {
    const spec = { CAConfig: { NodeCertExpiry: certExpiryMs * 1e6 } }
    const cluster = createCluster({ wallMs: clock.wallMs(), random, featureLevel: OWN_FEATURE_LEVEL, spec })
    const keyPem = createKey()
    const { node, certPem } = createFirstNode({
      cluster,
      requestPem: createRequest({ keyPem, subject: { commonName: 'first' } }),
      availability: 'active',
      manager: { raftId: 'r1', address: '127.0.0.1:2377', featureLevel: OWN_FEATURE_LEVEL },
      address: '127.0.0.1',
      wallMs: clock.wallMs(),
      random,
    })
    await proposer.propose([
      { kind: 'create', object: cluster },
      { kind: 'create', object: node },
    ])
    return { clusterId: cluster.id, nodeId: node.id, certPem, keyPem, rootsPem: [cluster.rootCa.certPem] }
  }

  const client = new PeerClient({ credentials: identity.credentials, clock })
  const authority = new CertificateAuthority({
    view: store,
    proposer,
    isLeader: () => leader === undefined,
    forwardToLeader: (request) => {
      if (!leader) throw new CodedError('NO_LEADER', 'The swarm does not have a leader.', { retryable: true })
      const target = { address: leader.address, nodeId: leader.identity.value.nodeId }
      return forwardIssue((exchange) => client.request(target, exchange), request, { timeoutMs: TIMEOUT_MS })
    },
    external: noExternalCa,
    clock,
    random,
    log,
  })
  const port = new ControlPort({
    credentials: identity.value,
    authorize: (peer, access) => authorizeNode(store, peer, access, true),
    clock,
    log,
  })
  identity.subscribe((renewed) => port.renew(renewed))
  serveCaOn(port, authority, log)
  const { port: number } = await port.listen({ host: '127.0.0.1', port: 0 })
  t.teardown(async () => {
    client.close()
    await port.close()
  })
  const tokens = store.cluster()!.rootCa.joinTokens
  return { address: `127.0.0.1:${number}`, port, store, proposer, authority, identity, tokens, logged: () => lines }
}

export async function joinAsManager(leader: TestManager): Promise<Identity> {
  return (await joinWith(leader.tokens.manager, leader.address)).identity
}

export function joinWith(token: string, ...addresses: readonly string[]) {
  return joinCluster({ addresses, token, clock: systemClock, random, timeoutMs: TIMEOUT_MS })
}
