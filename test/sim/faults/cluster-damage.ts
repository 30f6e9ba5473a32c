// Damages the storage of workers while faults last. LevelFile notices a file that is missing, empty, cut short or has a wrong byte, and the
// worker then begins with an empty storage. Only a storage that is older as a whole looks sound.

import type { SeededRandom } from '../../../src/lib/random.ts'
import { DAMAGES } from '../../support/file-damage.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

const EVERY_MS = 2_000
/** By then a worker has usually stored an assignment, and not yet started its container. */
const ARRIVAL_MS = 100
/** An older storage is the harder case, so it comes more often. */
const CHOICES = [...DAMAGES, 'older', 'older', 'older'] as const

export class WorkerDamage {
  readonly #cluster: SimulatedCluster
  readonly #random: SeededRandom
  /** by node id: sets the disk back to a moment at which a task had just been assigned */
  readonly #snapshots = new Map<string, () => void>()
  /** tasks that the managers have deleted, and after how many restores */
  readonly #deleted = new Map<string, number>()
  /** Tasks that were deleted and had no container when their node's storage was damaged. A restore may bring them back. */
  readonly #barred = new Set<string>()

  constructor(cluster: SimulatedCluster, random: SeededRandom) {
    this.#cluster = cluster
    this.#random = random
    cluster.observers.add(({ old, new: task }) => {
      if (old?.kind === 'task' && !task) this.#deleted.set(old.id, cluster.rewinds)
      if (task?.kind !== 'task' || task.status.state !== 'assigned') return
      cluster.clock.setTimer(ARRIVAL_MS, () => {
        const machine = cluster.machineOf(task.nodeId)
        if (machine && !this.#snapshots.has(task.nodeId)) this.#snapshots.set(task.nodeId, machine.workerDisk.freeze())
      })
    })
    for (const { engine } of cluster.machines) {
      const { onProgram } = engine
      engine.onProgram = (task, event) => {
        onProgram(task, event)
        if (event.kind !== 'start' || !this.#barred.has(`${cluster.rewinds} ${task.nodeId} ${task.id}`)) return
        cluster.guard(() => {
          throw new ClusterViolation('a damaged worker starts no forgotten task', task.id)
        })
      }
    }
  }

  begin(lasts: () => boolean): void {
    const { clock, machines } = this.#cluster
    clock.setTimer(this.#random.float() * 2 * EVERY_MS, () => {
      if (!lasts()) return
      const machine = machines[this.#random.below(machines.length)]!
      if (machine.up && !machine.busy && !machine.isStalled) this.#damage(machine)
      this.begin(lasts)
    })
  }

  #damage(machine: SimMachine): void {
    const cluster = this.#cluster
    const { nodeId } = machine.files!
    const setBack = this.#snapshots.get(nodeId)
    const damage = CHOICES[this.#random.below(CHOICES.length)]!
    if (damage === 'older' && !setBack) return
    cluster.trace(machine.host, `swarmd is killed, and the worker's storage is damaged: ${damage}`)
    cluster.mark(damage === 'older' ? "a worker's storage is older" : "a worker's storage is lost")
    machine.kill()
    if (damage === 'older') setBack?.()
    else machine.workerDisk.erase()
    const present = new Set(machine.engine.containers().map(({ taskId }) => taskId))
    for (const [id, rewinds] of this.#deleted) if (!present.has(id)) this.#barred.add(`${rewinds} ${nodeId} ${id}`)
    machine.start()
  }
}
