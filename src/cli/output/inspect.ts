// The output of `inspect` commands: objects as indented JSON, or formatted by a template. If some objects are missing,
// the others are still printed.

import { TemplateError } from '../../lib/go-text/template/template-error.ts'
import { GoStruct, printTime, type Value } from '../../lib/go-text/template/value.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import type { Context } from '../command.ts'
import { CliError, collectErrors } from '../line/cli-error.ts'
import { encodeJson, layoutJson } from './format/json.ts'
import { compileFormat, explainTemplate } from './format/render.ts'
import { decodeStruct, encode, fromJson, type StructShape } from './shapes/shape.ts'
import { capitalize } from './table.ts'

export interface InspectOptions {
  readonly refs: readonly string[]
  /** '' selects indented JSON, 'json' compact JSON; any other text is a template. */
  readonly format: string
  readonly shape: StructShape
  /**
   * `daemon`: JSON is printed as the daemon sent it. `client`: JSON is printed with the fields of docker's Go structs.
   * docker does one or the other, depending on the kind of object.
   */
  readonly layout: 'daemon' | 'client'
  /** Requests the JSON of one object. @throws {CliError} */
  readonly fetch: (ref: string) => Promise<string>
  /** The exit code for an invalid template. */
  readonly badFormatCode?: number
}

/** @throws {CliError} with one line for each object that could not be read */
export async function inspect(context: Context, options: InspectOptions): Promise<void> {
  const render = renderer(options)
  const parts: string[] = []
  const errors = await collectErrors(options.refs, async (ref) => {
    parts.push(render(await options.fetch(ref)))
  })
  context.stdout.write(assemble(options.format, parts))
  if (errors.length > 0) throw new CliError(errors.join('\n'))
}

function renderer(options: InspectOptions): (text: string) => string {
  const { format, shape, layout } = options
  if (format === '' || format === 'json') {
    return (text) => (layout === 'daemon' ? text : encode(shape, JSON.parse(text), true))
  }
  const template = explainTemplate(() => compileFormat(format), options.badFormatCode)
  return (text) => {
    const json = JSON.parse(text) as Record<string, unknown>
    try {
      return `${template.render(decodeStruct(shape, json))}\n`
    } catch (error) {
      if (!(error instanceof TemplateError)) throw error
      if (layout === 'client') throw new CliError(`template parsing error: ${error.message}`)
    }
    // The template may use a field that the daemon sent but docker's struct lacks. So try the template on the JSON
    // itself.
    return explainTemplate(() => `${template.renderStrict(fromJson(json))}\n`)
  }
}

function assemble(format: string, parts: readonly string[]): string {
  if (format === '' || format === 'json') {
    return `${layoutJson(`[${parts.join(',')}]`, format === 'json' ? '' : '    ')}\n`
  }
  return parts.length === 0 ? '\n' : parts.join('')
}

/**
 * `--format` for commands whose answer is one object and no list.
 * @param typeName appears in the error messages of templates
 */
export function formatAnswer(typeName: string, answer: object, format: string, exitCode = 1): string {
  const fields = new Map<string, Value>(Object.entries(answer).map(([key, value]) => [key, fromJson(value)]))
  return formatValue(new GoStruct(typeName, fields, { encode: () => encodeJson(fields) }), format, exitCode)
}

/** @throws {CliError} with `exitCode` if the template is invalid */
export function formatValue(value: Value, format: string, exitCode: number): string {
  return explainTemplate(() => `${compileFormat(format === 'json' ? '{{json .}}' : format).render(value)}\n`, exitCode)
}

export function sortedPairs(values: Readonly<Record<string, string>> | null | undefined): [string, string][] {
  return Object.entries(values ?? {}).sort(([a], [b]) => compareText(a, b))
}

/** Formats a time as docker's pages do: Go's text in lower case ("2026-01-02 03:04:05.678 +0000 utc"). */
export function goTimeText(time: string | undefined): string {
  return capitalize(printTime(time ?? '0001-01-01T00:00:00Z'))
}

/** The title and one line for each label, as `inspect --pretty` shows them; no lines without labels. */
export function labelLines(title: string, labels: Readonly<Record<string, string>> | null | undefined): string[] {
  const lines = sortedPairs(labels).map(([key, value]) => ` - ${key}${value ? `=${value}` : ''}`)
  return lines.length > 0 ? [title, ...lines] : []
}
