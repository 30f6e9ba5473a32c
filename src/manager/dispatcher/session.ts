// One worker's session on the leader: decides which messages the worker gets, in which order, and when.

import {
  type Assigned,
  type AssignedKey,
  DISPATCHER_PROTOCOL_VERSION,
  type HeartbeatPace,
  type ManagerMessage,
  SESSION_CLOSE,
  type StreamRequest,
} from '../../api/messages/dispatcher.ts'
import { type Holdings, OBJECTS, type UpdateSummary } from '../../api/messages/resumption.ts'
import type { ManagerAddress } from '../../api/networks/manager-address.ts'
import { encode, encodeTransient } from '../../lib/encoding/codec.ts'
import { errorCode } from '../../lib/errors.ts'
import type { Connection } from '../../lib/net/connection.ts'
import type { Clock, Timer } from '../../lib/time/clock.ts'
import type { StoreView } from '../store/types.ts'
import { type AssignmentDifference, AssignmentSet, SentDigests } from './assignment-set.ts'
import { encodeAssignments, type Item, itemOf } from './assignments-frame.ts'
import type { ChangedRecord, DataPlaneIndex } from './data-plane-index.ts'
import type { DriverSecrets } from './driver-secrets.ts'
import { NodeDataPlane, type RecordDifference } from './node-data-plane.ts'
import type { RecordPacer } from './record-pacer.ts'

/**
 * The total weight of the items in one message: enough for 100 objects, or 2,000 data plane records. This limits the message's size and
 * encoding time.
 */
const WEIGHT_PER_MESSAGE = 2_000
const OBJECT_WEIGHT = 20
const SMALL_WEIGHT = 1
/**
 * Messages above this size are split, unless they have only one item. This keeps them far below 32 MiB, the largest
 * message that a connection accepts.
 */
const LARGE_MESSAGE_BYTES = 4 * 1024 * 1024

/**
 * No further message is encoded while this many bytes wait to be sent. The connection refuses messages when more than
 * 64 MiB wait, so this limit leaves room for one more message of any size.
 */
const PACED_BYTES = 8 * 1024 * 1024
const PACED_POLL_MS = 10
/**
 * A worker that reads too slowly loses its session if its queue exceeds the node's full set of assignments by this many items. Sending the
 * full set in a new session is then cheaper than sending the queue.
 */
const MAX_WAITING = 100_000

/**
 * A record that many nodes need causes a message to each of them. So a node that has just received records gets the next ones after a pause
 * that grows with the number of these nodes. After the pause, it waits for its turn (RecordPacer). Changes of the node's own tasks, and
 * requests to withdraw a task, are sent without a pause.
 */
const PAUSE_MS_PER_FOLLOWER = 2
const UNPAUSED_FOLLOWERS = 10

/**
 * An item of an `assignments` message. Objects are encoded only when they are sent; data plane records are encoded
 * already.
 */
type Piece = { readonly weight: number; readonly isRecord: boolean } & (
  | { readonly item: Item }
  | { readonly object: Assigned }
  | { readonly key: AssignedKey }
)

/** The items of one queued message. If they turn out too large when they are encoded, the part is split into several messages. */
interface Part {
  readonly pieces: readonly Piece[]
  readonly complete: boolean
  readonly more: boolean
  /** tasks that are withdrawn on the node once it has processed this message */
  readonly withdraws: readonly string[]
  readonly summary?: UpdateSummary | undefined
}

/** How much of its assignments a worker got at the start of its session. */
export type SessionStart = 'nothing' | 'part' | 'all'

/**
 * Whether the worker answers this message with `programmed`. It does so only if the message begins the full set of the node's assignments,
 * or has data plane records.
 */
function isAnswered({ complete, pieces }: Part): boolean {
  return complete || pieces.some(({ isRecord }) => isRecord)
}

interface Awaited {
  readonly sequence: number
  readonly taskIds: readonly string[]
}

export class Session {
  readonly id: string
  readonly nodeId: string
  /** When the worker is to send its heartbeats, as the last `heartbeat-ack` has told it. */
  pace: HeartbeatPace | undefined
  readonly #connection: Connection
  readonly #view: StoreView
  readonly #clock: Clock
  readonly #assignments: AssignmentSet
  readonly #pacer: RecordPacer
  readonly #dataPlane: NodeDataPlane
  readonly #sentDigests = new SentDigests()
  readonly #onWithdrawn: (taskIds: readonly string[]) => void
  readonly #dirty = new Set<string>()
  /** tasks that the node must withdraw with the next message */
  readonly #withdrawing = new Set<string>()
  #awaited: readonly Awaited[] = []
  #waiting: Part[] = []
  /** The number of items that were queued when the node was last sent its full set of assignments. */
  #setSize = 0
  #paceTimer: Timer | undefined
  #nextFlush: { readonly atMs: number; readonly timer: Timer | undefined } | undefined
  #recordsSentMs = Number.NEGATIVE_INFINITY
  #sequence = 0
  /**
   * `#answeredSequence` is the last sent message that needs the worker's answer `programmed`. `#programmedSequence` is
   * the last message that the worker has answered.
   */
  #answeredSequence = 0
  #programmedSequence = 0
  /** Whether the last sent message was `quiet`, which tells the worker not to answer it. */
  #wasQuiet = false
  #open = true
  #started = false

  constructor(options: {
    readonly id: string
    readonly nodeId: string
    /** called when the node has confirmed that its kernel sends these tasks no new connections */
    readonly onWithdrawn: (taskIds: readonly string[]) => void
    readonly connection: Connection
    readonly view: StoreView
    readonly index: DataPlaneIndex
    readonly pacer: RecordPacer
    readonly secrets: Pick<DriverSecrets, 'get'>
    readonly clock: Clock
  }) {
    this.id = options.id
    this.nodeId = options.nodeId
    this.#connection = options.connection
    this.#view = options.view
    this.#clock = options.clock
    this.#pacer = options.pacer
    this.#assignments = new AssignmentSet(options.nodeId, options.secrets)
    this.#onWithdrawn = options.onWithdrawn
    this.#dataPlane = new NodeDataPlane({ ...options, changed: (change) => this.#recordChanged(change) })
  }

  /** The worker's kernel has applied all messages up to `sequence`. */
  noteProgrammed(sequence: number): void {
    this.#programmedSequence = Math.max(this.#programmedSequence, sequence)
    const known = this.#awaited.filter((one) => one.sequence <= this.#programmedSequence)
    if (known.length === 0) return
    this.#awaited = this.#awaited.filter((one) => one.sequence > this.#programmedSequence)
    this.#onWithdrawn(known.flatMap(({ taskIds }) => taskIds))
  }

  /**
   * Makes the node withdraw the task's end points with the next message. `onWithdrawn` is called when the worker has
   * applied that message.
   */
  awaitWithdrawal(taskId: string): void {
    this.#withdrawing.add(taskId)
    this.#flushSoon()
  }

  /**
   * Sends one message. If the connection does not accept it, the session closes, and the worker reconnects and gets its assignments anew.
   */
  send(message: ManagerMessage): void {
    if (this.#open) this.#sendBytes(encode([DISPATCHER_PROTOCOL_VERSION, message]))
  }

  /** Sends all assignments and records of the node, except those that the worker has already. */
  sendComplete(holdings?: Holdings): SessionStart {
    if (!this.#open) return 'nothing'
    this.#started = true
    this.#dirty.clear()
    // The full set of assignments includes the changes in queued messages, so those messages are dropped. Only the withdrawals that they
    // carry still have to be confirmed.
    for (const { withdraws } of this.#waiting) for (const id of withdraws) this.#withdrawing.add(id)
    this.#waiting = []
    this.#dataPlane.begin()
    const { set } = this.#assignments.complete(this.#view)
    const statuses = this.#assignments.statusDigest(this.#view)
    const kept = this.#sentDigests.begin(this.#digests(), holdings, statuses)
    const records = this.#dataPlane.complete(kept)
    const objects = kept.has(OBJECTS) ? [] : set
    this.#sendAll(records, objects, [], kept)
    if (kept.size === 0) return 'all'
    return objects.length + records.set.length > 0 ? 'part' : 'nothing'
  }

  /** A task of this node has changed. All changes of one turn of the event loop are sent together. */
  taskChanged(taskId: string): void {
    this.#dirty.add(taskId)
    if (this.#started && this.#open) this.#pacer.hurry(this.#handleChangedTasks)
  }

  /** The ingress network, which every node uses, was added, replaced or removed. */
  ingressChanged(): void {
    this.#flushSoon()
  }

  /** @param manager the manager to which the worker opens the stream; this manager by default */
  openStream(streamId: string, request: StreamRequest, manager?: ManagerAddress): void {
    this.send({ kind: 'open-stream', streamId, request, ...(manager ? { manager } : {}) })
  }

  /** Ends the session. Calling it again does no harm. */
  close(code: number, reason: string): void {
    this.ended()
    this.#connection.close(code, reason)
  }

  /** Call this when the connection has closed. */
  ended(): void {
    this.#open = false
    this.#nextFlush?.timer?.cancel()
    this.#pacer.cancel(this.#flush)
    this.#paceTimer?.cancel()
    this.#pacer.cancel(this.#handleChangedTasks)
    this.#waiting = []
    this.#dataPlane.close()
  }

  #recordChanged({ reach, isUrgent }: ChangedRecord): void {
    const atMs = this.#recordsSentMs + (reach - UNPAUSED_FOLLOWERS) * PAUSE_MS_PER_FOLLOWER
    if (isUrgent) this.#flushAt(atMs)
    else this.#pacer.ask(this.#flush, atMs)
  }

  #flushSoon(): void {
    this.#flushAt(Number.NEGATIVE_INFINITY)
  }

  /** Sends all collected changes by `atMs` at the latest, but not in this turn of the event loop. */
  #flushAt(atMs: number): void {
    if (!this.#started || !this.#open || (this.#nextFlush && this.#nextFlush.atMs <= atMs)) return
    this.#nextFlush?.timer?.cancel()
    const hurry = (): void => this.#pacer.hurry(this.#flush)
    const waitMs = atMs - this.#clock.nowMs()
    this.#nextFlush = { atMs, timer: waitMs > 0 ? this.#clock.setTimer(waitMs, hurry) : undefined }
    if (waitMs <= 0) hurry()
  }

  /**
   * Handles changed tasks. If the node's assignments have changed, they are sent at once. Most changes are the worker's own status reports,
   * which affect only data plane records, and those wait for the pacer.
   */
  readonly #handleChangedTasks = (): void => {
    if (this.#dirty.size === 0) return
    const objects = this.#takeObjects()
    if (objects.set.length + objects.removed.length > 0) this.#sendChanges(objects)
    else this.#pacer.ask(this.#flush, Number.NEGATIVE_INFINITY)
  }

  readonly #flush = (): void => this.#sendChanges(this.#takeObjects())

  #takeObjects(): AssignmentDifference {
    const tasks = [...this.#dirty]
    this.#dirty.clear()
    this.#dataPlane.tasksChanged(tasks)
    return this.#assignments.difference(this.#view, tasks)
  }

  #sendChanges({ set, removed }: AssignmentDifference): void {
    this.#nextFlush?.timer?.cancel()
    this.#nextFlush = undefined
    this.#pacer.cancel(this.#flush)
    this.#sendAll(this.#dataPlane.difference(), set, removed, undefined)
  }

  #digests(): ReadonlyMap<string, number> {
    return this.#dataPlane.digests().set(OBJECTS, this.#assignments.digest(this.#view))
  }

  /**
   * @param kept undefined if only changes are sent. For the full set of assignments, the sections that are left out because the worker
   *   already has them.
   */
  #sendAll(
    records: RecordDifference,
    objects: readonly Assigned[],
    removed: readonly AssignedKey[],
    kept: ReadonlySet<string> | undefined,
  ): void {
    const complete = kept !== undefined
    if (records.set.length + records.removed.length > 0) this.#recordsSentMs = this.#clock.nowMs()
    const parts = inParts([
      ...records.set.map(({ item }): Piece => ({ item, weight: SMALL_WEIGHT, isRecord: true })),
      ...objects.map((object): Piece => ({ object, weight: OBJECT_WEIGHT, isRecord: false })),
      ...records.removed.map((key): Piece => ({ key, weight: SMALL_WEIGHT, isRecord: true })),
      ...removed.map((key): Piece => ({ key, weight: SMALL_WEIGHT, isRecord: false })),
    ])
    if (parts.length === 0 && complete) parts.push([])
    for (const [at, pieces] of parts.entries()) {
      const more = at + 1 < parts.length
      const digests = more ? undefined : this.#sentDigests.take(this.#digests())
      const summary = digests && { digests, ...(kept && { kept: [...kept] }) }
      this.#waiting.push({ pieces, complete: complete && at === 0, more, withdraws: [], summary })
    }
    this.#awaitLast()
    const count = this.#waiting.reduce((sum, { pieces }) => sum + pieces.length, 0)
    if (complete) this.#setSize = count
    if (count > this.#setSize + MAX_WAITING)
      this.close(SESSION_CLOSE.expired, 'session dropped: the worker does not read its messages')
    else this.#sendWaiting()
  }

  /**
   * Attaches the new withdrawals to the last message that the worker has to answer, whether it is still queued or already sent. The
   * worker's answer to that message confirms them.
   */
  #awaitLast(): void {
    if (this.#withdrawing.size === 0) return
    const taskIds = [...this.#withdrawing]
    this.#withdrawing.clear()
    const at = this.#waiting.findLastIndex(isAnswered)
    const last = this.#waiting[at]
    if (last) this.#waiting[at] = { ...last, withdraws: [...last.withdraws, ...taskIds] }
    else {
      this.#awaited = [...this.#awaited, { sequence: this.#answeredSequence, taskIds }]
      this.noteProgrammed(this.#programmedSequence)
      // The worker does not answer a `quiet` message, so send an empty message to get an answer.
      if (this.#wasQuiet && this.#awaited.length > 0 && this.#waiting.length === 0)
        this.#waiting.push({ pieces: [], complete: false, more: false, withdraws: [] })
    }
  }

  #sendWaiting(): void {
    while (this.#open && this.#waiting.length > 0) {
      if (this.#connection.bufferedBytes >= PACED_BYTES) {
        this.#paceTimer ??= this.#clock.setTimer(PACED_POLL_MS, () => {
          this.#paceTimer = undefined
          this.#sendWaiting()
        })
        return
      }
      this.#sendPart(this.#waiting.shift()!)
    }
  }

  /**
   * Sends the part as one message. If the message would be too large, splits the part in two and puts both halves back
   * into the queue.
   */
  #sendPart(part: Part): void {
    const { pieces, complete, more, withdraws, summary } = part
    const encoded = pieces.map(
      (piece): Piece =>
        'object' in piece
          ? { item: itemOf(encodeTransient(piece.object)), weight: piece.weight, isRecord: false }
          : piece,
    )
    const set = encoded.filter((piece) => 'item' in piece).map(({ item }) => item)
    const sizeBytes = set.reduce((sum, item) => sum + item.length, 0)
    if (sizeBytes > LARGE_MESSAGE_BYTES && pieces.length > 1) {
      const middle = Math.ceil(pieces.length / 2)
      // The worker answers only after the second half, and its answer confirms both.
      this.#waiting.unshift(
        { pieces: encoded.slice(0, middle), complete, more: true, withdraws },
        { pieces: encoded.slice(middle), complete: false, more, withdraws: [], summary },
      )
      return
    }
    const removed = pieces.filter((piece) => 'key' in piece).map(({ key }) => key)
    const sequence = ++this.#sequence
    if (isAnswered(part)) this.#answeredSequence = sequence
    if (withdraws.length > 0) this.#awaited = [...this.#awaited, { sequence, taskIds: withdraws }]
    this.#wasQuiet = this.#awaited.length === 0
    this.#sendBytes(encodeAssignments({ complete, more, quiet: this.#wasQuiet, sequence, set, removed, summary }))
  }

  #sendBytes(bytes: Uint8Array): void {
    if (!this.#open) return
    try {
      this.#connection.send(bytes)
    } catch (error) {
      this.close(SESSION_CLOSE.expired, `session dropped: ${errorCode(error) ?? 'send failed'}`)
    }
  }
}

function inParts(pieces: readonly Piece[]): (readonly Piece[])[] {
  const parts: Piece[][] = []
  let weight = WEIGHT_PER_MESSAGE
  for (const piece of pieces) {
    if (weight + piece.weight > WEIGHT_PER_MESSAGE) {
      parts.push([])
      weight = 0
    }
    parts.at(-1)?.push(piece)
    weight += piece.weight
  }
  return parts
}
