// Reads the three kinds of YAML scalars: plain, quoted, and blocks after `|` or `>`.

import { isBlank, isBreak, isFlowSign, isGap, type Mark, type TextCursor, YamlProblem } from './text-cursor.ts'

const ESCAPES: Readonly<Record<string, string>> = {
  ...{ '0': '\0', a: '\x07', b: '\b', t: '\t', '\t': '\t', n: '\n', v: '\v', f: '\f', r: '\r', e: '\x1b' },
  ...{ ' ': ' ', '"': '"', "'": "'", '/': '/', '\\': '\\', N: '\u0085', _: '\u00a0', L: '\u2028', P: '\u2029' },
}
/** The number of hexadecimal digits after \x, \u and \U. */
const CODE_LENGTHS: Readonly<Record<string, number>> = { x: 2, u: 4, U: 8 }

interface Gap {
  /**
   * The text that replaces the blanks and line breaks: a single line break becomes a space, and the first of several is
   * removed.
   */
  readonly text: string
  readonly hasBreak: boolean
}

/** @param isBroken true after a line break that a backslash has escaped */
function scanGap(cursor: TextCursor, { isBroken = false, indent = 0, start = cursor.mark } = {}): Gap {
  let [spaces, first, rest, hasBreak] = ['', '', '', isBroken]
  for (let char = cursor.peek(); isBlank(char) || isBreak(char); char = cursor.peek()) {
    if (isBreak(char)) {
      if (hasBreak) rest += cursor.takeBreak()
      else first = cursor.takeBreak()
      hasBreak = true
    } else if (hasBreak) {
      if (char === '\t' && cursor.column < indent && !cursor.isRestEmpty()) {
        throw new YamlProblem(start, 'found a tab character that violates indentation')
      }
      if (char === '\t') cursor.takeWhile(isBlank)
      else cursor.take()
    } else spaces += cursor.takeWhile(isBlank)
  }
  if (!hasBreak) return { text: spaces, hasBreak }
  return { text: first === '\n' ? rest || ' ' : first + rest, hasBreak }
}

/** Where a plain scalar stands: outside of all brackets, as a key between `{` and `}`, or elsewhere in brackets. */
export type PlainPlace = 'block' | 'flow key' | 'flow'

/** @param indent the smallest column in which a continuation line can start */
export function scanPlain(cursor: TextCursor, indent: number, place: PlainPlace): Gap {
  const start = cursor.mark
  let text = ''
  let gap: Gap = { text: '', hasBreak: false }
  while (!cursor.isAtAnyMarker() && cursor.peek() !== '#') {
    const word = scanWord(cursor, place)
    if (word !== '') {
      text += gap.text + word
      gap = { text: '', hasBreak: false }
    }
    if (cursor.peek() === '' || !isGap(cursor.peek())) break
    gap = scanGap(cursor, { indent: place === 'block' ? indent : 0, start })
    if (place === 'block' && cursor.column < indent) break
  }
  return { text, hasBreak: gap.hasBreak }
}

function scanWord(cursor: TextCursor, place: PlainPlace): string {
  let length = 0
  for (let char = cursor.peek(); !isGap(char); char = cursor.peek(++length)) {
    if (char === ':' && isGap(cursor.peek(length + 1))) break
    // {a:, b:} has the keys a and b, but [echo, a:] ends with the word "a:", as in docker.
    if (char === ':' && place === 'flow key' && isFlowSign(cursor.peek(length + 1))) break
    if (place !== 'block' && isFlowSign(char)) break
  }
  return cursor.take(length)
}

export function scanQuoted(cursor: TextCursor): string {
  const start = cursor.mark
  const quote = cursor.take()
  const isLetter = (char: string) => char !== quote && char !== '\\' && !isGap(char)
  let text = ''
  for (;;) {
    if (cursor.isAtAnyMarker()) throw new YamlProblem(start, 'found unexpected document indicator in a quoted text')
    if (cursor.peek() === '') throw new YamlProblem(start, 'found unexpected end of stream: the quote is not closed')
    let isBroken = false
    while (!isBroken && !isGap(cursor.peek()) && (cursor.peek() !== quote || isDoubled(cursor, quote))) {
      if (quote === "'" && cursor.peek() === "'") text += cursor.take(2)[0]
      else if (quote === "'" || cursor.peek() !== '\\') text += cursor.take() + cursor.takeWhile(isLetter)
      else if (isBreak(cursor.peek(1))) {
        cursor.take()
        cursor.takeBreak()
        isBroken = true
      } else text += scanEscape(cursor)
    }
    if (cursor.peek() === quote && !isBroken) {
      cursor.take()
      return text
    }
    text += scanGap(cursor, { isBroken }).text
  }
}

const isDoubled = (cursor: TextCursor, quote: string) => quote === "'" && cursor.peek(1) === "'"

function scanEscape(cursor: TextCursor): string {
  const at = cursor.mark
  const kind = cursor.take(2)[1] ?? ''
  const length = Object.hasOwn(CODE_LENGTHS, kind) ? CODE_LENGTHS[kind]! : 0
  if (length === 0) {
    if (!Object.hasOwn(ESCAPES, kind)) throw new YamlProblem(at, 'found unknown escape character')
    return ESCAPES[kind]!
  }
  const digits = cursor.take(length)
  if (digits.length < length || !/^[0-9a-fA-F]+$/.test(digits)) {
    throw new YamlProblem(at, 'did not find expected hexadecimal number')
  }
  const code = Number.parseInt(digits, 16)
  // JSON writes a character beyond U+FFFF as two escapes, so surrogate halves are valid.
  if (code > 0x10ffff) {
    throw new YamlProblem(at, 'found invalid Unicode character escape code')
  }
  return String.fromCodePoint(code)
}

/** @param parentIndent the column of the enclosing collection, or -1 */
export function scanBlock(cursor: TextCursor, parentIndent: number): string {
  const start = cursor.mark
  const isLiteral = cursor.take() === '|'
  const { chomping, increment } = scanHeader(cursor, start)
  let indent = increment === 0 ? 0 : Math.max(parentIndent, 0) + increment
  const isBefore = () => indent === 0 || cursor.column < indent
  const scanEmptyLines = (): string => {
    let [breaks, widest] = ['', 0]
    for (;;) {
      while (isBefore() && cursor.peek() === ' ') cursor.take()
      widest = Math.max(widest, cursor.column)
      const isFirstText = indent === 0 && cursor.column > parentIndent
      if (isBefore() && cursor.peek() === '\t' && !isFirstText && !cursor.isRestEmpty()) {
        throw new YamlProblem(cursor.mark, 'found a tab character where an indentation space is expected')
      }
      if (!isBreak(cursor.peek())) break
      breaks += cursor.takeBreak()
    }
    if (indent === 0) indent = Math.max(widest, parentIndent + 1, 1)
    return breaks
  }
  let text = ''
  let lastBreak = ''
  let emptyLines = scanEmptyLines()
  let wasIndented = false
  while (cursor.column === indent && cursor.peek() !== '') {
    const isIndented = isBlank(cursor.peek())
    const isFolded = !isLiteral && !wasIndented && !isIndented && lastBreak === '\n'
    text += isFolded ? emptyLines || ' ' : lastBreak + emptyLines
    text += cursor.takeWhile((char) => !isBreak(char))
    wasIndented = isIndented
    lastBreak = cursor.takeBreak()
    emptyLines = scanEmptyLines()
  }
  return text + (chomping === '-' ? '' : lastBreak) + (chomping === '+' ? emptyLines : '')
}

/**
 * Reads the rest of the line after `|` or `>`, where everything is optional: "-" or "+" for the line breaks at the end
 * of the text, the indentation, and a comment.
 */
function scanHeader(cursor: TextCursor, start: Mark): { readonly chomping: string; readonly increment: number } {
  const line = cursor.takeWhile((char) => !isBreak(char))
  cursor.takeBreak()
  const [, before = '', digit = '', after = ''] = /^([-+]?)([0-9]?)([-+]?)[ \t]*(?:#.*)?$/u.exec(line) ?? []
  if (digit === '0') throw new YamlProblem(start, 'found an indentation indicator equal to 0')
  const isWhole = /^(?:[-+]?[0-9]?|[0-9][-+])[ \t]*(?:#.*)?$/u.test(line)
  if (!isWhole) throw new YamlProblem(start, 'did not find expected comment or line break after a block indicator')
  return { chomping: before || after, increment: Number(digit) }
}
