// Workers that run a swarmd below the floor for a while, as after a package was installed from an old repository. Their containers go on.

import { OLDEST_LEVEL } from '../../../src/api/feature-levels.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import { OWN_FEATURE_LEVEL } from '../../../src/manager/store/own-level.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'

const EVERY_MS = 10_000
/** longer than the tasks of the simulator wait for a lost volume */
const MAX_STAY_MS = 90_000

export class SetBacks {
  readonly #cluster: SimulatedCluster
  readonly #random: SeededRandom

  constructor(cluster: SimulatedCluster, random: SeededRandom) {
    this.#cluster = cluster
    this.#random = random
  }

  begin(lasts: () => boolean): void {
    const { clock, machines } = this.#cluster
    const random = this.#random
    clock.setTimer(random.float() * 2 * EVERY_MS, () => {
      if (!lasts()) return
      const machine = machines[random.below(machines.length)]!
      if (machine.files?.role === 'worker' && !machine.busy && !machine.isTooOld) {
        this.#install(machine, 1 + random.below(OLDEST_LEVEL - 1))
        clock.setTimer(random.float() * MAX_STAY_MS, () => this.#upgrade(machine))
      }
      this.begin(lasts)
    })
  }

  heal(): void {
    for (const machine of this.#cluster.machines) this.#upgrade(machine)
  }

  #upgrade(machine: SimMachine): void {
    if (!machine.isTooOld) return
    if (machine.busy || machine.isStalled) this.#cluster.clock.setTimer(1_000, () => this.#upgrade(machine))
    else this.#install(machine, OWN_FEATURE_LEVEL)
  }

  #install(machine: SimMachine, featureLevel: number): void {
    this.#cluster.trace(machine.host, `swarmd is killed, and gets the level ${featureLevel}`)
    machine.kill()
    machine.featureLevel = featureLevel
    machine.start()
  }
}
