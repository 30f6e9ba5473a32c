// Parses the flags and operands of a command line with yargs' parser, from the `Flag` objects of a command. Docker's
// command line follows pflag, a Go library; `pflagWords` applies those of its rules for which yargs has no setting.

import { Parser } from 'yargs/helpers'
import { quote } from '../../lib/go-text/fmt.ts'
import { ValueError } from '../../lib/go-text/strconv.ts'
import { suggestionList, suggestions } from '../../lib/text/suggest.ts'
import { type Environment, type Flag, Flags, switchType } from './flags.ts'

/** An unknown or malformed flag; the message is pflag's. */
export class FlagError extends Error {}

export interface ParseOptions {
  /** All words after the first operand are operands too, even if they look like flags. */
  readonly stopAtOperand?: boolean
}

export interface Parsed {
  readonly flags: Flags
  readonly operands: readonly string[]
  /** Whether the user gave `--help`. Words after `--help` are not parsed. */
  readonly helpWanted: boolean
}

/** Parser settings that make yargs behave like pflag: names and values stay as they were typed, and a value may begin with a dash. */
const LIKE_PFLAG = {
  'boolean-negation': false,
  'camel-case-expansion': false,
  'nargs-eats-options': true,
  'parse-numbers': false,
  'parse-positional-numbers': false,
  'short-option-groups': false,
} as const

/** @throws {FlagError} */
export function parse(
  words: readonly string[],
  own: readonly Flag[],
  environment: Environment,
  { stopAtOperand = false }: ParseOptions = {},
): Parsed {
  const known = [own.some(({ short }) => short === 'h') ? HELP : { ...HELP, short: 'h' }, ...own]
  const { readable, mistake, helpWanted } = pflagWords(words, known, stopAtOperand)
  const { _: operands, ...given } = Parser([...readable], {
    alias: Object.fromEntries(known.flatMap(({ name, short }) => (short ? [[name, short]] : []))),
    narg: Object.fromEntries(known.map(({ name }) => [name, 1])),
    configuration: { ...LIKE_PFLAG, 'halt-at-non-option': stopAtOperand },
  })
  const values = new Map<string, readonly string[]>()
  for (const [name, texts] of Object.entries<string | string[]>(given)) {
    const flag = own.find((each) => each.name === name)
    if (flag) values.set(name, accepted(flag, [texts].flat(), environment))
  }
  // Thrown only now, so that an invalid value earlier on the command line is reported first.
  if (mistake !== undefined) throw new FlagError(mistake)
  return { flags: new Flags(values), operands: operands.map(String), helpWanted }
}

function accepted(flag: Flag, texts: readonly string[], environment: Environment): string[] {
  return texts.map((text) => {
    try {
      return flag.type.accept(text, environment)
    } catch (error) {
      if (!(error instanceof ValueError)) throw error
      const shown = flag.short ? `-${flag.short}, --${flag.name}` : `--${flag.name}`
      throw new FlagError(`invalid argument ${quote(text)} for ${quote(shown)} flag: ${error.message}`)
    }
  })
}

const HELP: Flag = { name: 'help', type: switchType, help: '' }

export interface PflagWords {
  /** The words up to where parsing stops, rewritten so that yargs reads them as pflag does. */
  readonly readable: readonly string[]
  readonly helpWanted: boolean
  /** pflag's error message for the word at which parsing has stopped. */
  readonly mistake?: string
}

/**
 * The rules of pflag for which yargs has no setting: `-abVALUE` is `-a -b VALUE`, a switch never takes the next word, parsing stops at
 * `--help` or at the first error, and errors have pflag's texts. All other words are left unchanged.
 */
function pflagWords(words: readonly string[], known: readonly Flag[], stopAtOperand: boolean): PflagWords {
  const readable: string[] = []
  const rest = [...words]
  const fail = (mistake: string): PflagWords => ({ readable, helpWanted: false, mistake })
  for (let word = rest.shift(); word !== undefined; word = rest.shift()) {
    const isOperand = word === '-' || !word.startsWith('-')
    if (word === '--' || (isOperand && stopAtOperand))
      return { readable: [...readable, word, ...rest], helpWanted: false }
    if (isOperand) {
      readable.push(word)
      continue
    }
    const parts = word.startsWith('--') ? [word] : splitLetters(word, known)
    let helpWanted = false
    for (const [index, part] of parts.entries()) {
      const [head = '', value] = part.split(/(?<=..)=(.*)/s)
      const flag = known.find(({ name, short }) => head === `--${name}` || (short && head === `-${short}`))
      const letter = word.startsWith('--') ? undefined : `'${word[index + 1]}' in -${word.slice(index + 1)}`
      if (!flag) return fail(letter ? `unknown shorthand flag: ${letter}` : unknownName(word, head.slice(2), known))
      if (flag.name === HELP.name) helpWanted = (value ?? 'true') === 'true'
      else if (value !== undefined) readable.push(part)
      else if (flag.type.isSwitch) readable.push(part, 'true')
      else if (rest.length > 0) readable.push(part, rest.shift()!)
      else return fail(`flag needs an argument: ${letter ?? word}`)
    }
    if (helpWanted) return { readable, helpWanted }
  }
  return { readable, helpWanted: false }
}

/** `-abcVALUE` → `-a`, `-b`, `-c=VALUE`, if only `-c` takes a value. */
function splitLetters(word: string, known: readonly Flag[]): string[] {
  const parts: string[] = []
  for (let at = 1; at < word.length; at++) {
    const isSwitch = known.find(({ short }) => short === word[at])?.type.isSwitch
    const after = word.slice(at + 1)
    if (after.startsWith('=') || (after && !isSwitch)) return [...parts, `-${word[at]}=${after.replace(/^=/, '')}`]
    parts.push(`-${word[at]}`)
  }
  return parts
}

function unknownName(word: string, name: string, known: readonly Flag[]): string {
  if (name === '' || name.startsWith('-')) return `bad flag syntax: ${word}`
  const names = known.map((flag) => flag.name)
  return `unknown flag: --${name}${suggestionList(suggestions(name, names).map((each) => `--${each}`))}`
}
