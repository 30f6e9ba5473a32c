// User-defined resources of a node (`--node-generic-resource`). A resource has either a quantity (SSD=3) or names (gpu=UUID1).

import type { GenericResource } from '../../api/spec.ts'

export type GenericResources = readonly GenericResource[]

/**
 * A node's generic resources that no task uses. At first, these are all of the node's resources (`total`); `take`
 * subtracts what a task uses.
 */
export class FreeGenericResources {
  readonly #counts = new Map<string, number>()
  readonly #names = new Map<string, Set<string>>()
  readonly #preferred = new Set<string>()

  constructor(total: GenericResources) {
    for (const { DiscreteResourceSpec: counted, NamedResourceSpec: named } of total) {
      if (counted?.Kind) this.#counts.set(counted.Kind, (this.#counts.get(counted.Kind) ?? 0) + (counted.Value ?? 0))
      if (named?.Kind && named.Value) {
        const names = this.#names.get(named.Kind) ?? new Set()
        this.#names.set(named.Kind, names.add(named.Value))
      }
    }
  }

  take(given: GenericResources): void {
    for (const { DiscreteResourceSpec: counted, NamedResourceSpec: named } of given) {
      if (counted?.Kind) this.#counts.set(counted.Kind, (this.#counts.get(counted.Kind) ?? 0) - (counted.Value ?? 0))
      if (named?.Kind && named.Value) this.#names.get(named.Kind)?.delete(named.Value)
    }
  }

  /** Makes `choose` pick the named resources in `given` before others, if they are free. */
  preferring(given: GenericResources): this {
    for (const { NamedResourceSpec: named } of given) {
      if (named?.Kind && named.Value) this.#preferred.add(`${named.Kind}=${named.Value}`)
    }
    return this
  }

  /** Chooses free resources for a task, and takes named resources in the order of their names. Returns undefined if not enough are free. */
  choose(wanted: GenericResources): GenericResources | undefined {
    const given: GenericResource[] = []
    for (const { DiscreteResourceSpec: asked } of wanted) {
      if (!asked?.Kind) continue
      const { Kind, Value = 0 } = asked
      const rank = (name: string): number => Number(!this.#preferred.has(`${Kind}=${name}`))
      const names = [...(this.#names.get(Kind) ?? [])].sort().sort((a, b) => rank(a) - rank(b))
      if (names.length > 0) {
        if (names.length < Value) return undefined
        for (const name of names.slice(0, Value)) given.push({ NamedResourceSpec: { Kind, Value: name } })
      } else {
        if ((this.#counts.get(Kind) ?? 0) < Value) return undefined
        given.push({ DiscreteResourceSpec: { Kind, Value } })
      }
    }
    return given
  }

  /** Whether all these resources are still free, including the exact names of named resources. */
  covers(given: GenericResources): boolean {
    return given.every(({ DiscreteResourceSpec: counted, NamedResourceSpec: named }) => {
      if (named?.Kind && named.Value) return this.#names.get(named.Kind)?.has(named.Value) ?? false
      return !counted?.Kind || (this.#counts.get(counted.Kind) ?? 0) >= (counted.Value ?? 0)
    })
  }
}

/** The resources that cover any one of the lists: all named resources, and the highest quantity of each kind. */
export function largestOf(lists: readonly GenericResources[]): GenericResources {
  const most = new Map<string, number>()
  for (const list of lists) {
    const sums = new Map<string, number>()
    for (const { DiscreteResourceSpec: counted } of list) {
      if (counted?.Kind) sums.set(counted.Kind, (sums.get(counted.Kind) ?? 0) + (counted.Value ?? 0))
    }
    for (const [kind, sum] of sums) most.set(kind, Math.max(sum, most.get(kind) ?? 0))
  }
  const named = lists.flat().filter(({ NamedResourceSpec }) => NamedResourceSpec)
  return [...named, ...[...most].map(([Kind, Value]) => ({ DiscreteResourceSpec: { Kind, Value } }))]
}
