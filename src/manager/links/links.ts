// Chooses the path for a transfer: a direct link between its two nodes, or else a detour through the leader.

import { isIPv6 } from 'node:net'
import { type Flow, LINK_BROKEN, LOCAL_LINK_PREFIX } from '../../api/links/commands.ts'
import type { Node } from '../../api/objects.ts'
import { CLUSTER } from '../../api/settings/cluster.ts'
import { settingValue } from '../../api/settings/setting.ts'
import { Scope } from '../../lib/async/scope.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import type { LoopOptions } from '../loop/loop-options.ts'
import { MAX_MESSAGE_LENGTH, type NodeCommands, type OpenCommand } from './node-commands.ts'

/** After a link has timed out or broken, the pair of nodes uses the detour for this long. */
const AVOID_MS = 600_000
const MAX_DETOURS = 1_000
/** The errors that mean that a node is unreachable, so that the detour through the leader would fail too. */
const NODE_FAILURES: ReadonlySet<string> = new Set(['NODE_UNREACHABLE', 'STREAM_TIMEOUT', 'STREAM_LOST'])

/** `link` is the id that commands use for the link. `detour` is the reason why there is no link. */
export type Way =
  | { readonly link: string; readonly detour?: undefined }
  | { readonly link?: undefined; readonly detour: string }

export interface LinksOptions extends Pick<LoopOptions, 'view' | 'clock' | 'random' | 'log'> {
  readonly commands: NodeCommands
}

type Pair = readonly [Node, Node]
type Work<T> = (way: Way, signal: AbortSignal) => Promise<T>

interface Detour {
  readonly nodeIds: readonly string[]
  readonly reason: string
  /** The port and the state of both nodes when the link failed. The detour applies only while `#linkConditions` returns the same. */
  readonly circumstances: string
  avoidUntilMs: number
}

export class Links {
  readonly #options: LinksOptions
  /** The pairs of nodes whose last transfer passed through the leader, by `pairKey`. */
  readonly #detours = new Map<string, Detour>()

  constructor(options: LinksOptions) {
    this.#options = options
  }

  /** The pairs of nodes whose last transfer passed through the leader, and why. */
  detours(): readonly Pick<Detour, 'nodeIds' | 'reason'>[] {
    return [...this.#detours.values()].filter((one) => one.circumstances === this.#linkConditions(one.nodeIds))
  }

  /**
   * Chooses the path between the two nodes, and then runs `work`. A direct link is closed when `work` ends.
   * @throws {CodedError} STREAM_LOST if the link fails; `work` is aborted then, and the next attempt takes the detour
   */
  async during<T>(nodeIds: readonly [string, string], signal: AbortSignal, work: Work<T>): Promise<T> {
    const { view, clock, random } = this.#options
    if (nodeIds[0] === nodeIds[1]) return work({ link: LOCAL_LINK_PREFIX + random.id() }, signal)
    const port = this.#port()
    if (port === 'off') return work({ detour: `${CLUSTER.transferPort.label} is off` }, signal)
    const [one, other] = nodeIds.map((id) => view.get('node', id))
    if (!one || !other) throw new CodedError('NODE_UNREACHABLE', 'a node has left the cluster', { retryable: true })
    let detour = this.#detours.get(pairKey(nodeIds))
    if (detour?.circumstances !== this.#linkConditions(nodeIds) || detour.avoidUntilMs <= clock.nowMs()) {
      let isLinked = false
      try {
        return await this.#linked([one, other], port, signal, (way, linked) => {
          isLinked = true
          this.#detours.delete(pairKey(nodeIds))
          return work(way, linked)
        })
      } catch (error) {
        const code = errorCode(error) ?? ''
        if (signal.aborted || (isLinked ? code !== LINK_BROKEN : NODE_FAILURES.has(code))) throw error
        detour = this.#remember(nodeIds, error)
        if (isLinked) throw new CodedError('STREAM_LOST', detour.reason, { cause: error })
      }
    }
    const startMs = clock.nowMs()
    try {
      return await work({ detour: detour.reason }, signal)
    } finally {
      // Avoid the link for as much longer as the transfer took. Otherwise a long volume move would retry the failed link for its last pass,
      // while the volume's tasks are stopped.
      detour.avoidUntilMs += clock.nowMs() - startMs
    }
  }

  #linked<T>([one, other]: Pair, port: number, signal: AbortSignal, work: Work<T>): Promise<T> {
    const { commands, random } = this.#options
    const ticket = random.id()
    const during = (node: Node, peer: Node, talk: (end: End) => Promise<T>): Promise<T> =>
      commands.during(node.id, { kind: 'link', ticket, peerId: peer.id, port }, signal, (command) =>
        talk({ node, command }),
      )
    return during(one, other, (first) =>
      during(other, one, async (second) => {
        await connectEnds([first, second], port)
        return watched([first.command, second.command], signal, (linked) => work({ link: ticket }, linked))
      }),
    )
  }

  #remember(nodeIds: readonly string[], error: unknown): Detour {
    const { clock, log } = this.#options
    const [key, code] = [pairKey(nodeIds), errorCode(error)]
    const reason = reasonOf(error)
    const avoidUntilMs = code === NO_CONNECTION || code === LINK_BROKEN ? clock.nowMs() + AVOID_MS : 0
    const detour: Detour = { nodeIds, reason, circumstances: this.#linkConditions(nodeIds), avoidUntilMs }
    if (this.#detours.get(key)?.reason !== reason) log.info({ nodeIds, reason }, 'transfers pass through the leader')
    this.#detours.delete(key)
    this.#detours.set(key, detour)
    const [oldest] = this.#detours.keys()
    if (this.#detours.size > MAX_DETOURS) this.#detours.delete(oldest!)
    return detour
  }

  /**
   * A text that changes when the transfer port changes, or when one of the nodes restarts or gets another address. A failed link is avoided
   * only while this text stays the same.
   */
  #linkConditions(nodeIds: readonly string[]): string {
    const nodes = nodeIds.toSorted().map((id) => this.#options.view.get('node', id))
    return [this.#port(), ...nodes.flatMap((node) => [node?.status.address, node?.readySince])].join()
  }

  #port(): number | 'off' {
    return settingValue(CLUSTER.transferPort, this.#options.view.cluster()?.spec.Labels)
  }
}

/** Aborts `work` when the link fails, or the command of one of its nodes ends. */
async function watched<T>(
  ends: readonly [OpenCommand, OpenCommand],
  signal: AbortSignal,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const scope = new Scope(signal)
  const watch = new LinkWatch()
  for (const at of [0, 1] as const) {
    scope.spawn('link', async () => {
      while (!watch.isStalledAfter(at, await ends[at].expect('flow')));
      throw new CodedError(LINK_BROKEN, 'data has stopped arriving')
    })
  }
  try {
    return await work(scope.signal)
  } catch (error) {
    throw scope.failure ?? error
  } finally {
    const closed = scope.close()
    for (const { tunnel } of ends) tunnel.destroy()
    await closed
  }
}

function reasonOf(error: unknown): string {
  return errorCode(error) === LINK_BROKEN ? `the direct connection broke: ${errorMessage(error)}` : errorMessage(error)
}

function pairKey(nodeIds: readonly string[]): string {
  return nodeIds.toSorted().join()
}

// The leader's side of the messages that set up a link (api/links/commands.ts).

/** Error code for a node that timed out waiting for the other node. */
const NO_CONNECTION = 'LINK_UNREACHABLE'

export interface End {
  readonly node: Node
  readonly command: OpenCommand
}

/** @throws {CodedError} NO_CONNECTION; LINK_UNHEARD if neither node can listen; the errors of the commands */
async function connectEnds(ends: readonly [End, End], port: number): Promise<void> {
  const listenErrors = await Promise.all(ends.map(async (end) => problemOf(end, await end.command.expect('listening'))))
  if (listenErrors.every(Boolean)) throw new CodedError('LINK_UNHEARD', listenErrors.join('; '))
  const dials = ends.map(async ({ command }, at) => {
    if (listenErrors[1 - at]) return listenErrors[1 - at]!
    const { address } = ends[1 - at]!.node.status
    command.tunnel.sendNote({ kind: 'dial', address: `${isIPv6(address) ? `[${address}]` : address}:${port}` })
    return problemOf(ends[at]!, await command.expect('dialed'))
  })
  const dialer = await new Promise<number>((resolve, reject) => {
    for (const [at, dial] of dials.entries()) dial.then((problem) => problem === '' && resolve(at), reject)
    Promise.all(dials).then((problems) => reject(new CodedError(NO_CONNECTION, problems.join('; '))), reject)
  })
  for (const [at, { command }] of ends.entries())
    command.tunnel.sendNote({ kind: 'use', end: at === dialer ? 'dialed' : 'accepted' })
  // A node that is still dialing gives up now, and reports `dialed` before `linked`.
  await Promise.all(ends.map(({ command }, at) => dials[at]!.then(() => command.expect('linked'))))
}

function problemOf({ node }: End, { problem }: { readonly problem: unknown }): string {
  return problem === ''
    ? ''
    : `on ${node.description.Hostname ?? node.id}, ${String(problem).slice(0, MAX_MESSAGE_LENGTH)}`
}

// Detects a stalled link while both nodes still reach the leader. TCP would take 15 minutes to notice. A ping would not work: it queues
// behind the data of a slow reader, and it gets through where only large packets are lost.

/**
 * A link is stalled after this many reports in a row without progress. Both nodes regularly report how many bytes they have sent and
 * received. Reports are counted instead of seconds, so that a stalled node or leader is not mistaken for a stalled link. This many reports
 * must take less time than a volume copy may pause containers by default, or the copy would fail as too slow before the stall is detected.
 */
const STALLED_REPORTS = 3

class LinkWatch {
  readonly #flows: [Flow | undefined, Flow | undefined] = [undefined, undefined]
  readonly #starved: [number, number] = [0, 0]

  /** Whether this end has waited too long for bytes that the other end has sent. */
  isStalledAfter(end: 0 | 1, flow: Flow): boolean {
    const isOwed = (this.#flows[1 - end]?.sentBytes ?? 0) > flow.receivedBytes
    const isStarved = isOwed && flow.isDrained && flow.receivedBytes === this.#flows[end]?.receivedBytes
    this.#flows[end] = flow
    this.#starved[end] = isStarved ? this.#starved[end] + 1 : 0
    return this.#starved[end] >= STALLED_REPORTS
  }
}
