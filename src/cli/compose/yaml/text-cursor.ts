// A cursor that moves through a text and knows its line and column. It recognises all line breaks of YAML 1.1, which
// include a single carriage return.

/** The first line and the first column are 0. */
export interface Mark {
  readonly line: number
  readonly column: number
}

export class YamlProblem extends Error {
  readonly at: Mark
  constructor(at: Mark, message: string) {
    super(message)
    this.at = at
  }
}

export const isBlank = (char: string): boolean => char === ' ' || char === '\t'
const isSeparator = (char: string): boolean => char === '\u0085' || char === '\u2028' || char === '\u2029'
export const isBreak = (char: string): boolean => char === '\n' || char === '\r' || isSeparator(char)
/** Whether the character is a blank, a line break, or '', which stands for the end of the text. */
export const isGap = (char: string): boolean => char === '' || isBlank(char) || isBreak(char)
export const isFlowSign = (char: string): boolean => char !== '' && ',[]{}'.includes(char)

export class TextCursor {
  readonly #text: string
  #index = 0
  #line = 0
  #column = 0

  constructor(text: string) {
    this.#text = text
  }

  get index(): number {
    return this.#index
  }

  get column(): number {
    return this.#column
  }

  get mark(): Mark {
    return { line: this.#line, column: this.#column }
  }

  /**
   * Returns the character `ahead` positions after the cursor, or '' after the end of the text. Unicode's line separators are ordinary
   * characters in YAML 1.2, so a separator before a word is returned as '_'.
   */
  peek(ahead = 0): string {
    const char = this.#text[this.#index + ahead] ?? ''
    return isSeparator(char) && !isGap(this.#text[this.#index + ahead + 1] ?? '') ? '_' : char
  }

  rest(): string {
    let count = 0
    while (this.peek(count) !== '' && !isBreak(this.peek(count))) count++
    return this.#text.slice(this.#index, this.#index + count)
  }

  /** Whether only blanks and a comment are left on this line. */
  isRestEmpty(): boolean {
    let count = 0
    while (isBlank(this.peek(count))) count++
    return isGap(this.peek(count)) || this.peek(count) === '#'
  }

  /** Returns the next characters and moves past them. They must not contain a line break. */
  take(count = 1): string {
    const taken = this.#text.slice(this.#index, this.#index + count)
    this.#index += taken.length
    this.#column += taken.length
    return taken
  }

  takeWhile(isWanted: (char: string) => boolean): string {
    let count = 0
    while (this.peek(count) !== '' && isWanted(this.peek(count))) count++
    return this.take(count)
  }

  /**
   * Moves past the line break at the cursor and returns it as '\n'. Unicode's line and paragraph separators are
   * returned unchanged. '': there is no line break.
   */
  takeBreak(): string {
    const char = this.peek()
    if (!isBreak(char)) return ''
    this.#index += char === '\r' && this.peek(1) === '\n' ? 2 : 1
    this.#line++
    this.#column = 0
    return char === '\u2028' || char === '\u2029' ? char : '\n'
  }

  /** Whether the cursor is at the start of a line that begins with `marker`. */
  isAtMarker(marker: '---' | '...'): boolean {
    return this.#column === 0 && this.#text.startsWith(marker, this.#index) && isGap(this.peek(3))
  }

  isAtAnyMarker(): boolean {
    return this.isAtMarker('---') || this.isAtMarker('...')
  }
}
