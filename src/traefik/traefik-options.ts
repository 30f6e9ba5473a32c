// The options of one Traefik middleware. Options that are never read stay in `unread`, so that the caller can report them.

import { orElse, switchOf } from '../api/routes/route-values.ts'
import { ValueError } from '../lib/go-text/strconv.ts'

const MAX_OPTIONS = 256

export class TraefikOptions {
  readonly name: string
  readonly type: string
  readonly #unread = new Map<string, string>()

  /** @param fields the middleware's labels, such as `basicauth.users` */
  constructor(name: string, type: string, fields: ReadonlyMap<string, string>) {
    this.name = name
    this.type = type
    if (fields.size > MAX_OPTIONS) throw new ValueError(`the middleware ${name} has more than ${MAX_OPTIONS} labels`)
    // Traefik also accepts a list as separate labels with an index, such as `users[0]`.
    for (const [label, text] of fields) {
      const field = label.replace(/\[\d{1,3}\]$/, '')
      const before = this.#unread.get(field)
      this.#unread.set(field, before === undefined ? text : `${before},${text}`)
    }
  }

  get unread(): readonly string[] {
    return [...this.#unread.keys()]
  }

  /** Parses an option and marks it as read; undefined if the option is missing or empty. If `parse` throws, the option stays unread. */
  optional<T>(option: string, parse: (text: string) => T): T | undefined {
    const field = option ? `${this.type}.${option}` : this.type
    const text = this.#unread.get(field)
    const value = text ? parse(text) : undefined
    this.#unread.delete(field)
    return value
  }

  /** Like `optional`, but an invalid value gives undefined. For options that a route can work without. */
  ifValid<T>(option: string, parse: (text: string) => T): T | undefined {
    return ifValid(() => this.optional(option, parse))
  }

  required<T>(option: string, parse: (text: string) => T): T {
    const value = this.optional(option, parse)
    if (value === undefined) throw new ValueError(`the middleware ${this.name} needs ${this.type}.${option}`)
    return value
  }

  isOn(option: string): boolean {
    return this.optional(option, (text) => (/^[01tf]$/i.test(text) ? /[1t]/i.test(text) : switchOf(text))) ?? false
  }

  /** The keys of an option that is a map. */
  keysOf(option: string): readonly string[] {
    const prefix = `${this.type}.${option}.`
    return this.unread.flatMap((field) => (field.startsWith(prefix) ? [field.slice(prefix.length)] : []))
  }

  /** Marks the options as read without translating them. Use it for options that have no visible effect on a client or a task. */
  skip(...options: readonly string[]): void {
    for (const option of options) this.optional(option, String)
  }
}

/** The result of `read`; undefined if it throws a ValueError. */
export function ifValid<T>(read: () => T): T | undefined {
  return orElse(read, () => undefined)
}
