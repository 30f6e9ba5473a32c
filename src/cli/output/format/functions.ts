// The functions that docker's templates can use: those of Go, and json, split, join, title, lower, upper, pad and
// truncate.

import {
  type FunctionTable,
  goFunctions,
  integerOf,
  listOf,
  type TemplateFunction,
  takes,
  takesAny,
  textOf,
} from '../../../lib/go-text/template/functions.ts'
import { printValue, type Value } from '../../../lib/go-text/template/value.ts'
import { encodeJson } from './json.ts'

const toTitle = (source: string) =>
  source.replace(/(^|[^\p{L}\p{N}_'])(\p{L})/gu, (_, before: string, letter: string) => before + letter.toUpperCase())

const widthOf = (value: Value): number => Math.max(0, integerOf(value))

function pad(args: readonly Value[]): string {
  const source = textOf(args[0])
  return source === '' ? '' : ' '.repeat(widthOf(args[1])) + source + ' '.repeat(widthOf(args[2]))
}

function truncate(args: readonly Value[]): string {
  const bytes = Buffer.from(textOf(args[0]))
  return bytes.subarray(0, Math.max(0, integerOf(args[1]))).toString()
}

export const templateFunctions: FunctionTable = new Map<string, TemplateFunction>([
  ...goFunctions,
  takes('json', ['any'], ([value]) => encodeJson(value)),
  takes('split', ['string', 'string'], ([value, separator]) => textOf(value).split(textOf(separator))),
  [
    'join',
    {
      parameters: ['[]string', 'string'],
      addedSize: ([value, separator]) => listOf(value).length * textOf(separator).length,
      call: ([value, separator]) => listOf(value).map(printValue).join(textOf(separator)),
    },
  ],
  takes('title', ['string'], ([value]) => toTitle(textOf(value))),
  takes('lower', ['string'], ([value]) => textOf(value).toLowerCase()),
  takes('upper', ['string'], ([value]) => textOf(value).toUpperCase()),
  [
    'pad',
    { parameters: ['string', 'int', 'int'], addedSize: ([, left, right]) => widthOf(left) + widthOf(right), call: pad },
  ],
  takes('truncate', ['string', 'int'], truncate),
])

/**
 * Functions for the header row of a table. The header is the user's template, executed with column names as values. So
 * these functions return the names unchanged, except `pad`, which keeps the columns aligned.
 */
export const headerFunctions: FunctionTable = new Map([
  ...templateFunctions,
  ...['json', 'split', 'join', 'title', 'lower', 'upper', 'truncate'].map((name) => takesAny(name, ([value]) => value)),
])
