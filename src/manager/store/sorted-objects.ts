// Objects sorted by id. `toArray` returns the internal array without copying it. The next change then copies the array first, so that the
// caller's array never changes. Copying 30,000 references takes about 20 µs.

interface Identified {
  readonly id: string
}

class SortedObjects<T extends Identified> {
  #items: T[] = []
  #shared = false

  get size(): number {
    return this.#items.length
  }

  toArray(): readonly T[] {
    this.#shared = true
    return this.#items
  }

  find(wanted: (item: T) => boolean): T | undefined {
    return this.#items.find(wanted)
  }

  /** Adds the object, or replaces the one with the same id. */
  put(item: T): void {
    this.#own()
    const at = search(this.#items, item.id)
    if (this.#items[at]?.id === item.id) this.#items[at] = item
    // An array that grows gets room for 16 more, but most groups keep their one object.
    else if (this.#items.length === 0) this.#items = [item]
    else this.#items.splice(at, 0, item)
  }

  delete(id: string): void {
    const at = search(this.#items, id)
    if (this.#items[at]?.id !== id) return
    this.#own()
    this.#items.splice(at, 1)
  }

  #own(): void {
    if (!this.#shared) return
    this.#items = this.#items.slice()
    this.#shared = false
  }
}

/** The position of the object with this id, or where it would be inserted. */
function search(items: readonly Identified[], id: string): number {
  let low = 0
  let high = items.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (items[middle]!.id < id) low = middle + 1
    else high = middle
  }
  return low
}

/** Limits the time that one merge takes, and the number of outdated objects that stay in memory until then. */
const MAX_UNMERGED = 1000

/**
 * All objects of a kind. Moving 30,000 references for each change would take longer than the rest of a write, so changes
 * are collected, and merged into a new sorted array when somebody reads it.
 */
export class ObjectTable<T extends Identified> {
  readonly #byId = new Map<string, T>()
  readonly #unmerged = new Set<string>()
  #sorted: readonly T[] = []

  get size(): number {
    return this.#byId.size
  }

  toArray(): readonly T[] {
    if (this.#unmerged.size > 0) this.#merge()
    return this.#sorted
  }

  get(id: string): T | undefined {
    return this.#byId.get(id)
  }

  put(item: T): void {
    this.#byId.set(item.id, item)
    this.#changed(item.id)
  }

  delete(id: string): void {
    if (this.#byId.delete(id)) this.#changed(id)
  }

  #changed(id: string): void {
    if (this.#unmerged.add(id).size >= MAX_UNMERGED) this.#merge()
  }

  #merge(): void {
    const old = this.#sorted
    const runs: (readonly T[])[] = []
    let from = 0
    for (const id of [...this.#unmerged].sort()) {
      const at = search(old, id)
      const item = this.#byId.get(id)
      runs.push(old.slice(from, at), item ? [item] : [])
      from = old[at]?.id === id ? at + 1 : at
    }
    this.#sorted = ([] as T[]).concat(...runs, old.slice(from))
    this.#unmerged.clear()
  }
}

export type Table<T extends Identified> = Pick<ObjectTable<T>, keyof ObjectTable<T>>

/** All objects of a kind in the order of their arrival, which is the same on every manager. */
export class LogTable<T extends Identified> implements Table<T> {
  readonly #byId = new Map<string, T>()
  #all: readonly T[] | undefined

  get size(): number {
    return this.#byId.size
  }

  toArray(): readonly T[] {
    this.#all ??= [...this.#byId.values()]
    return this.#all
  }

  get(id: string): T | undefined {
    return this.#byId.get(id)
  }

  put(item: T): void {
    this.#byId.set(item.id, item)
    this.#all = undefined
  }

  delete(id: string): void {
    this.#byId.delete(id)
    this.#all = undefined
  }
}

/** Objects grouped by key, each group sorted by id. Empty groups are deleted. */
export class GroupedObjects<T extends Identified> {
  readonly #groups = new Map<string, SortedObjects<T>>()

  get(key: string): readonly T[] {
    return this.#groups.get(key)?.toArray() ?? []
  }

  /** Unlike `get`, it does not make the next change copy the group. */
  find(key: string, wanted: (item: T) => boolean): T | undefined {
    return this.#groups.get(key)?.find(wanted)
  }

  put(key: string, item: T): void {
    let group = this.#groups.get(key)
    if (!group) {
      group = new SortedObjects()
      this.#groups.set(key, group)
    }
    group.put(item)
  }

  delete(key: string, id: string): void {
    const group = this.#groups.get(key)
    if (!group) return
    group.delete(id)
    if (group.size === 0) this.#groups.delete(key)
  }
}
