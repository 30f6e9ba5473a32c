// This node's manager: connects `Manager`, which knows neither disks nor sockets, to the Raft log on disk, the control port and the
// node's certificate.

import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { BackupState } from '../api/kinds/backup-archive.ts'
import type { ManagerAddress } from '../api/networks/manager-address.ts'
import type { SwarmSpec } from '../api/spec.ts'
import { Scope } from '../lib/async/scope.ts'
import { CodedError } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import { PeerClient } from '../lib/net/tls-request.ts'
import { WsDialer } from '../lib/net/ws-connection.ts'
import type { Random } from '../lib/random.ts'
import type { Clock } from '../lib/time/clock.ts'
import { forwardIssue } from '../manager/ca/ca-routes.ts'
import { CertificateAuthority } from '../manager/ca/certificate-authority.ts'
import { CfsslSigner } from '../manager/ca/external-ca.ts'
import type { IssueReply } from '../manager/ca/issue-request.ts'
import { unlockKeyBytes } from '../manager/ca/unlock-key.ts'
import { ConsensusMember } from '../manager/consensus-member.ts'
import type { SecretDrivers } from '../manager/dispatcher/secret-request.ts'
import { Manager } from '../manager/manager.ts'
import { nodeOfRaftId } from '../manager/membership/node-of-raft-id.ts'
import { PeerFloor } from '../manager/membership/peer-floor.ts'
import { OWN_FEATURE_LEVEL } from '../manager/store/own-level.ts'
import { ConnectionRaftTransport, RAFT_PATH, RAFT_SNAPSHOT_PATH } from '../raft/connection-raft-transport.ts'
import { stateLost } from '../raft/damage.ts'
import { LevelRecordStore } from '../raft/level-record-store.ts'
import { RaftStorage } from '../raft/raft-storage.ts'
import { RecordCodec } from '../raft/record-codec.ts'
import { resealRecords } from '../raft/reseal-records.ts'
import { renewalInfo } from './acme/renewal-info.ts'
import { boundHost, portOf } from './addresses.ts'
import { FORWARD_PREFIX } from './api/cluster-access.ts'
import { ScheduledBackups } from './backup/scheduled-backups.ts'
import { ControlPort, type RequestHandler } from './control-port.ts'
import type { DiskWatch } from './disk/disk-watch.ts'
import { Autolock } from './identity/autolock.ts'
import { serveClockReports } from './identity/clock-report.ts'
import type { CurrentIdentity } from './identity/identity.ts'
import type { IdentityFile } from './identity/identity-file.ts'
import type { Membership } from './identity/membership-file.ts'
import { RecordKeyFile } from './identity/record-key-file.ts'
import { serveCaOn } from './identity/serve-ca.ts'
import { httpSender } from './notify/http-sender.ts'
import { peerImages } from './peer-images.ts'
import { askMember, serveMembers } from './raft-membership.ts'
import { serveRelays } from './relay-route.ts'
import { serveRetirement } from './retirement-question.ts'

const FORWARD_TIMEOUT_MS = 10_000

export interface LocalManagerOptions {
  /** the swarm directory under the data root */
  readonly directory: string
  readonly disk: DiskWatch
  readonly identity: CurrentIdentity
  readonly identityFile: IdentityFile
  readonly membership: Membership
  /** serves the API requests that other managers forward to this one */
  readonly forwarded: RequestHandler
  /** secret plugins of this machine */
  readonly secretDrivers: SecretDrivers
  /** addresses of the other managers, the most likely leader first */
  readonly managers: () => readonly ManagerAddress[]
  /** see `PeerFloorOptions` */
  readonly sessionLeaderId: () => string | undefined
  /** called when scheduled backups begin to fail, fail for another reason, or work again */
  readonly onBackupProblem: () => void
  /** called when another manager has become the leader, or no leader is known any more */
  readonly onLeaderChange: () => void
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
}

export class LocalManager {
  readonly manager: Manager
  readonly member: ConsensusMember
  readonly backups: ScheduledBackups
  readonly #options: LocalManagerOptions
  readonly #transport: ConnectionRaftTransport
  readonly #port: ControlPort
  readonly #client: PeerClient
  readonly #autolock: Autolock
  readonly #authority: CertificateAuthority
  #listening = false

  private constructor(options: LocalManagerOptions, codec: RecordCodec, autolock: Autolock) {
    const { identity, membership, clock, random, log } = options
    this.#options = options
    this.#autolock = autolock
    const { credentials } = identity
    this.#client = new PeerClient({ credentials, clock })
    this.#transport = new ConnectionRaftTransport({
      id: membership.raftId,
      address: membership.advertiseAddress,
      dialer: new WsDialer({ credentials, clock }),
      clock,
      random,
      log,
      nodeIdOf: nodeOfRaftId,
      levels: new PeerFloor({ ...options, featureLevel: OWN_FEATURE_LEVEL, view: () => this.manager.store }),
    })
    this.manager = new Manager({
      nodeId: identity.value.nodeId,
      raftId: membership.raftId,
      address: membership.advertiseAddress,
      hasJoined: membership.joined,
      storage: new RaftStorage({ records: recordStore(options), codec, clock }),
      transport: this.#transport,
      secretDrivers: options.secretDrivers,
      copyImage: peerImages(() => this.manager, clock),
      send: httpSender(clock),
      acme: {
        order: async (request, signal) =>
          (await import('./acme/order-certificate.ts')).orderCertificate(request, clock, signal),
        renewalInfo: (request, signal) => renewalInfo(request, clock, signal),
      },
      clock,
      random,
      log,
    })
    this.member = new ConsensusMember({
      manager: this.manager,
      raftId: membership.raftId,
      address: membership.advertiseAddress,
      featureLevel: OWN_FEATURE_LEVEL,
      joined: membership.joined,
      managers: options.managers,
      ask: (...asked) => askMember(this.#client, ...asked),
      clock,
      log,
    })
    this.#authority = this.#newAuthority()
    const { store, raft } = this.manager
    this.backups = new ScheduledBackups({
      nodeId: identity.value.nodeId,
      view: store,
      subscribe: (listener) => store.subscribe(listener),
      readIndex: async () => void (await raft.readIndex()),
      onProblem: options.onBackupProblem,
      clock,
      log,
    })
    this.#port = new ControlPort({
      credentials: identity.value,
      authorize: (peer, access) => this.manager.authorize(peer, access),
      gate: (decided) => this.manager.gate.ask(decided),
      clock,
      log,
    })
  }

  static async create(options: LocalManagerOptions): Promise<LocalManager> {
    await mkdir(raftDirectory(options.directory), { recursive: true, mode: 0o700 })
    const { directory, identityFile, random, clock, log } = options
    const { unlockKey } = identityFile
    const recordKeys = new RecordKeyFile(directory, random, clock)
    let stored = await recordKeys.load(unlockKey)
    const codec = new RecordCodec({ keys: stored.ring, random })
    if (stored.ring.previous?.length) {
      // Encrypts all records with the current key again, so that the previous keys can be deleted.
      await resealRecords(recordStore(options), codec)
      stored = { ring: { current: stored.ring.current }, unlockKeys: unlockKey ? 1 : 0 }
      await recordKeys.write(stored.ring, unlockKey ? [unlockKey] : [])
      codec.setKeys(stored.ring)
    }
    const autolock = new Autolock({ identityFile, recordKeys, codec, stored, clock, log })
    return new LocalManager(options, codec, autolock)
  }

  /** Whether this manager's keys on disk are encrypted with the cluster's unlock key, or not encrypted if the cluster has none. */
  get keysMatchAutolock(): boolean {
    const cluster = this.manager.store.cluster()
    return cluster !== undefined && this.#autolock.isSettled(unlockKeyBytes(cluster.unlockKey))
  }

  /** Creates a consensus group with this manager as its only member, and fills the store with this state. */
  async bootstrap({ index, objects }: BackupState): Promise<void> {
    const { raftId, advertiseAddress } = this.#options.membership
    this.manager.store.restore(index, objects)
    await this.manager.raft.bootstrap({ id: raftId, address: advertiseAddress }, index)
  }

  /** Renews this node's certificate without asking another manager. */
  async renewOwn(csr: string): Promise<IssueReply> {
    await this.manager.raft.ready
    return await this.#authority.renewOwn(this.#options.identity.value.nodeId, csr)
  }

  /** Makes this manager the only manager of its cluster: see Manager.beginAnew. */
  beginAnew(given: SwarmSpec, from: number | undefined): Promise<void> {
    return this.manager.beginAnew(OWN_FEATURE_LEVEL, given, from)
  }

  /** Opens the control port. @throws {CodedError} LISTEN_FAILED */
  async listen(): Promise<void> {
    const { membership } = this.#options
    this.#serve()
    await this.#port.listen({ host: boundHost(membership), port: portOf(membership.listenAddress) })
    this.#listening = true
  }

  /** Closes the control port. Call this after `listen` if `run` will not be called. */
  async stopListening(): Promise<void> {
    this.#client.close()
    await this.#port.close()
  }

  /**
   * Runs until `signal` aborts. A leader then hands over its leadership before it stops.
   * @throws {CodedError} MEMBER_REMOVED; other errors that a manager can not recover from
   */
  async run({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    const { identity } = this.#options
    const stop = new AbortController()
    const scope = new Scope(stop.signal)
    this.manager.setDisk(this.#options.disk.state.manager)
    const unsubscribe = [
      this.#options.disk.subscribe(({ manager }) => this.manager.setDisk(manager)),
      identity.subscribe((renewed) => this.#port.renew(renewed)),
      this.manager.raft.subscribe(() => {
        this.#options.onLeaderChange()
        // While this manager's store was not current, the control port accepted other managers without looking them up in the store. Their
        // connections are checked now.
        if (this.manager.mayRefuseNode()) this.#port.recheck()
      }),
      this.manager.store.subscribe((events) => {
        for (const event of events) {
          if (event.objectKind === 'node') this.#port.recheck(event.id)
        }
      }),
    ]
    if (!this.#listening) await this.listen()
    scope.spawn('manager', (running) => this.manager.run({ signal: running }))
    scope.spawn('membership', (running) => this.member.keep(running))
    scope.spawn('own log', () => this.#requireOwnLog())
    scope.spawn('autolock', (running) => this.#autolock.follow(this.manager, running))
    scope.spawn('backups', async (running) => {
      await this.manager.raft.ready
      await this.backups.run(running)
    })
    const handOver = async (): Promise<void> => {
      await this.member.handOver()
      stop.abort()
    }
    signal.addEventListener('abort', () => void handOver(), { once: true })
    if (signal.aborted) void handOver()
    try {
      await scope.wait()
    } finally {
      for (const end of unsubscribe) end()
      await scope.close()
      this.#client.close()
      await this.#port.close()
    }
  }

  /**
   * Throws if the membership file and the Raft log name different Raft ids for this manager, because no leader would ever be elected. That
   * happens if only one of them dates from before a `--force-new-cluster`, which changes the id.
   */
  async #requireOwnLog(): Promise<void> {
    const { directory, membership, managers } = this.#options
    const { raft, nodeId } = this.manager
    await raft.ready
    const [only, ...others] = raft.status().conf.voters
    if (only === undefined || only === membership.raftId || others.length + managers().length > 0) return
    if (membership.joined && nodeOfRaftId(only) === nodeId)
      throw stateLost(`membership.json and ${raftDirectory(directory)} are from different times`)
  }

  #serve(): void {
    const { forwarded, clock, log } = this.#options
    const { manager } = this
    const port = this.#port
    const transport = this.#transport
    for (const path of [RAFT_PATH, RAFT_SNAPSHOT_PATH]) {
      port.onConnection(path, 'raft', (connection) => transport.accept(connection, path))
    }
    port.onConnection('/session', 'node', (connection) => manager.acceptSession(connection))
    port.onConnection('/standby', 'node', (connection) => manager.acceptStandby(connection))
    port.onConnection('/bulk', 'node', (connection) => manager.dispatcher.acceptStream(connection))
    port.onRequest(FORWARD_PREFIX, 'manager', forwarded)
    serveMembers(port, manager)
    serveRelays(port, (nodeId) => manager.addressOf(nodeId), clock)
    const currentView = () => manager.raft.readIndex().then(() => manager.store)
    serveRetirement(port, { currentView, transfers: () => manager.leadingVolumes?.keeper }, clock)
    serveCaOn(port, this.#authority, log)
    serveClockReports(port, (nodeId, wallMs) => {
      if (manager.isLeader) manager.dispatcher.clocks.heard(nodeId, wallMs)
    })
  }

  #newAuthority(): CertificateAuthority {
    const { clock, random, log } = this.#options
    const { manager } = this
    return new CertificateAuthority({
      view: manager.store,
      proposer: manager.proposer,
      isLeader: () => manager.isLeader,
      forwardToLeader: (request) => {
        const leader = manager.leader()
        if (!leader) throw new CodedError('NO_LEADER', 'the managers have no leader now', { retryable: true })
        return forwardIssue((ask) => this.#client.request(leader, ask), request, { timeoutMs: FORWARD_TIMEOUT_MS })
      },
      external: new CfsslSigner({ credentials: this.#options.identity.credentials, clock }),
      clock,
      random,
      log,
    })
  }
}

/**
 * Opens the store of the Raft log. While the disk is full, writes to it wait instead of failing, because the other managers can go on
 * without this one.
 */
function recordStore({ directory, disk, membership, clock }: LocalManagerOptions): LevelRecordStore {
  return new LevelRecordStore(raftDirectory(directory), { clock, onFull: () => disk.full() }, membership.raftId)
}

export function raftDirectory(directory: string): string {
  return join(directory, 'raft')
}
