// Replaces variables in the values of a Compose file: $V ${V} ${V:-d} ${V-d} ${V:?e} ${V?e} ${V:+a} ${V+a}, also
// nested, and $$ for a dollar sign. As in Compose, a $ before anything else stays.
// As in docker, keys are not interpolated, and a value with variables is converted to
// the type that its key needs.

import { LIMITS } from '../../api/limits.ts'
import { quote } from '../../lib/go-text/fmt.ts'
import { ValueError } from '../../lib/go-text/strconv.ts'
import { ComposeError, type Entry, type Node, type Scalar, type ScalarNode } from './node.ts'
import { castText, childShape, type Shape, scalarShape } from './shape.ts'

export type Lookup = (name: string) => string | undefined

/** A text with invalid syntax for variables. The message is this text, so that the error for the user can quote it. */
export class TemplateProblem extends Error {}

/** A required variable is not set, as in ${V:?text}. The message contains the error text of the template. */
class MissingVariable extends TemplateProblem {}

export interface Substituting {
  /** called for each variable that has neither a value nor a default */
  readonly onUnset?: (name: string) => void
  /** In Compose, a default such as {"a":1} ends at the brace that matches. In `docker stack deploy`, it ends at the first one. */
  readonly nestsBraces?: boolean
}

/** @throws {TemplateProblem | ValueError} the latter if a limit is exceeded */
export function substitute(template: string, lookup: Lookup, options: Substituting = {}): string {
  return new Substitution(template, lookup, options).run()
}

const PLAIN = /[^${}]+/y
const NAME = /[_a-zA-Z][_a-zA-Z0-9]*/y
const OPERATOR = /:?[-?+]|\}/y

class Substitution {
  readonly #text: string
  readonly #lookup: Lookup
  readonly #options: Substituting
  #at = 0
  #depth = 0

  constructor(text: string, lookup: Lookup, options: Substituting) {
    this.#text = text
    this.#lookup = lookup
    this.#options = options
  }

  run(): string {
    return this.#until('')
  }

  /**
   * Returns the text before the next `end` with its variables replaced, and moves past `end`. If `end` is '', returns
   * the whole rest of the text.
   */
  #until(end: string): string {
    let [out, open] = ['', 0]
    while (this.#at < this.#text.length) {
      const char = this.#text[this.#at]!
      if (char === '{' && this.#options.nestsBraces) open++
      // The last closing brace in the text ends the default value, even if the braces are unbalanced.
      if (char === end && (open-- === 0 || !this.#text.includes(end, this.#at + 1))) {
        this.#at++
        return out
      }
      this.#at++
      out += char === '$' ? this.#variable() : char + (this.#take(PLAIN) ?? '')
    }
    if (end !== '') throw new TemplateProblem(this.#text)
    return out
  }

  #take(pattern: RegExp): string | undefined {
    pattern.lastIndex = this.#at
    const found = pattern.exec(this.#text)?.[0]
    this.#at += found?.length ?? 0
    return found
  }

  #variable(): string {
    if (this.#text[this.#at] === '$') {
      this.#at++
      return '$'
    }
    const braced = this.#text[this.#at] === '{'
    if (braced) this.#at++
    const name = this.#take(NAME)
    if (name === undefined && !braced) return '$'
    if (name === undefined) throw new TemplateProblem(this.#text)
    const value = this.#lookup(name)
    if (!braced) return this.#valueOf(name, value)
    const operator = this.#take(OPERATOR)
    if (operator === undefined) throw new TemplateProblem(this.#text)
    if (operator === '}') return this.#valueOf(name, value)
    const isMissing = value === undefined || (operator.startsWith(':') && value === '')
    const kind = operator.at(-1)!
    // An unused default or alternative value is parsed too, but its unset variables are not reported.
    const isWordUsed = kind === '+' ? !isMissing : isMissing
    const word = this.#word(isWordUsed)
    if (kind === '+') return isMissing ? '' : word
    if (!isMissing) return value
    if (kind === '?') {
      throw new MissingVariable(`required variable ${name} is missing a value${word === '' ? '' : `: ${word}`}`)
    }
    return word
  }

  #word(isUsed: boolean): string {
    if (this.#depth === LIMITS.nesting) throw new ValueError(`more than ${LIMITS.nesting} levels of nested variables`)
    const lookup = isUsed ? this.#lookup : () => 'unused'
    const inner = new Substitution(this.#text, lookup, isUsed ? this.#options : { ...this.#options, onUnset: () => {} })
    inner.#at = this.#at
    inner.#depth = this.#depth + 1
    const word = inner.#until('}')
    this.#at = inner.#at
    return word
  }

  #valueOf(name: string, value: string | undefined): string {
    if (value === undefined) this.#options.onUnset?.(name)
    return value ?? ''
  }
}

/** Copies `node` and replaces its variables. Errors contain the dotted `path`, as in docker. @throws {ComposeError} */
export function interpolate(
  node: Node,
  shape: Shape | undefined,
  path: string,
  lookup: Lookup,
  options: Substituting,
): Node {
  switch (node.kind) {
    case 'scalar':
      return typeof node.value === 'string' ? interpolateText(node, node.value, shape, path, lookup, options) : node
    case 'list':
      return {
        ...node,
        items: node.items.map((item) =>
          interpolate(item, childShape(shape, item, 0), join(path, '[]'), lookup, options),
        ),
      }
    case 'map': {
      const entries = new Map<string, Entry>()
      for (const [key, entry] of node.entries) {
        const inner = interpolate(entry.node, childShape(shape, node, key), join(path, key), lookup, options)
        entries.set(key, { ...entry, node: inner })
      }
      return { ...node, entries }
    }
  }
}

const join = (path: string, part: string) => (path === '' ? part : `${path}.${part}`)

function interpolateText(
  node: ScalarNode,
  text: string,
  shape: Shape | undefined,
  path: string,
  lookup: Lookup,
  options: Substituting,
): ScalarNode {
  let filled: string
  try {
    filled = substitute(text, lookup, options)
  } catch (error) {
    if (error instanceof MissingVariable || error instanceof ValueError) throw new ComposeError(node.at, error.message)
    if (!(error instanceof TemplateProblem)) throw error
    throw new ComposeError(
      node.at,
      `invalid interpolation format for ${path}: ${quote(error.message)}; you may need to escape any $ with another $`,
    )
  }
  if (filled === text) return node
  const wanted = scalarShape(shape)
  const types = wanted?.types ?? ['string']
  if (wanted?.cast === undefined && types.includes('string')) return { ...node, value: filled }
  return { ...node, ...cast(node, filled, wanted?.cast ?? (types.includes('integer') ? 'integer' : 'number'), path) }
}

function cast(
  node: ScalarNode,
  text: string,
  to: 'boolean' | 'integer' | 'number',
  path: string,
): { value: Scalar; isFloat?: true } {
  const value = castText(text, to)
  if (value !== undefined) return /^[-+]?[0-9]+$/.test(text) || to === 'boolean' ? { value } : { value, isFloat: true }
  const reasons = {
    boolean: `invalid boolean: ${text}`,
    integer: `strconv.Atoi: parsing ${quote(text)}: invalid syntax`,
    number: `strconv.ParseFloat: parsing ${quote(text)}: invalid syntax`,
  }
  throw new ComposeError(node.at, `error while interpolating ${path}: failed to cast to expected type: ${reasons[to]}`)
}
