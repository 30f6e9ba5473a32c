// Asks every node for the logs that it keeps of tasks that are no longer in the store. Each node sends one stream for all these tasks.

import { LEVELS } from '../../../../api/feature-levels.ts'
import { KEPT_STREAM, type KeptQuery, type LogOrigin, type LogSubject } from '../../../../api/logs/kept-logs.ts'
import { type Frame, framesOf } from '../../../../api/logs/log-frames.ts'
import type { LogOptions } from '../../../../api/logs/log-options.ts'
import type { Node, Task } from '../../../../api/objects.ts'
import { Scope } from '../../../../lib/async/scope.ts'
import { groupBy } from '../../../../lib/collections/group-by.ts'
import { errorMessage } from '../../../../lib/errors.ts'
import { type Clock, sleep } from '../../../../lib/time/clock.ts'
import type { StreamAccess } from '../../cluster-access.ts'

export interface KeptRequest {
  readonly nodes: readonly Node[]
  readonly subjectOn: (node: Node) => LogSubject
  readonly stacks: readonly string[] | undefined
  /** the tasks that are still in the store; their logs are read separately */
  readonly stored: readonly Task[]
  readonly options: LogOptions
}

/** Consecutive lines of one task. */
export interface KeptRun {
  readonly origin: LogOrigin
  readonly frames: readonly Frame[]
}

export interface KeptStream {
  readonly nodeId: string
  /** the slots whose logs the node has found */
  readonly slots: readonly number[]
  readonly read: () => AsyncIterable<readonly KeptRun[]>
}

export interface KeptLogs {
  /** one stream for each node that has such logs */
  readonly streams: readonly KeptStream[]
  /** name and reason for each node that may have such logs and could not be asked */
  readonly missing: readonly string[]
  readonly close: () => Promise<void>
}

const ANSWER_MS = 5_000

export function nodeName({ description, id }: Node): string {
  return description.Hostname || id
}

/** Resolves when every node has said which logs it has, or has timed out. */
export async function openKeptLogs(
  { cluster, clock }: { readonly cluster: StreamAccess; readonly clock: Clock },
  { nodes, subjectOn, stacks, stored, options }: KeptRequest,
  signal: AbortSignal,
): Promise<KeptLogs> {
  const scope = new Scope(signal)
  const storedOn = groupBy(stored, ({ nodeId }) => nodeId)
  const missing: string[] = []
  const all: NodeStream[] = []
  const open = async (node: Node): Promise<NodeStream[]> => {
    const subject = subjectOn(node)
    const query: KeptQuery = { subject, stacks, except: storedOn.get(node.id)?.map(({ id }) => id) ?? [] }
    const answered = new AbortController()
    try {
      if (node.status.state === 'down') throw new Error('it is down')
      const stream = new NodeStream(
        node.id,
        cluster.keptLogs(node.id, { kind: 'kept-logs', query, options }, scope.signal),
      )
      all.push(stream)
      const silence = sleep(clock, ANSWER_MS, answered.signal).then(() => undefined)
      const count = await Promise.race([stream.begin(), silence])
      if (count === undefined) throw new Error('it does not answer')
      if (count > 0 && !canSelect(node, subject)) throw new Error('its swarmd is too old to sort them by replica')
      return count > 0 ? [stream] : []
    } catch (error) {
      missing.push(`${nodeName(node)}: ${errorMessage(error)}`)
      return []
    } finally {
      answered.abort()
    }
  }
  const found = (await Promise.all(nodes.map(open))).flat()
  await Promise.all(all.filter((stream) => stream.isEmpty).map((stream) => stream.close()))
  const surplus = Promise.all(found.map((stream) => stream.times())).then((times) => surplusLines(times, options.tail))
  return {
    streams: found.map((stream, at) => ({
      nodeId: stream.nodeId,
      slots: stream.slots,
      read: async function* () {
        yield* stream.lines((await surplus)[at]!)
      },
    })),
    missing: missing.sort(),
    close: async () => {
      await scope.close()
      await Promise.all(all.map((stream) => stream.close()))
    },
  }
}

function canSelect({ olderLevel = Infinity }: Node, subject: LogSubject): boolean {
  return subject.kind !== 'service' || !subject.parts || olderLevel >= LEVELS.replicaLogs
}

/** Each node sends its own last `tail` lines. Returns, for each node, how many of these are not among the last `tail` lines overall. */
function surplusLines(timesUs: readonly (readonly number[])[], tail = Infinity): readonly number[] {
  const surplus = timesUs.map((own) => own.length)
  const lastOf = (at: number): number => timesUs[at]![surplus[at]! - 1] ?? -Infinity
  const count = Math.min(
    tail,
    surplus.reduce((sum, own) => sum + own, 0),
  )
  for (let taken = 0; taken < count; taken++)
    surplus[surplus.reduce((newest, _, at) => (lastOf(at) > lastOf(newest) ? at : newest), 0)]!--
  return surplus
}

/** Reads one node's answer about its kept logs. KEPT_STREAM describes the order of the frames. */
class NodeStream {
  readonly nodeId: string
  readonly #portions: AsyncIterator<readonly Frame[]>
  #unread: readonly Frame[] = []
  #origins: readonly LogOrigin[] | undefined
  #failure: Error | undefined

  constructor(nodeId: string, chunks: AsyncIterable<Uint8Array>) {
    this.nodeId = nodeId
    this.#portions = framesOf(chunks)[Symbol.asyncIterator]()
  }

  get isEmpty(): boolean {
    return this.#origins?.length === 0
  }

  get slots(): readonly number[] {
    return [...new Set(this.#origins?.map(({ slot }) => slot))]
  }

  /** Reads the list of the node's matching logs, and returns their number. */
  async begin(): Promise<number> {
    this.#origins = await this.#json<readonly LogOrigin[]>()
    return this.#origins.length
  }

  /** Reads the timestamps of the node's lines, in microseconds. Never rejects: after an error, `lines` throws it. */
  times(): Promise<readonly number[]> {
    return this.#json<readonly number[]>().catch((error: unknown) => {
      this.#failure = error as Error
      return []
    })
  }

  async *lines(surplus: number): AsyncIterable<readonly KeptRun[]> {
    if (this.#failure) throw this.#failure
    let origin: LogOrigin | undefined
    let seen = 0
    for (let frames = await this.#next(); frames; frames = await this.#next()) {
      const runs: { origin: LogOrigin; frames: Frame[] }[] = []
      for (const frame of frames) {
        if (frame.stream === KEPT_STREAM.turn) origin = this.#origins?.[Number(frame.payload.toString())]
        else if (origin && seen++ >= surplus) {
          if (runs.at(-1)?.origin !== origin) runs.push({ origin, frames: [] })
          runs.at(-1)!.frames.push(frame)
        }
      }
      yield runs
    }
  }

  async close(): Promise<void> {
    await this.#portions.return?.()
  }

  async #json<T>(): Promise<T> {
    for (let frames = await this.#next(); frames; frames = await this.#next()) {
      this.#unread = frames.slice(1)
      if (frames[0]) return JSON.parse(frames[0].payload.toString()) as T
    }
    throw new Error('its answer has ended early')
  }

  async #next(): Promise<readonly Frame[] | undefined> {
    const unread = this.#unread
    this.#unread = []
    if (unread.length > 0) return unread
    const next = await this.#portions.next()
    return next.done ? undefined : next.value
  }
}
