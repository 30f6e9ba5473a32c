// Finds the paths and tasks that this node's traffic should avoid, without help from a manager. It probes a few peers in each round, and
// tells its peers which of its own tasks are dead. It also lets each peer check the tasks that its records list there, because a node
// without a session misses updates. Its packet rate has a limit that does not depend on the cluster's size.

import { isDeepStrictEqual } from 'node:util'
import type { BrokenPath, Contact, Peer } from '../../api/networks/data-plane.ts'
import { TIMES } from '../../api/times.ts'
import type { Random } from '../../lib/random.ts'
import { type Clock, type Timer, untilMultipleMs } from '../../lib/time/clock.ts'
import { gatewayNetwork } from '../records/data-plane-config.ts'
import type { DesiredState, LocalAttachment } from '../records/desired-state.ts'
import type { Connection } from '../rules/open-connections.ts'
import { EndedConnections } from './ended-connections.ts'
import { type Echo, encodeNotice, encodeProbe, LISTED_MAX, type Notice, parseDatagram } from './path-messages.ts'
import {
  afterProbe,
  brokenAt,
  carriedBytes,
  isAnswering,
  isInDoubt,
  isSilent,
  type PathVerdict,
  probeSizes,
  WHOLE,
  WHOLE_PATH,
} from './path-verdict.ts'
import { attachedTasksOf, deadTasksOf, type Path, pathsOf, servingTasksOf } from './watched-paths.ts'

export interface Findings {
  readonly paths: readonly FoundPath[]
  /** For each node, including this one: its tasks that are gone or have failed, although their records still say `serving`. */
  readonly deadTasks: readonly { readonly nodeId: string; readonly taskIds: readonly string[] }[]
}

export interface FoundPath {
  readonly nodeId: string
  readonly encrypted: boolean
  /** Size of the largest packet that passes through the tunnel; 0 if no packet passes. */
  readonly carriedBytes: number
  /** The value for `BrokenPath.mtu`; set once the fault has been stable for TIMES.brokenPathMs. */
  readonly reportedMtu?: number | undefined
}

export type Channel = 'probe' | 'encrypted-probe' | 'notice'

export interface PathWatchOptions {
  readonly state: () => DesiredState
  readonly locals: () => Iterable<LocalAttachment>
  /** While this returns false, no probes are sent, so none can fail. */
  readonly canSend: () => boolean
  readonly send: (peer: Peer, channel: Channel, datagram: Buffer) => void
  /** Called when the findings have changed, or `contactWith` a node that is down. */
  readonly onFindings: (findings: Findings) => void
  /** Called with connections of this node's tasks that a peer has ended. Each may be given several times. */
  readonly onEndedByPeer: (connections: readonly Connection[]) => void
  /** Called when a probe of the plain tunnel to a node that is up gets no answer. */
  readonly onUnanswered?: () => void
  readonly clock: Clock
  readonly random: Random
}

export const NO_FINDINGS: Findings = { paths: [], deadTasks: [] }

const PEERS_PER_ROUND = 10
/** Each step probes at most this many paths from `#inDoubt`, and sends notices to at most this many peers. */
const PER_STEP = 32
/**
 * When a path has failed this many probes in a row, other nodes are asked to probe that peer too. In a large cluster, their regular rounds
 * would reach the peer much later.
 */
const SUSPECT_AFTER: ReadonlySet<number> = new Set([2, 3, 4])

interface Watched {
  path: Path
  verdict: PathVerdict
  /** When `carriedBytes` last changed. */
  steadySinceMs: number
  reportedMtu: number | undefined
  contact: Contact
  /** When `contact` last changed. */
  contactSinceMs: number
  ended?: EndedConnections
}

export class PathWatch {
  readonly #options: PathWatchOptions
  #watched = new Map<string, Watched>()
  /** the paths of each peer */
  #peers: readonly (readonly Watched[])[] = []
  #probeTurn: number
  #noticeTurn: number
  #checkTurn: number
  /** Paths whose full-sized probe packet has not come back yet. The value is the size of the largest smaller packet that has come back. */
  readonly #open = new Map<Watched, number>()
  /** The paths to probe again soon, to confirm a change of their state. This set and `#broken` are queues, in insertion order. */
  readonly #inDoubt = new Set<Watched>()
  readonly #broken = new Set<Watched>()
  readonly #deadOfPeers = new Map<string, readonly string[]>()
  #ownDead: readonly string[] = []
  #ownAttached: ReadonlySet<string> = new Set()
  #servingByNode: ReadonlyMap<number, readonly string[]> = new Map()
  /** For each peer with outdated records: the tasks that it expects on this node, but that are gone. */
  readonly #goneForPeers = new Map<string, readonly string[]>()
  /** Number of notices that must still be sent about the last change of `#ownDead`. */
  #pendingNotices = 0
  #findings = NO_FINDINGS
  #hasContactChanged = false
  #isOutdated = true
  #roundAtMs = 0
  #timer: Timer | undefined
  #isHurried = false

  constructor(options: PathWatchOptions) {
    this.#options = options
    this.#probeTurn = options.random.below(0x10000)
    this.#noticeTurn = options.random.below(0x10000)
    this.#checkTurn = options.random.below(0x10000)
  }

  get findings(): Findings {
    return this.#findings
  }

  get report(): readonly BrokenPath[] {
    return this.#findings.paths.flatMap(({ nodeId, encrypted, reportedMtu: mtu }) =>
      mtu === undefined ? [] : [{ nodeId, encrypted, mtu }],
    )
  }

  /** What the probes of both tunnels say about a peer; undefined if it is not probed. */
  contactWith({ number, answersProbes, mayAnswerProbes }: Peer): Contact | undefined {
    if (!(answersProbes || mayAnswerProbes) || !gatewayNetwork(this.#options.state().networks.values()))
      return undefined
    const plain = this.#watched.get(pathKey(number, false))?.contact ?? 'unsure'
    const encrypted = this.#watched.get(pathKey(number, true))?.contact ?? plain
    if (plain === encrypted) return plain
    return [plain, encrypted].every((one) => one === 'silent' || one === 'long-silent') ? 'silent' : 'unsure'
  }

  /** @param earlier the findings of the previous process; they apply until probes and notices correct them */
  start(earlier: Findings): void {
    const { state, clock } = this.#options
    for (const { nodeId, taskIds } of earlier.deadTasks) this.#deadOfPeers.set(nodeId, taskIds)
    this.#derivePaths()
    for (const { nodeId, encrypted, carriedBytes: bytes, reportedMtu } of earlier.paths) {
      const watched = this.#watched.get(pathKey(state().peers.get(nodeId)?.number ?? 0, encrypted))
      if (!watched) continue
      Object.assign(watched, { verdict: brokenAt(bytes), steadySinceMs: clock.nowMs(), reportedMtu })
      this.#broken.add(watched)
    }
    this.#publish()
    this.#wait(true)
  }

  /** Call this when records have changed, or a container has come or gone. */
  changed(): void {
    this.#isOutdated = true
  }

  /** Call this too when the record of a peer that is down has changed, so that it is probed soon. */
  hurry(): void {
    if (this.#timer && !this.#isHurried) this.#wait(true)
  }

  /** Tells a silent peer about these connections of its tasks when it answers again. */
  tellEnded(nodeNumber: number, connections: readonly Connection[]): void {
    const watched = this.#watched.get(pathKey(nodeNumber, false))
    if (!watched) return
    watched.ended ??= new EndedConnections()
    watched.ended.add(connections)
  }

  receive(datagram: Buffer): void {
    const message = this.#timer && parseDatagram(datagram)
    if (!message) return
    if (message.kind === 'echo') this.#onEcho(message)
    else this.#onNotice(message)
    if (this.#isHurried !== this.#hasPendingWork) this.#wait(this.#hasPendingWork)
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  get #hasPendingWork(): boolean {
    return this.#open.size + this.#inDoubt.size + this.#pendingNotices > 0
  }

  #wait(isHurried: boolean): void {
    const { clock } = this.#options
    this.#timer?.cancel()
    this.#isHurried = isHurried
    const delayMs = isHurried ? TIMES.probeStepMs : Math.max(0, this.#roundAtMs - clock.nowMs())
    this.#timer = clock.setTimer(delayMs, () => this.#step())
  }

  #step(): void {
    const nowMs = this.#options.clock.nowMs()
    const isRound = !this.#isHurried || nowMs >= this.#roundAtMs
    if (isRound) this.#roundAtMs = nowMs + untilMultipleMs(nowMs, TIMES.probeRoundMs)
    const suspects = this.#evaluateUnanswered()
    if (this.#isOutdated) this.#derivePaths()
    const isAble = this.#peers.length > 0 && this.#options.canSend()
    if (isAble) {
      this.#probe(isRound)
      this.#spread(suspects)
      if (isRound) for (const paths of this.#peersFrom(this.#checkTurn++, 1)) this.#checkRecords(peerOf(paths))
    }
    this.#wait(isAble && this.#hasPendingWork)
    this.#publish()
  }

  /** Returns the numbers of the peers that other nodes should probe too. */
  #evaluateUnanswered(): readonly number[] {
    const suspects = new Set<number>()
    for (const [watched, bytes] of [...this.#open]) {
      this.#evaluate(watched, bytes)
      if (bytes === 0 && !watched.path.encrypted && watched.path.peer.answersProbes) this.#options.onUnanswered?.()
      if (SUSPECT_AFTER.has(watched.verdict.recent.length)) suspects.add(watched.path.peer.number)
    }
    return this.#peers.length > PEERS_PER_ROUND ? [...suspects] : []
  }

  #evaluate(watched: Watched, returnedBytes: number): void {
    const nowMs = this.#options.clock.nowMs()
    const before = watched.verdict
    const verdict = afterProbe(before, returnedBytes)
    const bytes = carriedBytes(verdict)
    this.#open.delete(watched)
    watched.verdict = verdict
    this.#noteContact(watched, returnedBytes)
    if (isInDoubt(verdict)) this.#inDoubt.add(watched)
    if (!verdict.isBroken) {
      this.#broken.delete(watched)
      watched.reportedMtu = undefined
      return
    }
    this.#broken.add(watched)
    const isDown = !watched.path.peer.answersProbes
    if (!before.isBroken || bytes !== carriedBytes(before) || isDown) watched.steadySinceMs = nowMs
    if (nowMs - watched.steadySinceMs >= TIMES.brokenPathMs)
      watched.reportedMtu = bytes === 0 ? 0 : bytes + watched.path.overheadBytes
  }

  #noteContact(watched: Watched, returnedBytes: number): void {
    const nowMs = this.#options.clock.nowMs()
    const { verdict, contact: before, contactSinceMs, path } = watched
    const isLong = before === 'long-silent' || (before === 'silent' && nowMs - contactSinceMs >= TIMES.longSilenceMs)
    // Only a probe that was sent after the leader's verdict counts, since that verdict may arrive at the end of a cut.
    if (isSilent(verdict) && path.peer.mayAnswerProbes) watched.contact = isLong ? 'long-silent' : 'silent'
    else if (!isAnswering(verdict)) watched.contact = 'unsure'
    else if (returnedBytes === WHOLE) watched.contact = 'answers'
    if (watched.contact === before) return
    watched.contactSinceMs = nowMs
    // The records may be newer than the paths that were derived from them.
    this.#hasContactChanged ||= this.#options.state().peers.get(path.peer.nodeId)?.mayAnswerProbes === true
  }

  #probe(isRound: boolean): void {
    // While any path is in doubt, more peers are probed at each step: other paths may have failed too.
    const count = isRound || this.#inDoubt.size > 0 ? PEERS_PER_ROUND : 0
    const inTurn = this.#peersFrom(this.#probeTurn, count)
    this.#probeTurn += inTurn.length
    const again = isRound ? takeFirst(this.#broken, PEERS_PER_ROUND) : []
    for (const watched of again) this.#broken.add(watched)
    for (const watched of new Set([...takeFirst(this.#inDoubt, PER_STEP), ...again, ...inTurn.flat()])) {
      const { peer, encrypted, mtu } = watched.path
      const channel = encrypted ? 'encrypted-probe' : 'probe'
      this.#inDoubt.delete(watched)
      this.#open.set(watched, 0)
      for (const bytes of probeSizes(watched.verdict, mtu))
        this.#options.send(peer, channel, encodeProbe({ nodeNumber: peer.number, encrypted, bytes }))
    }
    // Notices are repeated here, since earlier ones may have been lost, or either side may have restarted.
    for (const peer of inTurn.map(peerOf)) {
      if (this.#deadOfPeers.has(peer.nodeId)) this.#checkRecords(peer)
      else if (this.#ownDead.length > 0) this.#tell(peer, {})
    }
  }

  #checkRecords(peer: Peer): void {
    const asks = this.#deadOfPeers.has(peer.nodeId)
    const servingTaskIds = this.#servingByNode.get(peer.number) ?? []
    if (asks || servingTaskIds.length > 0) this.#tell(peer, { asks, servingTaskIds })
  }

  #spread(suspects: readonly number[]): void {
    if (suspects.length === 0 && this.#pendingNotices === 0) return
    const told = this.#peersFrom(this.#noticeTurn, PER_STEP)
    this.#noticeTurn += told.length
    this.#pendingNotices = Math.max(0, this.#pendingNotices - told.length)
    for (const peer of told.map(peerOf)) this.#tell(peer, { suspects })
  }

  #peersFrom(turn: number, count: number): readonly (readonly Watched[])[] {
    const { length } = this.#peers
    return Array.from({ length: Math.min(count, length) }, (_, at) => this.#peers[(turn + at) % length]!)
  }

  #tell(peer: Peer, { suspects = [], asks = false, servingTaskIds, ended }: Partial<Notice>): void {
    const nodeId = this.#options.state().self?.nodeId ?? ''
    const deadTaskIds = [...this.#ownDead, ...(this.#goneForPeers.get(peer.nodeId) ?? [])].slice(0, LISTED_MAX)
    this.#options.send(peer, 'notice', encodeNotice({ nodeId, deadTaskIds, suspects, asks, servingTaskIds, ended }))
  }

  #onEcho({ nodeNumber, encrypted, bytes }: Echo): void {
    const watched = this.#watched.get(pathKey(nodeNumber, encrypted))
    const largest = watched && this.#open.get(watched)
    if (!watched || largest === undefined) return
    if (bytes < watched.path.mtu) {
      this.#open.set(watched, Math.max(largest, bytes))
      return
    }
    const { isBroken } = watched.verdict
    this.#evaluate(watched, WHOLE)
    for (const ended of watched.ended?.take() ?? []) this.#tell(watched.path.peer, { ended })
    // This node may have been cut off from the leader too. The answer arrives before the path counts as whole again.
    if (isBroken) this.#checkRecords(watched.path.peer)
    if (isBroken || this.#hasContactChanged) this.#publish()
  }

  #onNotice({ nodeId, deadTaskIds, suspects, asks, servingTaskIds, ended }: Notice): void {
    const peer = this.#options.state().peers.get(nodeId)
    if (!peer) return
    if (ended) this.#options.onEndedByPeer(ended)
    if (deadTaskIds.length > 0) this.#deadOfPeers.set(nodeId, deadTaskIds)
    else this.#deadOfPeers.delete(nodeId)
    for (const key of suspects.flatMap((number) => [pathKey(number, false), pathKey(number, true)])) {
      const watched = this.#watched.get(key)
      if (watched && !watched.verdict.isBroken && !this.#open.has(watched)) this.#inDoubt.add(watched)
    }
    if (servingTaskIds) this.#noteGoneTasks(nodeId, servingTaskIds)
    if (asks || (servingTaskIds && this.#goneForPeers.has(nodeId))) this.#tell(peer, {})
    this.#publish()
  }

  #noteGoneTasks(nodeId: string, expected: readonly string[]): void {
    const goneNow = () => expected.filter((id) => !this.#ownAttached.has(id) && !this.#ownDead.includes(id))
    // A task that has started since the last step must not count as gone.
    if (this.#isOutdated && goneNow().length > 0) this.#derivePaths()
    const gone = goneNow()
    if (gone.length > 0) this.#goneForPeers.set(nodeId, gone)
    else this.#goneForPeers.delete(nodeId)
  }

  #derivePaths(): void {
    const state = this.#options.state()
    const before = this.#watched
    this.#isOutdated = false
    this.#watched = new Map()
    this.#peers = pathsOf(state).map((paths) =>
      paths.map((path) => {
        const key = pathKey(path.peer.number, path.encrypted)
        const known = before.get(key)
        const isSame = known?.path.peer.nodeId === path.peer.nodeId
        const watched: Watched = isSame
          ? known
          : {
              path,
              verdict: WHOLE_PATH,
              steadySinceMs: 0,
              reportedMtu: undefined,
              contact: 'unsure',
              contactSinceMs: 0,
            }
        if (isSame) before.delete(key)
        if (path.peer.mayAnswerProbes && !(isSame && known.path.peer.mayAnswerProbes)) {
          // In a large cluster, the last probe of a node that has just gone down may be old.
          this.#inDoubt.add(watched)
          watched.reportedMtu = undefined
        }
        watched.path = path
        this.#watched.set(key, watched)
        return watched
      }),
    )
    for (const gone of before.values()) for (const all of [this.#open, this.#inDoubt, this.#broken]) all.delete(gone)
    for (const nodeId of this.#deadOfPeers.keys())
      if (!this.#watched.has(pathKey(state.peers.get(nodeId)?.number ?? 0, false))) this.#deadOfPeers.delete(nodeId)
    for (const nodeId of this.#goneForPeers.keys()) if (!state.peers.has(nodeId)) this.#goneForPeers.delete(nodeId)
    this.#servingByNode = servingTasksOf(state)
    this.#ownAttached = attachedTasksOf(state, this.#options.locals())
    const dead = deadTasksOf(state, this.#options.locals())
    if (!isDeepStrictEqual(dead, this.#ownDead)) this.#pendingNotices = 2 * this.#peers.length
    this.#ownDead = dead
  }

  #publish(): void {
    const paths = [...this.#broken]
      .sort((a, b) => a.path.peer.number - b.path.peer.number || Number(a.path.encrypted) - Number(b.path.encrypted))
      .map(({ path: { peer, encrypted }, verdict, reportedMtu }): FoundPath => {
        return { nodeId: peer.nodeId, encrypted, carriedBytes: carriedBytes(verdict), reportedMtu }
      })
    const deadTasks = [...this.#deadOfPeers].map(([nodeId, taskIds]) => ({ nodeId, taskIds }))
    if (this.#ownDead.length > 0)
      deadTasks.push({ nodeId: this.#options.state().self?.nodeId ?? '', taskIds: this.#ownDead })
    if (!this.#hasContactChanged && isDeepStrictEqual({ paths, deadTasks }, this.#findings)) return
    this.#hasContactChanged = false
    this.#findings = { paths, deadTasks }
    this.#options.onFindings(this.#findings)
  }
}

function pathKey(nodeNumber: number, encrypted: boolean): string {
  return `${nodeNumber} ${encrypted}`
}

function peerOf(paths: readonly Watched[]): Peer {
  return paths[0]!.path.peer
}

function takeFirst(queue: Set<Watched>, count: number): readonly Watched[] {
  const first: Watched[] = []
  for (const watched of queue) {
    if (first.length === count) break
    first.push(watched)
    queue.delete(watched)
  }
  return first
}
