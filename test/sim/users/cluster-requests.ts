// Carries the requests of users to a leader, writes them and their outcomes to the log, and remembers those that have no answer yet.

import { CodedError, errorMessage } from '../../../src/lib/errors.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import type { Transaction } from '../../../src/manager/store/types.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import type { OperatorContext } from './cluster-operator.ts'

const ANSWER_LIMIT_MS = 300_000

export class Requests {
  made = 0
  acknowledged = 0
  readonly #cluster: SimulatedCluster
  readonly #random: SeededRandom
  readonly #pending = new Set<{ readonly text: string; readonly sinceMs: number; readonly isAlive: () => boolean }>()

  constructor(cluster: SimulatedCluster, random: SeededRandom) {
    this.#cluster = cluster
    this.#random = random
  }

  /** @param machine a manager that believes that it leads */
  contextOf(machine: SimMachine): OperatorContext {
    const manager = machine.manager!
    return {
      ...manager.volumeLoops(),
      view: manager.store,
      proposer: { propose: (transaction) => this.propose(machine, transaction, 'userProposer') },
      clock: this.#cluster.clock,
      random: this.#random,
      objectId: this.#random.id(),
      signal: new AbortController().signal,
      observation: { leaderId: manager.nodeId, reachability: (nodeId) => manager.reachability(nodeId) },
    }
  }

  /** @param by writes of users are refused on full disks */
  async propose(
    machine: SimMachine,
    transaction: Transaction,
    by: 'proposer' | 'userProposer' = 'proposer',
  ): Promise<number> {
    const { manager } = machine
    if (!manager) throw new CodedError('NOT_LEADER', 'the manager has ended')
    const index = await manager[by].propose(transaction)
    if (machine.manager === manager) this.#cluster.checkers.acknowledged(index, manager.store)
    this.acknowledged++
    return index
  }

  /** Never rejects: a refusal goes to the log, and any other error fails the run. */
  async track(machine: SimMachine, text: string, perform: () => Promise<unknown>): Promise<void> {
    const cluster = this.#cluster
    const { manager } = machine
    const name = `#${++this.made}`
    const pending = { text, sinceMs: cluster.clock.nowMs(), isAlive: () => machine.manager === manager }
    this.#pending.add(pending)
    cluster.trace(name, `${text} (asked of ${machine.host})`)
    try {
      await perform()
      cluster.trace(name, 'done')
    } catch (error) {
      if (error instanceof CodedError) cluster.trace(name, `${error.code}: ${errorMessage(error)}`)
      else if (pending.isAlive() || !isAbort(error)) cluster.fail(error)
    } finally {
      this.#pending.delete(pending)
    }
  }

  /** Requests that a running manager has not answered in time. */
  hanging(): readonly string[] {
    const nowMs = this.#cluster.clock.nowMs()
    return [...this.#pending].flatMap(({ text, sinceMs, isAlive }) =>
      isAlive() && nowMs - sinceMs > ANSWER_LIMIT_MS ? [`'${text}' has no outcome`] : [],
    )
  }
}

function isAbort(error: unknown): boolean {
  return error instanceof Error && error.name === 'AbortError'
}
