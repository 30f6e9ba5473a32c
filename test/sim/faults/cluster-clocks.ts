// Sets the wall clocks of a simulated cluster wrong, and right again. Certificates have no dates here, so connections are not affected.

import type { SeededRandom } from '../../../src/lib/random.ts'
import { clockProblems } from '../../../src/manager/problems/node-faults.ts'
import { isOlder } from '../../../src/manager/tasks/slots.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import type { Observer, SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

const DAY_MS = 86_400_000
const NOTICED_MS = 25_000
const TURN_MS = 15_000

export class WrongClocks {
  readonly #cluster: SimulatedCluster
  readonly #random: SeededRandom
  #isActive = false

  constructor(cluster: SimulatedCluster, random: SeededRandom) {
    this.#cluster = cluster
    this.#random = random
    cluster.observers.add(({ old, new: next }, view) => {
      if (old || next?.kind !== 'task' || next.slot === 0) return
      const later = view
        .tasksOfSlot(next.serviceId, next.slot)
        .find((one) => one.meta.version < next.meta.version && isOlder(next, one))
      if (later)
        throw new ClusterViolation('tasks keep their order', `the new task ${next.id} counts as older than ${later.id}`)
    })
  }

  /** Until `heal`, one clock after another is wrong, half of the time the leader's. */
  begin(): void {
    this.#isActive = true
    const turn = (): void => {
      const { machines, clock } = this.#cluster
      const leader = this.#random.float() < 0.5 ? this.#cluster.leader() : undefined
      const machine = leader ?? machines[this.#random.below(machines.length)]!
      this.#set(machine, this.#error())
      clock.setTimer(TURN_MS * this.#random.float(), () => {
        if (!this.#isActive) return
        this.#set(machine, 0)
        turn()
      })
    }
    turn()
  }

  heal(): void {
    this.#isActive = false
    for (const machine of this.#cluster.machines) machine.setClock(0)
  }

  /** In a cluster at rest, the leader's clock and then another one are wrong for a while. */
  async mislead(): Promise<void> {
    const cluster = this.#cluster
    const leader = cluster.leader()!
    const ready = cluster.machines.filter(
      ({ files }) => leader.manager!.store.get('node', files?.nodeId ?? '')?.status.state === 'ready',
    )
    const observer: Observer = ({ old, new: next }) => {
      if (old?.kind === 'node' && next?.kind === 'node' && old.status.state === 'ready' && next.status.state === 'down')
        throw new ClusterViolation('a wrong clock costs no task', `${next.description.Hostname} is down`)
    }
    cluster.observers.add(observer)
    for (const machine of [leader, ...ready.filter((one) => one !== leader).slice(0, 1)]) {
      await this.#expect(machine, this.#error(), ready)
      await this.#expect(machine, 0, ready)
    }
    cluster.observers.delete(observer)
  }

  async #expect(machine: SimMachine, aheadMs: number, ready: readonly SimMachine[]): Promise<void> {
    const cluster = this.#cluster
    this.#set(machine, aheadMs)
    await cluster.advance(NOTICED_MS)
    // Of two nodes, nobody can tell which one is right.
    const odd = ready.length === 2 ? ready.filter((one) => one !== cluster.leader()) : [machine]
    const wanted = aheadMs === 0 || ready.length === 1 ? [] : odd.map(({ files }) => files?.nodeId)
    const listed = clockProblems(cluster.leader()!.manager!.store)
    if (listed.map(({ Object: { ID } }) => ID).join() !== wanted.join())
      throw new ClusterViolation(
        'a wrong clock is named',
        `${machine.host}: ${JSON.stringify(listed.map(({ Summary }) => Summary))}`,
      )
    if (listed.length > 0) cluster.mark('a wrong clock is named')
  }

  #error(): number {
    const errors = [365 * DAY_MS, DAY_MS, -DAY_MS, -365 * DAY_MS, -this.#cluster.clock.wallMs()]
    return errors[this.#random.below(errors.length)]!
  }

  #set(machine: SimMachine, aheadMs: number): void {
    this.#cluster.trace(machine.host, `its clock is ${Math.round(aheadMs / DAY_MS)} days ahead`)
    machine.setClock(aheadMs)
  }
}
