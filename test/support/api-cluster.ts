// A cluster of one manager for tests of the API: a real store with a proposer that applies at once, without a network.

import { type ClientRequest, type RequestOptions, request } from 'node:http'
import type { Duplex } from 'node:stream'
import { KEPT_STREAM } from '../../src/api/logs/kept-logs.ts'
import { encodeFrame } from '../../src/api/logs/log-frames.ts'
import type { LogOptions } from '../../src/api/logs/log-options.ts'
import type { NodeEncryptionJson } from '../../src/api/networks/cluster-encryption.ts'
import type { ManagerAddress } from '../../src/api/networks/manager-address.ts'
import type { ProbeAnswer, ProbeRequest } from '../../src/api/networks/network-check.ts'
import type { DiskPressure } from '../../src/api/nodes/disk-pressure.ts'
import type { Task } from '../../src/api/objects.ts'
import type { BlockerJson } from '../../src/api/volumes/retirement.ts'
import type { AttachmentAccess, ClusterAccess } from '../../src/daemon/api/cluster-access.ts'
import type { ClusterState } from '../../src/daemon/api/node-state.ts'
import type { InitRequest, JoinRequest, RestoreRequest } from '../../src/daemon/membership-requests.ts'
import { encode } from '../../src/lib/encoding/codec.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { silentLog } from '../../src/lib/log.ts'
import { createRootCa } from '../../src/lib/net/x509-node.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { ingressNetwork } from '../../src/manager/addresses/ingress-network.ts'
import type { ExternalSigner } from '../../src/manager/ca/external-ca.ts'
import type { VolumeLoops } from '../../src/manager/control/volumes/volume-maintenance.ts'
import { Links } from '../../src/manager/links/links.ts'
import { NodeCommands } from '../../src/manager/links/node-commands.ts'
import { ReleaseController } from '../../src/manager/releases/release-controller.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import { Store } from '../../src/manager/store/store.ts'
import type { Transaction } from '../../src/manager/store/types.ts'
import { Surveyor } from '../../src/manager/volumes/survey/surveyor.ts'
import { VolumeKeeper } from '../../src/manager/volumes/volume-keeper.ts'
import type { StoredSnapshot } from '../../src/raft/raft-storage.ts'
import type { OwnData } from '../../src/worker/tasks/own-data.ts'
import { noExternalCa } from './no-external-ca.ts'
import { aCluster, aNode } from './objects.ts'

export const NODE_ID = 'node00000000000000000000a'

export class ApiCluster implements ClusterAccess {
  pressure: readonly DiskPressure[] = []
  store = new Store()
  readonly inits: InitRequest[] = []
  readonly joins: JoinRequest[] = []
  readonly unlocks: string[] = []
  readonly rejoined: string[] = []
  restored: RestoreRequest | undefined
  readonly random = new SeededRandom(1)
  /** all proposed transactions */
  readonly proposed: Transaction[] = []
  current: ClusterState = { kind: 'inactive' }
  /** runs before each proposal is applied, to simulate another client */
  beforeApply: () => void = () => {}
  probes: (nodeId: string, request: ProbeRequest) => Promise<ProbeAnswer> = async () => ({ results: [] })
  /** whether services get their specs as soon as a release is stored; nothing evaluates them later */
  appliesReleases = true
  /** the managers' answer, if this node is a worker */
  ownBlockers: () => Promise<readonly BlockerJson[]> = async () => []
  ownProgress: () => Promise<readonly BlockerJson[]> = async () => []
  ownData: () => Promise<readonly OwnData[]> = async () => []
  nodeStatus: ClusterAccess['nodeStatus'] = () => ({ Tasks: [] })
  rotations = 0
  dialed: (nodeId: string) => Promise<Duplex> = () => Promise.reject(new Error('there is no other node'))
  logs: (task: Task, options: LogOptions) => AsyncIterable<Uint8Array> = async function* () {}
  /** by default, no node has any */
  keptLogs: ClusterAccess['keptLogs'] = async function* () {
    yield encodeFrame(KEPT_STREAM.origins, Buffer.from('[]'))
  }
  accessLog: ClusterAccess['accessLog'] = async function* () {}
  usage: ClusterAccess['usage'] = async function* () {
    yield encode({ tasks: [], history: [], problem: '' })
  }
  attachmentAccess: AttachmentAccess | undefined
  /** socket of the leader's control port, if this manager follows */
  leaderSocket = ''
  #wallMs = Date.parse('2026-01-01T00:00:00Z')

  /** The state after `swarm init` without flags. */
  static async inSwarm(): Promise<ApiCluster> {
    const cluster = new ApiCluster()
    await cluster.init({
      listenAddress: '',
      advertiseAddress: '',
      dataPathAddress: '',
      dataPathPort: 0,
      defaultAddressPools: [],
      subnetSize: 0,
      forceNewCluster: false,
      availability: 'active',
      spec: { Name: 'default' },
      given: {},
    })
    return cluster
  }

  state(): ClusterState {
    return this.current
  }

  /** The loops do not run, and no node takes commands. */
  volumeLoops(): VolumeLoops {
    if (this.current.kind !== 'manager') throw new CodedError('NOT_LEADER', 'this manager is not the leader')
    const clock = new SystemClock()
    const commands = new NodeCommands(
      () => Promise.reject(new CodedError('NODE_UNREACHABLE', 'there is no other node')),
      clock,
    )
    const options = { ...this.current, commands, clock, random: this.random, log: silentLog }
    const surveyor = new Surveyor(options)
    const links = new Links(options)
    return { commands, links, surveyor, keeper: new VolumeKeeper({ ...options, links, surveyor }) }
  }

  restic(): ReturnType<ClusterAccess['restic']> {
    throw new Error('these tests run no restic')
  }

  nodeVolumes(): never {
    throw new CodedError('ENGINE_UNAVAILABLE', 'there is no engine')
  }

  async readIndex(): Promise<void> {}

  /** Applies a transaction as if another manager had proposed it. */
  apply(transaction: Transaction): number {
    this.#wallMs += 1000
    const [result] = this.store.apply(this.store.index + 1, this.#wallMs, [transaction])
    if (result?.kind === 'refused') throw new CodedError(result.code, result.message)
    return this.store.index
  }

  #applyReleases(transaction: Transaction): void {
    for (const change of transaction) {
      if (change.kind !== 'create' || change.object.kind !== 'release' || !change.object.asker) continue
      const controller = new ReleaseController()
      for (;;) {
        const context = { nowMs: this.#wallMs + 1000, random: this.random }
        const { transactions } = controller.reconcile(this.store, change.object.stack, context)
        if (transactions.length === 0) break
        for (const each of transactions) this.apply(each)
      }
    }
  }

  /** Adds the ingress network, which init creates in a real cluster, for services with published ports. */
  addIngress(): void {
    const cluster = this.store.cluster()
    if (cluster)
      this.apply([{ kind: 'create', object: ingressNetwork({ cluster, id: 'ingress0', wallMs: this.#wallMs }) }])
  }

  /** Makes this node a manager, with the cluster's and its own objects in the store. */
  become(over: Partial<Extract<ClusterState, { kind: 'manager' }>> = {}): void {
    this.current = {
      kind: 'manager',
      nodeId: NODE_ID,
      nodeAddress: '127.0.0.1',
      isLeader: true,
      leader: { nodeId: NODE_ID, address: '127.0.0.1:2377' },
      view: this.store,
      proposer: {
        propose: async (transaction) => {
          this.proposed.push(transaction)
          this.beforeApply()
          const index = this.apply(transaction)
          if (this.appliesReleases) this.#applyReleases(transaction)
          return index
        },
      },
      subscribe: (listener) => this.store.subscribe(listener),
      reachability: () => 'reachable',
      ...over,
    }
  }

  async init(asked: InitRequest): Promise<string> {
    this.inits.push(asked)
    const digest = 'd'.repeat(50)
    const { certPem, keyPem } = createRootCa({ wallMs: this.#wallMs, random: this.random })
    this.apply([
      {
        kind: 'create',
        object: aCluster({
          spec: asked.spec,
          rootCa: {
            certPem,
            keyPem,
            digest,
            joinTokens: { worker: this.newJoinToken(digest), manager: this.newJoinToken(digest) },
          },
        }),
      },
      {
        kind: 'create',
        object: aNode(NODE_ID, {
          spec: { Role: 'manager', Availability: asked.availability },
          role: 'manager',
          description: {
            Hostname: 'manager-1',
            Platform: { Architecture: 'x86_64', OS: 'linux' },
            Resources: { NanoCPUs: 2_000_000_000, MemoryBytes: 4 * 2 ** 30 },
            Engine: { EngineVersion: '20.10.24' },
          },
          manager: { raftId: '1', address: '127.0.0.1:2377', featureLevel: OWN_FEATURE_LEVEL },
          number: 1,
        }),
      },
    ])
    this.become()
    return NODE_ID
  }

  async restore(asked: RestoreRequest): Promise<string> {
    this.restored = asked
    return NODE_ID
  }

  async rejoin(address: string): Promise<void> {
    this.rejoined.push(address)
  }

  async join(asked: JoinRequest): Promise<void> {
    this.joins.push(asked)
  }

  async leave(): Promise<void> {
    this.current = { kind: 'inactive' }
    this.store = new Store()
  }

  async unlock(key: string): Promise<void> {
    this.unlocks.push(key)
  }

  records(): undefined {
    return undefined
  }

  attachments(): AttachmentAccess | undefined {
    return this.attachmentAccess
  }

  newJoinToken(rootDigest: string): string {
    return `SWMTKN-1-${rootDigest}-${this.random.id()}`
  }

  externalSigner(): ExternalSigner {
    return noExternalCa
  }

  requestLeader(_leader: ManagerAddress, options: RequestOptions): ClientRequest {
    return request({ ...options, socketPath: this.leaderSocket, agent: false })
  }

  taskLogs(task: Task, options: LogOptions): AsyncIterable<Uint8Array> {
    return this.logs(task, options)
  }

  dialNode(nodeId: string): Promise<Duplex> {
    return this.dialed(nodeId)
  }

  diskPressure(): readonly DiskPressure[] {
    return this.pressure
  }

  snapshots(): readonly StoredSnapshot[] {
    return [{ index: 7, term: 1, sizeBytes: 10, replacedMs: undefined }]
  }

  async snapshotState(): Promise<Store> {
    return this.store
  }

  requestTunnel(): void {}

  probe(nodeId: string, request: ProbeRequest): Promise<ProbeAnswer> {
    return this.probes(nodeId, request)
  }

  async nodeEncryption(): Promise<NodeEncryptionJson> {
    return { Stage: 'off', Problem: '' }
  }

  async rotateNetworkKeys(): Promise<void> {
    this.rotations++
  }
}
