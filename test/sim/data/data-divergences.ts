// Rule 3: where one line of data has grown apart on two nodes, the cluster names both and starts nothing on them until the operator chooses.

import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import type { Claims, Start } from './data-claims.ts'
import { allDisks, type Contents, contains } from './data-contents.ts'

/** A `volume check` may be older than a choice that began this long before its answer. */
const CHECK_TAKES_MS = 60_000

/** The arguments of each `swarmctl volume use` in a text. */
export function choicesIn(text: string): readonly string[] {
  return [...text.matchAll(/volume use (?:--\S+ )*([\w.-]+\/[\w.-]*\w)/g)].map((match) => match[1]!)
}

export class Divergences {
  readonly #cluster: SimulatedCluster
  /** data that a task has left behind because the cluster did not know it, and that `volume check` has not named yet */
  #unnamed: { readonly name: string; readonly writes: Contents }[] = []
  /** by `host/name`: since when `volume check` asks for a choice */
  readonly #namedMs = new Map<string, number>()
  /** the writes that the operator or a failover has replaced by a copy */
  readonly #givenUp: Contents[] = []
  #dissolvedMs = Number.NEGATIVE_INFINITY

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster
  }

  leftBehind(name: string, writes: Contents): void {
    this.#cluster.mark('start while newer data is out of sight')
    if (!this.#givenUp.some((one) => contains(one, writes))) this.#unnamed.push({ name, writes })
  }

  givenUp(writes: Contents): void {
    this.#givenUp.push([...writes])
  }

  checked(problems: readonly string[]): void {
    const nowMs = this.#cluster.clock.nowMs()
    const choices = problems.flatMap(choicesIn)
    if (choices.length > 0) this.#cluster.mark('divergence named')
    this.#unnamed = this.#unnamed.filter(({ name }) => !choices.some((choice) => choice.endsWith(`/${name}`)))
    this.#namedMs.clear()
    if (nowMs - this.#dissolvedMs > CHECK_TAKES_MS) for (const choice of choices) this.#namedMs.set(choice, nowMs)
  }

  /** The operator chooses or removes a volume of this name. */
  decided(name: string): void {
    this.#unnamed = this.#unnamed.filter((one) => !name.startsWith(one.name))
    this.dissolved()
  }

  /** One side may be gone, or the cluster may have forgotten it. */
  dissolved(): void {
    this.#dissolvedMs = this.#cluster.clock.nowMs()
    this.#namedMs.clear()
  }

  /** @throws {ClusterViolation} */
  starts({ machine, task, mount, assignment }: Start): void {
    const place = `${machine.host}/${mount.name}`
    if (assignment.atMs > (this.#namedMs.get(place) ?? Infinity))
      throw new ClusterViolation('diverged data waits for a choice', `${task.id} starts on ${place}`)
  }

  /** When all nodes have reported, the list must become empty. */
  complaints(claims: Claims): readonly string[] {
    const disks = allDisks(this.#cluster.machines)
    return this.#unnamed.flatMap(({ name, writes }) => {
      const disk = disks.find((one) => one.writes === writes)
      const isInUse = claims.named(name).some((claim) => !claim.writes || contains(claim.writes, writes))
      return disk && !isInUse ? [`volume check does not name the diverged ${disk.machine.host}/${disk.name}`] : []
    })
  }
}
