// The fragments (see fragment.ts) that are loaded in the kernel. Several can contain the same chain or element, for example when a new
// container gets the address of one that is still stopping. The kernel has it only once, and must keep it while any fragment has it.

import { EMPTY_FRAGMENT, type Fragment } from './fragment.ts'
import { isMemberElement } from './members.ts'

export type FragmentId = string

/**
 * The affected fragments before and after a change. Both lists keep the order of `FragmentMap.values`, because the later fragment wins if
 * two contain the same chain or element.
 */
export interface Replacement {
  readonly before: readonly Fragment[]
  readonly after: readonly Fragment[]
}

export class FragmentMap {
  readonly #byId = new Map<FragmentId, Fragment>()
  /** For the key of each chain or set element: the ids of the fragments that contain it. */
  readonly #owners = new Map<string, readonly FragmentId[]>()

  get(id: FragmentId): Fragment {
    return this.#byId.get(id) ?? EMPTY_FRAGMENT
  }

  values(): readonly Fragment[] {
    return [...this.#byId.values()]
  }

  clear(): void {
    this.#byId.clear()
    this.#owners.clear()
  }

  set(id: FragmentId, fragment: Fragment): void {
    for (const key of keysOf(this.get(id))) {
      const others = this.#ownersOf(key).filter((owner) => owner !== id)
      if (others.length > 0) this.#owners.set(key, others)
      else this.#owners.delete(key)
    }
    for (const key of keysOf(fragment)) this.#owners.set(key, [...this.#ownersOf(key), id])
    if (fragment.chains.size + fragment.bridgeChains.size + fragment.elements.length === 0) this.#byId.delete(id)
    else this.#byId.set(id, fragment)
  }

  /** Sets the fragments. Returns their old and new versions, together with all fragments that share a chain or element with them. */
  replace(next: ReadonlyMap<FragmentId, Fragment>): Replacement {
    const keys = [...next].flatMap(([id, fragment]) => [...keysOf(this.get(id)), ...keysOf(fragment)])
    const ids = new Set([...next.keys(), ...keys.flatMap((key) => this.#ownersOf(key))])
    const before = this.#among(ids)
    for (const [id, fragment] of next) this.set(id, fragment)
    return { before, after: this.#among(ids) }
  }

  #ownersOf(key: string): readonly FragmentId[] {
    return this.#owners.get(key) ?? []
  }

  #among(ids: ReadonlySet<FragmentId>): readonly Fragment[] {
    return [...this.#byId.keys()].filter((id) => ids.has(id)).map((id) => this.get(id))
  }
}

/**
 * Returns the keys of a fragment's chains and set elements, to find fragments that share one. Elements of the member maps (members.ts) are
 * left out: there are many of them, and no two fragments share one.
 */
function keysOf({ chains, bridgeChains, elements }: Fragment): readonly string[] {
  return [
    ...chains.keys(),
    ...bridgeChains.keys(),
    ...elements.filter((element) => !isMemberElement(element)).map(({ table, set, key }) => `${table} ${set} ${key}`),
  ]
}
