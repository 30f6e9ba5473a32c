// Reads and writes JSON without changing large integers. Docker's integers have 64 bits, but a JavaScript number is
// exact only up to 53 bits. A larger integer is stored twice: its field contains a number that is rounded towards 0,
// for calculations, and the field `Digits` of the same object contains the exact digits. For example, if `Index` is
// 9007199254740993, it becomes 9007199254740992, and `Digits.Index` becomes '9007199254740993'. `Digits` is stored,
// sent and compared like any other field. Code that does not know `Digits` uses the rounded number.

import { outlineJson } from './json-outline.ts'

type Digits = Readonly<Record<string, string>>

/** Finds what may be an integer that a number cannot represent. */
const LONG_INTEGER = /\d{16,31}/
/** Longer integers fit none of Docker's types, and converting millions of digits would take seconds. */
const LARGE_INTEGER = /^-?[1-9]\d{15,29}$/
/** Prefix of strings that replace integers during parsing. If the JSON text already contains this prefix, no integers are replaced. */
const MARK = '\u0000#'
const ESCAPED_MARK = '\\u0000#'

/**
 * Like JSON.parse, but adds the field `Digits` to objects with large integers.
 * @throws {SyntaxError}
 */
export function parseExactJson(text: string): unknown {
  if (!mayLoseDigits(text) || text.includes(ESCAPED_MARK)) return JSON.parse(text)
  let marked = ''
  let copied = 0
  outlineJson(text, (start, end) => {
    const digits = text.slice(start, end)
    if (!LARGE_INTEGER.test(digits) || isExact(digits)) return
    marked += `${text.slice(copied, start)}"${ESCAPED_MARK}${digits}"`
    copied = end
  })
  if (copied === 0) return JSON.parse(text)
  const found = new Map<object, [string, string][]>()
  return JSON.parse(marked + text.slice(copied), function (this: object, key, value: unknown) {
    if (typeof value !== 'string' || !value.startsWith(MARK)) {
      const own = found.get(value as object)
      return own && !Array.isArray(value) ? { ...(value as object), Digits: Object.fromEntries(own) } : value
    }
    const digits = value.slice(MARK.length)
    const own = found.get(this) ?? []
    own.push([key, digits])
    found.set(this, own)
    return numberWithin(BigInt(digits))
  })
}

/** Like JSON.stringify, but writes each rounded integer with its exact digits from `Digits`, and omits `Digits` itself. */
export function writeExactJson(value: unknown): string {
  const text = JSON.stringify(value)
  if (!text?.includes('"Digits":{') || text.includes(ESCAPED_MARK)) return text
  const marked = JSON.stringify(value, (_key, each: unknown) => {
    const digits = digitsOf(each)
    if (digits === undefined) return each
    const { Digits: _digits, ...rest } = each as Record<string, unknown>
    for (const [name, exact] of Object.entries(digits)) rest[name] = `${MARK}${exact}`
    return rest
  })
  return marked.replace(/"\\u0000#(-?\d{16,})"/g, '$1')
}

/** Returns the exact value of a field whose number is rounded; undefined if the number is already exact. */
export function exactInteger(object: object, name: string): bigint | undefined {
  const { Digits: all, [name]: value } = object as { readonly Digits?: Digits } & Readonly<Record<string, unknown>>
  const digits = all?.[name]
  return belongsTo(digits, value) ? BigInt(digits) : undefined
}

/** Returns the object with a counter increased by one. After the maximum, the counter continues with 0, as in Go. */
export function withNextUint64<T extends object>(object: T, name: keyof T & string): T {
  const current = exactInteger(object, name) ?? BigInt(Number(object[name] ?? 0))
  const next = BigInt.asUintN(64, current + 1n).toString()
  const { Digits: _digits, ...rest } = object as Readonly<Record<string, unknown>>
  const others = Object.entries(digitsOf(object) ?? {}).filter(([each]) => each !== name)
  const digits = Object.fromEntries(isExact(next) ? others : [...others, [name, next]])
  const stepped = {
    ...rest,
    [name]: numberWithin(BigInt(next)),
    ...(Object.keys(digits).length > 0 && { Digits: digits }),
  }
  return stepped as unknown as T
}

/**
 * Returns an object with only this field and, if its number is rounded, the exact digits. Returns an empty object if
 * the field is absent or 0.
 */
export function integerOf(object: object | undefined, name: string): Readonly<Record<string, unknown>> {
  const value = (object as Readonly<Record<string, unknown>> | undefined)?.[name]
  if (object === undefined || !value) return {}
  const digits = digitsOf(object)?.[name]
  return { [name]: value, ...(digits !== undefined && { Digits: { [name]: digits } }) }
}

/** Rounds an integer towards 0 to the 53 bits of a JavaScript number. Rounding away from 0 could exceed the range of the integer's type. */
export function numberWithin(value: bigint): number {
  const size = value < 0n ? -value : value
  const cut = BigInt(Math.max(0, size.toString(2).length - 53))
  const kept = Number((size >> cut) << cut)
  return value < 0n ? -kept : kept
}

/**
 * Whether JSON.parse might round an integer in the text. It is false if the only long integer is exact as a number. That case is frequent:
 * each `/info` response contains the certificate lifetime in nanoseconds.
 */
function mayLoseDigits(text: string): boolean {
  const first = LONG_INTEGER.exec(text)
  return first !== null && (!isExact(first[0]) || LONG_INTEGER.test(text.slice(first.index + first[0].length)))
}

function isExact(digits: string): boolean {
  return String(Number(digits)) === digits
}

/**
 * Returns the exact digits of an object's fields. Ignores digits that do not match the field's number, for example after a client has
 * changed only the number.
 */
function digitsOf(object: unknown): Digits | undefined {
  if (typeof object !== 'object' || object === null || !('Digits' in object)) return undefined
  const { Digits: digits } = object
  if (typeof digits !== 'object' || digits === null || Array.isArray(digits)) return undefined
  const fields = object as Readonly<Record<string, unknown>>
  const known = Object.entries(digits).filter((entry): entry is [string, string] =>
    belongsTo(entry[1], fields[entry[0]]),
  )
  return known.length === 0 ? undefined : Object.fromEntries(known)
}

function belongsTo(digits: unknown, value: unknown): digits is string {
  return typeof digits === 'string' && LARGE_INTEGER.test(digits) && numberWithin(BigInt(digits)) === value
}
