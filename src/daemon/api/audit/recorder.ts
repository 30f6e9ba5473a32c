// Collects audit records that belong to no transaction: refusals, failures, reads of keys, and requests for an engine. A manager commits
// them shortly after, through the leader. If that fails, they go to this node's file, so that no request has to wait for a quorum.

import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { type AuditRecord, type IdentifiedRecord, storedRecord, UNKNOWN_USER } from '../../../api/cluster/audit.ts'
import { CodedError, errorCode, errorMessage } from '../../../lib/errors.ts'
import type { Log } from '../../../lib/log.ts'
import type { Random } from '../../../lib/random.ts'
import { type Clock, formatTime, sleep, type Timer } from '../../../lib/time/clock.ts'
import { identified } from '../../../manager/audit/audited-objects.ts'
import { creationOf } from '../../../manager/audit/audited-proposer.ts'
import { FORWARD_PREFIX, type StateAccess } from '../cluster-access.ts'
import { callerHeader, managerCaller } from '../http/passed-headers.ts'
import { type ManagerState, noLeader, requireManager } from '../node-state.ts'
import type { AuditFile } from './audit-file.ts'
import { FOLD_MS, Folding } from './folding.ts'

export interface RecorderOptions {
  readonly cluster: StateAccess
  readonly file: Pick<AuditFile, 'add' | 'follow' | 'close'> | undefined
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
}

interface Waiting {
  readonly record: IdentifiedRecord
  readonly clusterId: string
  isInFile: boolean
}

/**
 * Maximum number of queued records. Refusals may fill only half of the queue, to leave room for the records of an admin who repairs the
 * cluster.
 */
const MAX_WAITING = 1_000
/** Pause between two commits. It limits the number of Raft entries that this node causes. */
const PAUSE_MS = 100
const RETRY_MS = 1_000
const COMMIT_MS = 5_000

export class Recorder {
  readonly #options: RecorderOptions
  readonly #folding = new Folding()
  readonly #closing = new AbortController()
  #waiting: Waiting[] = []
  #isDraining = false
  #foldTimer: Timer | undefined

  constructor(options: RecorderOptions) {
    this.#options = options
  }

  /** Call this when this node's role or the leader may have changed. */
  refresh(): void {
    const state = this.#options.cluster.state()
    this.#options.file?.follow(state.kind === 'manager' ? state : undefined)
    void this.#drain()
  }

  /** Queues a record. If several records have the same `id`, the cluster keeps only the first. */
  add(record: AuditRecord, id: string = this.#options.random.id()): void {
    if (!this.#folding.absorbs(record)) this.#keep(this.#stored(record, id))
    if (this.#folding.isEmpty || this.#closing.signal.aborted) return
    this.#foldTimer ??= this.#options.clock.setTimer(FOLD_MS, () => this.#endFolds())
  }

  /** Writes the record only to this node's file. */
  addToFile(record: IdentifiedRecord): void {
    this.#options.file?.add(record)
  }

  /**
   * Commits the record at once, and resolves when a quorum of managers has it.
   * @throws {CodedError} UNAVAILABLE
   */
  async commit(record: AuditRecord, id: string): Promise<void> {
    try {
      await this.#commit([this.#stored(record, id)])
    } catch (error) {
      const message = `the request was not carried out, because the cluster cannot record it: ${errorMessage(error)}`
      throw new CodedError('UNAVAILABLE', message, { cause: error, retryable: true })
    }
  }

  async close(): Promise<void> {
    this.#closing.abort()
    this.#endFolds()
    this.#spill()
    await this.#options.file?.close()
  }

  #endFolds(): void {
    this.#foldTimer?.cancel()
    this.#foldTimer = undefined
    for (const record of this.#folding.end()) this.#keep(this.#stored(record, this.#options.random.id()))
  }

  #stored(record: AuditRecord, id: string): IdentifiedRecord {
    const state = this.#options.cluster.state()
    if (state.kind !== 'manager') return { id, ...storedRecord(record) }
    return {
      id,
      ...storedRecord({ ...record, Objects: record.Objects.flatMap((each) => identified(state.view, each)) }),
    }
  }

  #keep(record: IdentifiedRecord): void {
    const clusterId = this.#clusterId()
    const most = record.topic === 'refusal' ? MAX_WAITING / 2 : MAX_WAITING
    if (clusterId === undefined || this.#waiting.length >= most) this.addToFile(record)
    else {
      this.#waiting.push({ record, clusterId, isInFile: false })
      void this.#drain()
    }
  }

  /** The cluster's id; undefined unless this node is a manager. */
  #clusterId(): string | undefined {
    const state = this.#options.cluster.state()
    return state.kind === 'manager' ? state.view.cluster()?.id : undefined
  }

  /** Commits the queued records; never rejects. On a non-manager they stay queued, as `--force-new-cluster` may make it a manager. */
  async #drain(): Promise<void> {
    if (this.#isDraining) return
    this.#isDraining = true
    const { clock, log, cluster } = this.#options
    const { signal } = this.#closing
    while (this.#waiting.length > 0 && !signal.aborted && cluster.state().kind === 'manager') {
      const clusterId = this.#clusterId()
      const batch = this.#waiting.slice(0, MAX_RECORDS_PER_COMMIT)
      try {
        if (clusterId === undefined) throw new CodedError('NO_CLUSTER', 'this manager has not loaded the cluster yet')
        if (batch.some((each) => each.clusterId !== clusterId)) this.#spill()
        await this.#commit(batch.filter((each) => each.clusterId === clusterId).map(({ record }) => record))
        this.#waiting = this.#waiting.slice(batch.length)
        await sleep(clock, PAUSE_MS, signal)
      } catch (error) {
        log.debug({ reason: errorMessage(error), waiting: this.#waiting.length }, 'could not commit audit records')
        this.#spill()
        await sleep(clock, RETRY_MS, signal)
      }
    }
    this.#spill()
    this.#isDraining = false
  }

  async #commit(records: readonly IdentifiedRecord[]): Promise<void> {
    const { cluster, clock } = this.#options
    const ended = new AbortController()
    const late = sleep(clock, COMMIT_MS, ended.signal, this.#closing.signal).then(() => {
      throw new CodedError('NO_LEADER', 'no quorum of managers has answered')
    })
    try {
      await Promise.race([commitRecords(cluster, records, ended.signal), late])
    } finally {
      ended.abort()
    }
  }

  #spill(): void {
    for (const each of this.#waiting) {
      if (!each.isInFile) this.addToFile(each.record)
      each.isInFile = true
    }
  }
}

const MAX_RECORDS_PER_COMMIT = 100

/** Proposes the records on the leader, or sends them to it. Safe to repeat, because the store refuses a record whose id exists. */
async function commitRecords(
  cluster: StateAccess,
  records: readonly IdentifiedRecord[],
  signal: AbortSignal,
): Promise<void> {
  const state = requireManager(cluster.state())
  if (state.isLeader) return await proposeRecords(state, records)
  if (!state.leader) throw noLeader()
  const self = managerCaller(state.nodeAddress, state.nodeId)
  const outgoing = cluster.requestLeader(state.leader, {
    method: 'POST',
    path: `${FORWARD_PREFIX}/swarmd/audit`,
    headers: { 'content-type': 'application/json', ...callerHeader(self) },
    signal,
  })
  // Without this listener, an error after the response would be unhandled.
  outgoing.on('error', () => {})
  outgoing.end(JSON.stringify(records))
  const [incoming] = (await once(outgoing, 'response')) as [IncomingMessage]
  await once(incoming.resume(), 'end')
  if (incoming.statusCode !== 204) throw new CodedError('UNAVAILABLE', `the leader answered ${incoming.statusCode}`)
}

/** Proposes each record as its own transaction, so that a duplicate id does not make the others fail. They share one Raft entry. */
export async function proposeRecords(
  { view, proposer }: Pick<ManagerState, 'view' | 'proposer'>,
  records: readonly IdentifiedRecord[],
): Promise<void> {
  const fresh = records.filter(({ id }) => !view.get('audit', id))
  await Promise.all(
    fresh.map((record) =>
      proposer.propose([creationOf(record)]).catch((error: unknown) => {
        if (errorCode(error) !== 'EXISTS') throw error
      }),
    ),
  )
}

/** The audit record for a client that was refused for its certificate, before its first request; undefined for any other `error`. */
export function refusedConnection(error: unknown, From: string, Node: string, wallMs: number): AuditRecord | undefined {
  if (!(error instanceof CodedError) || error.code !== 'FORBIDDEN') return undefined
  const { user, rule } = error.details
  return {
    Time: formatTime(wallMs),
    User: typeof user === 'string' ? user : UNKNOWN_USER,
    From,
    Node,
    Action: 'read',
    Request: 'connect',
    Objects: [],
    Outcome: 'refused',
    Reason: typeof rule === 'string' ? rule : error.code,
  }
}
