// Parses the flags and operands of a command line with yargs' parser, from the `Flag` objects of a command. Docker's
// command line follows pflag, a Go library; `pflagWords` applies those of its rules for which yargs has no setting.

import { Parser } from 'yargs/helpers'
import { quote } from '../../lib/go-text/fmt.ts'
import { pflagWords } from '../../lib/go-text/pflag-words.ts'
import { ValueError } from '../../lib/go-text/strconv.ts'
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
