// Parses the flags and operands of a command line as Docker does.
//
// The parser is yargs, but Docker's command line follows pflag, a Go library with rules that yargs has no settings for:
// `-fvalue`, values that begin with a dash, commands that accept no flags after the first operand, and its own error
// texts. Therefore `writeOut` checks each flag first and writes it as `--name=value`, which yargs and pflag read alike.

import { Parser } from 'yargs/helpers'
import { quote } from '../../lib/go-text/fmt.ts'
import { ValueError } from '../../lib/go-text/strconv.ts'
import { suggestionList, suggestions } from '../../lib/suggest.ts'
import type { Environment, Flag } from './flag.ts'
import { Flags } from './flags.ts'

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

/** @throws {FlagError} */
export function parse(
  words: readonly string[],
  known: readonly Flag[],
  environment: Environment,
  options: ParseOptions = {},
): Parsed {
  const { written, ...rest } = writeOut(words, known, environment, options.stopAtOperand ?? false)
  // yargs takes longer to load than a short command to run
  if (written.length === 0) return { flags: new Flags(new Map()), ...rest }
  const names = known.map(({ name }) => name)
  const argv = Parser([...written], {
    string: names,
    // without `narg`, yargs removes quotation marks around a value
    narg: Object.fromEntries(names.map((name) => [name, 1])),
    configuration: { 'camel-case-expansion': false },
  })
  const values = new Map<string, readonly string[]>()
  for (const [name, value] of Object.entries(argv)) if (name !== '_') values.set(name, [value].flat())
  return { flags: new Flags(values), ...rest }
}

const HELP: Flag = { name: 'help', short: 'h', type: { name: '', isSwitch: true, accept: (text) => text }, help: '' }

interface WrittenOut {
  /** `--name=value` for each flag, in order; a switch has the value `true` or `false`. */
  readonly written: readonly string[]
  readonly operands: readonly string[]
  readonly helpWanted: boolean
}

function writeOut(
  words: readonly string[],
  known: readonly Flag[],
  environment: Environment,
  stopAtOperand: boolean,
): WrittenOut {
  const byName = new Map([HELP, ...known].map((flag) => [flag.name, flag]))
  const byLetter = new Map([HELP, ...known].flatMap((flag) => (flag.short ? [[flag.short, flag] as const] : [])))
  const written: string[] = []
  const operands: string[] = []
  let helpWanted = false
  let at = 0

  const write = (flag: Flag, text: string) => {
    if (flag === HELP) {
      helpWanted = text === 'true'
      return
    }
    const shown = flag.short ? `-${flag.short}, --${flag.name}` : `--${flag.name}`
    try {
      written.push(`--${flag.name}=${flag.type.accept(text, environment)}`)
    } catch (error) {
      if (!(error instanceof ValueError)) throw error
      throw new FlagError(`invalid argument ${quote(text)} for ${quote(shown)} flag: ${error.message}`)
    }
  }

  const long = (word: string) => {
    const equals = word.indexOf('=')
    const name = equals < 0 ? word.slice(2) : word.slice(2, equals)
    if (name === '' || name.startsWith('-')) throw new FlagError(`bad flag syntax: ${word}`)
    const flag = byName.get(name)
    if (!flag) throw new FlagError(`unknown flag: --${name}${hint(name, byName)}`)
    if (equals >= 0) write(flag, word.slice(equals + 1))
    else if (flag.type.isSwitch) write(flag, 'true')
    else if (at >= words.length) throw new FlagError(`flag needs an argument: --${name}`)
    else write(flag, words[at++]!)
  }

  /** `-abc` means `-a -b -c`. If one of these flags takes a value, the rest of the word is its value. */
  const short = (word: string) => {
    for (let i = 1; i < word.length; i++) {
      const letter = word[i]!
      const flag = byLetter.get(letter)
      if (!flag) throw new FlagError(`unknown shorthand flag: '${letter}' in -${word.slice(i)}`)
      const rest = word.slice(i + 1)
      if (rest.startsWith('=')) return write(flag, rest.slice(1))
      if (!flag.type.isSwitch) {
        if (rest !== '') return write(flag, rest)
        if (at >= words.length) throw new FlagError(`flag needs an argument: '${letter}' in -${word.slice(i)}`)
        return write(flag, words[at++]!)
      }
      write(flag, 'true')
    }
  }

  while (at < words.length && !helpWanted) {
    const word = words[at++]!
    if (word === '--') return { written, operands: [...operands, ...words.slice(at)], helpWanted }
    if (word.startsWith('--')) long(word)
    else if (word.startsWith('-') && word !== '-') short(word)
    else if (stopAtOperand) return { written, operands: words.slice(at - 1), helpWanted }
    else operands.push(word)
  }
  return { written, operands, helpWanted }
}

function hint(name: string, known: ReadonlyMap<string, Flag>): string {
  return suggestionList(suggestions(name, known.keys()).map((flag) => `--${flag}`))
}
