// The logging interface, which is pino's: a constant message, with data in fields. Tests and the simulator use a silent log.

import { pino } from 'pino'

export type LogLevel = 'debug' | 'info' | 'warn' | 'error' | 'fatal'

/** `json`: one object in each line. `text`: readable lines. */
export type LogFormat = 'json' | 'text'

type Write = (fields: Readonly<Record<string, unknown>>, message: string) => void

export interface Log {
  readonly debug: Write
  readonly info: Write
  readonly warn: Write
  readonly error: Write
  readonly fatal: Write
  /** Returns a log that adds `fields` to every line. */
  child(fields: Readonly<Record<string, unknown>>): Log
}

/** The values of fields with these names are never logged, at any depth. */
const SECRETS = ['secret', 'token', 'joinToken', 'password', 'auth', 'data', 'keyPem', 'unlockKey']
const LOWER_CASE_SECRETS: ReadonlySet<string> = new Set(SECRETS.map((name) => name.toLowerCase()))

function withoutSecrets(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withoutSecrets)
  if (typeof value !== 'object' || value === null || Object.getPrototypeOf(value) !== Object.prototype) return value
  return Object.fromEntries(
    Object.entries(value).map(([name, field]) => [
      name,
      LOWER_CASE_SECRETS.has(name.toLowerCase()) ? '[Redacted]' : withoutSecrets(field),
    ]),
  )
}

export interface LogOptions {
  readonly level: LogLevel
  /** default: json */
  readonly format?: LogFormat
  /** default: standard error */
  readonly destination?: { write(line: string): void }
}

export function createLog(options: LogOptions): Log {
  const settings = {
    level: options.level,
    redact: SECRETS, // for the fields of `child`, to which pino does not apply `formatters.log`
    timestamp: pino.stdTimeFunctions.isoTime,
    base: null,
    formatters: {
      level: (label: string) => ({ level: label }),
      log: (fields: object) => withoutSecrets(fields) as Record<string, unknown>,
    },
  }
  const destination = options.destination ?? pino.destination({ fd: 2, sync: true })
  return pino(
    settings,
    options.format === 'text' ? { write: (line) => destination.write(textLine(line)) } : destination,
  )
}

const STANDARD_FIELDS: ReadonlySet<string> = new Set(['level', 'time', 'msg'])

/** Turns a line of JSON into `time LEVEL message  name=value …`, which is readable and easy to search. */
function textLine(json: string): string {
  const fields = JSON.parse(json) as Readonly<Record<string, unknown>>
  const rest = Object.entries(fields)
    .filter(([name]) => !STANDARD_FIELDS.has(name))
    .map(([name, value]) => `${name}=${textValue(value)}`)
  const head = `${String(fields.time)} ${String(fields.level).toUpperCase().padEnd(5)} ${String(fields.msg)}`
  return `${[head, ...rest].join('  ')}\n`
}

function textValue(value: unknown): string {
  if (typeof value === 'string' && /^[^\s"=]+$/.test(value)) return value
  return JSON.stringify(value) // text with line breaks is quoted, so that each event is one line
}

export const silentLog: Log = {
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: () => {},
  fatal: () => {},
  child: () => silentLog,
}
