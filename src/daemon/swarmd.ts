// This machine's membership of a cluster: the commands `swarm init`, `join`, `unlock` and `leave`, and the start of the cluster node when
// swarmd starts again.

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { BackupState } from '../api/kinds/backup-archive.ts'
import { isOnlyManager } from '../api/networks/manager-address.ts'
import { Mutex } from '../lib/async/mutex.ts'
import { unlessAborted } from '../lib/async/scope.ts'
import { withinTime } from '../lib/async/within-time.ts'
import { CodedError, errorCode, errorMessage } from '../lib/errors.ts'
import { sleep } from '../lib/time/clock.ts'
import { parseUnlockKey } from '../manager/ca/unlock-key.ts'
import type { DataPlane, WitnessControl } from '../overlay/control/client.ts'
import { hostPrivateRanges } from '../overlay/report/host-facts.ts'
import { LevelWorkerStorage } from '../worker/storage/level-worker-storage.ts'
import { AddressWatch, type MemberAddresses } from './address-watch.ts'
import { chooseAddresses, DEFAULT_LISTEN_ADDRESS, hostOf, machineAddresses, type NodeAddresses } from './addresses.ts'
import { type ClusterState, notInSwarm, notManager, swarmExists } from './api/node-state.ts'
import { ClusterNode } from './cluster-node.ts'
import { EarlierState } from './earlier-state.ts'
import type { Identity } from './identity/identity.ts'
import { IdentityFile } from './identity/identity-file.ts'
import { joinCluster } from './identity/join-cluster.ts'
import { type Membership, MembershipFile, newMembership, newRaftId } from './identity/membership-file.ts'
import { RecordKeyFile } from './identity/record-key-file.ts'
import { raftDirectory } from './local-manager.ts'
import { lostAddressProblems } from './lost-address-problems.ts'
import type { Machine } from './machine.ts'
import type { InitRequest, JoinRequest, RestoreRequest } from './membership-requests.ts'
import { newCluster, restoredNode } from './new-cluster.ts'
import { hasNodeFiles, type NodeFiles, openNodeFiles } from './node-files.ts'
import { NodeRunner } from './node-runner.ts'

export interface MachineDataPlane extends DataPlane, WitnessControl {
  /** Removes the data plane, because this machine is in no cluster any more. Never throws. */
  retire(): Promise<void>
}

export interface SwarmdOptions extends Machine {
  readonly dataRoot: string
  readonly defaultAdvertiseAddress: string
  readonly dataPlane: MachineDataPlane
  /** CIDRs that this machine reaches by its own routes */
  readonly hostRoutes: () => Promise<readonly string[]>
}

/** How long `join` waits before it reports that the attempt continues in the background, as in Docker. */
const JOIN_TIMEOUT_MS = 20_000
const INIT_TIMEOUT_MS = 20_000
const UNLOCK_TIMEOUT_MS = 20_000
const REGISTER_TIMEOUT_MS = 5000
const RESIGN_TIMEOUT_MS = 5000
/** How long swarmd waits for its node to stop; the same as the default of dockerd's --shutdown-timeout. */
const STOP_TIMEOUT_MS = 15_000

export class Swarmd {
  readonly #options: SwarmdOptions
  readonly #directory: string
  readonly #identityFile: IdentityFile
  readonly #membershipFile: MembershipFile
  readonly #files: NodeFiles
  readonly #earlier: EarlierState
  readonly #runner: NodeRunner
  /** While a join is in progress: the node id that this machine has received from the cluster. */
  #joiningAs: string | undefined
  /** Whether this manager's keys on disk are encrypted, and nobody has entered the unlock key since swarmd started. */
  #locked = false
  /** If the node's files cannot be read: a text for users that says why. No node runs while this is set. */
  #damage: string | undefined
  #isClosing = false
  /** Runs init, join, leave and unlock one after the other. */
  readonly #mutex = new Mutex()
  #stop: (error: unknown) => void = () => {}
  /** Rejects when the daemon must stop, for example because the disk failed or holds data of a newer version. */
  readonly fatal: Promise<never>

  constructor(options: SwarmdOptions) {
    const { dataPlane, onChange, clock, log } = options
    this.#options = options
    this.#directory = join(options.dataRoot, 'swarm')
    this.#identityFile = new IdentityFile(this.#directory, options.random, options.clock)
    this.#membershipFile = new MembershipFile(this.#directory, options.clock)
    const recordKeyFile = new RecordKeyFile(this.#directory, options.random, options.clock)
    this.#files = { identityFile: this.#identityFile, membershipFile: this.#membershipFile, recordKeyFile }
    this.#earlier = new EarlierState({
      directory: this.#directory,
      raftLog: raftDirectory(this.#directory),
      raftKey: recordKeyFile.path,
      nodeFiles: [this.#identityFile.path, this.#membershipFile.path],
      clock,
      log,
    })
    this.fatal = new Promise((_, reject) => {
      this.#stop = reject
    })
    this.fatal.catch(() => {})
    this.#runner = new NodeRunner({
      retireDataPlane: () => dataPlane.retire(),
      // During a join, `join` reports the node's failure to its caller. At any other time, the failure stops swarmd.
      onFailure: (error) => {
        if (this.#joiningAs === undefined) this.#stop(error)
      },
      onChange,
      clock,
      log,
    })
  }

  /** The node that runs now; undefined while this machine is in no cluster, or locked. */
  get node(): ClusterNode | undefined {
    return this.#runner.node
  }

  state(): ClusterState {
    if (this.#locked) return { kind: 'locked' }
    if (this.#joiningAs !== undefined) return { kind: 'pending', nodeId: this.#joiningAs }
    const { node, failure } = this.#runner
    if (!node && this.#damage) return { kind: 'error', message: this.#damage, isDamaged: true }
    if (!node) return failure ? { kind: 'error', message: failure } : { kind: 'inactive' }
    const { nodeId, address: nodeAddress, manager, damage } = node
    if (damage) return { kind: 'error', message: damage, isDamaged: true }
    if (!manager) {
      const { managers, managerWaitsFor, managerRole } = node
      return { kind: 'worker', nodeId, nodeAddress, managers, managerWaitsFor, hasJoined: managerRole.hasJoined }
    }
    return {
      kind: 'manager',
      nodeId,
      nodeAddress,
      isLeader: manager.isLeader,
      leader: manager.leader(),
      view: manager.store,
      proposer: manager.userProposer,
      subscribe: (listener) => manager.store.subscribe(listener),
      reachability: (id) => manager.reachability(id),
      lostAddress: node.lostAddress,
    }
  }

  /** Whether this machine belongs to a cluster, according to its files. */
  isMember(): boolean {
    return hasNodeFiles(this.#files)
  }

  /**
   * Starts the node whose identity is on disk, if there is one; a locked manager waits for `unlock`.
   * @throws {CodedError} IDENTITY_UNREADABLE, STATE_UNREADABLE if a newer version has written a file; LISTEN_FAILED
   */
  async start(): Promise<void> {
    const { onChange, clock, log } = this.#options
    const stored = await openNodeFiles(this.#files, clock, log)
    if (stored.kind === 'ready') {
      this.#runner.start(
        this.#newNode(stored.identity, await this.#withPresentAddresses(stored.identity, stored.membership)),
      )
      await this.node?.untilChecked()
    } else if (stored.kind === 'locked') {
      this.#locked = true
      log.warn({ nodeId: stored.nodeId }, 'this manager is locked: run "swarm unlock"')
      onChange()
    } else if (stored.kind === 'damaged') {
      this.#damage = stored.message
      log.error({ reason: stored.message }, 'this node cannot start, because its files are damaged')
      onChange()
    }
  }

  /**
   * Stops the node without leaving the cluster: its containers keep running. The process must end afterwards, because requests to a hanging
   * engine may still be open. The next start recovers from unfinished work as after a crash.
   */
  async close(): Promise<void> {
    const { clock, log } = this.#options
    this.#isClosing = true
    await this.#mutex.idle()
    await this.node?.depart()
    const late = new AbortController()
    const timer = clock.setTimer(STOP_TIMEOUT_MS, () => late.abort())
    await unlessAborted(this.#runner.stop(), late.signal)
    timer.cancel()
    if (late.signal.aborted)
      log.warn({ waitedMs: STOP_TIMEOUT_MS }, 'stopping with unfinished work: the Docker Engine or the disk may hang')
  }

  /** Creates a cluster with this machine as its first manager, and returns the node's id. */
  init(request: InitRequest): Promise<string> {
    return this.#mutex.run(async () => {
      if (this.node && request.forceNewCluster) return this.#forceNewCluster(this.node, request)
      if (this.node || this.#locked) throw swarmExists()
      await this.#earlier.refuseRaftLog()
      const { hostRoutes, clock, random, log } = this.#options
      const { identity, membership, state } = newCluster({
        request,
        addresses: this.#chooseAddresses(request),
        routes: await hostRoutes(),
        privateRanges: await hostPrivateRanges(),
        wallMs: clock.wallMs(),
        random,
      })
      await this.#begin(identity, membership, { first: state })
      const { nodeId, clusterId } = identity
      log.info({ nodeId, clusterId }, 'swarm initialized')
      return nodeId
    })
  }

  /** Makes this machine the only manager of the cluster in a backup. @returns the node's id */
  restore(request: RestoreRequest): Promise<string> {
    return this.#mutex.run(async () => {
      if ((this.node && !this.node.damage) || this.#locked) throw swarmExists()
      if (!this.node && !this.#damage) await this.#earlier.refuseRaftLog()
      const { clock, random, log } = this.#options
      const addresses = this.#chooseAddresses(request)
      const { identity, membership, state } = restoredNode({ request, addresses, wallMs: clock.wallMs(), random })
      await this.#runner.stop()
      await this.#begin(identity, membership, { first: state })
      const { nodeId, clusterId } = identity
      log.warn({ nodeId, clusterId, index: request.backup.index }, 'swarm restored from a backup')
      return nodeId
    })
  }

  join(request: JoinRequest): Promise<void> {
    return this.#mutex.run(async () => {
      if (this.node || this.#locked) throw swarmExists()
      const addresses = this.#chooseAddresses(request)
      const { clock, random } = this.#options
      const { identity, managers, role } = await joinCluster({
        addresses: request.remoteAddresses,
        token: request.joinToken,
        availability: request.availability,
        clock,
        random,
        timeoutMs: JOIN_TIMEOUT_MS,
      })
      this.#joiningAs = identity.nodeId
      try {
        await this.#begin(identity, newMembership(addresses, managers, ''), { role })
      } finally {
        this.#joiningAs = undefined
      }
    })
  }

  leave(force: boolean): Promise<void> {
    return this.#mutex.run(async () => {
      const { node } = this
      if (!node && !this.#runner.failure && !this.isMember()) throw notInSwarm()
      if (this.#locked) await this.#removeLockedContainers()
      if (this.#damage) await this.#removeFormerContainers()
      if (node?.manager && force) await this.#leaveConsensus(node)
      node?.announceLeave()
      await this.#runner.stop()
      if (node) await this.#runner.removeContainers(node)
      await this.#forget(() => rm(this.#directory, { recursive: true, force: true }))
    })
  }

  unlock(key: string): Promise<void> {
    return this.#mutex.run(async () => {
      if (!this.#locked) throw new CodedError('NOT_LOCKED', 'swarm is not locked')
      const identity = await this.#identityFile.load(parseUnlockKey(key))
      const membership = await this.#membershipFile.read()
      if (!identity || !membership) throw notInSwarm()
      const node = this.#newNode(identity, await this.#withPresentAddresses(identity, membership))
      this.#locked = false
      this.#options.log.info({ nodeId: identity.nodeId }, 'unlocked')
      this.#runner.start(node)
      await this.#runner.waitUntil(() => (node.manager?.status() ?? node.damage) !== undefined, UNLOCK_TIMEOUT_MS)
    })
  }

  /** Makes this manager the only manager of its cluster, without asking the others. If that fails, the manager continues as before. */
  async #forceNewCluster(running: ClusterNode, request: InitRequest): Promise<string> {
    const before = await this.#membershipFile.read()
    if (!running.manager && !running.damage) throw notManager()
    if (!before) throw missingFile(this.#membershipFile.path)
    const addresses = this.#addressesForForcedCluster(request, before)
    // Without its identity file, this manager could not restart, so it must not become the cluster's only manager.
    if (!(await this.#identityFile.read())) throw missingFile(this.#identityFile.path)
    await this.#runner.stop()
    const { identity, nodeId } = running
    const { random, log } = this.#options
    const managers = [{ nodeId, address: addresses.advertise }]
    const membership = newMembership(addresses, managers, newRaftId(nodeId, random))
    const node = this.#newNode(identity, membership)
    try {
      await running.managerRole.salvage()
      await node.managerRole.beginAnew(request.given, request.fromSnapshot)
    } catch (error) {
      log.error({ code: errorCode(error), reason: errorMessage(error) }, 'force-new-cluster failed')
      this.#runner.start(this.#newNode(identity, before))
      throw error
    }
    await this.#membershipFile.write(membership)
    log.warn({ nodeId }, 'this is the only manager now; the others are workers when they come back')
    this.#runner.start(node)
    await this.#runner.waitUntil(() => node.manager?.isLeader === true, INIT_TIMEOUT_MS)
    return nodeId
  }

  /**
   * Returns this manager's previous addresses, unless the request contains new ones. The default listen address does not count as new,
   * because the CLI always sends it.
   */
  #addressesForForcedCluster(request: InitRequest, before: Membership): NodeAddresses {
    const { listenAddress, advertiseAddress, dataPathAddress } = request
    if (advertiseAddress || (listenAddress && listenAddress !== DEFAULT_LISTEN_ADDRESS)) {
      return this.#chooseAddresses(request)
    }
    const { advertiseAddress: advertise, dataPathAddress: dataPath } = before
    const own = { listen: before.listenAddress, advertise, dataPath }
    if (!dataPathAddress) return own
    return { ...own, dataPath: this.#chooseAddresses({ ...request, advertiseAddress: advertise }).dataPath }
  }

  #chooseAddresses(request: InitRequest | JoinRequest | RestoreRequest): NodeAddresses {
    const { listenAddress: listen, advertiseAddress: advertise, dataPathAddress: dataPath } = request
    const managers = 'remoteAddresses' in request ? request.remoteAddresses : []
    const { defaultAdvertiseAddress } = this.#options
    return chooseAddresses({ listen, advertise, dataPath }, defaultAdvertiseAddress, machineAddresses(), managers)
  }

  #newNode(identity: Identity, membership: Membership, isNewcomer = false): ClusterNode {
    const node: ClusterNode = new ClusterNode({
      ...this.#options,
      directory: this.#directory,
      identity,
      identityFile: this.#identityFile,
      membership,
      membershipFile: this.#membershipFile,
      isNewcomer,
      onAddresses: (next) => void this.#mutex.run(() => this.#restartAt(node, next)).catch(this.#stop),
    })
    return node
  }

  /** Updates the membership if the machine's addresses changed while swarmd was stopped: a manager cannot listen on a lost address. */
  async #withPresentAddresses({ nodeId }: Identity, membership: Membership): Promise<Membership> {
    const news = await new AddressWatch({ ...this.#options, directory: this.#directory, membership }).look()
    const deaf = news?.lost.find(({ address }) => address === hostOf(membership.listenAddress))
    // Such a manager ends before it answers any request, so only its log can name the remedy.
    if (news && deaf && isOnlyManager(nodeId, membership.managers))
      this.#options.log.error(
        {
          reason: lostAddressProblems(news.lost, membership, true)[0]?.message,
          first: `to let swarmd start for that command, run \`ip addr add ${deaf.address} dev lo\``,
        },
        'this manager has lost the address that it listens on',
      )
    return news?.next ? this.#moved(membership, news.next) : membership
  }

  /** Replaces the node by one with other addresses. Its containers keep running. */
  async #restartAt(node: ClusterNode, next: MemberAddresses): Promise<void> {
    if (node !== this.node || this.#isClosing) return
    await this.#runner.stop()
    const identity = await this.#identityFile.load(this.#identityFile.unlockKey)
    const membership = await this.#membershipFile.read()
    if (identity && membership) this.#runner.start(this.#newNode(identity, await this.#moved(membership, next)))
  }

  async #moved(before: Membership, next: MemberAddresses): Promise<Membership> {
    const membership = { ...before, ...next }
    await this.#membershipFile.write(membership)
    this.#options.log.warn(
      { before: before.advertiseAddress, ...next },
      'this node follows a new address of its machine',
    )
    return membership
  }

  /**
   * Writes this machine's new identity and membership to disk and starts the node. After a failure, the earlier files are restored.
   * @param how `first` is the first state of a new cluster; `role` is that of a machine that joins one
   */
  async #begin(
    identity: Identity,
    membership: Membership,
    how: { readonly first: BackupState } | { readonly role: 'manager' | 'worker' },
  ): Promise<void> {
    this.#runner.clearFailure()
    const damage = this.#damage
    if (this.isMember()) await this.#removeFormerContainers(identity.nodeId)
    const earlier = await this.#earlier.setAside()
    // If the earlier files were damaged, they are not deleted but stay in the folder where they were set aside.
    const retire = damage ? async () => {} : earlier.retire
    this.#damage = undefined
    try {
      await this.#identityFile.save(identity)
      await this.#membershipFile.write(membership)
      const node = this.#newNode(identity, membership, 'role' in how)
      if ('first' in how) await node.managerRole.bootstrap(how.first)
      this.#runner.start(node)
      if ('first' in how)
        await this.#runner.waitUntil(
          () => node.manager?.isLeader === true && node.managerRole.keysMatchAutolock,
          INIT_TIMEOUT_MS,
        )
      else await this.#runner.waitUntil(() => hasJoined(node, how.role), JOIN_TIMEOUT_MS)
      await Promise.race([node.registered, sleep(this.#options.clock, REGISTER_TIMEOUT_MS)])
      refuseOldLeader(node)
    } catch (error) {
      const continuesInBackground = 'role' in how && errorCode(error) === 'JOIN_TIMEOUT'
      await (continuesInBackground ? retire() : this.#forget(earlier.putBack))
      if (!continuesInBackground) this.#damage = damage
      throw error
    }
    await retire()
  }

  /**
   * Stops the node and deletes its identity.
   * @param clearDisk deletes the rest of what the node has stored
   */
  async #forget(clearDisk: () => Promise<void>): Promise<void> {
    const { node } = this
    await this.#runner.stop()
    // The containers are removed even after a failed join, because the node may already have received tasks.
    if (node) await this.#runner.removeContainers(node)
    await this.#identityFile.remove()
    await clearDisk()
    this.#runner.clearFailure()
    this.#locked = false
    this.#damage = undefined
    this.#options.onChange()
  }

  /** Removes the task containers of a locked manager, which are still running. This needs no private key. */
  async #removeLockedContainers(): Promise<void> {
    const stored = await this.#identityFile.read()
    const membership = await this.#membershipFile.read()
    if (!stored || !membership) return
    await this.#runner.removeContainers(this.#newNode({ ...stored, keyPem: '' }, membership))
  }

  /**
   * Removes the task containers of a node whose files are damaged. After joining under a new node id, this machine would never stop them,
   * and they would write to the same volumes as their replacements. If the identity file is lost, the old node id is taken from the stored
   * tasks.
   */
  async #removeFormerContainers(newNodeId?: string): Promise<void> {
    const storage = new LevelWorkerStorage(join(this.#directory, 'worker'), this.#options)
    const { assigned } = await storage.open()
    await storage.close()
    const stored = await this.#identityFile.read().catch(() => undefined)
    const nodeId = stored?.nodeId ?? assigned.flatMap((one) => (one.kind === 'task' ? one.task.nodeId : []))[0]
    if (nodeId === undefined || nodeId === newNodeId) return
    // Asking for the facts starts swarmd-net, which the engine needs to take a container off its networks.
    await this.#options.dataPlane.facts().catch(() => {})
    const nobody = { nodeId, clusterId: '', certPem: '', keyPem: '', rootsPem: [] }
    const nowhere = { listen: DEFAULT_LISTEN_ADDRESS, advertise: DEFAULT_LISTEN_ADDRESS, dataPath: '' }
    await this.#runner.removeContainers(this.#newNode(nobody, newMembership(nowhere, [], '')))
  }

  /** For `leave --force` on a manager: leaves the consensus group, if the other managers answer in time. */
  async #leaveConsensus(node: ClusterNode): Promise<void> {
    const { clock, log } = this.#options
    try {
      await withinTime(clock, RESIGN_TIMEOUT_MS, undefined, (limit) => node.managerRole.leaveConsensus(limit))
    } catch (error) {
      log.warn({ reason: errorMessage(error) }, 'could not leave the consensus group; leaving the swarm without it')
    }
  }
}

/** @throws {CodedError} as `refuseOldLeader` */
function hasJoined(node: ClusterNode, role: 'manager' | 'worker'): boolean {
  refuseOldLeader(node)
  return role === 'worker' || node.manager !== undefined
}

/** @throws {CodedError} FAILED_PRECONDITION */
function refuseOldLeader({ oldLeader }: ClusterNode): void {
  if (oldLeader) throw new CodedError('FAILED_PRECONDITION', oldLeader)
}

function missingFile(path: string): CodedError {
  return new CodedError(
    'STATE_UNREADABLE',
    `${path} is missing, so this manager could not start again. Restore the file first`,
  )
}
