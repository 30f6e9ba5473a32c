// Reads files of variables. `.env` and --env-file set variables for the Compose file. `env_file` sets the environment
// of a service. If `env_file` has the short form, which is only a path, the file has plain KEY=VALUE lines, as in
// docker. In all other cases, values can contain quotes, comments and variables.

import { existsSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { ValueError } from '../../lib/go-text/strconv.ts'
import {
  DAMAGE,
  damageOutsideCommentLines,
  type FindDamage,
  firstDamage,
  linesOf,
  readText,
} from '../line/text-file.ts'
import { type Lookup, substitute, TemplateProblem } from './interpolate.ts'
import type { StackSize } from './stack-size.ts'

/**
 * Reads a file of plain KEY=VALUE lines like docker: quotes and `$` have no meaning. A line with only a name takes the
 * value from `lookup`, and is left out if `lookup` has none.
 * @throws {ValueError}
 */
export function readEnvFile(path: string, lookup: Lookup, size: StackSize): ReadonlyMap<string, string> {
  const variables = new Map<string, string>()
  for (const raw of countedLines(path, size, damageOutsideCommentLines)) {
    const line = raw.trimStart()
    if (line === '' || line.startsWith('#')) continue
    const at = line.indexOf('=')
    const name = at < 0 ? line : line.slice(0, at)
    if (name === '') throw new ValueError(`invalid env file (${path}): no variable name on line '${line}'`)
    if (/[ \t]/.test(name)) throw new ValueError(`invalid env file (${path}): variable '${name}' contains whitespaces`)
    const value = at < 0 ? size.counting(lookup)(name) : line.slice(at + 1)
    if (value !== undefined) variables.set(name, value)
  }
  return variables
}

function countedLines(path: string, size: StackSize, findDamage: FindDamage): readonly string[] {
  const text = readText(path, findDamage)
  const lines = linesOf(text)
  size.addFile(path, lines.length, text.length)
  return lines
}

/** Matches a line up to its value, with the names and separators that Compose allows. */
const HEAD = /^[ \t]*(?:export[ \t]+)?([\w.[\]\u00a1-\uffff-]+)[ \t]*(?:([=:])[ \t]*|$)/
const NOTHING_MORE = /^[ \t]*(?:#|$)/
const ESCAPES: Readonly<Record<string, string>> = {
  ...{ a: '\x07', b: '\b', f: '\f', n: '\n', r: '\r', t: '\t', v: '\v' },
  ...{ '"': '"', '\\': '\\', $: '$$' },
}

/**
 * Reads a `.env` file as Compose does, and also some lines with quotes that Compose refuses. Values can use the variables of `lookup`,
 * which take precedence, and those of earlier lines.
 * @param earlier the variables of earlier files
 * @throws {ValueError}
 */
export function readDotEnv(
  path: string,
  lookup: Lookup,
  size: StackSize,
  earlier: ReadonlyMap<string, string> = new Map(),
  onUnset: (name: string) => void = () => {},
): ReadonlyMap<string, string> {
  const variables = new Map<string, string>()
  const known = size.counting((name) => lookup(name) ?? variables.get(name) ?? earlier.get(name))
  for (const { line, text, name, sign, written } of assignmentsIn(countedLines(path, size, damageInDotEnv))) {
    if (!written) throw new ValueError(`failed to read ${path}: line ${line}: unexpected ${JSON.stringify(text)}`)
    const value = sign === undefined ? known(name) : filledIn(path, line, () => expandedValue(written, known, onUnset))
    if (value !== undefined) variables.set(name, value)
  }
  return variables
}

/**
 * Adds the variables of the `.env` files at `paths` to those of `outer`, which take precedence.
 * @throws {ValueError}
 */
export function withDotEnv(
  outer: Lookup,
  paths: readonly string[],
  size: StackSize,
  warn?: (text: string) => void,
): Lookup {
  const found = new Map<string, string>()
  for (const path of paths) {
    const unset = new Set<string>()
    for (const [name, value] of readDotEnv(path, outer, size, found, (one) => unset.add(one))) found.set(name, value)
    const names = [...unset].map((name) => `"${name}"`).join(', ')
    const what = unset.size === 1 ? `the ${names} variable is` : `the variables ${names} are`
    if (unset.size > 0) warn?.(`${path}: ${what} not set. For a dollar sign, use single quotes`)
  }
  return (name) => outer(name) ?? found.get(name)
}

/** The folder's `.env`, if it has such a file. Python's virtual environments are often folders of that name. */
export function dotEnvIn(directory: string): readonly string[] {
  const path = join(directory, '.env')
  return existsSync(path) && !statSync(path).isDirectory() ? [path] : []
}

interface Assignment {
  /** The first line is 1. */
  readonly line: number
  readonly text: string
  readonly name: string
  /** undefined if the name stands alone */
  readonly sign: string | undefined
  /** undefined if the text is no assignment; it is then the last one */
  readonly written: WrittenValue | undefined
}

function* assignmentsIn(all: readonly string[]): Iterable<Assignment> {
  const lines = [...all]
  for (let i = 0; i < lines.length; i++) {
    const text = lines[i]!
    if (NOTHING_MORE.test(text)) continue
    const [head, name = '', sign] = HEAD.exec(text) ?? []
    const written = head === undefined ? undefined : writtenValue(text.slice(head.length), lines, i)
    yield { line: i + 1, text, name, sign, written }
    if (!written) return
    // What follows a closing quote is the next variable.
    lines[written.lastLine] = written.rest
    i = written.lastLine - 1
  }
}

function damageInDotEnv(lines: readonly string[]): number {
  for (const { line, text, name, written } of assignmentsIn(lines)) {
    if ((written ? name + written.text : text).includes(DAMAGE)) return firstDamage(lines, line - 1)
  }
  return -1
}

interface WrittenValue {
  /** The quote character around the value; '' if there is none. */
  readonly quote: string
  /** without its quotes, or a comment after it */
  readonly text: string
  /** The index of the value's last line. Only a quoted value can span several lines. */
  readonly lastLine: number
  /** what follows the value on that line */
  readonly rest: string
}

/**
 * @param start the rest of the line `first`, after the name
 * @returns undefined if a quote is not closed, or if words follow a value of several lines
 */
function writtenValue(start: string, lines: readonly string[], first: number): WrittenValue | undefined {
  const bare = { quote: '', text: start.split(' #', 1)[0]!.trimEnd(), lastLine: first, rest: '' }
  const quote = start[0]
  if (quote !== '"' && quote !== "'") return bare
  const quoted = quotedValue(start, lines, first)
  if (quoted && (NOTHING_MORE.test(quoted.rest) || HEAD.test(quoted.rest))) return quoted
  // In 'C:\', the backslash escapes nothing.
  const [, path] = /^'([^']*)'[ \t]*(?:#|$)/.exec(start) ?? []
  if (path !== undefined) return { ...bare, quote, text: path }
  return (quoted ? quoted.lastLine === first : first === lines.length - 1) ? bare : undefined
}

function quotedValue(start: string, lines: readonly string[], first: number): WrittenValue | undefined {
  const quote = start[0]!
  const parts: string[] = []
  for (let lastLine = first; lastLine < lines.length; lastLine++) {
    const text = lastLine === first ? start.slice(1) : lines[lastLine]!
    let end = 0
    while (end < text.length && text[end] !== quote) end += text[end] === '\\' ? 2 : 1
    parts.push(text.slice(0, end))
    if (end < text.length) return { quote, text: parts.join('\n'), lastLine, rest: text.slice(end + 1) }
  }
  return undefined
}

function expandedValue({ quote, text }: WrittenValue, lookup: Lookup, onUnset: (name: string) => void): string {
  if (quote === "'") return text.replace(/\\./gs, (pair) => (pair === "\\'" ? "'" : pair))
  const template = quote === '"' ? unescaped(text) : text
  return substitute(template, lookup, { nestsBraces: true, onUnset })
}

function filledIn(path: string, line: number, fill: () => string): string {
  try {
    return fill()
  } catch (error) {
    if (!(error instanceof TemplateProblem || error instanceof ValueError)) throw error
    throw new ValueError(`failed to read ${path}: line ${line}: ${error.message}`)
  }
}

function unescaped(text: string): string {
  return text.replace(/\\(?:0(\d{0,3})|.)/gs, (whole, digits: string | undefined) => {
    if (digits === undefined) return ESCAPES[whole[1]!] ?? whole
    return /^[0-3][0-7]{2}$/.test(digits) ? String.fromCharCode(Number.parseInt(digits, 8)) : `\\${digits}`
  })
}
