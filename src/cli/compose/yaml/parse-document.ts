// Parses tokens into a tree for each document. parse-yaml.ts later resolves the aliases and the types of the
// scalars.

import { type SyntaxLimits, scanTokens, type Token } from './scan-tokens.ts'
import { type Mark, YamlProblem } from './text-cursor.ts'

interface Properties {
  readonly at: Mark
  readonly anchor?: string
  /** The full tag, such as "tag:yaml.org,2002:str" for `!!str`, or "!name" for a tag that an application defines. */
  readonly tag?: string
}

export type WrittenNode = Properties &
  (
    | { readonly kind: 'alias'; readonly name: string }
    | { readonly kind: 'scalar'; readonly text: string; readonly isPlain: boolean }
    | { readonly kind: 'list'; readonly items: readonly WrittenNode[] }
    | { readonly kind: 'map'; readonly pairs: readonly WrittenPair[] }
  )

export interface WrittenPair {
  readonly key: WrittenNode
  readonly value: WrittenNode
}

type Kind = Token['kind']

/** Yields the root of each document. @throws {YamlProblem} when it reaches a document with a syntax error */
export function* parseDocuments(text: string, limits: SyntaxLimits): Generator<WrittenNode, undefined> {
  const parser = new Parser(scanTokens(text, limits), limits.depth)
  for (let root = parser.document(); root; root = parser.document()) yield root
}

class Parser {
  readonly #tokens: readonly Token[]
  readonly #maxDepth: number
  readonly #prefixes = new Map([
    ['', ''],
    ['!', '!'],
    ['!!', 'tag:yaml.org,2002:'],
  ])
  #next = 0

  constructor(tokens: readonly Token[], maxDepth: number) {
    this.#tokens = tokens
    this.#maxDepth = maxDepth
  }

  /** Parses the next document; undefined at the end of the text. */
  document(): WrittenNode | undefined {
    if (this.#next > 0 && !this.#is('document start', 'document end', 'tag directive', 'end')) {
      throw this.#problem('did not find expected <document start>')
    }
    while (this.#is('document end')) this.#next++
    let hasDirective = false
    for (let token = this.#peek(); token.kind === 'tag directive'; token = this.#peek()) {
      this.#prefixes.set(token.handle, token.suffix)
      hasDirective = true
      this.#next++
    }
    if (this.#is('end')) return undefined
    if (!this.#skip('document start') && hasDirective) throw this.#problem('did not find expected <document start>')
    const isEmpty = this.#is('document start', 'document end', 'end')
    const root = isEmpty ? this.#empty() : this.#node(0, { isBlock: true })
    // The scanner stops at a syntax error and adds it as a token. If the error ended the document, `#peek` throws it
    // here.
    this.#peek()
    return root
  }

  /** @throws {YamlProblem} at a syntax error */
  #peek(): Token {
    const token = this.#tokens[this.#next]!
    if (token.kind === 'problem') throw token.problem
    return token
  }

  #is(...kinds: readonly Kind[]): boolean {
    return kinds.includes(this.#peek().kind)
  }

  #skip(kind: Kind): boolean {
    if (!this.#is(kind)) return false
    this.#next++
    return true
  }

  #problem(message: string): YamlProblem {
    return new YamlProblem(this.#peek().at, message)
  }

  #empty(at = this.#peek().at): WrittenNode {
    return { kind: 'scalar', text: '', isPlain: true, at }
  }

  #node(depth: number, { isBlock = false, mayLackIndent = false }): WrittenNode {
    if (depth > this.#maxDepth) throw this.#problem(`more than ${this.#maxDepth} levels of nesting`)
    const first = this.#peek()
    if (first.kind === 'alias') {
      this.#next++
      return { kind: 'alias', name: first.name, at: first.at }
    }
    const properties = this.#properties()
    const token = this.#peek()
    const isNamed = token !== first
    const { at } = first
    const below = depth + 1
    if (token.kind === 'scalar') {
      this.#next++
      return { ...properties, kind: 'scalar', text: token.text, isPlain: token.isPlain, at }
    }
    if (mayLackIndent && token.kind === 'block entry') return { ...properties, ...this.#unindentedList(below), at }
    if (token.kind === 'flow sequence') return { ...properties, ...this.#flowList(below), at }
    if (token.kind === 'flow mapping') return { ...properties, ...this.#flowMap(below), at }
    if (isBlock && token.kind === 'block sequence') return { ...properties, ...this.#blockList(below), at }
    if (isBlock && token.kind === 'block mapping') return { ...properties, ...this.#blockMap(below), at }
    if (isNamed) return { ...this.#empty(at), ...properties }
    throw this.#problem('did not find expected node content')
  }

  #properties(): Omit<Properties, 'at'> {
    const found: { anchor?: string; tag?: string } = {}
    for (;;) {
      const token = this.#peek()
      if (token.kind === 'anchor' && found.anchor === undefined) found.anchor = token.name
      else if (token.kind === 'tag' && found.tag === undefined) found.tag = this.#tagOf(token)
      else return found
      this.#next++
    }
  }

  #tagOf({ handle, suffix, at }: Extract<Token, { readonly suffix: string }>): string {
    const prefix = this.#prefixes.get(handle)
    if (prefix === undefined) throw new YamlProblem(at, 'found undefined tag handle')
    return prefix + suffix
  }

  /**
   * Parses the node after an indicator such as `-` or `:`. Returns an empty scalar if a token of `ends` follows
   * instead.
   */
  #optional(depth: number, ends: readonly Kind[], options: { isBlock?: boolean; mayLackIndent?: boolean }) {
    return this.#is(...ends) ? this.#empty() : this.#node(depth, options)
  }

  // ---- block collections ----

  #blockList(depth: number): ListOf {
    this.#next++
    const items: WrittenNode[] = []
    while (this.#skip('block entry')) items.push(this.#optional(depth, ['block entry', 'block end'], { isBlock: true }))
    if (!this.#skip('block end')) throw this.#problem("did not find expected '-' indicator")
    return { kind: 'list', items }
  }

  /** Parses a list whose `-` signs are in the same column as the key of the list. */
  #unindentedList(depth: number): ListOf {
    const items: WrittenNode[] = []
    const ends = ['block entry', 'key', 'value', 'block end'] as const
    while (this.#skip('block entry')) items.push(this.#optional(depth, ends, { isBlock: true }))
    return { kind: 'list', items }
  }

  #blockMap(depth: number): MapOf {
    this.#next++
    const pairs: WrittenPair[] = []
    const ends = ['key', 'value', 'block end'] as const
    const inside = { isBlock: true, mayLackIndent: true }
    while (this.#skip('key')) {
      const key = this.#optional(depth, ends, inside)
      const value = this.#skip('value') ? this.#optional(depth, ends, inside) : this.#empty()
      pairs.push({ key, value })
    }
    if (!this.#skip('block end')) throw this.#problem('did not find expected key')
    return { kind: 'map', pairs }
  }

  // ---- flow collections ----

  #flowList(depth: number): ListOf {
    const open = this.#peek()
    this.#next++
    const items: WrittenNode[] = []
    while (!this.#is('flow sequence end')) {
      if (this.#is('end')) throw new YamlProblem(open.at, "did not find expected ',' or ']': the [ is not closed")
      if (items.length > 0 && !this.#skip('flow entry')) throw this.#problem("did not find expected ',' or ']'")
      if (this.#is('flow sequence end')) break
      const { at } = this.#peek()
      // [key: value] is a list with one mapping
      const pairs = this.#is('key') ? [this.#flowPair(depth, 'flow sequence end')] : undefined
      items.push(pairs ? { kind: 'map', pairs, at } : this.#node(depth, {}))
    }
    this.#next++
    return { kind: 'list', items }
  }

  #flowMap(depth: number): MapOf {
    const open = this.#peek()
    this.#next++
    const pairs: WrittenPair[] = []
    while (!this.#is('flow mapping end')) {
      if (this.#is('end')) throw new YamlProblem(open.at, "did not find expected ',' or '}': the { is not closed")
      if (pairs.length > 0 && !this.#skip('flow entry')) throw this.#problem("did not find expected ',' or '}'")
      if (this.#is('flow mapping end')) break
      const isPair = this.#is('key')
      pairs.push(
        isPair ? this.#flowPair(depth, 'flow mapping end') : { key: this.#node(depth, {}), value: this.#empty() },
      )
    }
    this.#next++
    return { kind: 'map', pairs }
  }

  #flowPair(depth: number, end: 'flow sequence end' | 'flow mapping end'): WrittenPair {
    this.#next++
    const key = this.#optional(depth, ['value', 'flow entry', end], {})
    const value = this.#skip('value') ? this.#optional(depth, ['flow entry', end], {}) : this.#empty()
    return { key, value }
  }
}

interface ListOf {
  readonly kind: 'list'
  readonly items: readonly WrittenNode[]
}

interface MapOf {
  readonly kind: 'map'
  readonly pairs: readonly WrittenPair[]
}
