// Reads files of variables. `.env` and --env-file set variables for the Compose file. `env_file` sets the environment
// of a service. If `env_file` has the short form, which is only a path, the file has plain KEY=VALUE lines, as in
// docker. In all other cases, values can contain quotes, comments and variables.

import { ValueError } from '../../lib/go-text/strconv.ts'
import { isOnlyInCommentLines, linesOf, readText } from '../line/text-file.ts'
import { type Lookup, substitute, TemplateProblem } from './interpolate.ts'
import type { StackSize } from './stack-size.ts'

/**
 * Reads a file of plain KEY=VALUE lines like docker: quotes and `$` have no meaning. A line with only a name takes the
 * value from `lookup`, and is left out if `lookup` has none.
 * @throws {ValueError}
 */
export function readEnvFile(path: string, lookup: Lookup, size: StackSize): ReadonlyMap<string, string> {
  const variables = new Map<string, string>()
  for (const [i, raw] of countedLines(path, size).entries()) {
    const line = raw.trimStart()
    if (line === '' || line.startsWith('#')) continue
    const at = line.indexOf('=')
    const name = at < 0 ? line : line.slice(0, at)
    if (name === '') throw new ValueError(`invalid env file (${path}): no variable name on line '${line}'`)
    if (/[ \t]/.test(name)) throw new ValueError(`invalid env file (${path}): variable '${name}' contains whitespaces`)
    if (line.includes('\0')) throw new ValueError(`invalid env file (${path}): line ${i + 1} has a zero byte`)
    const value = at < 0 ? size.counting(lookup)(name) : line.slice(at + 1)
    if (value !== undefined) variables.set(name, value)
  }
  return variables
}

function countedLines(path: string, size: StackSize): readonly string[] {
  const text = readText(path, isOnlyInCommentLines)
  const lines = linesOf(text)
  size.add(lines.length, text.length)
  return lines
}

/** Matches a line up to its value, with the names and separators that Compose allows. */
const HEAD = /^[ \t]*(?:export[ \t]+)?([\w.[\]\u00a1-\uffff-]+)[ \t]*(?:([=:])[ \t]*|$)/
const NOTHING_MORE = /^[ \t]*(?:#|$)/
const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', '"': '"', '\\': '\\' }

/**
 * Reads a `.env` file. Its values can use earlier variables of the file and variables of `lookup`, which take
 * precedence.
 * @throws {ValueError}
 */
export function readDotEnv(path: string, lookup: Lookup, size: StackSize): ReadonlyMap<string, string> {
  const variables = new Map<string, string>()
  const lines = countedLines(path, size)
  const known = size.counting((name) => lookup(name) ?? variables.get(name))
  for (let i = 0; i < lines.length; i++) {
    const [text, line] = [lines[i]!, i + 1]
    if (NOTHING_MORE.test(text)) continue
    const [head = '', name, sign] = HEAD.exec(text) ?? []
    const written = name === undefined ? undefined : writtenValue(text.slice(head.length), lines, i)
    if (name === undefined || !written) {
      throw new ValueError(`failed to read ${path}: line ${line}: unexpected ${JSON.stringify(text)}`)
    }
    i = written.lastLine
    const value = sign === undefined ? lookup(name) : filledIn(path, line, () => expandedValue(written, known))
    if (value !== undefined) variables.set(name, value)
  }
  return variables
}

/**
 * Adds the variables of the `.env` files at `paths` to those of `outer`, which take precedence.
 * @throws {ValueError}
 */
export function withDotEnv(outer: Lookup, paths: readonly string[], size: StackSize): Lookup {
  const found = new Map<string, string>()
  const lookup: Lookup = (name) => outer(name) ?? found.get(name)
  for (const path of paths) for (const [name, value] of readDotEnv(path, lookup, size)) found.set(name, value)
  return lookup
}

interface WrittenValue {
  /** The quote character around the value; '' if there is none. */
  readonly quote: string
  readonly text: string
  /** The index of the value's last line. Only a quoted value can span several lines. */
  readonly lastLine: number
}

/**
 * @param start the rest of the line `first`, after the name
 * @returns undefined if a quote is not closed, or if words follow a value of several lines
 */
function writtenValue(start: string, lines: readonly string[], first: number): WrittenValue | undefined {
  const bare = { quote: '', text: start, lastLine: first }
  const quote = start[0]
  if (quote !== '"' && quote !== "'") return bare
  const parts: string[] = []
  for (let lastLine = first; lastLine < lines.length; lastLine++) {
    const text = lastLine === first ? start.slice(1) : lines[lastLine]!
    const end = closingQuote(text, quote)
    parts.push(end < 0 ? text : text.slice(0, end))
    if (end < 0) continue
    if (NOTHING_MORE.test(text.slice(end + 1))) return { quote, text: parts.join('\n'), lastLine }
    return lastLine === first ? bare : undefined
  }
  return first === lines.length - 1 ? bare : undefined
}

/** The position of the first quote that no backslash escapes, or -1. In 'C:\' the backslash escapes nothing. */
function closingQuote(text: string, quote: string): number {
  const first = text.indexOf(quote)
  if (quote === "'" && NOTHING_MORE.test(text.slice(first + 1))) return first
  for (let at = 0; at < text.length; at += text[at] === '\\' ? 2 : 1) if (text[at] === quote) return at
  return quote === "'" ? first : -1
}

function expandedValue({ quote, text }: WrittenValue, lookup: Lookup): string {
  if (quote === "'") return text.replaceAll("\\'", "'")
  if (quote === '"') return unquote(text, lookup)
  const comment = text.search(/(?:^|[ \t])#/)
  return substitute((comment < 0 ? text : text.slice(0, comment)).trim(), lookup)
}

function filledIn(path: string, line: number, fill: () => string): string {
  try {
    return fill()
  } catch (error) {
    if (!(error instanceof TemplateProblem || error instanceof ValueError)) throw error
    throw new ValueError(`failed to read ${path}: line ${line}: ${error.message}`)
  }
}

/** Replaces variables and then escape sequences in a value with double quotes. */
function unquote(text: string, lookup: Lookup): string {
  const filled = substitute(text.replace(/\\\$/g, '$$$$'), lookup)
  return filled.replace(/\\([\s\S])/g, (whole, escaped: string) => ESCAPES[escaped] ?? whole)
}
