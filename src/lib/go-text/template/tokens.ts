// Splits a template into tokens: each text outside of {{ }}, and each name, value, operator and space inside.

import { letterOf } from '../fmt.ts'
import { TemplateError } from './template-error.ts'

export interface Token {
  readonly kind:
    | 'text'
    | '{{'
    | '}}'
    | 'space'
    | 'dot'
    | 'field'
    | 'variable'
    | 'identifier'
    | 'keyword'
    | 'string'
    | 'char'
    | 'number'
    | '('
    | ')'
    | '|'
    | ':='
    | '='
    | ','
    | 'eof'
  readonly text: string
  /** for a string or character constant: its value */
  readonly value: string
  /** offset in the template */
  readonly at: number
}

const KEYWORDS = new Set(['if', 'else', 'end', 'range', 'with', 'define', 'block', 'template', 'break', 'continue'])
const ESCAPES: Readonly<Record<string, string>> = {
  n: '\n',
  t: '\t',
  r: '\r',
  a: '\x07',
  b: '\b',
  f: '\f',
  v: '\v',
  '\\': '\\',
  '"': '"',
  "'": "'",
}

/** @throws {TemplateError} for an unclosed action or comment, and for invalid characters */
export function tokenize(source: string, name: string): Token[] {
  const tokens: Token[] = []
  const rules = /[\u0080-\uffff]/.test(source) ? rulesWith('\\p{L}', '\\p{N}') : ASCII_RULES
  let at = 0
  let trimNext = false
  const error = (offset: number, message: string) =>
    new TemplateError(`template: ${name}:${source.slice(0, offset).split('\n').length}: ${message}`)
  while (at < source.length) {
    const open = source.indexOf('{{', at)
    let text = open < 0 ? source.slice(at) : source.slice(at, open)
    const trimBefore = open >= 0 && /^\{\{-\s/.test(source.slice(open, open + 4))
    if (trimNext) text = text.trimStart()
    if (trimBefore) text = text.trimEnd()
    if (text !== '') tokens.push({ kind: 'text', text, value: '', at })
    if (open < 0) break
    const start = open + 2 + (trimBefore ? 1 : 0)
    const comment = /^\s*\/\*/.exec(source.slice(start))
    if (comment) {
      const close = source.indexOf('*/', start)
      if (close < 0) throw error(open, 'unclosed comment')
      const end = /^(\s-)?\}\}/.exec(source.slice(close + 2))
      if (!end) throw error(open, 'comment ends before closing delimiter')
      trimNext = end[1] !== undefined
      at = close + 2 + end[0].length
      continue
    }
    tokens.push({ kind: '{{', text: '{{', value: '', at: open })
    at = readAction(source, rules, start, tokens, error)
    trimNext = /^\s-$/.test(source.slice(at - 4, at - 2))
  }
  tokens.push({ kind: 'eof', text: '', value: '', at: source.length })
  return tokens
}

/** The patterns of tokens inside {{ }}. At each position, they are tried in this order. */
const rulesWith = (letters: string, digits: string): readonly [Token['kind'], RegExp][] => [
  ['}}', /\}\}/y],
  ['space', /\s+/y],
  ['field', new RegExp(`\\.[${letters}_][${letters}${digits}_]*`, 'uy')],
  ['number', /[+-]?(0[xX][0-9a-fA-F_]+|[0-9][0-9_]*(?:\.[0-9]*)?([eE][+-]?[0-9]+)?|\.[0-9]+([eE][+-]?[0-9]+)?)/y],
  ['dot', /\./y],
  ['variable', new RegExp(`\\$[${letters}${digits}_]*`, 'uy')],
  ['identifier', new RegExp(`[${letters}_][${letters}${digits}_]*`, 'uy')],
  ['string', /"(\\.|[^"\\\n])*"/y],
  ['string', /`[^`]*`/y],
  ['char', /'(\\.|[^'\\\n])+'/y],
  [':=', /:=/y],
  ['=', /=/y],
  ['|', /\|/y],
  [',', /,/y],
  ['(', /\(/y],
  [')', /\)/y],
]
/** Compiling Unicode character classes takes milliseconds, so ASCII-only templates use these rules instead. */
const ASCII_RULES = rulesWith('A-Za-z', '0-9')
const TRIMMED_END = /\s-\}\}/y

function readAction(
  source: string,
  rules: typeof ASCII_RULES,
  start: number,
  tokens: Token[],
  error: (offset: number, message: string) => TemplateError,
): number {
  let at = start
  while (at < source.length) {
    TRIMMED_END.lastIndex = at
    if (TRIMMED_END.test(source)) {
      tokens.push({ kind: '}}', text: '}}', value: '', at: at + 2 })
      return at + 4
    }
    let text = ''
    const rule = rules.find(([, pattern]) => {
      pattern.lastIndex = at
      text = pattern.exec(source)?.[0] ?? ''
      return text !== ''
    })
    if (!rule) {
      const rest = source.slice(at, at + 2)
      if (rest[0] === '"') throw error(at, 'unterminated quoted string')
      if (rest[0] === '`') throw error(at, 'unterminated raw quoted string')
      const code = rest.codePointAt(0)!
      const hex = code.toString(16).toUpperCase().padStart(4, '0')
      throw error(
        at,
        `unexpected ${rest[0] === '{' || rest[0] === '}' ? `"${rest[0]}" in command` : `bad character U+${hex} '${String.fromCodePoint(code)}'`}`,
      )
    }
    const kind = rule[0] === 'identifier' && KEYWORDS.has(text) ? 'keyword' : rule[0]
    tokens.push({ kind, text, value: kind === 'string' || kind === 'char' ? unquote(text) : '', at })
    at += text.length
    if (kind === '}}') return at
  }
  throw error(start, 'unclosed action')
}

function unquote(text: string): string {
  const body = text.slice(1, -1)
  if (text[0] === '`') return body
  return body.replace(/\\(x[0-9a-fA-F]{2}|u[0-9a-fA-F]{4}|U[0-9a-fA-F]{8}|[0-7]{3}|.)/g, (_, code: string) => {
    if (/^[xuU]/.test(code)) return letterOf(Number.parseInt(code.slice(1), 16))
    if (/^[0-7]{3}/.test(code)) return String.fromCodePoint(Number.parseInt(code, 8))
    return ESCAPES[code] ?? code
  })
}
