// Collects the data for metrics, the readiness check and support bundles. The engine, swarmd-net and the disk have a time limit each: if one
// of them hangs, the answer is late but still comes.

import { statfs } from 'node:fs/promises'
import type { Histogram } from '../../lib/collections/histogram.ts'
import { errorMessage } from '../../lib/errors.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import type { ManagerMetrics } from '../../manager/manager.ts'
import type { DataPlaneStatistics } from '../../overlay/control/client.ts'
import type { RaftNodeStatus } from '../../raft/raft-node-types.ts'
import type { CleanUpCounts } from '../../worker/docker/clean-up.ts'
import type { RouteCounts } from '../../worker/proxy/request-counter.ts'
import type { ServiceTotals } from '../../worker/usage/usage-totals.ts'
import type { ClusterState } from '../api/node-state.ts'
import type { BackupFacts } from '../backup/scheduled-backups.ts'
import type { DiskState } from '../disk/disk-watch.ts'
import type { Engine } from '../engine/engine.ts'

/** Data about this machine as a node of its cluster. */
export interface MembershipFacts {
  readonly nodeId: string
  readonly clusterId: string
  /** when this node's certificate expires, in milliseconds since 1970 */
  readonly certificateExpiresMs: number
  /** whether this node is connected to the leader */
  readonly hasSession: boolean
  /** time from sending a heartbeat to its answer */
  readonly heartbeats: Histogram
  /** images and containers that the clean-up has removed */
  readonly cleanedUp: CleanUpCounts
  /** the requests that this node's proxies have served */
  readonly routes?: readonly RouteCounts[]
  /** what the services have used on this node */
  readonly usage?: readonly ServiceTotals[]
  readonly manager:
    | {
        readonly metrics: ManagerMetrics
        /** the state of this manager's Raft node; undefined while the manager starts and reads its Raft log */
        readonly raft: RaftNodeStatus | undefined
        /** data about this manager's backups; undefined if none are scheduled */
        readonly backups?: BackupFacts | undefined
      }
    | undefined
}

export interface NodeFacts {
  readonly state: ClusterState
  /** data about this machine as a node; undefined if the machine is in no cluster */
  readonly membership: MembershipFacts | undefined
  /** how long API requests have waited until this manager's state was current */
  readonly reads: Histogram
}

/** An answer, or the reason why there is none. */
type Answering<T> = { readonly kind: 'up'; readonly value: T } | { readonly kind: 'down'; readonly reason: string }

/** All data that one request for metrics, readiness or a support bundle uses. */
export interface Sample extends NodeFacts {
  readonly wallMs: number
  readonly engine: Answering<{ readonly version: string }>
  readonly dataPlane: Answering<DataPlaneStatistics>
  /** the last measurement of the disks, a few seconds old */
  readonly disk: DiskState
  /** the free and the total space of the data root's disk; undefined if the disk does not answer in time */
  readonly diskBytes: { readonly free: number; readonly size: number } | undefined
}

export interface SamplerOptions {
  readonly facts: () => NodeFacts
  readonly engine: Engine
  /** asks swarmd-net for its statistics, with the kernel's counters if `kernel` is set; throws if swarmd-net does not answer */
  readonly dataPlane: (kernel: boolean, signal: AbortSignal) => Promise<DataPlaneStatistics>
  /** Updates the usage counters that `facts` returns. If they lagged by a varying time, the rates computed from them would jump. */
  readonly refreshUsage?: () => Promise<void> | undefined
  readonly dataRoot: string
  readonly disk: () => DiskState
  readonly clock: Clock
  /** time limit for each of the engine, swarmd-net and the disk; default: 2 s */
  readonly answerWithinMs?: number
}

const ANSWER_WITHIN_MS = 2_000

export class Sampler {
  readonly #options: SamplerOptions

  constructor(options: SamplerOptions) {
    this.#options = options
  }

  /** Collects the data. With `counted`, it includes the kernel's counters, which take some time to read. */
  async take(counted: boolean): Promise<Sample> {
    const { facts, engine, dataPlane, dataRoot, clock } = this.#options
    const [engineAnswer, dataPlaneAnswer, disk] = await Promise.all([
      this.#within(async () => ({ version: (await engine.docker(undefined, 'newest').version()).Version ?? '' })),
      this.#within((signal) => dataPlane(counted, signal)),
      this.#within(() => statfs(dataRoot)),
      counted && this.#options.refreshUsage?.(),
    ])
    return {
      ...facts(),
      wallMs: clock.wallMs(),
      engine: engineAnswer,
      dataPlane: dataPlaneAnswer,
      disk: this.#options.disk(),
      diskBytes:
        disk.kind === 'up'
          ? { free: disk.value.bavail * disk.value.bsize, size: disk.value.blocks * disk.value.bsize }
          : undefined,
    }
  }

  async #within<T>(ask: (signal: AbortSignal) => Promise<T>): Promise<Answering<T>> {
    const { clock, answerWithinMs = ANSWER_WITHIN_MS } = this.#options
    const late = new AbortController()
    const answered = new AbortController()
    const deadline = sleep(clock, answerWithinMs, answered.signal).then((): Answering<T> => {
      late.abort()
      return { kind: 'down', reason: `no answer within ${answerWithinMs / 1000} s` }
    })
    const answer = ask(late.signal).then(
      (value): Answering<T> => ({ kind: 'up', value }),
      (error: unknown): Answering<T> => ({ kind: 'down', reason: errorMessage(error) }),
    )
    const first = await Promise.race([answer, deadline])
    answered.abort()
    return first
  }
}
