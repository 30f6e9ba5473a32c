// A leader's dispatcher with a real store on virtual time, and workers that the test controls.

import {
  DISPATCHER_PROTOCOL_VERSION,
  type ManagerMessage,
  type StreamFrame,
  type WorkerMessage,
} from '../../../src/api/messages/dispatcher.ts'
import { expanded } from '../../../src/api/messages/record-rows.ts'
import type { Node, TaskStatus } from '../../../src/api/objects.ts'
import { decode, encode } from '../../../src/lib/encoding/codec.ts'
import type { CloseInfo, Connection, PeerIdentity } from '../../../src/lib/net/connection.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import { Dispatcher } from '../../../src/manager/dispatcher/dispatcher.ts'
import type { Hello } from '../../../src/manager/dispatcher/handshakes.ts'
import type { ImageCopier } from '../../../src/manager/dispatcher/image-supply.ts'
import type { SecretDrivers } from '../../../src/manager/dispatcher/secret-request.ts'
import { SiteDispatch } from '../../../src/manager/proxy/site-dispatch.ts'
import { imagesOfReleases } from '../../../src/manager/specs/release-needs.ts'
import { OWN_FEATURE_LEVEL } from '../../../src/manager/store/own-level.ts'
import type { Proposer, Transaction } from '../../../src/manager/store/types.ts'
import { SimulatedNetwork } from '../../sim/world/network.ts'
import type { VirtualClock } from '../../sim/world/virtual-clock.ts'
import { aCluster, aNode } from '../../support/objects.ts'
import { LeaderLoops } from './leader-loops.ts'
import { SmallLeader } from './small-leader.ts'

/** A node whose record has another address counts as a possible clone, so its session begins later. */
export const HELLO_ADDRESS = '10.0.0.7'

export class FakeWorker {
  /** with rows expanded into records, as a worker reads them */
  readonly heard: ManagerMessage[] = []
  readonly frames: StreamFrame[] = []
  closed: CloseInfo | undefined
  onMessage: (message: ManagerMessage) => void = () => {}
  #connection: Connection | undefined
  #beating: (() => void) | undefined

  heardOf<K extends ManagerMessage['kind']>(kind: K): readonly Extract<ManagerMessage, { kind: K }>[] {
    return this.heard.filter((message): message is Extract<ManagerMessage, { kind: K }> => message.kind === kind)
  }

  attach(connection: Connection): void {
    this.#connection = connection
    connection.listen({
      onMessage: (bytes) => {
        const [, sent] = decode(bytes) as [number, ManagerMessage]
        const message = sent.kind === 'assignments' ? { ...sent, set: sent.set.map(expanded) } : sent
        this.heard.push(message)
        this.onMessage(message)
      },
      onClose: (info) => {
        this.closed = info
        this.#beating?.()
      },
    })
  }

  attachStream(connection: Connection): void {
    this.#connection = connection
    connection.listen({
      onMessage: (bytes) => this.frames.push((decode(bytes) as [number, StreamFrame])[1]),
      onClose: (info) => {
        this.closed = info
      },
    })
  }

  say(message: WorkerMessage | StreamFrame): void {
    if (!this.closed) this.#connection?.send(encode([DISPATCHER_PROTOCOL_VERSION, message]))
  }

  /** Sends a heartbeat each second, until `silence`. */
  beat(clock: VirtualClock): void {
    let sequence = 0
    const next = (): void => {
      const timer = clock.setTimer(1_000, () => {
        this.say({ kind: 'heartbeat', sequence: ++sequence, wallMs: clock.wallMs() })
        next()
      })
      this.#beating = () => timer.cancel()
    }
    next()
  }

  silence(): void {
    this.#beating?.()
  }

  hangUp(): void {
    this.silence()
    this.#connection?.destroy()
  }

  status(sequence: number, ...updates: readonly { readonly taskId: string; readonly status: TaskStatus }[]): void {
    this.say({ kind: 'status', sequence, updates })
  }
}

export class Dispatched extends SmallLeader implements Proposer {
  readonly network: SimulatedNetwork
  readonly dispatcher: Dispatcher
  /** the answers of secret drivers */
  driver: SecretDrivers['get'] = () => Promise.reject(new Error('no driver'))
  copyImage: ImageCopier = () => Promise.resolve(false)
  readonly #loops = new LeaderLoops(() => [this.dispatcher])

  private constructor() {
    super(new SeededRandom(1))
    const random = new SeededRandom(5)
    this.network = new SimulatedNetwork({ clock: this.clock, random: random.fork() })
    this.dispatcher = new Dispatcher({
      ...this.context(random),
      proposer: this,
      siteFeed: (given) => new SiteDispatch(given),
      imagesOfReleases,
      secretDrivers: { get: (...asked) => this.driver(...asked) },
      copyImage: (...asked) => this.copyImage(...asked),
      clock: this.machine,
    })
    this.network.listen('m1:2377', (connection, path) => {
      if (path === '/session') this.dispatcher.accept(connection)
      else this.dispatcher.acceptStream(connection)
    })
  }

  /** Starts with these nodes, and with this manager as leader. */
  static async start(...nodes: readonly Node[]): Promise<Dispatched> {
    const made = new Dispatched()
    await made.write([
      { kind: 'create', object: aCluster() },
      ...nodes.map((object) => ({ kind: 'create', object }) as const),
    ])
    made.lead()
    await made.clock.advance(10)
    return made
  }

  lead(): void {
    this.#loops.elect()
  }

  async stopLeading(): Promise<void> {
    await this.clock.wait(this.#loops.stop(), 1_000, 'the end of the dispatcher')
  }

  propose(transaction: Transaction): Promise<number> {
    return this.log.propose(transaction)
  }

  /** Connects a node's worker, which sends nothing yet. */
  async dial(nodeId: string, path: '/session' | '/bulk' = '/session'): Promise<FakeWorker> {
    const identity: PeerIdentity = { nodeId, clusterId: 'c', role: 'worker' }
    const dialer = this.network.dialer(nodeId, identity)
    const connection = await this.clock.wait(dialer.dial({ address: 'm1:2377', path, timeoutMs: 1_000 }), 2_000)
    const worker = new FakeWorker()
    if (path === '/session') worker.attach(connection)
    else worker.attachStream(connection)
    return worker
  }

  /** Connects a worker without a network between, so that the dispatcher has handled a message when `say` returns. */
  direct(nodeId: string, onMessage: (message: ManagerMessage) => void): Pick<FakeWorker, 'say'> {
    let receive = (_bytes: Uint8Array): void => {}
    this.dispatcher.accept({
      ...{ peer: { nodeId, clusterId: 'c', role: 'worker' }, remoteAddress: '', bufferedBytes: 0 },
      send: (bytes) => onMessage((decode(bytes) as [number, ManagerMessage])[1]),
      listen: (handlers) => {
        receive = handlers.onMessage
      },
      close: () => {},
      destroy: () => {},
    })
    return { say: (message) => receive(encode([DISPATCHER_PROTOCOL_VERSION, message])) }
  }

  hello(nodeId: string): Hello {
    const addresses = { address: HELLO_ADDRESS, dataPathAddress: '' }
    return {
      kind: 'hello',
      description: { Hostname: nodeId },
      ...addresses,
      previousSessionId: '',
      featureLevel: OWN_FEATURE_LEVEL,
      holdings: { digests: [], statuses: 0 },
      runId: nodeId,
    }
  }

  /** A worker that has sent hello and sends heartbeats. */
  async session(nodeId: string, over: Partial<Hello> = {}): Promise<FakeWorker> {
    const worker = await this.dial(nodeId)
    worker.say({ ...this.hello(nodeId), ...over })
    worker.beat(this.clock)
    await this.clock.advance(20)
    return worker
  }

  state(nodeId: string): string | undefined {
    return this.store.get('node', nodeId)?.status.state
  }
}

export function node(id: string, over: Partial<Node> = {}): Node {
  return aNode(id, { status: { state: 'unknown', message: '', address: '' }, ...over })
}
