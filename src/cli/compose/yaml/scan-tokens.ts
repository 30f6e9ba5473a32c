// Splits text into tokens. The scanner reads YAML 1.1 like docker, and also the syntax that only YAML 1.2 and Compose allow. That a mapping
// has begun shows only at the colon after its first key. At that colon, the scanner goes back and inserts the tokens 'block mapping' and
// 'key' before the key's own tokens.

import { type PlainPlace, scanBlock, scanPlain, scanQuoted } from './scan-scalar.ts'
import { isBlank, isBreak, isFlowSign, isGap, type Mark, TextCursor, YamlProblem } from './text-cursor.ts'

const START_HINTS: ReadonlyMap<string, string> = new Map([
  ['\t', ': YAML does not allow tabs for indentation: use spaces'],
  ['`', ': remove the ``` lines of Markdown, or quote a value that begins with `'],
])

/** Matches a line with a key or a list item. Its indentation is significant, so it must not be indented with a tab. */
const BEGINS_ENTRY = /^\s*[-?](?:\s|$)|:(?:\s|$)/

export type Punctuation =
  | 'document start'
  | 'document end'
  | 'block sequence'
  | 'block mapping'
  | 'block end'
  | 'flow sequence'
  | 'flow sequence end'
  | 'flow mapping'
  | 'flow mapping end'
  | 'block entry'
  | 'flow entry'
  | 'key'
  | 'value'
  | 'end'

export type Token =
  | { readonly kind: Punctuation; readonly at: Mark }
  | { readonly kind: 'alias' | 'anchor'; readonly name: string; readonly at: Mark }
  /** `!handle!suffix`, or `!<suffix>` for a full tag, whose handle is ''. */
  | { readonly kind: 'tag' | 'tag directive'; readonly handle: string; readonly suffix: string; readonly at: Mark }
  | { readonly kind: 'scalar'; readonly text: string; readonly isPlain: boolean; readonly at: Mark }
  /** A syntax error. It is only reported if the parser reaches this token. */
  | { readonly kind: 'problem'; readonly problem: YamlProblem; readonly at: Mark }

/** YAML's limit for the length of a key, which must also be on a single line. Neither applies between `{` and `}`. */
const MAX_KEY_LENGTH = 1024

/** Tokens that are a key if a colon follows. */
interface PossibleKey {
  /** The index of the key's first token in the list of tokens. */
  readonly token: number
  readonly index: number
  readonly at: Mark
  /** Whether the tokens begin in a column where only a key can stand, so that a missing colon is an error. */
  readonly isRequired: boolean
}

export interface SyntaxLimits {
  readonly depth: number
  readonly nodes: number
}

/**
 * The most tokens that one YAML node can have: one each for itself, its start, its end, its anchor, its tag and the indicator before it.
 */
const TOKENS_PER_NODE = 6

export function scanTokens(text: string, limits: SyntaxLimits): readonly Token[] {
  return new Scanner(text, limits).run()
}

class Scanner {
  readonly #cursor: TextCursor
  readonly #tokens: Token[] = []
  /** The columns of the open block collections; the innermost is last. */
  readonly #indents: number[] = []
  /**
   * The possible key at each level. The first entry is for the level outside of all brackets, and each open `[` or `{`
   * has one more entry.
   */
  readonly #keys: (PossibleKey | undefined)[] = [undefined]
  /** The open `[` and `{`; the innermost is last. */
  readonly #flows: ('flow sequence' | 'flow mapping')[] = []
  readonly #anchors = new Set<string>()
  readonly #limits: SyntaxLimits
  #mayKeyBegin = true
  /** The column of a `?` whose colon has not come yet. */
  #questionColumn: number | undefined

  constructor(text: string, limits: SyntaxLimits) {
    this.#limits = limits
    this.#cursor = new TextCursor(text)
  }

  run(): readonly Token[] {
    try {
      while (this.#tokens.at(-1)?.kind !== 'end') this.#next()
    } catch (error) {
      if (!(error instanceof YamlProblem)) throw error
      this.#tokens.push({ kind: 'problem', problem: error, at: error.at })
    }
    return this.#tokens
  }

  get #isInFlow(): boolean {
    return this.#flows.length > 0
  }

  get #indent(): number {
    return this.#indents.at(-1) ?? -1
  }

  #next(): void {
    const cursor = this.#cursor
    this.#skipToToken()
    this.#checkLimits()
    this.#closeBlocks(cursor.column)
    const [char, following] = [cursor.peek(), cursor.peek(1)]
    if (char === '') {
      this.#closeBlocks(-1)
      this.#dropKey()
      this.#add('end', 0)
    } else if (cursor.column === 0 && char === '%') this.#directive()
    else if (cursor.isAtMarker('---')) this.#marker('document start')
    else if (cursor.isAtMarker('...')) this.#marker('document end')
    else if (char === '[') this.#openFlow('flow sequence')
    else if (char === '{') this.#openFlow('flow mapping')
    else if (char === ']') this.#closeFlow('flow sequence end')
    else if (char === '}') this.#closeFlow('flow mapping end')
    else if (char === ',') {
      this.#dropKey()
      this.#mayKeyBegin = true
      this.#add('flow entry')
    } else if (char === '-' && isGap(following)) {
      this.#beginBlock('block sequence', 'block sequence entries are not allowed in this context')
      this.#dropKey()
      this.#mayKeyBegin = true
      this.#add('block entry')
    } else if (char === '?' && isGap(following)) {
      this.#beginBlock('block mapping', 'mapping keys are not allowed in this context')
      this.#dropKey()
      this.#mayKeyBegin = !this.#isInFlow
      if (!this.#isInFlow) this.#questionColumn = cursor.column
      this.#add('key')
    } else if (char === ':' && this.#isValueSign(following)) this.#value()
    else this.#content(char, following)
  }

  #checkLimits(): void {
    const { depth, nodes } = this.#limits
    if (this.#flows.length + this.#indents.length > depth + 1) {
      throw new YamlProblem(this.#cursor.mark, `more than ${depth} levels of nesting`)
    }
    if (this.#tokens.length > nodes * TOKENS_PER_NODE) {
      throw new YamlProblem(this.#cursor.mark, `more than ${nodes} keys and values`)
    }
  }

  /** Whether a colon before `following` separates key and value, as in {"a":1}, and does not begin a word, as in [::1]. */
  #isValueSign(following: string): boolean {
    if (isGap(following)) return true
    if (!this.#isInFlow) return false
    const last = this.#tokens.at(-1)?.kind
    return isFlowSign(following) || last === 'scalar' || last === 'flow sequence end' || last === 'flow mapping end'
  }

  #skipToToken(): void {
    const cursor = this.#cursor
    for (;;) {
      if (cursor.column === 0 && cursor.peek() === '\ufeff') cursor.take()
      const isIndentation = cursor.column === 0 && !this.#isInFlow
      const mayTab = !isIndentation || cursor.isRestEmpty()
      cursor.takeWhile((char) => char === ' ' || (mayTab && char === '\t'))
      if (cursor.peek() === '\t' && cursor.column > Math.max(this.#indent, 0) && !BEGINS_ENTRY.test(cursor.rest())) {
        cursor.takeWhile(isBlank)
      }
      if (cursor.peek() === '#') cursor.takeWhile((char) => !isBreak(char))
      if (cursor.takeBreak() === '') return
      if (!this.#isInFlow) this.#mayKeyBegin = true
    }
  }

  #add(kind: Punctuation, length = 1): void {
    this.#tokens.push({ kind, at: this.#cursor.mark })
    this.#cursor.take(length)
  }

  #closeBlocks(column: number): void {
    if (this.#isInFlow) return
    while (this.#indent > column) {
      this.#indents.pop()
      this.#add('block end', 0)
    }
  }

  /**
   * Opens a block collection in this column, unless one is already open there. `refusal` is the error text if no
   * collection can begin here.
   */
  #beginBlock(kind: 'block sequence' | 'block mapping', refusal: string): void {
    if (this.#isInFlow) return
    if (!this.#mayKeyBegin) throw new YamlProblem(this.#cursor.mark, refusal)
    if (this.#indent >= this.#cursor.column) return
    this.#indents.push(this.#cursor.column)
    this.#add(kind, 0)
  }

  // ---- keys ----

  #saveKey(): void {
    if (!this.#mayKeyBegin) return
    const { column, index, mark } = this.#cursor
    this.#dropKey()
    const isRequired = !this.#isInFlow && this.#indent === column
    this.#keys[this.#keys.length - 1] = { token: this.#tokens.length, index, at: mark, isRequired }
  }

  #dropKey(): void {
    const key = this.#keys.at(-1)
    if (key?.isRequired) {
      this.#tokens.length = key.token
      throw new YamlProblem(key.at, "could not find expected ':'")
    }
    this.#keys[this.#keys.length - 1] = undefined
  }

  #value(): void {
    const key = this.#keys.at(-1)
    const { mark, index } = this.#cursor
    const isShort = key?.at.line === mark.line && index - key.index <= MAX_KEY_LENGTH
    if (key && (isShort || this.#flows.at(-1) === 'flow mapping')) {
      const isFirst = !this.#isInFlow && this.#indent < key.at.column
      if (isFirst) this.#indents.push(key.at.column)
      const before: readonly Punctuation[] = isFirst ? ['block mapping', 'key'] : ['key']
      this.#tokens.splice(key.token, 0, ...before.map((kind) => ({ kind, at: key.at })))
      this.#keys[this.#keys.length - 1] = undefined
      this.#mayKeyBegin = false
    } else {
      this.#dropKey()
      // YAML requires the colon of `? key` in the column of the `?`. A colon further right is accepted too, because it is unambiguous.
      const isOfQuestion = this.#mayKeyBegin && this.#questionColumn === this.#indent
      if (!isOfQuestion) this.#beginBlock('block mapping', 'mapping values are not allowed in this context')
      this.#mayKeyBegin = !this.#isInFlow
    }
    if (!this.#isInFlow) this.#questionColumn = undefined
    this.#add('value')
  }

  // ---- documents and flow collections ----

  #marker(kind: 'document start' | 'document end'): void {
    this.#closeBlocks(-1)
    this.#dropKey()
    this.#mayKeyBegin = false
    this.#add(kind, 3)
  }

  #directive(): void {
    this.#closeBlocks(-1)
    this.#dropKey()
    this.#mayKeyBegin = false
    const at = this.#cursor.mark
    const line = this.#cursor.takeWhile((char) => !isBreak(char))
    const [, handle, suffix] = /^%TAG[ \t]+(!(?:[\w-]*!)?)[ \t]+(\S+)[ \t]*(?:#.*)?$/.exec(line) ?? []
    if (handle !== undefined && suffix !== undefined) this.#tokens.push({ kind: 'tag directive', handle, suffix, at })
    else if (/^%TAG\b/.test(line)) throw new YamlProblem(at, 'did not find expected handle and prefix after %TAG')
  }

  #openFlow(kind: 'flow sequence' | 'flow mapping'): void {
    this.#saveKey()
    this.#keys.push(undefined)
    this.#flows.push(kind)
    this.#mayKeyBegin = true
    this.#add(kind)
  }

  #closeFlow(kind: 'flow sequence end' | 'flow mapping end'): void {
    this.#dropKey()
    if (this.#flows.pop()) this.#keys.pop()
    this.#mayKeyBegin = false
    this.#add(kind)
  }

  // ---- scalars, anchors and tags ----

  #content(char: string, following: string): void {
    const cursor = this.#cursor
    const at = cursor.mark
    if ((char === '|' || char === '>') && !this.#isInFlow) {
      this.#dropKey()
      this.#mayKeyBegin = true
      this.#tokens.push({ kind: 'scalar', text: scanBlock(cursor, this.#indent), isPlain: false, at })
      return
    }
    const isPlain = char === '-' ? !isBlank(following) : !',[]{}#&*!|>\'"%@`\t'.includes(char)
    if (!isPlain && !'*&!\'"'.includes(char)) {
      const hint = START_HINTS.get(char) ?? ''
      throw new YamlProblem(at, `found character that cannot start any token${hint}`)
    }
    const place = this.#plainPlace()
    this.#saveKey()
    this.#mayKeyBegin = false
    if (char === '*' || char === '&') {
      const kind = char === '*' ? 'alias' : 'anchor'
      this.#tokens.push({ kind, name: this.#name(kind), at })
    } else if (char === '!') this.#tokens.push({ kind: 'tag', ...this.#tag(), at })
    else if (char === "'" || char === '"') {
      this.#tokens.push({ kind: 'scalar', text: scanQuoted(cursor), isPlain: false, at })
    } else {
      const { text, hasBreak } = scanPlain(cursor, this.#indent + 1, place)
      if (hasBreak && !this.#isInFlow) this.#mayKeyBegin = true
      this.#tokens.push({ kind: 'scalar', text, isPlain: true, at })
    }
  }

  #plainPlace(): PlainPlace {
    if (!this.#isInFlow) return 'block'
    if (this.#tokens.at(-1)?.kind === 'key') return 'flow key'
    return this.#flows.at(-1) === 'flow mapping' && this.#mayKeyBegin ? 'flow key' : 'flow'
  }

  #name(kind: 'alias' | 'anchor'): string {
    const cursor = this.#cursor
    const start = cursor.mark
    cursor.take()
    let length = 0
    while (!isGap(cursor.peek(length)) && !isFlowSign(cursor.peek(length))) length++
    if (length === 0) throw new YamlProblem(start, 'did not find expected name of an anchor')
    const name = cursor.take(cursor.peek(length - 1) === ':' ? length - 1 : length)
    // In `*a: 1` the alias is a key, unless an anchor has the colon in its name.
    const hasColon = cursor.peek() === ':' && (kind === 'anchor' || this.#anchors.has(`${name}:`))
    const whole = hasColon ? name + cursor.take() : name
    if (kind === 'anchor') this.#anchors.add(whole)
    return whole
  }

  #tag(): { readonly handle: string; readonly suffix: string } {
    const start = this.#cursor.mark
    const endsAtSign = this.#isInFlow && this.#cursor.peek(1) !== '<'
    const isEnd = (char: string) => isGap(char) || (endsAtSign && isFlowSign(char))
    const text = this.#cursor.takeWhile((char) => !isEnd(char) && /[\w\-;/?:@&=+$,.!~*'()[\]%<>]/.test(char))
    const [, whole] = /^!<([^<>]+)>$/.exec(text) ?? []
    const [, handle, suffix] = /^(!(?:[\w-]*!)?)([^<>]*)$/.exec(text) ?? []
    if (!isEnd(this.#cursor.peek()) || (whole === undefined && handle === undefined)) {
      throw new YamlProblem(start, 'did not find expected whitespace or line break after a tag')
    }
    return whole === undefined ? { handle: handle!, suffix: decodeTag(suffix!, start) } : { handle: '', suffix: whole }
  }
}

function decodeTag(text: string, at: Mark): string {
  try {
    return decodeURIComponent(text)
  } catch {
    throw new YamlProblem(at, 'did not find URI escaped octet in a tag')
  }
}
