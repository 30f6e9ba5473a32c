// Compiles the template that the user gives with --format. Templates can use the functions of Go, and those that docker adds: json, split,
// join, title, lower, upper, pad and truncate.

import { executeTemplate } from '../../../lib/go-text/template/execute.ts'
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
import { parseTemplate } from '../../../lib/go-text/template/parse.ts'
import { TemplateError } from '../../../lib/go-text/template/template-error.ts'
import { printValue, type Value } from '../../../lib/go-text/template/value.ts'
import { CliError } from '../../line/cli-error.ts'
import { encodeJson } from './json.ts'

export interface CompiledFormat {
  render(dot: Value): string
  /** Like `render`, but a missing key of a map is an error. */
  renderStrict(dot: Value): string
  /** Renders the header of a table: functions return the column names unchanged. */
  renderHeader(dot: Value): string
}

/** @throws {TemplateError} if the template is invalid. The returned functions throw it too. */
export function compileFormat(source: string): CompiledFormat {
  const template = parseTemplate(source, new Set(templateFunctions.keys()))
  return {
    render: (dot) => executeTemplate(template, dot, templateFunctions),
    renderStrict: (dot) => executeTemplate(template, dot, templateFunctions, { missingKeyIsError: true }),
    renderHeader: (dot) => executeTemplate(template, dot, headerFunctions),
  }
}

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
const headerFunctions: FunctionTable = new Map([
  ...templateFunctions,
  ...['json', 'split', 'join', 'title', 'lower', 'upper', 'truncate'].map((name) => takesAny(name, ([value]) => value)),
])

/** Runs `work`, which compiles or renders a template. @throws {CliError} with `exitCode` instead of a TemplateError */
export function explainTemplate<T>(work: () => T, exitCode = 1): T {
  try {
    return work()
  } catch (error) {
    if (!(error instanceof TemplateError)) throw error
    throw new CliError(`template parsing error: ${error.message}`, exitCode)
  }
}
