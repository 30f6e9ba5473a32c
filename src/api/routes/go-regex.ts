// Validates regular expressions for the proxy. Only a subset of Go's syntax is accepted, which this file checks token by token, because
// the worker must rewrite each expression for HAProxy (worker/haproxy/pcre.ts). Go's limits of size are for the kept Caddy.

import { ValueError } from '../../lib/go-text/strconv.ts'
import { invalid, itemsOf } from './route-values.ts'

const MAX_LENGTH = 512
/** The largest product of nested repetition counts that Go accepts. */
const MAX_COUNT = 1_000
/** Go also limits the size of an expression with its repetitions expanded, and the proxy joins the expressions of a list into one. */
const MAX_SIZE = 32_768
const MAX_LIST = 64
const ESCAPE = String.raw`\\[dDsSwW!-/:-@[-\x60{-~]`
const COUNT = '0|[1-9][0-9]{0,3}'
const CLASS = String.raw`\[\^?(?:${ESCAPE}|[ -Z^-~])+\]`
const TOKEN = new RegExp(
  String.raw`(?<open>\((?:\?i?:|\?P<[A-Za-z]\w*>|(?!\?)))|(?<close>\))|(?<anchor>\(\?i\)|[|^$]|\\[bBAz])` +
    String.raw`|(?<repeat>(?:[*+?]|\{(?<least>${COUNT})(?:,(?<most>${COUNT})?)?\})\??)|(?<set>${CLASS})|${ESCAPE}|[ -',-Z_-z~.]`,
  'y',
)

/** @throws {ValueError} */
export function regexOf(text: string): string {
  if (text !== '' && text.length <= MAX_LENGTH && compiles(text)) return text
  throw invalid(
    'regular expression',
    text,
    `must be in Go's syntax, with at most ${MAX_LENGTH} ASCII characters, small counts, no flag but (?i), and no named classes`,
  )
}

/** @throws {ValueError} */
export function regexesOf(text: string): readonly string[] {
  const items = itemsOf(text)
  if (items.length > MAX_LIST) throw new ValueError(`${items.length} regular expressions, ${MAX_LIST} at most`)
  return items.map(regexOf)
}

/** Escapes the text, so that a regular expression matches it literally. */
export function quoted(text: string): string {
  return text.replace(/[\\.+*?()|[\]{}^$]/g, '\\$&')
}

function compiles(text: string): boolean {
  let [depth, maxAtomCount, groupCountProduct] = [0, 1, 1]
  let last: 'sign' | 'group' | undefined
  const tokens = new RegExp(TOKEN)
  while (tokens.lastIndex < text.length) {
    const found = tokens.exec(text)?.groups
    if (!found) return false
    const { open, close, anchor, repeat, least = '1', most, set } = found
    if (open) depth++
    if (close && --depth < 0) return false
    if (repeat && (!last || (most && Number(most) < Number(least)))) return false
    if (set && !hasValidRanges(set)) return false
    const count = Math.max(1, Number(most || least))
    if (last === 'group') groupCountProduct *= count
    else maxAtomCount = Math.max(maxAtomCount, count)
    last = close ? 'group' : open || anchor || repeat ? undefined : 'sign'
  }
  return depth === 0 && maxAtomCount * groupCountProduct <= Math.min(MAX_COUNT, MAX_SIZE / text.length)
}

function hasValidRanges(set: string): boolean {
  const items = set.replace(/^\[\^?|\]$/g, '')
  const isClass = (sign: string): boolean => /^\\\w/.test(sign)
  const ranges = [...items.matchAll(/\\\w|(\\.|.)(?:-(\\.|.))?/g)]
  return items !== '' && ranges.every(([, from = '', to]) => !to || (!isClass(to) && from.at(-1)! <= to.at(-1)!))
}
