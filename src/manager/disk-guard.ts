// Protects a manager whose disk is nearly full: it refuses requests that make the store grow, hands leadership to a manager with free
// space, and lets other managers stand for election first. The leader's own writes, such as task statuses and placements, are not refused.

import type { Node, Service } from '../api/objects.ts'
import { specsEqual } from '../api/specs/spec-equality.ts'
import { managerRefusal } from '../api/validation/refusal.ts'
import { untilAborted } from '../lib/async/scope.ts'
import { CodedError, errorMessage } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import { bytesText } from '../lib/text/bytes-text.ts'
import { compareText } from '../lib/text/compare-text.ts'
import { countText } from '../lib/text/count-text.ts'
import { type Clock, sleep } from '../lib/time/clock.ts'
import type { PeerProgress, RaftNodeStatus } from '../raft/raft-node-types.ts'
import type { Proposer, StoreView, Transaction } from './store/types.ts'

export type ManagerDisk =
  | { readonly kind: 'room' }
  | {
      readonly kind: 'low'
      /** swarmd's data directory */
      readonly path: string
      readonly freeBytes: number
      /** set if the disk is short of inodes */
      readonly freeInodes?: number
      /** With this much free space, the disk no longer counts as nearly full. */
      readonly wantedBytes: number
      /** The disk is so full that even Raft's writes have recently had to wait for space, so this manager cannot lead. */
      readonly isStalled: boolean
    }

export interface DiskGuardOptions {
  readonly nodeId: string
  readonly view: StoreView
  readonly raft: {
    /** The state of this manager's Raft member; undefined if Raft does not run. */
    status(): RaftNodeStatus | undefined
    transferLeadership(to: string): Promise<void>
    setReluctant(isReluctant: boolean): void
  }
  readonly nodeOf: (raftId: string) => string
  readonly clock: Clock
  readonly log: Log
}

/** time between two attempts to hand over the leadership */
const RETRY_MS = 3_000
/**
 * If the leadership returns this soon after it was handed over, the disks of the other managers are probably full too.
 */
const COMES_BACK_MS = 60_000
/**
 * How long this manager keeps a leadership that has returned to it, before it hands over again. The time doubles with each return. Without
 * this pause, no leader would last long enough to store the other managers' reports that their disks are full too.
 */
const KEPT_MS = { least: 5_000, most: 60_000 } as const

export class DiskGuard {
  readonly #options: DiskGuardOptions
  #disk: ManagerDisk = { kind: 'room' }
  /** True if the last attempt to hand over the leadership has failed. Requests are then refused, and not sent on to a next leader. */
  #hasFailed = false
  #handedOverMs = Number.NEGATIVE_INFINITY
  #keptForMs = 0
  #keepsUntilMs = Number.NEGATIVE_INFINITY
  #wake = new AbortController()

  constructor(options: DiskGuardOptions) {
    this.#options = options
  }

  get disk(): ManagerDisk {
    return this.#disk
  }

  set(disk: ManagerDisk): void {
    this.#disk = disk
    this.#options.raft.setReluctant(disk.kind === 'low')
    if (disk.kind === 'room') this.#hasFailed = false
    else this.#wake.abort()
  }

  /** Call this when this manager becomes the leader. */
  leads(): void {
    this.#hasFailed = false
    const nowMs = this.#options.clock.nowMs()
    const isBack = nowMs - this.#handedOverMs < COMES_BACK_MS
    this.#keptForMs = isBack ? Math.min(KEPT_MS.most, Math.max(KEPT_MS.least, 2 * this.#keptForMs)) : 0
    this.#keepsUntilMs = nowMs + this.#keptForMs
    if (this.#disk.kind === 'low') this.#wake.abort()
  }

  /** For users' requests: like `proposer`, but throws RESOURCE_EXHAUSTED for transactions that make the store grow. */
  guarded(proposer: Proposer): Proposer {
    return {
      propose: (transaction) => {
        const refusal = this.#refusal(transaction)
        return refusal ? Promise.reject(refusal) : proposer.propose(transaction)
      },
    }
  }

  /** Until `signal` aborts: hands the leadership over whenever this manager leads and its disk is nearly full. */
  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      this.#wake = new AbortController()
      const successor = this.#successor()
      if (successor !== undefined) await this.#handOver(successor)
      if (this.#disk.kind === 'low') await sleep(this.#options.clock, RETRY_MS, signal, this.#wake.signal)
      else await untilAborted(AbortSignal.any([signal, this.#wake.signal]))
    }
  }

  #refusal(transaction: Transaction): CodedError | undefined {
    const disk = this.#disk
    if (disk.kind === 'room' || !makesStoreGrow(this.#options.view, transaction)) return undefined
    // If this manager does not lead any more, it refuses nothing: the proposer answers NOT_LEADER, and the request goes
    // to the new leader.
    if (this.#options.raft.status()?.role !== 'leader') return undefined
    if (!this.#hasFailed && this.#successor() !== undefined) {
      // After this error, the API sends the request again, to the next leader.
      return new CodedError('NOT_LEADER', 'this manager is handing leadership over', { retryable: true })
    }
    const name = this.#options.view.get('node', this.#options.nodeId)?.description.Hostname || this.#options.nodeId
    const { path, freeInodes, wantedBytes } = disk
    return managerRefusal(
      'RESOURCE_EXHAUSTED',
      `manager ${name} has only ${scarceText(disk)} free on ${path}, and no reachable manager has more: ` +
        `new objects are refused until ${freeInodes === undefined ? `${bytesText(wantedBytes)} are free` : 'files are deleted'} there. ` +
        'Existing objects can be read, removed and scaled down, and tasks keep running',
    )
  }

  /**
   * Raft id of the member that should lead instead. undefined if this manager does not lead, keeps the leadership for
   * now, or finds no suitable member.
   */
  #successor(): string | undefined {
    const disk = this.#disk
    const status = disk.kind === 'low' ? this.#options.raft.status() : undefined
    if (disk.kind === 'room' || status?.role !== 'leader') return undefined
    if (this.#options.clock.nowMs() < this.#keepsUntilMs) return undefined
    const peers = status.peers
      .filter(({ id, recentActive, state }) => recentActive && state !== 'snapshot' && status.conf.voters.includes(id))
      .sort((a, b) => b.match - a.match || compareText(a.id, b.id))
    // If this manager cannot write at all, any other manager is a better leader.
    return (peers.find((peer) => this.#hasRoom(peer)) ?? (disk.isStalled ? peers[0] : undefined))?.id
  }

  #hasRoom({ id }: PeerProgress): boolean {
    const node: Node | undefined = this.#options.view.get('node', this.#options.nodeOf(id))
    return !(node?.description.DiskPressure ?? []).some(({ RefusesWrites }) => RefusesWrites === true)
  }

  async #handOver(successor: string): Promise<void> {
    const { raft, nodeOf, log } = this.#options
    const to = nodeOf(successor)
    try {
      await raft.transferLeadership(successor)
      this.#handedOverMs = this.#options.clock.nowMs()
      log.warn({ to }, 'disk full: handed leadership over')
    } catch (error) {
      this.#hasFailed = true
      log.warn({ to, reason: errorMessage(error) }, 'disk full: could not hand leadership over')
    }
  }
}

/** The free amount of the scarce resource: `12 MiB` or `3 inodes`. */
export function scarceText({ freeBytes, freeInodes }: Extract<ManagerDisk, { readonly kind: 'low' }>): string {
  return freeInodes === undefined ? bytesText(freeBytes) : countText(freeInodes, 'inode')
}

// Whether a manager with a nearly full disk must refuse the transaction. Changes that remove, stop or finish something always pass.

export function makesStoreGrow(view: Pick<StoreView, 'get'>, transaction: Transaction): boolean {
  return transaction.some((change) => {
    // Audit records are exempt: the audit log has a size limit, and a removal must not fail because of its audit record.
    if (change.kind === 'create') return change.object.kind !== 'audit'
    if (change.kind !== 'update' || change.object.kind !== 'service') return false
    const before = view.get('service', change.object.id)
    return before !== undefined && makesTasks(before, change.object)
  })
}

/**
 * Whether the change creates new tasks. New tasks take space, because the tasks that they replace are kept as history.
 */
function makesTasks(before: Service, after: Service): boolean {
  if (after.jobStatus?.iteration !== before.jobStatus?.iteration) return true
  return replicas(after) > replicas(before) || !specsEqual(before.spec.TaskTemplate, after.spec.TaskTemplate)
}

function replicas({ spec }: Service): number {
  return spec.Mode?.Replicated?.Replicas ?? 0
}
