// Decodes the JSON of requests into spec types. Like Go's decoder, it checks every type, drops unknown fields and
// treats null as absent. It returns fields in Docker's order without empty ones, so that the API can show a stored spec
// unchanged. Errors contain the position: `TaskTemplate.ContainerSpec.Env[2]: expected string, found number`.

import { exactInteger, numberWithin, parseExactJson } from '../../lib/encoding/exact-json.ts'
import { outlineJson } from '../../lib/encoding/json-outline.ts'
import { CodedError } from '../../lib/errors.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { LIMITS } from '../limits.ts'
import { isRecord } from '../specs/spec-equality.ts'

/** Decodes a JSON value; undefined for null, and for the empty values that Go omits. `path` is the value's position, for errors. */
export type Decoder<T> = (value: unknown, path: string) => T | undefined

export function malformed(path: string, problem: string): CodedError {
  return new CodedError('INVALID_JSON', `invalid JSON: ${path === '' ? problem : `${path}: ${problem}`}`)
}

function nameOfType(value: unknown): string {
  if (Array.isArray(value)) return 'array'
  return value === null ? 'null' : typeof value
}

function expected(path: string, what: string, value: unknown): CodedError {
  return malformed(path, `expected ${what}, found ${nameOfType(value)}`)
}

export const text: Decoder<string> = (value, path) => {
  if (value === null || value === undefined || value === '') return undefined
  if (typeof value !== 'string') throw expected(path, 'string', value)
  return value
}

export const flag: Decoder<boolean> = (value, path) => {
  if (value === null || value === undefined || value === false) return undefined
  if (typeof value !== 'boolean') throw expected(path, 'boolean', value)
  return value
}

/**
 * Checks that the value is an integer from `least` to `most`. The value is a bigint if it is too large for an exact JavaScript number. The
 * result is then rounded, and the decoder `object` stores the exact digits in a field `Digits`.
 */
function checkedInteger(value: unknown, path: string, least: bigint, most: bigint): number {
  if (typeof value !== 'number' && typeof value !== 'bigint') throw expected(path, 'integer', value)
  if (typeof value === 'number' && !Number.isInteger(value)) throw malformed(path, `${value} is no integer`)
  if (value < least || value > most) throw malformed(path, `${value} is out of range (${least} to ${most})`)
  return typeof value === 'bigint' ? numberWithin(value) : value
}

/** Decodes an integer. `least` and `most` are the limits of the field's integer type in Docker. */
function integerBetween(least: bigint, most: bigint): Decoder<number> {
  return (value, path) => {
    if (value === null || value === undefined || value === 0) return undefined
    return checkedInteger(value, path, least, most)
  }
}

export const integer = integerBetween(-(2n ** 63n), 2n ** 63n - 1n)
export const count = integerBetween(0n, 2n ** 64n - 1n)
/** Decodes a number of tasks. Managers calculate with it, so it must be exact as a JavaScript number. */
export const taskCount = integerBetween(0n, BigInt(Number.MAX_SAFE_INTEGER))
export const uint32 = integerBetween(0n, 2n ** 32n - 1n)

export const ratio: Decoder<number> = (value, path) => {
  if (value === null || value === undefined || value === 0) return undefined
  if (typeof value !== 'number') throw expected(path, 'number', value)
  return value
}

/**
 * Makes a decoder return an explicit zero instead of undefined. This is for fields in which zero differs from an absent
 * value, such as `Init`, `Replicas` and `StopGracePeriod`. In Go, they are pointers.
 */
export function pointer<T extends number | boolean>(decoder: Decoder<T>, zero: T): Decoder<T> {
  return (value, path) => (value === null || value === undefined ? undefined : (decoder(value, path) ?? zero))
}

/**
 * Makes a decoder return `absent` instead of undefined. This is for fields that Go sends even if they are empty, and
 * for fields whose default Swarm stores.
 */
export function always<T>(decoder: Decoder<T>, absent: T): Decoder<T> {
  return (value, path) => decoder(value, path) ?? absent
}

export function list<T>(element: Decoder<T>, absentElement?: T): Decoder<readonly T[]> {
  return (value, path) => {
    if (value === null || value === undefined) return undefined
    if (!Array.isArray(value)) throw expected(path, 'array', value)
    const decoded = value.flatMap((each, position) => {
      const one = element(each, `${path}[${position}]`) ?? absentElement
      return one === undefined ? [] : [one]
    })
    return decoded.length === 0 ? undefined : decoded
  }
}

/** Decodes a list of strings. Empty strings are kept, because a command can have empty arguments. */
export const texts: Decoder<readonly string[]> = list(text, '')

/** A map of strings, sorted by key, as Go prints maps. */
export const labels: Decoder<Readonly<Record<string, string>>> = (value, path) => {
  if (value === null || value === undefined) return undefined
  if (!isRecord(value)) throw expected(path, 'object', value)
  const entries = Object.entries(value).map(([key, each]): [string, string] => [
    key,
    text(each, `${path}[${JSON.stringify(key)}]`) ?? '',
  ])
  if (entries.length === 0) return undefined
  return Object.fromEntries(entries.sort(([a], [b]) => compareText(a, b)))
}

type Fields<T> = { readonly [K in keyof T]-?: Decoder<Exclude<T[K], undefined>> }

/**
 * An object with these fields in this order. As in Go, the names of fields match regardless of case, and if a field
 * occurs twice, the last value counts.
 */
export function object<T extends object>(fields: Fields<T>): Decoder<T> {
  const decoders = Object.entries<Decoder<unknown>>(fields).map(([name, decoder]) => ({
    name,
    decoder,
    isOptional: acceptsAbsence(decoder),
  }))
  const names = new Map(
    decoders.flatMap(({ name }) => [
      [name, name],
      [name.toLowerCase(), name],
    ]),
  )
  return (value, path) => {
    if (value === null || value === undefined) return undefined
    if (!isRecord(value)) throw expected(path, 'object', value)
    const given = new Map<string, unknown>()
    for (const key of Object.keys(value)) {
      const each = value[key]
      const name = names.get(key) ?? names.get(key.toLowerCase())
      if (name !== undefined && each !== null) given.set(name, exactInteger(value, key) ?? each)
    }
    const result: Record<string, unknown> = {}
    const digits: [string, string][] = []
    for (const { name, decoder, isOptional } of decoders) {
      const whole = given.get(name)
      if (whole === undefined && isOptional) continue
      const decoded = decoder(whole, path === '' ? name : `${path}.${name}`)
      if (decoded !== undefined) result[name] = decoded
      if (typeof whole === 'bigint') digits.push([name, String(whole)])
    }
    if (digits.length > 0) result.Digits = Object.fromEntries(digits)
    return result as T
  }
}

/** Whether the decoder returns undefined for an absent value. If so, it can be skipped for the many fields that requests omit. */
function acceptsAbsence(decoder: Decoder<unknown>): boolean {
  try {
    return decoder(undefined, '') === undefined
  } catch {
    return false
  }
}

/** Decodes an empty object whose mere presence has a meaning (`Global: {}`). */
export const presence: Decoder<Readonly<Record<string, never>>> = (value, path) => {
  if (value === null || value === undefined) return undefined
  if (!isRecord(value)) throw expected(path, 'object', value)
  return {}
}

/** Decodes the body of a request; an empty body counts as an empty object. */
export function decodeBody<T>(decoder: Decoder<T>, body: string): T {
  checkOutline(body)
  let parsed: unknown
  try {
    parsed = body.trim() === '' ? {} : parseExactJson(body)
  } catch (error) {
    throw malformed('', error instanceof Error ? error.message : 'not readable')
  }
  const decoded = decoder(parsed ?? {}, '')
  if (decoded === undefined) throw malformed('', 'expected an object')
  return decoded
}

function checkOutline(body: string): void {
  const { depth, collections, values, longestNumber } = outlineJson(body)
  if (longestNumber > LIMITS.numberDigits) throw malformed('', `a number has more than ${LIMITS.numberDigits} digits`)
  if (depth > LIMITS.nesting) throw malformed('', `more than ${LIMITS.nesting} levels of nesting`)
  if (collections > LIMITS.requestCollections)
    throw malformed('', `more than ${LIMITS.requestCollections} objects and arrays`)
  if (values > LIMITS.requestValues) throw malformed('', `more than ${LIMITS.requestValues} values`)
}
