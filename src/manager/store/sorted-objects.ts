// Objects sorted by id. `toArray` returns the internal array without copying it. The next change then copies the array first, so that the
// caller's array never changes. Copying 30,000 references takes about 20 µs.

interface Identified {
  readonly id: string
}

/**
 * In an array up to this length, comparing all references is faster than a binary search, which has to fetch objects and ids from memory.
 */
const SCANNED_UP_TO = 256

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

  filter(wanted: (item: T) => boolean): readonly T[] {
    return this.#items.filter(wanted)
  }

  swap(old: T, next: T): void {
    this.#own()
    this.#items[this.#items.length <= SCANNED_UP_TO ? this.#items.indexOf(old) : search(this.#items, old.id)] = next
  }

  /** Adds the object, or replaces the one with the same id. */
  put(item: T): void {
    this.#own()
    const at = search(this.#items, item.id)
    if (this.#items[at]?.id === item.id) this.#items[at] = item
    // Create an array of exact size: growing an array allocates 16 spare slots, but most groups only ever have one object.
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

/** After this many insertions and deletions, `ObjectTable` merges them into its sorted array. This limits the time that one merge takes. */
const MAX_UNMERGED = 1000

/** Holds the current version of one object, so that an update need not touch the sorted array. */
interface Row<T> extends Identified {
  item: T
}

/**
 * All objects of a kind, sorted by id. Inserting each new object into a sorted array of 150,000 would take longer than the rest of a write.
 * So new and deleted ids are collected, and merged into the array in batches. A new version of an object only changes its row.
 */
export class ObjectTable<T extends Identified> {
  readonly #byId = new Map<string, Row<T>>()
  readonly #unmerged = new Set<string>()
  #sorted: readonly Row<T>[] = []
  #all: readonly T[] | undefined

  get size(): number {
    return this.#byId.size
  }

  toArray(): readonly T[] {
    if (this.#unmerged.size > 0) this.#merge()
    this.#all ??= this.#sorted.map((row) => row.item)
    return this.#all
  }

  get(id: string): T | undefined {
    return this.#byId.get(id)?.item
  }

  put(item: T): void {
    const { id } = item
    const row = this.#byId.get(id)
    this.#all = undefined
    if (row) row.item = item
    else {
      this.#byId.set(id, { id, item })
      this.#moved(id)
    }
  }

  delete(id: string): void {
    if (!this.#byId.delete(id)) return
    this.#all = undefined
    this.#moved(id)
  }

  #moved(id: string): void {
    if (this.#unmerged.add(id).size >= MAX_UNMERGED) this.#merge()
  }

  #merge(): void {
    const old = this.#sorted
    const runs: (readonly Row<T>[])[] = []
    let from = 0
    for (const id of [...this.#unmerged].sort()) {
      const at = search(old, id)
      const row = this.#byId.get(id)
      runs.push(old.slice(from, at), row ? [row] : [])
      from = old[at]?.id === id ? at + 1 : at
    }
    this.#sorted = ([] as Row<T>[]).concat(...runs, old.slice(from))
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

  /** Finds an object in the group. This is cheaper than `get`, after which the next change has to copy the group's array. */
  find(key: string, wanted: (item: T) => boolean): T | undefined {
    return this.#groups.get(key)?.find(wanted)
  }

  filter(key: string, wanted: (item: T) => boolean): readonly T[] {
    return this.#groups.get(key)?.filter(wanted) ?? []
  }

  /** Replaces an object of the group with its next version. */
  swap(key: string, old: T, next: T): void {
    this.#groups.get(key)?.swap(old, next)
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
