// The real store and the leader's notifier on virtual time, with a list of problems that the test writes and a receiver that it breaks.

import type { Channel } from '../../../src/api/objects.ts'
import type { ProblemJson } from '../../../src/api/observe/problems.ts'
import type { ChannelSpecJson } from '../../../src/api/responses/channel-json.ts'
import { CodedError } from '../../../src/lib/errors.ts'
import { silentLog } from '../../../src/lib/log.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import { sleep } from '../../../src/lib/time/clock.ts'
import { createChannel } from '../../../src/manager/control/cluster/channels.ts'
import type { ControlContext } from '../../../src/manager/control/context.ts'
import { Notifier } from '../../../src/manager/notify/notifier.ts'
import type { ChannelRequest, SendResult } from '../../../src/manager/notify/sender.ts'
import { encodeTransaction } from '../../../src/manager/store/entry.ts'
import { Store } from '../../../src/manager/store/store.ts'
import type { Transaction } from '../../../src/manager/store/types.ts'
import { aCluster, aNode } from '../../support/objects.ts'
import { VirtualClock } from '../world/virtual-clock.ts'

export interface Attempt extends ChannelRequest {
  readonly channel: string
  readonly atMs: number
  readonly byLeaderWithQuorum: boolean
}

/** A request may arrive although its sender hears of a failure. */
export type Receiver = (attempt: Attempt) => SendResult

export const DELIVERED: SendResult = { kind: 'delivered' }
const ENTRY_MS = 20
export const ANSWER_MS = 300

interface Leader {
  readonly ended: AbortController
  hasQuorum: boolean
}

function aProblem(name: string, over: Partial<ProblemJson> = {}): ProblemJson {
  return {
    Key: `service/${name}`,
    Kind: 'replicas-missing',
    Severity: 'warning',
    Object: { Type: 'service', ID: name, Name: name },
    Stack: 'shop',
    Summary: `${name} runs 1 of 3 replicas`,
    Cause: 'no suitable node',
    Advice: 'Add a node.',
    Command: `swarmctl why ${name}`,
    Since: '',
    ...over,
  }
}

export class NotifiedCluster {
  readonly clock = new VirtualClock()
  readonly store = new Store()
  readonly random: SeededRandom
  /** by name */
  readonly problems = new Map<string, ProblemJson>()
  readonly attempts: Attempt[] = []
  receiver: Receiver = () => DELIVERED
  /** how often the leader has asked for the problems */
  lists = 0
  largestWriteBytes = 0
  /** while true, the leader's writes fail without an effect */
  isBusy = false
  #leader: Leader = { ended: new AbortController(), hasQuorum: false }
  readonly #running: Promise<void>[] = []

  constructor(seed = 1) {
    this.random = new SeededRandom(seed)
    this.apply([
      { kind: 'create', object: aCluster() },
      { kind: 'create', object: aNode('n1') },
    ])
    this.elect()
  }

  /** The old leader stops after `noticesMs`. Each of its open proposals is applied or lost. */
  elect(noticesMs = 0): void {
    this.loseQuorum(noticesMs)
    const leader: Leader = { ended: new AbortController(), hasQuorum: true }
    this.#leader = leader
    const notifier = new Notifier({
      view: this.store,
      subscribe: (listener) => this.store.subscribe(listener),
      proposer: { propose: (transaction) => this.#propose(leader, transaction) },
      send: (request, signal) => this.#send(leader, request, signal),
      problems: async () => this.#list(),
      stillLeads: () => sleep(this.clock, ENTRY_MS).then(() => leader.hasQuorum),
      clock: this.clock,
      log: silentLog,
    })
    // As in Raft, the entries of earlier terms are settled before a new leader begins.
    this.#running.push(sleep(this.clock, 2 * ENTRY_MS).then(() => notifier.run({ signal: leader.ended.signal })))
  }

  loseQuorum(noticesMs: number): void {
    const leader = this.#leader
    leader.hasQuorum = false
    this.clock.setTimer(noticesMs, () => leader.ended.abort())
  }

  async stop(): Promise<void> {
    this.loseQuorum(0)
    await this.clock.wait(Promise.all(this.#running), 3_600_000)
  }

  /** While the leader has not heard from the node, it sees no problem. */
  setNodeState(state: 'unknown' | 'ready'): void {
    const node = this.store.get('node', 'n1')!
    this.apply([
      { kind: 'update', object: { ...node, status: { ...node.status, state } }, expectedVersion: node.meta.version },
    ])
  }

  begin(name: string, over: Partial<ProblemJson> = {}): void {
    this.problems.set(name, aProblem(name, over))
    this.apply([])
  }

  end(name: string): void {
    this.problems.delete(name)
    this.apply([])
  }

  create(Name: string, spec: ChannelSpecJson = {}): Promise<void> {
    const whole = { Name, Type: 'webhook', ClusterName: 'prod', Address: `http://127.0.0.1/${Name}`, ...spec }
    return this.request((context) => createChannel(context, whole))
  }

  channel(name: string): Channel {
    return this.store.byName('channel', name)!
  }

  request<T>(send: (context: ControlContext) => Promise<T>): Promise<T> {
    const proposer = { propose: async (transaction: Transaction) => this.apply(transaction) }
    const { store: view, clock, random } = this
    return clock.wait(send({ view, proposer, clock, random, objectId: random.id() }), 1_000)
  }

  apply(transaction: Transaction): number {
    const [result] = this.store.apply(this.store.index + 1, this.clock.wallMs(), [transaction])
    if (result?.kind === 'refused') throw new CodedError(result.code, result.message)
    return this.store.index
  }

  #list(): readonly ProblemJson[] {
    this.lists++
    return this.store.get('node', 'n1')?.status.state === 'unknown' ? [] : [...this.problems.values()]
  }

  async #propose(leader: Leader, transaction: Transaction): Promise<number> {
    this.largestWriteBytes = Math.max(this.largestWriteBytes, encodeTransaction(transaction).length)
    if (!leader.hasQuorum) throw new CodedError('NOT_LEADER', 'this manager is not the leader')
    if (this.isBusy) throw new CodedError('PROPOSAL_QUEUE_FULL', 'too many proposals wait')
    await sleep(this.clock, ENTRY_MS)
    if (leader.hasQuorum) return this.apply(transaction)
    if (this.random.below(2) === 0) this.apply(transaction)
    throw new CodedError('PROPOSAL_UNKNOWN', 'the leader changed')
  }

  async #send(leader: Leader, request: ChannelRequest, signal: AbortSignal): Promise<SendResult> {
    const channel = new URL(request.url).pathname.slice(1)
    const attempt = { ...request, channel, atMs: this.clock.nowMs(), byLeaderWithQuorum: leader.hasQuorum }
    this.attempts.push(attempt)
    const result = this.receiver(attempt)
    await sleep(this.clock, ANSWER_MS, signal)
    return result
  }
}
