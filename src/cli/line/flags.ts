// The description of a flag, which the parser, the help pages and shell completion all read; the flags that many commands share; and the
// class `Flags` with the values from one command line. Values stay text after their type has checked them; a command that needs a number
// parses the text again.

import type { Scope } from '../../api/settings/setting.ts'
import { parseBool, parseFloat64, parseInt64, parseUint, ValueError } from '../../lib/go-text/strconv.ts'
import { parseBytes, parseCpus, parseDuration } from '../../lib/go-text/units.ts'
import { printable } from '../../lib/text/escape-units.ts'

/** Environment variables of the caller. They are passed as an argument, so that a test can set them. */
export type Environment = Readonly<Record<string, string | undefined>>

export interface FlagType {
  /** The word after the flag in help: "list", "duration"; empty for a switch. */
  readonly name: string
  /** A switch takes a value only in the form `--flag=value`. */
  readonly isSwitch?: boolean
  /**
   * Checks a value and returns the text to keep, which may differ: `--env NAME` becomes NAME=VALUE here.
   * @throws {ValueError}
   */
  readonly accept: (text: string, environment: Environment) => string
}

export interface Flag {
  readonly name: string
  /** The flag's short form, which is one letter. */
  readonly short?: string
  readonly type: FlagType
  readonly help: string
  /** The flag is accepted, but help and completion leave it out. */
  readonly isHidden?: true
  /** The default that help shows. It has no effect: a command applies its own defaults. */
  readonly shownDefault?: string
  /** The lowest API version of the daemon that supports the flag. */
  readonly since?: string
  /** What completion offers as values: fixed texts, the names of objects of this kind, or settings. */
  readonly complete?: readonly string[] | ObjectKind | LabelChoice
}

/** The kinds of objects whose names completion can offer. For `release`, it offers stack names first, then that stack's release numbers. */
export type ObjectKind =
  | 'node'
  | 'service'
  | 'secret'
  | 'config'
  | 'network'
  | 'context'
  | 'user'
  | 'channel'
  | 'stack'
  | 'release'

/** Makes completion offer the `io.swarmctl.*` labels that are valid in `scope`: as `NAME=VALUE`, or only their names. */
export interface LabelChoice {
  readonly scope: Scope
  readonly withValues: boolean
}

/** A type of flags whose values are valid if `parse` throws no error. */
export function parsed(name: string, parse: (text: string) => unknown): FlagType {
  return {
    name,
    accept: (text) => {
      parse(text)
      return text
    },
  }
}

export const switchType: FlagType = {
  name: '',
  isSwitch: true,
  accept: (text) => String(parseBool(text)),
}
export const textType: FlagType = { name: 'string', accept: (text) => text }
export const listType: FlagType = { name: 'list', accept: (text) => text }
/** Like pflag's StringSlice: one value may contain several texts, separated by commas. */
export const textsType: FlagType = { name: 'strings', accept: (text) => text }
export const mapType: FlagType = { name: 'map', accept: (text) => text }
/** Docker's type for unsigned numbers also accepts 0x, 0o and 0b. */
export const uintType = parsed('uint', (text) => parseUint(text, 0))
export const uint32Type = parsed('uint32', (text) => parseUint(text, 0, 32))
export const intType = parsed('int', (text) => parseInt64(text, 0))
export const floatType = parsed('float', parseFloat64)
export const durationType = parsed('duration', parseDuration)
export const positiveDurationType = parsed('duration', (text) => {
  if (parseDuration(text) < 0) throw new ValueError('duration cannot be negative')
})
export const bytesType = parsed('bytes', parseBytes)
export const cpusType = parsed('decimal', parseCpus)

export const filterType: FlagType = {
  name: 'filter',
  accept: (text) => {
    if (text !== '' && !text.includes('=')) throw new ValueError('bad format of filter (expected name=value)')
    return text
  },
}

/** A label: `key` or `key=value`. The key contains no blanks. */
export const labelType: FlagType = {
  name: 'list',
  accept: (text) => {
    const key = text.split('=', 1)[0]!.replace(/^[ \t]+/, '')
    if (key === '') throw new ValueError(`invalid label '${text}': empty name`)
    if (/[ \t]/.test(key)) throw new ValueError(`label '${printable(key)}' contains whitespaces`)
    return text
  },
}

/**
 * `NAME=value` or `NAME`. A `NAME` without a value gets its value from the caller's environment, if the variable is set
 * there.
 */
export const environmentType: FlagType = {
  name: 'list',
  accept: (text, environment: Environment) => {
    const key = text.split('=', 1)[0]!
    if (key === '') throw new ValueError(`invalid environment variable: ${text}`)
    const value = environment[key]
    return text.includes('=') || value === undefined ? text : `${key}=${value}`
  },
}

const FORMAT_HELP = `Format output using a custom template:
'table':            Print output in table format with column headers (default)
'table TEMPLATE':   Print output in table format using the given Go template
'json':             Print in JSON format
'TEMPLATE':         Print output using the given Go template.
Refer to https://docs.docker.com/go/formatting/ for more information about formatting output with templates`

const INSPECT_FORMAT_HELP = `Format output using a custom template:
'json':             Print in JSON format
'TEMPLATE':         Print output using the given Go template.
Refer to https://docs.docker.com/go/formatting/ for more information about formatting output with templates`

export const formatFlag: Flag = { name: 'format', type: textType, help: FORMAT_HELP }
export const inspectFormatFlag: Flag = { name: 'format', short: 'f', type: textType, help: INSPECT_FORMAT_HELP }
export const prettyFlag: Flag = {
  name: 'pretty',
  type: switchType,
  help: 'Print the information in a human friendly format',
}
export const filterFlag: Flag = {
  name: 'filter',
  short: 'f',
  type: filterType,
  help: 'Filter output based on conditions provided',
}
export const quietFlag = (help: string): Flag => ({ name: 'quiet', short: 'q', type: switchType, help })

/** The flag --detach. `awaited` completes its help, as in "the service to converge". */
export function noWaitFlag(awaited: string): Flag {
  return { name: 'detach', short: 'd', type: switchType, help: `Exit immediately instead of waiting for ${awaited}` }
}

/** The flags of `service ps` and `node ps`. */
export const taskListFlags: readonly Flag[] = [
  filterFlag,
  { name: 'format', type: textType, help: 'Pretty-print tasks using a Go template' },
  { name: 'no-resolve', type: switchType, help: 'Do not map IDs to Names' },
  { name: 'no-trunc', type: switchType, help: 'Do not truncate output' },
  quietFlag('Only display task IDs'),
]

/** The flags before the name of the command. They select the daemon, the connection to it, and the user whose rights apply. */
export const globalFlags: readonly Flag[] = [
  { name: 'as', type: textType, help: 'Act with the rights of this user (admins only)' },
  { name: 'config', type: textType, help: 'Location of client config files', shownDefault: '"~/.docker"' },
  {
    name: 'context',
    short: 'c',
    type: textType,
    help: 'Name of the context to use to connect to the daemon (overrides DOCKER_HOST env var and default context set with "docker context use")',
    complete: 'context',
  },
  { name: 'debug', short: 'D', type: switchType, help: 'Enable debug mode' },
  { name: 'host', short: 'H', type: listType, help: 'Daemon socket to connect to' },
  { name: 'log-level', short: 'l', type: textType, help: 'Has no effect; for scripts that were written for docker' },
  { name: 'tls', type: switchType, help: 'Use TLS; implied by --tlsverify' },
  { name: 'tlscacert', type: textType, help: 'Trust certs signed only by this CA', shownDefault: '"~/.docker/ca.pem"' },
  { name: 'tlscert', type: textType, help: 'Path to TLS certificate file', shownDefault: '"~/.docker/cert.pem"' },
  { name: 'tlskey', type: textType, help: 'Path to TLS key file', shownDefault: '"~/.docker/key.pem"' },
  { name: 'tlsverify', type: switchType, help: 'Use TLS and verify the remote' },
  { name: 'version', short: 'v', type: switchType, help: 'Print version information and quit' },
]

/** The values of the flags on one command line. Flags are found by their long names. */
export class Flags {
  readonly #values: ReadonlyMap<string, readonly string[]>

  constructor(values: ReadonlyMap<string, readonly string[]>) {
    this.#values = values
  }

  /** Whether at least one of these flags is on the command line. */
  changed(...names: readonly string[]): boolean {
    return names.some((name) => this.#values.has(name))
  }

  names(): string[] {
    return [...this.#values.keys()]
  }

  /** All values of the flag, in the order of the command line. */
  list(name: string): readonly string[] {
    return this.#values.get(name) ?? []
  }

  /** The last value; '' if the flag is not given. */
  text(name: string): string {
    return this.list(name).at(-1) ?? ''
  }

  /** The last value; undefined if the flag is not given. */
  maybe(name: string): string | undefined {
    return this.list(name).at(-1)
  }

  on(name: string): boolean {
    return this.text(name) === 'true'
  }

  duration(name: string): number | undefined {
    const text = this.maybe(name)
    return text === undefined ? undefined : parseDuration(text)
  }

  uint(name: string): number | undefined {
    const text = this.maybe(name)
    return text === undefined ? undefined : parseUint(text, 0)
  }

  int(name: string): number | undefined {
    const text = this.maybe(name)
    return text === undefined ? undefined : parseInt64(text, 0)
  }

  /** The `filters` parameter of Docker's API: { label: { 'a=b': true } }. undefined if the user has given no filter. */
  filters(): Filters | undefined {
    const filters: Record<string, Record<string, true>> = {}
    for (const text of this.list('filter')) {
      if (text === '') continue
      const at = text.indexOf('=')
      const key = text.slice(0, at).trim().toLowerCase()
      filters[key] = { ...filters[key], [text.slice(at + 1).trim()]: true }
    }
    return Object.keys(filters).length === 0 ? undefined : filters
  }
}

export type Filters = Readonly<Record<string, Readonly<Record<string, true>>>>

/** The values of one filter in the form of Docker's API: ["a", "b"] → { a: true, b: true } */
export function anyOf(values: readonly string[]): Filters[string] {
  return Object.fromEntries(values.map((value) => [value, true]))
}

/** ["a=1", "b"] → { a: "1", b: "" } */
export function keyValues(list: readonly string[]): Record<string, string> {
  return Object.fromEntries(
    list.map((text) => {
      const at = text.indexOf('=')
      return at < 0 ? [text, ''] : [text.slice(0, at), text.slice(at + 1)]
    }),
  )
}
