// The cluster of a case: a SmallCluster's store and log, with all that a production leader runs and with production workers. The leader
// has a machine of its own. There is no Raft, and there are no disks or certificates, which makes a case cheap.

import type { Node } from '../../../src/api/objects.ts'
import { CodedError } from '../../../src/lib/errors.ts'
import type { Log } from '../../../src/lib/log.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import { AwakeClock } from '../../../src/lib/time/awake-clock.ts'
import { sleep } from '../../../src/lib/time/clock.ts'
import { ingressNetwork } from '../../../src/manager/addresses/ingress-network.ts'
import type { ControlContext } from '../../../src/manager/control/context.ts'
import { Dispatcher, redirect } from '../../../src/manager/dispatcher/dispatcher.ts'
import { Leadership } from '../../../src/manager/leadership.ts'
import { SiteDispatch } from '../../../src/manager/proxy/site-dispatch.ts'
import { imagesOfReleases } from '../../../src/manager/specs/release-needs.ts'
import { OWN_FEATURE_LEVEL } from '../../../src/manager/store/own-level.ts'
import { Store } from '../../../src/manager/store/store.ts'
import type { Proposer } from '../../../src/manager/store/types.ts'
import { SmallLog } from '../../manager/support/small-log.ts'
import { aCluster, aNode } from '../../support/objects.ts'
import { SIMULATED_STEPS } from '../machine/simulated-backups.ts'
import { SimulatedNetwork } from '../world/network.ts'
import type { VirtualClock } from '../world/virtual-clock.ts'
import { type Case, nodesOf } from './case.ts'
import { CaseNode, LEADER } from './case-node.ts'
import { LABELS } from './service-spec.ts'

const ELECTION_MS = 400

export interface CaseClusterOptions {
  readonly given: Case
  readonly clock: VirtualClock
  readonly log: (who: string) => Log
  /** called when the leader or a worker has ended by itself */
  readonly fail: (error: unknown) => void
}

export class CaseCluster {
  readonly clock: VirtualClock
  readonly store = new Store()
  readonly nodes: readonly CaseNode[]
  readonly #options: CaseClusterOptions
  readonly #random: SeededRandom
  readonly #network: SimulatedNetwork
  readonly #log: SmallLog
  /** by host: the number of faults that cut it off now */
  readonly #cuts = new Map<string, number>()
  #leader: { readonly leadership: Leadership; readonly dispatcher: Dispatcher } | undefined

  constructor(options: CaseClusterOptions) {
    const { store } = this
    const { given, clock, fail } = options
    const random = new SeededRandom(given.seed)
    const network = new SimulatedNetwork({ clock, random: random.fork() })
    this.clock = clock
    this.#options = options
    this.#random = random
    this.#network = network
    this.#log = new SmallLog(store, clock, random.fork())
    this.nodes = nodesOf(given).map(
      (name) => new CaseNode({ name, clock, network, random: random.fork(), log: options.log(name), fail }),
    )
    network.listen(LEADER.address, (connection, path) => {
      const dispatcher = this.#leader?.dispatcher
      if (!dispatcher) redirect(connection, undefined, store)
      else if (path === '/session') dispatcher.accept(connection)
      else dispatcher.acceptStream(connection)
    })
  }

  get isLeaderCutOff(): boolean {
    return this.isCutOff(LEADER.host)
  }

  isCutOff(host: string): boolean {
    return (this.#cuts.get(host) ?? 0) > 0
  }

  /** What the API gives to the handler of one request. */
  request(): ControlContext {
    return {
      view: this.store,
      proposer: this.#log,
      clock: this.clock,
      random: this.#random,
      objectId: this.#random.id(),
    }
  }

  start(): void {
    const cluster = aCluster({ featureLevel: OWN_FEATURE_LEVEL, volumesStay: true })
    const nodes = this.nodes.map(({ name }, at): Node => {
      const spec = { Role: 'worker', Availability: 'active', Labels: LABELS } as const
      return aNode(name, { spec, number: at + 1, status: { state: 'unknown', message: '', address: name } })
    })
    const objects = [cluster, ingressNetwork({ cluster, id: 'ingress', wallMs: 0 }), ...nodes]
    this.store.restore(0, objects)
    if (this.#options.given.hasLeftovers)
      for (const name of ['old-1', 'old-2']) this.nodes.at(-1)!.volumes.fill(name, {})
    this.#lead()
    for (const node of this.nodes) node.powerOn()
  }

  /** The next leader knows only the store. Open proposals of the old one are lost or applied. */
  async elect(): Promise<void> {
    const old = this.#leader
    if (!old) return
    this.#leader = undefined
    this.#log.newTerm()
    await old.leadership.end()
    await sleep(this.clock, ELECTION_MS)
    this.#lead()
  }

  /** Nothing passes between the host and any other for this long. */
  async cut(host: string, forMs: number): Promise<void> {
    const hosts = [LEADER.host, ...this.nodes.map(({ name }) => name)].filter((other) => other !== host)
    this.#cuts.set(host, (this.#cuts.get(host) ?? 0) + 1)
    for (const other of hosts) this.#network.cut(host, other)
    await sleep(this.clock, forMs)
    this.#cuts.set(host, this.#cuts.get(host)! - 1)
    for (const other of hosts) if (!this.isCutOff(host) && !this.isCutOff(other)) this.#network.heal(host, other)
  }

  #lead(): void {
    const { store } = this
    const proposer: Proposer = {
      propose: async (transaction) => {
        if (this.#leader?.leadership !== leadership) throw new CodedError('NOT_LEADER', 'the leader has changed')
        return this.#log.propose(transaction)
      },
    }
    const log = this.#options.log(LEADER.host)
    const shared = { proposer, clock: AwakeClock.of(this.clock), random: this.#random.fork(), log }
    const dispatcher = new Dispatcher({
      ...shared,
      view: store,
      subscribe: (listener) => store.subscribe(listener),
      siteFeed: (given) => new SiteDispatch(given),
      imagesOfReleases,
    })
    const leadership: Leadership = new Leadership({
      ...shared,
      store,
      dispatcher,
      consensus: { ownRaftId: '', members: () => [], remove: async () => {}, transferLeadership: async () => {} },
      acme: undefined,
      send: undefined,
      backupSteps: SIMULATED_STEPS,
      reachability: () => 'reachable',
      readIndex: async () => store.index,
    })
    this.#leader = { leadership, dispatcher }
    leadership.begin(1, new AbortController().signal, this.#options.fail)
  }
}
