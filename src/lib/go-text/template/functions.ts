// The functions of Go's text/template, including `printf`, and the type of function tables.

import { letterOf, quote, significant } from '../fmt.ts'
import { GoDuration, GoFloat, GoNil, isList, isMap, isTrue, printValue, typeName, type Value } from './value.ts'

/** An error that a template function reports about its arguments. */
export class FunctionError extends Error {}

/** The type of a parameter: a string, an integer, a list of strings, or anything. */
export type Parameter = 'string' | 'int' | '[]string' | 'any'

export interface TemplateFunction {
  /** the types of the parameters; undefined if the function takes any number of arguments of any type */
  readonly parameters: readonly Parameter[] | undefined
  /** the type of further arguments, if there may be any number of them, like Go's `...string` */
  readonly more?: Parameter
  /** How much longer than its arguments the result can be, so that the template's budget can be checked before the call. */
  readonly addedSize?: (args: readonly Value[]) => number
  readonly call: (args: readonly Value[]) => Value
}
export type FunctionTable = ReadonlyMap<string, TemplateFunction>

type Entry = readonly [string, TemplateFunction]

export function takes(name: string, parameters: readonly Parameter[], call: TemplateFunction['call']): Entry {
  return [name, { parameters, call }]
}

export function takesAny(name: string, call: TemplateFunction['call']): Entry {
  return [name, { parameters: undefined, call }]
}

/** Whether `value` fits the parameter. Nil counts as an empty list. */
export function fits(value: Value, parameter: Parameter): boolean {
  if (parameter === 'any') return true
  if (parameter === 'string') return typeof value === 'string'
  if (parameter === 'int') return typeof value === 'number'
  return value === null || value === undefined || isList(value)
}

/** Narrows the type of an argument that the executor has already checked with `fits`. */
export const textOf = (value: Value) => (typeof value === 'string' ? value : '')
/** Like `textOf`, for integers. */
export const integerOf = (value: Value) => (typeof value === 'number' ? value : 0)
/** Like `textOf`, for lists. */
export const listOf = (value: Value) => (isList(value) ? value : [])

/** Joins values like Go's fmt.Sprint, with a space between two values if neither is a string. */
function sprint(args: readonly Value[]): string {
  return args
    .map((arg, i) =>
      i > 0 && typeof arg !== 'string' && typeof args[i - 1] !== 'string' ? ` ${printValue(arg)}` : printValue(arg),
    )
    .join('')
}

function length(value: Value): number {
  if (typeof value === 'string') return Buffer.byteLength(value)
  if (isList(value)) return value.length
  if (isMap(value)) return value.size
  if (value === null || value === undefined) throw new FunctionError('len of nil pointer')
  throw new FunctionError(`len of type ${typeName(value)}`)
}

function index(args: readonly Value[]): Value {
  const [first, ...keys] = args
  let value = first
  for (const key of keys) {
    if (value === null || value === undefined) throw new FunctionError('index of untyped nil')
    if (isMap(value)) {
      if (typeof key !== 'string') throw new FunctionError(`value has type ${typeName(key)}; should be string`)
      value = value.has(key) ? value.get(key) : ''
    } else if (isList(value) || typeof value === 'string') {
      if (typeof key !== 'number') throw new FunctionError(`cannot index slice/array with type ${typeName(key)}`)
      const items: ArrayLike<Value> = typeof value === 'string' ? Buffer.from(value) : value
      if (key < 0 || key >= items.length) throw new FunctionError(`index out of range: ${key}`)
      value = items[key]
    } else throw new FunctionError(`can't index item of type ${typeName(value)}`)
  }
  return value
}

function slice(args: readonly Value[]): Value {
  const [value, from = 0, to] = args
  if (typeof value !== 'string' && !isList(value))
    throw new FunctionError(`can't slice item of type ${typeName(value)}`)
  const size = value.length
  const start = integerOf(from)
  const end = to === undefined ? size : integerOf(to)
  if (start < 0 || start > size) throw new FunctionError(`index out of range: ${start}`)
  if (end < 0 || end > size) throw new FunctionError(`index out of range: ${end}`)
  if (start > end) throw new FunctionError(`invalid slice index: ${start} > ${end}`)
  return value.slice(start, end)
}

function basicKind(value: Value): 'string' | 'int' | 'float' | 'bool' | undefined {
  if (typeof value === 'string') return 'string'
  if (typeof value === 'number' || value instanceof GoDuration) return 'int'
  if (value instanceof GoFloat) return 'float'
  if (typeof value === 'boolean') return 'bool'
  return undefined
}

function scalar(value: Value): string | number | boolean {
  if (value instanceof GoFloat) return value.value
  if (value instanceof GoDuration) return value.nanoseconds
  return value as string | number | boolean
}

const isNil = (value: Value) => value === null || value === undefined || value instanceof GoNil

function equal(args: readonly Value[]): boolean {
  const [first, ...rest] = args
  if (rest.length === 0) throw new FunctionError('missing argument for comparison')
  return rest.some((other) => {
    if (isNil(first) || isNil(other)) {
      return isNil(first) === isNil(other)
    }
    const kinds = [basicKind(first), basicKind(other)]
    if (kinds[0] === undefined || kinds[1] === undefined)
      throw new FunctionError(
        `non-comparable type ${printValue(kinds[0] === undefined ? first : other)}: ${typeName(kinds[0] === undefined ? first : other)}`,
      )
    if (kinds[0] !== kinds[1]) throw new FunctionError('incompatible types for comparison')
    return scalar(first) === scalar(other)
  })
}

function less(args: readonly Value[]): boolean {
  const [a, b] = args
  const kinds = [basicKind(a), basicKind(b)]
  if (kinds[0] === undefined || kinds[1] === undefined || kinds[0] === 'bool')
    throw new FunctionError('invalid type for comparison')
  if (kinds[0] !== kinds[1]) throw new FunctionError('incompatible types for comparison')
  return scalar(a) < scalar(b)
}

const HTML_ESCAPES: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&#34;',
  "'": '&#39;',
}
const escapeHtml = (source: string) => source.replace(/[&<>"'\0]/g, (char) => HTML_ESCAPES[char] ?? '\uFFFD')

const escapeScript = (source: string) =>
  source.replace(/[\\'"<>&=\n\r\t]/g, (char) =>
    /[\\'"]/.test(char)
      ? `\\${char}`
      : char === '\n'
        ? '\\n'
        : char === '\r'
          ? '\\r'
          : char === '\t'
            ? '\\t'
            : `\\u${char.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')}`,
  )

/** Builds an escaping function. Each input character becomes at most six characters. */
function escapes(name: string, escaped: (text: string) => string): Entry {
  return [
    name,
    { parameters: undefined, addedSize: (args) => 5 * sprint(args).length, call: (args) => escaped(sprint(args)) },
  ]
}

export const goFunctions: FunctionTable = new Map<string, TemplateFunction>([
  // These entries only make the two names known to the parser. The executor evaluates `and` and `or` itself, because it
  // must skip the operands that do not matter.
  takesAny('and', (args) => args.find((arg) => !isTrue(arg)) ?? args.at(-1)),
  takesAny('or', (args) => args.find((arg) => isTrue(arg)) ?? args.at(-1)),
  takes('not', ['any'], ([value]) => !isTrue(value)),
  takes('len', ['any'], ([value]) => length(value)),
  takesAny('index', index),
  takesAny('slice', slice),
  takesAny('print', sprint),
  takesAny('println', (args) => `${args.map(printValue).join(' ')}\n`),
  [
    'printf',
    {
      parameters: undefined,
      addedSize: ([format, ...args]) => paddingOf(textOf(format), args),
      call: ([format, ...args]) => formatPrintf(textOf(format), args),
    },
  ],
  escapes('html', escapeHtml),
  escapes('js', escapeScript),
  escapes('urlquery', (text) => encodeURIComponent(Buffer.from(text).toString()).replaceAll('%20', '+')),
  takesAny('eq', equal),
  takes('ne', ['any', 'any'], (args) => !equal(args)),
  takes('lt', ['any', 'any'], (args) => less(args)),
  takes('le', ['any', 'any'], (args) => less(args) || equal(args)),
  takes('gt', ['any', 'any'], ([a, b]) => less([b, a])),
  takes('ge', ['any', 'any'], ([a, b]) => less([b, a]) || equal([a, b])),
])

/** Limit for widths and precisions, as in Go. */
const SIZE_MAX = 1_000_000

const VERB = /%([-+# 0]*)(\*|[1-9]\d*)?(?:\.(\*|\d+)?)?([a-zA-Z%])/g

/** The most characters that the widths in `format` can add. */
function paddingOf(format: string, args: readonly Value[]): number {
  const widest = args.reduce((most: number, arg) => Math.max(most, Math.abs(Number(arg)) || 0), 0)
  let sum = 0
  for (const [, , width = '0'] of format.matchAll(VERB))
    sum += Math.min(width === '*' ? widest : Number(width), SIZE_MAX)
  return sum
}

/** Go's fmt.Sprintf. Supports the verbs v s d q t x X c e f g T and %%, with width, precision and the flags - + 0 and space. */
function formatPrintf(format: string, args: readonly Value[]): string {
  let next = 0
  const out = format.replace(
    VERB,
    (whole, flags: string, widthText: string | undefined, precisionText: string | undefined, verb: string) => {
      if (verb === '%') return '%'
      const size = (text: string | undefined) =>
        text === '*' ? Number(args[next++]) : text === undefined ? undefined : Number(text)
      const width = size(widthText) ?? 0
      const precision = size(precisionText) ?? (whole.includes('.') ? 0 : undefined)
      if (Math.abs(width) > SIZE_MAX) return '%!(BADWIDTH)'
      if (precision !== undefined && !(precision >= 0 && precision <= SIZE_MAX)) return '%!(BADPREC)'
      if (next >= args.length) return `%!${verb}(MISSING)`
      const text = formatVerb(verb, args[next++], precision, flags)
      if (flags.includes('-')) return text.padEnd(width)
      if (!flags.includes('0') || !/[dfgexX]/.test(verb)) return text.padStart(width)
      return /^[+-]/.test(text) ? text[0] + text.slice(1).padStart(width - 1, '0') : text.padStart(width, '0')
    },
  )
  const extra = args.slice(next)
  if (extra.length === 0) return out
  return `${out}%!(EXTRA ${extra.map((arg) => `${typeName(arg)}=${printValue(arg)}`).join(', ')})`
}

function formatVerb(verb: string, value: Value, precision: number | undefined, flags: string): string {
  const wrong = () => `%!${verb}(${typeName(value)}=${printValue(value)})`
  const integer = typeof value === 'number' ? value : value instanceof GoDuration ? value.nanoseconds : undefined
  const float = value instanceof GoFloat ? value.value : undefined
  const signed = (text: string) => (flags.includes('+') && !text.startsWith('-') ? `+${text}` : text)
  switch (verb) {
    case 'v':
      return printValue(value)
    case 's':
      if (integer !== undefined && !(value instanceof GoDuration)) return wrong()
      if (typeof value === 'boolean' || float !== undefined) return wrong()
      return precision === undefined ? printValue(value) : [...printValue(value)].slice(0, precision).join('')
    case 'q':
      if (isList(value)) return `[${value.map((item) => formatVerb('q', item, undefined, '')).join(' ')}]`
      return typeof value === 'string' ? quote(value) : wrong()
    case 'd':
      return integer === undefined ? wrong() : signed(String(integer))
    case 't':
      return typeof value === 'boolean' ? String(value) : wrong()
    case 'x':
    case 'X': {
      const hex =
        integer !== undefined
          ? integer.toString(16)
          : typeof value === 'string'
            ? Buffer.from(value).toString('hex')
            : wrong()
      return verb === 'X' ? hex.toUpperCase() : hex
    }
    case 'c':
      return integer === undefined ? wrong() : letterOf(integer)
    case 'f':
    case 'F':
      return float === undefined ? wrong() : signed(float.toFixed(Math.min(precision ?? 6, 100)))
    case 'e':
      return float === undefined
        ? wrong()
        : float.toExponential(Math.min(precision ?? 6, 100)).replace(/e([+-])(\d)$/, 'e$10$2')
    case 'g':
      if (float === undefined) return wrong()
      return precision === undefined ? printValue(value) : significant(float, Math.min(precision || 1, 100))
    case 'T':
      return typeName(value)
    default:
      return wrong()
  }
}
