// A map from an owner to a set of keys, for example from a service to its end points.

export class SetMap {
  readonly #members = new Map<string, Set<string>>()

  of(owner: string): ReadonlySet<string> {
    return this.#members.get(owner) ?? new Set()
  }

  add(owner: string, member: string): void {
    const members = this.#members.get(owner)
    if (members) members.add(member)
    else this.#members.set(owner, new Set([member]))
  }

  delete(owner: string, member: string): void {
    const members = this.#members.get(owner)
    members?.delete(member)
    if (members?.size === 0) this.#members.delete(owner)
  }

  deleteAll(owner: string): void {
    this.#members.delete(owner)
  }

  clear(): void {
    this.#members.clear()
  }
}
