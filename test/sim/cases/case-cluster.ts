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
import type { MaintenanceContext } from '../../../src/manager/control/volumes/volume-maintenance.ts'
import { Dispatcher } from '../../../src/manager/dispatcher/dispatcher.ts'
import { redirect } from '../../../src/manager/dispatcher/redirect.ts'
import { Leadership } from '../../../src/manager/leadership.ts'
import { SiteDispatch } from '../../../src/manager/proxy/site-dispatch.ts'
import { imagesOfReleases } from '../../../src/manager/specs/release-needs.ts'
import { Store } from '../../../src/manager/store/store.ts'
import type { Proposer } from '../../../src/manager/store/types.ts'
import { SmallLog } from '../../manager/support/small-log.ts'
import { aCluster, aNode } from '../../support/objects.ts'
import { SIMULATED_STEPS } from '../machine/simulated-backups.ts'
import type { FileSystem } from '../machine/simulated-folders.ts'
import { SimulatedRepository } from '../machine/simulated-repository.ts'
import { SimulatedNetwork } from '../world/network.ts'
import type { VirtualClock } from '../world/virtual-clock.ts'
import { type Case, has, nodesOf, servicesOf } from './case.ts'
import type { CaseKernel } from './case-kernel.ts'
import { CaseNode, LEADER } from './case-node.ts'
import { folderOf, LABELS } from './service-spec.ts'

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
  readonly repository = new SimulatedRepository()
  readonly nodes: readonly CaseNode[]
  readonly #options: CaseClusterOptions
  readonly #random: SeededRandom
  readonly #network: SimulatedNetwork
  readonly #log: SmallLog
  /** Each has the hosts on one side of a cut. */
  readonly #cuts = new Set<readonly string[]>()
  #leader: Leadership | undefined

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
    const shared = { clock, network, fail, repository: this.repository, fileServer: new Map() as FileSystem }
    this.nodes = nodesOf(given).map((name) => {
      const reach = (to: string): CaseKernel | undefined =>
        this.passes(name, to) ? this.nodes.find((node) => node.name === to)?.kernel : undefined
      return new CaseNode({ ...shared, name, reach, random: random.fork(), log: options.log(name) })
    })
  }

  get hasLeader(): boolean {
    return this.#leader !== undefined
  }

  passes(from: string, to: string): boolean {
    return this.#network.passes(from, to)
  }

  /** What the API gives to the handler of one request. */
  request(): ControlContext {
    if (!this.hasLeader) throw new CodedError('NOT_LEADER', 'the cluster has no leader')
    return {
      view: this.store,
      proposer: this.#log,
      clock: this.clock,
      random: this.#random,
      objectId: this.#random.id(),
    }
  }

  /** The same for a request that asks the nodes. */
  maintenance(): MaintenanceContext {
    const loops = this.#leader?.volumes
    if (!loops) throw new CodedError('NOT_LEADER', 'the cluster has no leader')
    return { ...this.request(), ...loops, signal: new AbortController().signal }
  }

  start(): void {
    const cluster = aCluster()
    const nodes = this.nodes.map(({ name }, at): Node => {
      const spec = { Role: 'worker', Availability: 'active', Labels: LABELS } as const
      return aNode(name, { spec, number: at + 1, status: { state: 'unknown', message: '', address: name } })
    })
    const objects = [cluster, ingressNetwork({ cluster, id: 'ingress', wallMs: 0 }), ...nodes]
    this.store.restore(0, objects)
    if (this.#options.given.hasLeftovers)
      for (const name of ['old-1', 'old-2']) this.nodes.at(-1)!.volumes.fill(name, {})
    for (const { name: service } of servicesOf(this.#options.given).filter((one) => has(one, 'bind')))
      for (const { name, folders } of this.nodes) folders.set(folderOf(service), [{ id: name, name: '', wallMs: 0 }])
    this.#lead()
    for (const node of this.nodes) node.powerOn()
  }

  /** The next leader knows only the store. Open proposals of the old one are lost or applied. */
  async elect(afterMs = ELECTION_MS): Promise<void> {
    const old = this.#leader
    if (!old) return
    this.#leader = undefined
    this.#log.newTerm()
    await old.end()
    await sleep(this.clock, afterMs)
    this.#lead()
  }

  async rebootLeader(forMs: number): Promise<void> {
    if (this.hasLeader) this.#network.powerOff(LEADER.host)
    await this.elect(forMs)
  }

  /** Nothing passes between these hosts and the others for this long. */
  async cut(side: readonly string[], forMs: number): Promise<void> {
    const others = [LEADER.host, ...this.nodes.map(({ name }) => name)].filter((host) => !side.includes(host))
    const pairs = side.flatMap((a) => others.map((b) => [a, b] as const))
    this.#cuts.add(side)
    for (const [a, b] of pairs) this.#network.cut(a, b)
    await sleep(this.clock, forMs)
    this.#cuts.delete(side)
    for (const [a, b] of pairs)
      if ([...this.#cuts].every((cut) => cut.includes(a) === cut.includes(b))) this.#network.heal(a, b)
  }

  #lead(): void {
    const { store } = this
    this.#network.powerOn(LEADER.host)
    this.#network.listen(LEADER.address, (connection, path) => {
      if (!this.hasLeader) redirect(connection, undefined, store)
      else if (path === '/session') dispatcher.accept(connection)
      else dispatcher.acceptStream(connection)
    })
    const proposer: Proposer = {
      propose: async (transaction) => {
        if (this.#leader !== leadership) throw new CodedError('NOT_LEADER', 'the leader has changed')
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
    this.#leader = leadership
    leadership.begin(1, new AbortController().signal, this.#options.fail)
  }
}
