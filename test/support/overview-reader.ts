// Applies the lines of an overview, as the page does.

import type { OverviewJson } from '../../src/api/observe/overview.ts'

export class OverviewReader {
  readonly #objects = new Map<string, object>()

  /** @throws if the line repeats what the reader has, or removes what it has not */
  read({ Complete, Nodes, Services, Tasks, Removed }: OverviewJson): this {
    if (Complete) this.#objects.clear()
    for (const id of Removed) if (!this.#objects.delete(id)) throw new Error(`${id} is removed, but was never sent`)
    for (const object of [...Nodes, ...Services, ...Tasks]) {
      const json = JSON.stringify(object)
      if (JSON.stringify(this.#objects.get(object.ID)) === json) throw new Error(`${json} is sent again`)
      this.#objects.set(object.ID, object)
    }
    return this
  }

  /** the JSON of each object, sorted */
  get snapshot(): readonly string[] {
    return [...this.#objects.values()].map((object) => JSON.stringify(object)).sort()
  }
}
