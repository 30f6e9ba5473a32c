// The manager part of a simulated swarmd: a production Manager with the simulated network and disk. Simulated connections and given
// identities replace the sockets, HTTPS and certificates of src/daemon, with the same rules.

import { OLDEST_LEVEL } from '../../../src/api/feature-levels.ts'
import type { BackupState } from '../../../src/api/kinds/backup-archive.ts'
import type { ManagerAddress } from '../../../src/api/networks/manager-address.ts'
import { Scope } from '../../../src/lib/async/scope.ts'
import { CodedError } from '../../../src/lib/errors.ts'
import type { Log } from '../../../src/lib/log.ts'
import { type Connection, type Dialer, type PeerIdentity, RELAY_PATH } from '../../../src/lib/net/connection.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import type { Clock } from '../../../src/lib/time/clock.ts'
import type { Access, authorizeNode } from '../../../src/manager/ca/authorize.ts'
import { ConsensusMember, type MemberCall, type MemberCallRequest } from '../../../src/manager/consensus-member.ts'
import { Manager } from '../../../src/manager/manager.ts'
import { nodeOfRaftId } from '../../../src/manager/membership/node-of-raft-id.ts'
import { PeerFloor } from '../../../src/manager/membership/peer-floor.ts'
import { ConnectionRaftTransport, RAFT_PATH, RAFT_SNAPSHOT_PATH } from '../../../src/raft/connection-raft-transport.ts'
import type { RaftConfig } from '../../../src/raft/raft-node-types.ts'
import { RaftStorage } from '../../../src/raft/raft-storage.ts'
import { RecordCodec } from '../../../src/raft/record-codec.ts'
import { SIMULATED_STEPS } from '../machine/simulated-backups.ts'
import { simulatedSecretDriver } from '../machine/simulated-secret-driver.ts'
import type { SimulatedDisk } from '../world/disk.ts'
import type { SimulatedNetwork } from '../world/network.ts'
import { answer, call } from './cluster-calls.ts'
import { type Certificate, type CertifiedPeer, issueCertificate, verifies } from './cluster-certificate.ts'
import { SIMULATED_SMALL_UP_TO } from './cluster-data-plane.ts'
import type { SessionWatch } from './cluster-sessions.ts'

const MEMBER_PATH = '/member'
const CERTIFICATE_PATH = '/certificate'
const CLOSE_FORBIDDEN = 4003
const ACCESS: Readonly<Record<string, Access>> = {
  [RAFT_PATH]: 'raft',
  [RAFT_SNAPSHOT_PATH]: 'raft',
  [MEMBER_PATH]: 'manager',
}

interface MemberQuestion extends MemberCallRequest {
  readonly what: MemberCall
}

export interface ManagerPartOptions {
  readonly nodeId: string
  readonly clusterId: string
  readonly raftId: string
  readonly joined: boolean
  readonly featureLevel: number
  /** `host:port` */
  readonly address: string
  readonly identity: CertifiedPeer
  readonly network: SimulatedNetwork
  readonly sessions: SessionWatch
  readonly dialer: Dialer
  readonly disk: SimulatedDisk
  readonly managers: () => readonly ManagerAddress[]
  readonly sessionLeaderId: () => string | undefined
  readonly raftConfig: Partial<RaftConfig>
  readonly clock: Clock
  readonly random: SeededRandom
  readonly log: Log
}

export class ManagerPart {
  readonly manager: Manager
  readonly #options: ManagerPartOptions
  readonly #transport: ConnectionRaftTransport
  /** open incoming connections, with the access that they required */
  readonly #accepted = new Map<Connection, Access>()
  readonly #member: ConsensusMember

  constructor(options: ManagerPartOptions) {
    const { nodeId, raftId, address, dialer, disk, clock, random, log, raftConfig } = options
    this.#options = options
    this.#transport = new ConnectionRaftTransport({
      id: raftId,
      dialer,
      clock,
      random,
      log,
      nodeIdOf: nodeOfRaftId,
      // Up to 0.9.0, a manager announces no level, and works with any other.
      ...(options.featureLevel > OLDEST_LEVEL && {
        levels: new PeerFloor({ ...options, view: () => this.manager.store }),
      }),
    })
    const keys = { current: { id: 'k1', key: new Uint8Array(32).fill(7) } }
    this.manager = new Manager({
      nodeId,
      raftId,
      address,
      storage: new RaftStorage({ records: disk.attach(), codec: new RecordCodec({ keys, random }), clock }),
      transport: this.#transport,
      raftConfig,
      smallUpTo: SIMULATED_SMALL_UP_TO,
      backupSteps: SIMULATED_STEPS,
      secretDrivers: simulatedSecretDriver(clock, random.fork()),
      clock,
      random,
      log,
    })
    const { manager } = this
    this.#member = new ConsensusMember({ ...options, manager, ask: (...asked) => this.#ask(...asked) })
  }

  async bootstrap({ index, objects }: BackupState): Promise<void> {
    const { raftId, address } = this.#options
    this.manager.store.restore(index, objects)
    await this.manager.raft.bootstrap({ id: raftId, address }, index)
  }

  /** Continues alone with the state on this disk. */
  beginAnew(): Promise<void> {
    return this.manager.beginAnew(this.#options.featureLevel, {})
  }

  /** Runs until `signal` aborts; a leader hands over first. */
  async run({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    const { network, address, identity } = this.#options
    const stop = new AbortController()
    const scope = new Scope(stop.signal)
    const ends = [
      network.listen(
        address,
        (connection, path) =>
          path.startsWith(RELAY_PATH) ? this.#relay(connection, path) : this.#accept(connection, path),
        identity,
        (decided) => this.manager.gate.ask(decided),
      ),
      this.manager.raft.subscribe(() => {
        if (this.manager.mayRefuseNode()) this.#recheck(() => true)
      }),
      this.manager.store.subscribe((events) => {
        const nodes = new Set(events.flatMap((event) => (event.objectKind === 'node' ? [event.id] : [])))
        if (nodes.size > 0) this.#recheck((peer) => nodes.has(peer.nodeId))
      }),
    ]
    scope.spawn('manager', (running) => this.manager.run({ signal: running }))
    scope.spawn('membership', (running) => this.#member.keep(running))
    const handOver = async (): Promise<void> => {
      await this.#member.handOver()
      stop.abort()
    }
    if (signal.aborted) void handOver()
    else signal.addEventListener('abort', () => void handOver(), { once: true })
    try {
      await scope.wait()
    } finally {
      for (const end of ends) end()
      await scope.close()
      for (const connection of this.#accepted.keys()) connection.destroy()
    }
  }

  join(signal: AbortSignal): Promise<void> {
    return this.#member.join(signal)
  }

  /** A refused connection stands for a refusal over HTTPS, with the same reason. */
  async #ask(target: ManagerAddress, what: MemberCall, request: MemberCallRequest, signal: AbortSignal): Promise<void> {
    const { dialer, clock, featureLevel } = this.#options
    try {
      await call({ dialer, clock }, { target, path: MEMBER_PATH }, { what, ...request, featureLevel }, signal)
    } catch (error) {
      if (!(error instanceof CodedError) || error.code !== 'CONNECTION_FORBIDDEN') throw error
      const { retryable, details, message } = error
      throw new CodedError(String(details.reason), message, { retryable })
    }
  }

  /** @throws {CodedError} CONNECTION_FORBIDDEN, which the dialing side gets */
  #admit(connection: Connection, path: string): void {
    if (!verifies(this.#options.identity.certificate, (connection.peer as CertifiedPeer).certificate)) {
      connection.destroy()
      throw new CodedError('CONNECTION_UNTRUSTED', 'the certificate comes from an unknown root')
    }
    const access = ACCESS[path] ?? 'node'
    const refusal = this.#refusal(connection.peer, access)
    if (refusal) {
      connection.destroy()
      const { reason, message, retryable } = refusal
      throw new CodedError('CONNECTION_FORBIDDEN', message, { retryable, details: { reason } })
    }
    this.#accepted.set(connection, access)
  }

  #relay(connection: Connection, path: string): string {
    this.#admit(connection, path)
    const address = this.manager.addressOf(path.slice(RELAY_PATH.length))
    if (address) return address
    connection.destroy()
    throw new CodedError('CONNECTION_REFUSED', 'it knows no such manager', { retryable: true })
  }

  #accept(connection: Connection, path: string): void {
    this.#admit(connection, path)
    const { manager } = this
    if (path === '/session' || path === '/standby') this.#options.sessions.onManager(connection, manager.store)
    if (path === RAFT_PATH || path === RAFT_SNAPSHOT_PATH) this.#transport.accept(connection, path)
    else if (path === '/session') manager.acceptSession(connection)
    else if (path === '/standby') manager.acceptStandby(connection)
    else if (path === '/bulk') manager.dispatcher.acceptStream(connection)
    else if (path === MEMBER_PATH) this.#serve(connection, (request) => this.#serveMember(connection, request))
    else this.#serve(connection, async () => this.#certify(connection))
  }

  #serve(connection: Connection, respond: (request: unknown) => Promise<unknown>): void {
    const onLeader = async (request: unknown): Promise<unknown> => {
      if (this.manager.isLeader) return respond(request)
      throw new CodedError('NOT_LEADER', 'this manager is not the leader', { retryable: true })
    }
    answer(connection, onLeader, () => this.manager.leader())
  }

  async #serveMember(connection: Connection, request: unknown): Promise<unknown> {
    const { what, ...rest } = request as MemberQuestion
    const member = { ...rest, nodeId: connection.peer?.nodeId ?? '' }
    if (what === 'add') await this.manager.members.add(member)
    else if (what === 'leave') await this.manager.members.release(member)
    else await this.manager.members.refresh(member)
    return {}
  }

  #certify(connection: Connection): Certified {
    const { store } = this.manager
    const node = store.get('node', connection.peer?.nodeId ?? '')
    const cluster = store.cluster()
    if (!node || !cluster) throw new CodedError('NODE_REMOVED', 'the node is not part of the cluster')
    return { role: node.role, certificate: issueCertificate(cluster) }
  }

  #refusal(peer: PeerIdentity | undefined, access: Access): ReturnType<typeof authorizeNode> {
    return peer && this.manager.authorize(peer, access)
  }

  #recheck(concerns: (peer: PeerIdentity) => boolean): void {
    for (const [connection, access] of [...this.#accepted]) {
      const { peer } = connection
      if (!peer || !concerns(peer)) continue
      const refusal = this.#refusal(peer, access)
      if (!refusal) continue
      this.#accepted.delete(connection)
      connection.close(CLOSE_FORBIDDEN, refusal.message)
    }
  }
}

interface Certified {
  readonly role: 'manager' | 'worker'
  readonly certificate: Certificate
}

/** Requests a new certificate for a node. @throws {CodedError} */
export async function askCertificate(
  environment: { readonly dialer: Dialer; readonly clock: Clock },
  target: ManagerAddress,
  signal: AbortSignal,
): Promise<Certified> {
  return (await call(environment, { target, path: CERTIFICATE_PATH }, {}, signal)) as Certified
}
