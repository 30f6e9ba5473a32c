// Implements ClusterAccess, the API server's interface to the daemon, with the cluster node that runs on this machine.

import type { ClientRequest, RequestOptions } from 'node:http'
import { join } from 'node:path'
import type { Duplex } from 'node:stream'
import type { AccessQuery } from '../api/http/access-log.ts'
import type { LogOptions } from '../api/logs/log-options.ts'
import type { KeptLogsRequest } from '../api/messages/dispatcher.ts'
import type { NodeEncryptionJson } from '../api/networks/cluster-encryption.ts'
import type { ManagerAddress } from '../api/networks/manager-address.ts'
import type { ProbeAnswer, ProbeRequest } from '../api/networks/network-check.ts'
import type { DiskPressure } from '../api/nodes/disk-pressure.ts'
import type { Task } from '../api/objects.ts'
import type { NodeStatusJson } from '../api/observe/own-restarts.ts'
import type { UsageQuery } from '../api/observe/usage-report.ts'
import type { BlockerJson } from '../api/volumes/retirement.ts'
import { unlessAborted } from '../lib/async/scope.ts'
import { Histogram } from '../lib/collections/histogram.ts'
import type { ExternalSigner } from '../manager/ca/external-ca.ts'
import type { VolumeLoops } from '../manager/control/volumes/volume-maintenance.ts'
import type { Manager } from '../manager/manager.ts'
import type { StoreView } from '../manager/store/types.ts'
import { makeJoinToken } from '../manager/trust/join-token.ts'
import type { DesiredState } from '../overlay/records/desired-state.ts'
import type { StoredSnapshot } from '../raft/raft-storage.ts'
import { ResticRepository } from '../worker/backups/restic-repository.ts'
import { type OwnData, ownData } from '../worker/tasks/own-data.ts'
import type { EngineVolumes } from '../worker/volumes/engine-volumes.ts'
import type { AttachmentAccess, ClusterAccess } from './api/cluster-access.ts'
import { type ClusterState, notInSwarm, notManager } from './api/node-state.ts'
import type { ClusterNode } from './cluster-node.ts'
import type { Machine } from './machine.ts'
import type { InitRequest, JoinRequest, RestoreRequest } from './membership-requests.ts'
import type { NodeFacts } from './metrics/sampler.ts'
import { nodeEncryption } from './node-encryption.ts'
import { openTunnel, requestTunnel } from './node-tunnel.ts'
import { askRetirement } from './retirement-question.ts'
import type { Swarmd } from './swarmd.ts'

const INVENTORY_MS = 10_000

export class LocalClusterAccess implements ClusterAccess {
  readonly #swarmd: Swarmd
  readonly #options: Pick<Machine, 'dataPlane' | 'disk' | 'localApi' | 'execRoot' | 'clock' | 'random'>
  readonly #reads = new Histogram()

  constructor(
    swarmd: Swarmd,
    options: Pick<Machine, 'dataPlane' | 'disk' | 'localApi' | 'execRoot' | 'clock' | 'random'>,
  ) {
    this.#swarmd = swarmd
    this.#options = options
  }

  facts(): NodeFacts {
    return { state: this.state(), membership: this.#swarmd.node?.facts(), reads: this.#reads }
  }

  // ---- membership ----

  state(): ClusterState {
    return this.#swarmd.state()
  }

  init(request: InitRequest): Promise<string> {
    return this.#swarmd.init(request)
  }

  restore(request: RestoreRequest): Promise<string> {
    return this.#swarmd.restore(request)
  }

  rejoin(address: string): Promise<void> {
    return this.#node().rejoin(address)
  }

  join(request: JoinRequest): Promise<void> {
    return this.#swarmd.join(request)
  }

  leave(force: boolean): Promise<void> {
    return this.#swarmd.leave(force)
  }

  async ownBlockers(): Promise<readonly BlockerJson[]> {
    const { client, managers } = this.#node()
    return await askRetirement(client, managers)
  }

  async ownProgress(): Promise<readonly BlockerJson[]> {
    const { client, managers } = this.#node()
    return await askRetirement(client, managers, 'leader')
  }

  async ownData(): Promise<readonly OwnData[]> {
    const node = this.#node()
    const tasks = node.tasks()
    if (ownData(tasks, undefined).length === 0) return []
    const late = new AbortController()
    const timer = this.#options.clock.setTimer(INVENTORY_MS, () => late.abort())
    const listed = node.volumes.list({ kind: 'list', maxSizeAgeMs: Number.MAX_SAFE_INTEGER })
    const inventory = await unlessAborted(listed, late.signal).catch(() => undefined)
    timer.cancel()
    return ownData(tasks, inventory?.volumes)
  }

  unlock(key: string): Promise<void> {
    return this.#swarmd.unlock(key)
  }

  // ---- on every node ----

  attachments(): AttachmentAccess | undefined {
    return this.#swarmd.node?.attachments
  }

  nodeStatus(): NodeStatusJson {
    return this.#node().nodeStatus()
  }

  records(): DesiredState | undefined {
    return this.#swarmd.node?.records()
  }

  restic(): ResticRepository {
    const { execRoot, clock, random } = this.#options
    return new ResticRepository({ runDirectory: join(execRoot, 'recovery'), clock, random })
  }

  nodeVolumes(): EngineVolumes['archives'] {
    return this.#node().volumes.archives
  }

  pauseGate(): EngineVolumes['pauseGate'] | undefined {
    return this.#swarmd.node?.volumes.pauseGate
  }

  removedVolumes(): EngineVolumes['removed'] | undefined {
    return this.#swarmd.node?.volumes.removed
  }

  nodeEncryption(): Promise<NodeEncryptionJson> {
    return nodeEncryption(this.#options.dataPlane)
  }

  rotateNetworkKeys(): Promise<void> {
    return this.#options.dataPlane.rotateKeys()
  }

  // ---- on managers ----

  async readIndex(): Promise<void> {
    const { clock } = this.#options
    const manager = this.#manager()
    const startMs = clock.nowMs()
    await manager.raft.readIndex()
    this.#reads.observe(clock.nowMs() - startMs)
  }

  newJoinToken(rootDigest: string): string {
    return makeJoinToken(rootDigest, this.#options.random)
  }

  externalSigner(): ExternalSigner {
    return this.#node().externalSigner
  }

  requestLeader(leader: ManagerAddress, options: RequestOptions): ClientRequest {
    return this.#node().client.open(leader, options)
  }

  taskLogs(task: Task, options: LogOptions, signal: AbortSignal): AsyncIterable<Uint8Array> {
    return this.#manager().taskLogs(task, options, signal)
  }

  keptLogs(nodeId: string, request: KeptLogsRequest, signal: AbortSignal): AsyncIterable<Uint8Array> {
    return this.#manager().dispatcher.openStream(nodeId, request, signal)
  }

  accessLog(task: Task, query: AccessQuery, signal: AbortSignal): AsyncIterable<Uint8Array> {
    return this.#manager().accessLog(task, query, signal)
  }

  usage(nodeId: string, query: UsageQuery, signal: AbortSignal): AsyncIterable<Uint8Array> {
    return this.#manager().dispatcher.openStream(nodeId, { kind: 'usage', query }, signal)
  }

  probe(nodeId: string, request: ProbeRequest, signal: AbortSignal): Promise<ProbeAnswer> {
    return this.#manager().probe(nodeId, request, signal)
  }

  async dialNode(nodeId: string): Promise<Duplex> {
    const manager = this.#manager()
    if (nodeId === manager.nodeId) return this.#options.localApi()
    return await openTunnel(manager, this.#node().client, nodeId)
  }

  requestTunnel(nodeId: string, streamId: string, waiting: ManagerAddress): void {
    requestTunnel(this.#manager(), nodeId, streamId, waiting)
  }

  volumeLoops(): VolumeLoops {
    return this.#manager().volumeLoops()
  }

  diskPressure(): readonly DiskPressure[] {
    return this.#options.disk.state.pressure
  }

  snapshots(): readonly StoredSnapshot[] {
    return this.#swarmd.node?.manager?.raft.snapshots() ?? []
  }

  async snapshotState(index: number): Promise<StoreView> {
    return await this.#manager().snapshotState(index)
  }

  #node(): ClusterNode {
    const { node } = this.#swarmd
    if (!node) throw notInSwarm()
    return node
  }

  #manager(): Manager {
    const manager = this.#swarmd.node?.manager
    if (!manager) throw notManager()
    return manager
  }
}
