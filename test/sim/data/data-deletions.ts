// Rule 5: nothing deletes the last disk that has some write, unless the operator has removed that volume. The checker compares the disks of
// all machines with those of its last look, so it does not matter which command has deleted one.

import type { SimMachine } from '../cluster/cluster-machine.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import { allDisks, type Contents, contains, isSameLine, type PlacedDisk } from './data-contents.ts'

/** A command to delete may be on its way for this long after the disk with the descendant was lost. */
const COMMAND_TAKES_MS = 30_000

/** What `volume rm` may delete. */
export interface Removal {
  readonly contents: readonly Contents[]
  /** the ids under which the volume's copies lie, which go with it; undefined for a kept volume */
  readonly copiesOf: readonly string[] | undefined
}

export class Deletions {
  readonly #cluster: SimulatedCluster
  readonly #removals = new Set<Removal>()
  readonly #erased: { readonly writes: Contents; readonly atMs: number }[] = []
  #seen: readonly PlacedDisk[] = []

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster
  }

  /** Returns a function that takes the permission back. */
  allow(removal: Removal): () => void {
    this.#removals.add(removal)
    return () => this.#removals.delete(removal)
  }

  /** Whether the operator has removed a volume of this line. Its node may have been down, and still have it. */
  isGivenUp(writes: Contents): boolean {
    return [...this.#removals].some(
      ({ contents, copiesOf }) => copiesOf !== undefined && contents.some((one) => isSameLine(one, writes)),
    )
  }

  /** Call this before a machine loses its disk. @throws {ClusterViolation} */
  erasing(machine: SimMachine): void {
    this.look()
    const atMs = this.#cluster.clock.nowMs()
    for (const disk of this.#seen) if (disk.machine === machine) this.#erased.push({ writes: disk.writes, atMs })
    this.#seen = this.#seen.filter((disk) => disk.machine !== machine)
  }

  /** @throws {ClusterViolation} */
  look(): void {
    const before = this.#seen
    const disks = allDisks(this.#cluster.machines)
    this.#seen = disks
    for (const gone of before) {
      if (gone.writes.length === 0 || disks.some(({ writes }) => writes === gone.writes)) continue
      const isLast = !disks.some(({ writes }) => contains(writes, gone.writes))
      if (isLast && !this.#isExcused(gone)) {
        const what = gone.kind === 'copy' ? `a copy of ${gone.writes[0]?.name}` : gone.name
        throw new ClusterViolation('the last data is never deleted', `${what} on ${gone.machine.host} is gone`)
      }
      if (isLast) this.#cluster.mark('last data removed on request')
      else if (gone.kind === 'kept') this.#cluster.mark('kept volume deleted')
    }
  }

  #isExcused({ kind, name, writes }: PlacedDisk): boolean {
    const sinceMs = this.#cluster.clock.nowMs() - COMMAND_TAKES_MS
    if (this.#erased.some((erased) => erased.atMs > sinceMs && contains(erased.writes, writes))) return true
    return [...this.#removals].some(({ contents, copiesOf }) => {
      if (kind !== 'copy' || copiesOf === undefined) return contents.some((one) => contains(one, writes))
      return copiesOf.includes(name) || contents.some((one) => isSameLine(one, writes))
    })
  }
}
