// Reads Docker's settings as Go's JSON decoder does: only the first value counts, names of fields match in any case, null is like absent,
// and a value of the wrong type affects only its own field.

import { errorMessage } from '../../lib/errors.ts'
import { ValueError } from '../../lib/go-text/strconv.ts'

/**
 * Returns the first JSON value, which is undefined in an empty text, and the text after it.
 * @throws {ValueError} without any part of the text, which may hold passwords
 */
export function firstJsonValue(text: string): { readonly value: unknown; readonly rest: string } {
  if (text.trim() === '') return { value: undefined, rest: '' }
  try {
    return { value: JSON.parse(text), rest: '' }
  } catch (error) {
    const [, after, at] = /(after)? JSON at position (\d+)(?: \(line.*\))?$/.exec(errorMessage(error)) ?? []
    if (after) return { value: JSON.parse(text.slice(0, Number(at))), rest: text.slice(Number(at)) }
    const line = at === undefined ? '' : ` in line ${text.slice(0, Number(at)).split('\n').length}`
    throw new ValueError(`invalid JSON${line}`)
  }
}

/** The fields of an object. Each value of a wrong type counts as absent and adds a line to `problems`. */
export class JsonFields {
  readonly #fields: ReadonlyMap<string, unknown>
  readonly #problems: string[]

  /** @param what names the object in a problem */
  constructor(value: unknown, what: string, problems: string[]) {
    this.#problems = problems
    this.#fields = new Map(this.#entries(value, what).map(([name, each]) => [name.toLowerCase(), each]))
  }

  /** The names of the fields, in lower case. */
  names(): readonly string[] {
    return [...this.#fields.keys()]
  }

  /** The value of a text field; '' if the field is absent. */
  text(name: string): string {
    return this.#text(this.#fields.get(name.toLowerCase()), name)
  }

  /** A map of texts. Its keys keep their case. */
  texts(name: string): ReadonlyMap<string, string> {
    return new Map(this.#map(name).map(([key, value]) => [key, this.#text(value, `${name}.${key}`)]))
  }

  /** A map of objects. Its keys keep their case. */
  objects(name: string): ReadonlyMap<string, JsonFields> {
    return new Map(
      this.#map(name).map(([key, value]) => [key, new JsonFields(value, `${name}.${key}`, this.#problems)]),
    )
  }

  #map(name: string): readonly (readonly [string, unknown])[] {
    return this.#entries(this.#fields.get(name.toLowerCase()), name)
  }

  #text(value: unknown, what: string): string {
    if (typeof value === 'string') return value
    if (value !== undefined && value !== null) this.#problems.push(`${what} must be a string`)
    return ''
  }

  #entries(value: unknown, what: string): readonly (readonly [string, unknown])[] {
    if (value === undefined || value === null) return []
    if (typeof value === 'object' && !Array.isArray(value)) return Object.entries(value)
    this.#problems.push(`${what} must be an object`)
    return []
  }
}
