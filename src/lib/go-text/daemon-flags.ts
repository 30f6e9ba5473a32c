// Reads the command lines of swarmd and swarmd-net by the rules of dockerd. A value that cannot be read is refused: a switch such as
// --tlsverify must never be off because of its spelling.

import { CodedError, errorMessage } from '../errors.ts'
import { quote } from './fmt.ts'
import { type KnownFlag, pflagWords } from './pflag-words.ts'
import { parseBool } from './strconv.ts'

export interface DaemonFlag {
  readonly type: 'string' | 'boolean'
  /** the short form, which is one letter */
  readonly alias?: string
  /** Whether all values count if the flag is repeated. Otherwise the last one does. */
  readonly array?: boolean
  /** A flag with a string default may be given without a value. */
  readonly default?: unknown
}

export interface DaemonFlags {
  /** The values by the flags' long names. A switch has the value `true` or `false`. */
  readonly values: ReadonlyMap<string, readonly string[]>
  readonly operands: readonly string[]
  readonly helpWanted: boolean
}

/** @throws {CodedError} INVALID_FLAG with dockerd's text */
export function daemonFlags(argv: readonly string[], flags: Readonly<Record<string, DaemonFlag>>): DaemonFlags {
  const all: typeof flags = { ...flags, help: { type: 'boolean', alias: 'h' } }
  const known = Object.entries(all).map(
    ([name, { type, alias }]): KnownFlag => ({
      name,
      ...(alias && { short: alias }),
      type: { isSwitch: type === 'boolean' },
    }),
  )
  const words = inPflagSpelling(argv, known, (name) => typeof all[name]?.default === 'string')
  const { readable, mistake, helpWanted } = pflagWords(words, known, false)
  if (mistake !== undefined) throw new CodedError('INVALID_FLAG', mistake)
  const end = readable.includes('--') ? readable.indexOf('--') : readable.length
  const values = new Map<string, readonly string[]>()
  const operands: string[] = []
  for (const word of readable.slice(0, end)) {
    const [, name, text = ''] = /^--([^=]+)=(.*)$/s.exec(word) ?? []
    if (name === undefined) operands.push(word)
    else if (all[name]?.type === 'boolean') values.set(name, [switchValue(name, text)])
    else values.set(name, [...((all[name]?.array && values.get(name)) || []), text])
  }
  return { values, operands: [...operands, ...readable.slice(end + 1)], helpWanted }
}

function switchValue(name: string, text: string): string {
  try {
    return String(parseBool(text))
  } catch (error) {
    throw new CodedError('INVALID_FLAG', `invalid argument ${quote(text)} for "--${name}" flag: ${errorMessage(error)}`)
  }
}

/**
 * Rewrites the spellings that released versions accept and pflag does not: `--tls false`, `--no-tls`, `--dataRoot` and `--H`. A flag never
 * takes the next flag as its value, as pflag's would, or `--group $EMPTY --tlsverify` would turn TLS off.
 */
function inPflagSpelling(
  argv: readonly string[],
  known: readonly KnownFlag[],
  hasDefault: (name: string) => boolean,
): readonly string[] {
  const words: string[] = []
  const rest = [...argv]
  const named = (head: string): KnownFlag | undefined => {
    const long = head.replace(/(?<=[a-z])[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)
    return known.find(
      ({ name, short }) => long === `--${name}` || (short && [`-${short}`, `--${short}`].includes(head)),
    )
  }
  for (let word = rest.shift(); word !== undefined; word = rest.shift()) {
    if (word === '--') return [...words, word, ...rest]
    const [head = '', value] = word.split(/=(.*)/s)
    const flag = named(head)
    const negated = word.startsWith('--no-') ? named(word.replace('no-', '')) : undefined
    if (!flag) {
      words.push(negated?.type.isSwitch ? `--${negated.name}=false` : word)
      continue
    }
    const { isSwitch } = flag.type
    const takesNext = value === undefined && (isSwitch ? /^(true|false)$/ : /^(?!-.)/s).test(rest[0] ?? '--')
    const text = takesNext ? rest.shift() : value
    if (text !== undefined) words.push(`--${flag.name}=${text}`)
    else if (isSwitch) words.push(`--${flag.name}`)
    else if (!hasDefault(flag.name)) throw new CodedError('INVALID_FLAG', `flag needs an argument: ${word}`)
  }
  return words
}
