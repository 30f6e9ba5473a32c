// Splits text into the tokens of YAML 1.1. Only the colon after the first key shows that a mapping has begun. So the
// scanner then inserts the tokens for the start of the mapping and of the key before the key itself.

import { scanBlock, scanPlain, scanQuoted } from './scan-scalar.ts'
import { isBlank, isBreak, isGap, type Mark, TextCursor, YamlProblem } from './text-cursor.ts'

const START_HINTS: ReadonlyMap<string, string> = new Map([
  ['\t', ': YAML does not allow tabs for indentation: use spaces'],
  ['`', ': remove the ``` lines of Markdown, or quote a value that begins with `'],
])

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

/** YAML's limit for the length of a key, which must also be on a single line. */
const MAX_KEY_LENGTH = 1024

/** Tokens that are a key if a colon follows. */
interface PossibleKey {
  /** The index of the key's first token in the list of tokens. */
  readonly token: number
  readonly index: number
  readonly at: Mark
  /** Only a key can be in this column, so it is an error if no colon follows. */
  readonly isRequired: boolean
}

export function scanTokens(text: string): readonly Token[] {
  return new Scanner(text).run()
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
  #mayKeyBegin = true

  constructor(text: string) {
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
    return this.#keys.length > 1
  }

  get #indent(): number {
    return this.#indents.at(-1) ?? -1
  }

  #next(): void {
    const cursor = this.#cursor
    this.#skipToToken()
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
    } else if (char === '?' && (this.#isInFlow || isGap(following))) {
      this.#beginBlock('block mapping', 'mapping keys are not allowed in this context')
      this.#dropKey()
      this.#mayKeyBegin = !this.#isInFlow
      this.#add('key')
    } else if (char === ':' && (this.#isInFlow || isGap(following))) this.#value()
    else this.#content(char, following)
  }

  #skipToToken(): void {
    const cursor = this.#cursor
    for (;;) {
      if (cursor.column === 0 && cursor.peek() === '\ufeff') cursor.take()
      const mayTab = this.#isInFlow || !this.#mayKeyBegin
      cursor.takeWhile((char) => char === ' ' || (mayTab && char === '\t'))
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
    if (key && key.at.line === mark.line && index - key.index <= MAX_KEY_LENGTH) {
      const isFirst = !this.#isInFlow && this.#indent < key.at.column
      if (isFirst) this.#indents.push(key.at.column)
      const before: readonly Punctuation[] = isFirst ? ['block mapping', 'key'] : ['key']
      this.#tokens.splice(key.token, 0, ...before.map((kind) => ({ kind, at: key.at })))
      this.#keys[this.#keys.length - 1] = undefined
      this.#mayKeyBegin = false
    } else {
      this.#dropKey()
      this.#beginBlock('block mapping', 'mapping values are not allowed in this context')
      this.#mayKeyBegin = !this.#isInFlow
    }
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
    else if (!/^%YAML[ \t]+1\.\d{1,2}[ \t]*(?:#.*)?$/.test(line)) {
      throw new YamlProblem(at, 'found a directive that is neither %YAML 1.1 nor %TAG')
    }
  }

  #openFlow(kind: 'flow sequence' | 'flow mapping'): void {
    this.#saveKey()
    this.#keys.push(undefined)
    this.#mayKeyBegin = true
    this.#add(kind)
  }

  #closeFlow(kind: 'flow sequence end' | 'flow mapping end'): void {
    this.#dropKey()
    if (this.#isInFlow) this.#keys.pop()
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
    const isPlain = char === '-' ? !isBlank(following) : !'?:,[]{}#&*!|>\'"%@`\t'.includes(char)
    const isPlainInBlock = !this.#isInFlow && (char === '?' || char === ':')
    if (!isPlain && !isPlainInBlock && !'*&!\'"'.includes(char)) {
      const hint = START_HINTS.get(char) ?? ''
      throw new YamlProblem(at, `found character that cannot start any token${hint}`)
    }
    this.#saveKey()
    this.#mayKeyBegin = false
    if (char === '*' || char === '&') {
      this.#tokens.push({ kind: char === '*' ? 'alias' : 'anchor', name: this.#name(), at })
    } else if (char === '!') this.#tokens.push({ kind: 'tag', ...this.#tag(), at })
    else if (char === "'" || char === '"') {
      this.#tokens.push({ kind: 'scalar', text: scanQuoted(cursor), isPlain: false, at })
    } else {
      const { text, hasBreak } = scanPlain(cursor, this.#indent + 1, this.#isInFlow)
      if (hasBreak) this.#mayKeyBegin = true
      this.#tokens.push({ kind: 'scalar', text, isPlain: true, at })
    }
  }

  #name(): string {
    const start = this.#cursor.mark
    this.#cursor.take()
    const name = this.#cursor.takeWhile((char) => /[\w-]/.test(char))
    const after = this.#cursor.peek()
    if (name !== '' && (isGap(after) || '?:,]}%@`'.includes(after))) return name
    throw new YamlProblem(start, 'did not find expected alphabetic or numeric character in the name of an anchor')
  }

  #tag(): { readonly handle: string; readonly suffix: string } {
    const start = this.#cursor.mark
    const text = this.#cursor.takeWhile((char) => /[\w\-;/?:@&=+$,.!~*'()[\]%<>]/.test(char))
    const [, whole] = /^!<([^<>]+)>$/.exec(text) ?? []
    const [, handle, suffix] = /^(!(?:[\w-]*!)?)([^<>]*)$/.exec(text) ?? []
    if (!isGap(this.#cursor.peek()) || (whole === undefined && handle === undefined)) {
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
