// Represents Go's values in templates. Docker's templates use typed Go structs, so an unknown field of a struct is an error, but a missing
// key of a map is not, and a duration prints as "5s".

import { compareText } from '../../text/compare-text.ts'
import { formatDuration } from '../fmt.ts'

/** A struct. It has a fixed set of fields, so a template that uses an unknown field fails. `fields` are in the order of the Go type. */
export class GoStruct {
  /** the name in Go's errors, with a star for pointers: `swarm.Service`, `*node.nodeContext` */
  readonly typeName: string
  readonly fields: ReadonlyMap<string, Value>
  /** Fields of embedded structs, and methods. Templates can use them, but they are not printed with the value. */
  readonly promoted: ReadonlyMap<string, Value>
  readonly encode: (() => string) | undefined
  /** for types with a String method: its result */
  readonly text: string | undefined

  constructor(
    typeName: string,
    fields: ReadonlyMap<string, Value>,
    options: {
      readonly promoted?: ReadonlyMap<string, Value>
      readonly encode?: () => string
      readonly text?: string | undefined
    } = {},
  ) {
    this.typeName = typeName
    this.fields = fields
    this.promoted = options.promoted ?? new Map()
    this.encode = options.encode
    this.text = options.text
  }

  has(name: string): boolean {
    return this.fields.has(name) || this.promoted.has(name)
  }

  get(name: string): Value {
    return this.fields.has(name) ? this.fields.get(name) : this.promoted.get(name)
  }
}

export class GoDuration {
  readonly nanoseconds: number
  constructor(nanoseconds: number) {
    this.nanoseconds = nanoseconds
  }
}

/** A time, kept as the RFC 3339 text from the API. */
export class GoTime {
  readonly text: string
  constructor(text: string) {
    this.text = text
  }
}

/** A float. 1.0 prints as 1, but comparisons do not treat it as an integer. */
export class GoFloat {
  readonly value: number
  constructor(value: number) {
    this.value = value
  }
}

/** A nil pointer to a struct. It counts as false in conditions and is null in JSON. A template that uses one of its fields fails. */
export class GoNil {
  readonly typeName: string
  readonly fields: ReadonlySet<string>
  constructor(typeName: string, fields: ReadonlySet<string>) {
    this.typeName = typeName
    this.fields = fields
  }
}

/** A method with arguments: `{{.Label "key"}}`. */
export class GoMethod {
  readonly call: (args: readonly Value[]) => Value
  constructor(call: (args: readonly Value[]) => Value) {
    this.call = call
  }
}

/** `undefined` stands for a missing map key and prints as "<no value>"; `null` is Go's nil; numbers are integers. */
export type Value =
  | undefined
  | null
  | boolean
  | number
  | string
  | GoFloat
  | GoDuration
  | GoTime
  | GoStruct
  | GoNil
  | GoMethod
  | readonly Value[]
  | ReadonlyMap<string, Value>

/** A nil slice or map. It has no elements, and is null in JSON instead of [] or {}. */
export const NIL_LIST: readonly Value[] = []
export const NIL_MAP: ReadonlyMap<string, Value> = new Map()

export const isList = (value: Value): value is readonly Value[] => Array.isArray(value)
export const isMap = (value: Value): value is ReadonlyMap<string, Value> => value instanceof Map

export function isTrue(value: Value): boolean {
  if (value === undefined || value === null || value instanceof GoNil) return false
  if (typeof value === 'boolean') return value
  if (typeof value === 'number') return value !== 0
  if (typeof value === 'string') return value !== ''
  if (value instanceof GoFloat) return value.value !== 0
  if (value instanceof GoDuration) return value.nanoseconds !== 0
  if (isList(value)) return value.length > 0
  if (isMap(value)) return value.size > 0
  return true
}

export function sortedEntries(map: ReadonlyMap<string, Value>): [string, Value][] {
  return [...map].sort(([a], [b]) => compareText(a, b))
}

/** Formats a value like Go's `%v`. */
export function printValue(value: Value): string {
  if (value === undefined) return '<no value>'
  if (value === null || value instanceof GoNil) return '<nil>'
  if (typeof value === 'string') return value
  if (typeof value === 'boolean') return String(value)
  if (typeof value === 'number') return BigInt(Math.trunc(value)).toString()
  if (value instanceof GoFloat) return printFloat(value.value)
  if (value instanceof GoDuration) return formatDuration(value.nanoseconds)
  if (value instanceof GoTime) return printTime(value.text)
  if (value instanceof GoMethod) return '<func>'
  if (isList(value)) return `[${value.map(printValue).join(' ')}]`
  if (isMap(value))
    return `map[${sortedEntries(value)
      .map(([k, v]) => `${k}:${printValue(v)}`)
      .join(' ')}]`
  if (value.text !== undefined) return value.text
  const body = [...value.fields.values()].map(printValue).join(' ')
  return `{${body}}`
}

/** Formats a float like Go's `%v`: with as few digits as possible, and with an exponent from 1e21 on. */
export function printFloat(value: number): string {
  if (value === 0) return '0'
  const size = Math.abs(value)
  if (size >= 1e-4 && size < 1e21) return String(value)
  const [mantissa = '', power = ''] = value.toExponential().split('e')
  return `${mantissa}e${power[0]}${power.slice(1).padStart(2, '0')}`
}

/** Formats a time like Go's time.Time.String(): "2006-01-02 15:04:05.999 +0000 UTC". */
export function printTime(text: string): string {
  const match = /^(\d{4}-\d\d-\d\d)T(\d\d:\d\d:\d\d)(\.\d+)?(Z|[+-]\d\d:\d\d)$/.exec(text)
  if (!match) return text
  const [, date, time, fraction = '', zone = ''] = match
  const trimmed = fraction.replace(/\.?0+$/, '')
  const offset = zone === 'Z' ? '+0000 UTC' : `${zone.replace(':', '')} ${zone.replace(':', '')}`
  return `${date} ${time}${trimmed} ${offset}`
}

/** The name of the type in errors of templates. */
export function typeName(value: Value): string {
  if (value === undefined || value === null) return 'nil'
  if (typeof value === 'string') return 'string'
  if (typeof value === 'boolean') return 'bool'
  if (typeof value === 'number') return 'int'
  if (value instanceof GoFloat) return 'float64'
  if (value instanceof GoDuration) return 'time.Duration'
  if (value instanceof GoTime) return 'time.Time'
  if (value instanceof GoMethod) return 'func'
  if (isList(value)) return '[]string'
  if (isMap(value)) return 'map[string]string'
  return value.typeName
}
