// Limits the size that a stack's files expand to. Aliases, variables, `extends`, `include`, `env_file` and port ranges can each multiply a
// small file, so they all count toward the same totals.

import { resolve } from 'node:path'
import { LIMITS } from '../../api/limits.ts'
import { ValueError } from '../../lib/go-text/strconv.ts'
import { located } from './fields.ts'
import type { Lookup } from './interpolate.ts'
import type { Node } from './node.ts'

/** The totals of one stack. When a limit is exceeded, the methods throw a ValueError that names it; `addTree` throws a ComposeError. */
export class StackSize {
  /** the absolute paths of the files that `addFile` has counted */
  readonly files = new Set<string>()
  #values = 0
  #textBytes = 0
  #ports = 0

  add(values: number, textBytes: number): void {
    this.#values += values
    this.#textBytes += textBytes
    if (this.#values > LIMITS.stackValues) throw tooLarge(`${LIMITS.stackValues} keys and values`)
    if (this.#textBytes > LIMITS.stackTextBytes) throw tooLarge(`${LIMITS.stackTextBytes} bytes of text`)
  }

  addFile(path: string, values: number, textBytes: number): void {
    this.files.add(resolve(path))
    this.add(values, textBytes)
  }

  addPorts(count: number): void {
    this.#ports += count
    if (this.#ports > LIMITS.expandedPorts) {
      throw tooLarge(`${LIMITS.expandedPorts} ports; a service can publish ${LIMITS.servicePorts}`)
    }
  }

  /** @throws {ComposeError} with the position at which a limit is reached */
  addTree(node: Node): void {
    const text = node.kind === 'scalar' && typeof node.value === 'string' ? node.value : ''
    const keys = node.kind === 'map' ? [...node.entries.keys()] : []
    const textBytes = keys.reduce((sum, key) => sum + key.length, text.length)
    located(node, () => this.add(1 + keys.length, textBytes))
    if (node.kind === 'list') for (const item of node.items) this.addTree(item)
    if (node.kind === 'map') for (const entry of node.entries.values()) this.addTree(entry.node)
  }

  /** Returns a lookup that counts each value that it finds. */
  counting(lookup: Lookup): Lookup {
    return (name) => {
      const value = lookup(name)
      this.add(0, value?.length ?? 0)
      return value
    }
  }
}

function tooLarge(limit: string): ValueError {
  return new ValueError(`the stack is too large: its files expand to more than ${limit}`)
}
