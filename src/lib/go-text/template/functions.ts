// The functions of Go's text/template, and the type of function tables.

import { formatPrintf, paddingOf } from './printf.ts'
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
