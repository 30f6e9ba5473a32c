// Promotion and demotion: runs this node's manager while the node's certificate says `manager`. A promoted node joins Raft in
// `#joinConsensus`; a demoted node deletes the cluster's state from its disk. A manager whose state is damaged stays out of Raft
// until the others have a leader, and then joins as a new member.

import { mkdir } from 'node:fs/promises'
import type { BackupState } from '../api/kinds/backup-archive.ts'
import type { ManagerAddress } from '../api/networks/manager-address.ts'
import type { SwarmSpec } from '../api/spec.ts'
import { Scope, unlessAborted } from '../lib/async/scope.ts'
import { CodedError, errorCode, errorMessage } from '../lib/errors.ts'
import { isDiskFull } from '../lib/leveldb/level-file.ts'
import { PeerClient } from '../lib/net/tls-request.ts'
import { sleep } from '../lib/time/clock.ts'
import type { IssueReply } from '../manager/ca/issue-request.ts'
import type { Manager } from '../manager/manager.ts'
import { awaitLeader } from '../manager/membership/await-leader.ts'
import { damageAdvice, type ManagerDamage } from '../manager/membership/damage-advice.ts'
import { OWN_FEATURE_LEVEL } from '../manager/store/own-level.ts'
import { isDamage } from '../raft/damage.ts'
import type { ScheduledBackups } from './backup/scheduled-backups.ts'
import { Engine } from './engine/engine.ts'
import { type CurrentIdentity, certificateOf } from './identity/identity.ts'
import type { IdentityFile } from './identity/identity-file.ts'
import { type Membership, type MembershipFile, newRaftId } from './identity/membership-file.ts'
import { LocalManager } from './local-manager.ts'
import type { Machine } from './machine.ts'
import { parseEngineAddress } from './options.ts'
import { SecretPlugins } from './plugins/secret-plugins.ts'
import { RaftFiles } from './raft-files.ts'
import { askMember } from './raft-membership.ts'

export interface ManagerRoleOptions extends Machine {
  /** the swarm directory under the data root */
  readonly directory: string
  readonly identity: CurrentIdentity
  readonly identityFile: IdentityFile
  readonly membership: Membership
  readonly membershipFile: MembershipFile
  /** addresses of the other managers, the most likely leader first */
  readonly managers: () => readonly ManagerAddress[]
  /** see `PeerFloorOptions` */
  readonly sessionLeaderId: () => string | undefined
  /** Resolves when this manager may ask to join the consensus. */
  readonly mayJoin: Promise<void>
  readonly requestRenewal: () => void
  /** called when scheduled backups begin to fail, fail for another reason, or work again */
  readonly onBackupProblem: () => void
}

const MANAGER_RETRY_MS = 1000
const DISK_RETRY_MS = 1000
/** Maximum number of repairs of damaged Raft state until swarmd restarts, because each repair leaves a copy of the state on the disk. */
const MAX_REPAIRS = 3

export class ManagerRole {
  readonly #options: ManagerRoleOptions
  readonly #files: RaftFiles
  #membership: Membership
  #local: LocalManager | undefined
  #damage: Omit<ManagerDamage, 'directory' | 'others'> | undefined
  #repairs = 0
  #isOpening = false

  constructor(options: ManagerRoleOptions) {
    this.#options = options
    this.#files = new RaftFiles(options)
    this.#membership = options.membership
  }

  /** While this manager's state is damaged: a text for users that says what is wrong and what to do. */
  get damage(): string | undefined {
    if (!this.#damage) return undefined
    const { directory, managers } = this.#options
    const others = managers().length === 0 ? 'none' : this.#repairs < MAX_REPAIRS ? 'awaited' : 'exhausted'
    return damageAdvice({ ...this.#damage, directory, others })
  }

  /** This node's manager, once it is a member of the consensus group; undefined before, and on workers. */
  get manager(): Manager | undefined {
    return this.#membership.joined ? this.#local?.manager : undefined
  }

  /** Whether this node is a member of the consensus group, even if its manager does not run yet. */
  get hasJoined(): boolean {
    return this.#membership.joined
  }

  /** What this node's manager waits for before it can serve, as a text for users. */
  get awaited(): string | undefined {
    if (this.manager || !(this.#isOpening || this.#local)) return undefined
    const { disk, directory } = this.#options
    if (this.#local) return 'a leader that admits it as a manager'
    return `${disk.state.pressure.length > 0 ? 'free disk space' : 'its files'} in ${directory}`
  }

  /** Whether this node runs a manager, even if the manager is still joining the consensus group. */
  get hasManager(): boolean {
    return this.#local !== undefined
  }

  /** Whether the encryption of this manager's keys on disk matches the cluster's autolock setting. */
  get keysMatchAutolock(): boolean {
    return this.#local?.keysMatchAutolock === true
  }

  /** Folders with old keys that swarmd has moved out of the way. Autolock does not encrypt these keys. */
  foldersWithUnencryptedKeys(): readonly string[] {
    return this.#files.foldersWithUnencryptedKeys()
  }

  /** The manager's scheduled backups; undefined while this node has no manager. */
  get backups(): ScheduledBackups | undefined {
    return this.#local?.backups
  }

  /** Gets a new certificate from this node's own manager; returns undefined while this node has no manager. */
  renewOwn(csr: string): Promise<IssueReply> | undefined {
    return this.#local?.renewOwn(csr)
  }

  get role(): 'manager' | 'worker' {
    return certificateOf(this.#options.identity.value).identity.role
  }

  /**
   * Creates the manager of a new cluster. Call this before `run`.
   * @param first the cluster's first state
   */
  bootstrap(first: BackupState): Promise<void> {
    return this.#prepare((local) => local.bootstrap(first))
  }

  /**
   * Makes this node the only manager of its cluster. Call this before `run`.
   * @param given new settings of the cluster; those that are empty stay as they are
   * @param from index of the snapshot to start from; undefined: the newest state
   */
  beginAnew(given: SwarmSpec, from: number | undefined): Promise<void> {
    return this.#prepare((local) => local.beginAnew(given, from))
  }

  /** If the Raft log is damaged, saves its readable part for `beginAnew`: see `RaftFiles.salvage`. Call this after `run` has ended. */
  async salvage(): Promise<void> {
    if (this.#damage) await this.#files.salvage(this.#membership.raftId)
  }

  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      if (this.role === 'manager') await this.#runManager(signal).catch((error: unknown) => this.#repair(error, signal))
      else {
        // The certificate says `worker`, but this process has seen no demotion. So a Raft log is set aside instead of deleted: the
        // certificate file may be outdated, and the log may be the cluster's only copy.
        if (await this.#files.hasLog()) await this.#setAside(signal)
        if (signal.aborted) return
        await this.#erase(signal)
        await this.#roleChange(signal)
      }
    }
  }

  /** Leaves the consensus group, if the other managers agree before `signal` aborts. Call this before a manager leaves the cluster. */
  async leaveConsensus(signal: AbortSignal): Promise<void> {
    await this.#local?.member.leave(signal)
  }

  /**
   * Calls `write`. While the disk is full, releases the disk reserve and tries again.
   * @param signal stops the attempts; without a signal, a full disk is an error
   */
  async writeWithRetry(write: () => Promise<void>, signal: AbortSignal | undefined): Promise<void> {
    const { disk, clock, log } = this.#options
    for (;;) {
      try {
        await write()
        return
      } catch (error) {
        if (!isDiskFull(error) || !signal) throw error
        log.warn({ reason: errorMessage(error) }, 'disk full: waiting to save node state')
      }
      if (signal.aborted) return
      await disk.full()
      await sleep(clock, DISK_RETRY_MS, signal)
    }
  }

  async #prepare(change: (local: LocalManager) => Promise<void>): Promise<void> {
    try {
      const local = await this.#createManager(undefined)
      // The control port is opened before the manager's state is written to disk, because opening it is the step that fails most often.
      await local.listen()
      await change(local).catch(async (error: unknown) => {
        await local.stopListening()
        throw error
      })
      this.#local = local
    } catch (error) {
      // Otherwise the reserve would be written into the folder that the caller now deletes.
      await this.#options.disk.leaveReserve()
      throw error
    }
  }

  /** Runs until the signal aborts, the node is demoted, or the consensus group has removed this member. */
  async #runManager(signal: AbortSignal): Promise<void> {
    const { onChange, requestRenewal, clock, log } = this.#options
    const local = this.#local ?? (await this.#openManager(signal))
    this.#local = local
    const scope = new Scope(signal)
    try {
      scope.spawn('manager', (running) => local.run({ signal: running }))
      scope.spawn('join', async (running) => {
        if (!this.#membership.joined) await this.#joinConsensus(local, running)
      })
      scope.spawn('demotion', async (running) => {
        await this.#roleChange(running)
        if (!running.aborted) throw new CodedError('DEMOTED', 'this node is a worker now')
      })
      await scope.wait()
    } catch (error) {
      const code = errorCode(error)
      if (code !== 'DEMOTED' && code !== 'MEMBER_REMOVED') throw error
      log.info({ code }, 'this node is no longer a manager')
    } finally {
      this.#local = undefined
      onChange()
      await scope.close()
    }
    if (signal.aborted) return
    // The log is deleted before the Raft id, because a log without a Raft id counts as damaged.
    await this.#erase(signal)
    await this.#save({ ...this.#membership, raftId: '', joined: false }, signal)
    if (signal.aborted) return
    if (this.role === 'manager') {
      // The certificate still says `manager`. Either the certificate with the new role has not arrived yet, or this node was promoted again
      // in the meantime.
      requestRenewal()
      await sleep(clock, MANAGER_RETRY_MS, signal)
    }
  }

  /**
   * Handles damaged Raft state: waits until the other managers have a leader or have demoted this node, then sets the state aside.
   * @throws `error` if it does not mean damaged state
   */
  async #repair(error: unknown, signal: AbortSignal): Promise<void> {
    const code = errorCode(error)
    if (!isDamage(error) && code !== 'STATE_DIVERGED') throw error
    if (await this.#files.recoverKey(error)) return
    const { onChange, log } = this.#options
    const reason = errorMessage(error)
    // STATE_DIVERGED (this store differs from the leader's) cannot be salvaged: a new cluster would apply the same log, and stop at the
    // same entry.
    this.#damage = { reason, canSalvage: code !== 'STATE_DIVERGED' && (await this.#files.canSalvage()) }
    log.error({ code, reason: this.damage }, 'the Raft state of this manager is damaged')
    onChange()
    const scope = new Scope(signal)
    const waits = [this.#roleChange(scope.signal)]
    if (this.#repairs < MAX_REPAIRS) waits.push(this.#awaitLeader(scope.signal))
    if (this.role === 'manager') await Promise.race(waits)
    await scope.close()
    await Promise.all(waits)
    if (signal.aborted) return
    this.#repairs++
    await this.#setAside(signal)
    this.#damage = undefined
    onChange()
  }

  async #awaitLeader(signal: AbortSignal): Promise<void> {
    const { identity, managers, clock } = this.#options
    const { raftId, advertiseAddress: address } = this.#membership
    const request = { raftId, address, featureLevel: OWN_FEATURE_LEVEL }
    const client = new PeerClient({ credentials: identity.credentials, clock })
    try {
      await awaitLeader(
        { managers, refresh: (target, limit) => askMember(client, target, 'refresh', request, limit), clock },
        signal,
      )
    } finally {
      client.close()
    }
  }

  /** Sets the Raft log aside. The Raft id is dropped too, because a member must not continue without its votes and acknowledged entries. */
  async #setAside(signal: AbortSignal): Promise<void> {
    await this.#options.disk.dropReserve()
    await this.writeWithRetry(() => this.#files.setAside(), signal)
    if (!signal.aborted) await this.#save({ ...this.#membership, raftId: '', joined: false }, signal)
  }

  /**
   * Joins the consensus group, and records that in the membership file.
   * @throws {CodedError} FEATURE_LEVEL if this version of swarmd is too old; DEMOTED if the managers refuse this node for another reason,
   *   because they will soon make it a worker again
   */
  async #joinConsensus(local: LocalManager, signal: AbortSignal): Promise<void> {
    const { mayJoin, log } = this.#options
    await unlessAborted(mayJoin, signal)
    try {
      await local.member.join(signal)
    } catch (error) {
      if (errorCode(error) === 'FEATURE_LEVEL') throw error
      log.warn({ code: errorCode(error), reason: errorMessage(error) }, 'could not join the consensus group')
      throw new CodedError('DEMOTED', 'the managers refused this node as a manager')
    }
    if (signal.aborted) return
    await this.#save({ ...this.#membership, joined: true }, signal)
    if (signal.aborted) return
    log.info({ raftId: this.#membership.raftId }, 'joined the consensus group')
  }

  async #openManager(signal: AbortSignal): Promise<LocalManager> {
    this.#isOpening = true
    try {
      await this.#files.requireUsable(this.#membership.raftId)
      return await this.#createManager(signal)
    } finally {
      this.#isOpening = false
    }
  }

  async #createManager(signal: AbortSignal | undefined): Promise<LocalManager> {
    const { directory, engine, disk, clock, random } = this.#options
    await mkdir(directory, { recursive: true, mode: 0o700 })
    if (!this.#membership.raftId) {
      await this.#erase(signal)
      const raftId = newRaftId(this.#options.identity.value.nodeId, random)
      await this.#save({ ...this.#membership, raftId, joined: false }, signal)
    }
    disk.keepReserve()
    return LocalManager.create({
      ...this.#options,
      membership: this.#membership,
      secretDrivers: new SecretPlugins({ engine: new Engine(parseEngineAddress(engine), clock), clock }),
      onLeaderChange: this.#options.onChange,
    })
  }

  /** Deletes the Raft log and its keys. A worker has no cluster state on its disk, so its private key need not stay encrypted. */
  async #erase(signal: AbortSignal | undefined): Promise<void> {
    const { identityFile, disk } = this.#options
    // The disk reserve is deleted first, because the next writes may need its space.
    await disk.dropReserve()
    await this.#files.erase()
    if (this.role === 'manager' || !identityFile.unlockKey) return
    await this.writeWithRetry(() => identityFile.seal(undefined), signal)
  }

  async #save(membership: Membership, signal: AbortSignal | undefined): Promise<void> {
    this.#membership = membership
    await this.writeWithRetry(() => this.#options.membershipFile.write(membership), signal)
    this.#options.onChange()
  }

  /** Resolves when a renewed certificate names another role, or when `signal` aborts. */
  #roleChange(signal: AbortSignal): Promise<void> {
    const before = this.role
    return new Promise((resolve) => {
      const unsubscribe = this.#options.identity.subscribe(() => {
        if (this.role !== before) done()
      })
      const done = (): void => {
        unsubscribe()
        resolve()
      }
      if (signal.aborted) done()
      else signal.addEventListener('abort', done, { once: true })
    })
  }
}
