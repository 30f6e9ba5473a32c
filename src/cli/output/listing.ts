// The output of `ls` and `ps`: a table, JSON lines or the user's template.

import type { Writable } from 'node:stream'
import { TemplateError } from '../../lib/go-text/template/template-error.ts'
import { GoMethod, GoStruct, type Value } from '../../lib/go-text/template/value.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { encodeJson } from './format/json.ts'
import { compileFormat, explainTemplate } from './format/render.ts'
import { alignColumns, LISTING } from './table.ts'

export interface Listing {
  /** The value of --format or the default in the user's configuration; '' selects the table. */
  readonly format: string
  readonly quiet?: boolean
  /** The template of the default table: "{{.ID}}\t{{.Name}}". */
  readonly table: string
  /** The template of --format raw. */
  readonly raw?: string
  readonly quietRaw?: string
  /** The headers of the columns, by field name. */
  readonly headers: Readonly<Record<string, string>>
  readonly rows: readonly GoStruct[]
}

/**
 * Creates one row. `typeName` is the name of the Go type in the error messages of templates. In JSON, the fields are
 * sorted by name.
 */
export function row(
  typeName: string,
  fields: Readonly<Record<string, Value>>,
  methods: Readonly<Record<string, string | ((argument: string) => string)>> = {},
): GoStruct {
  const map = new Map(Object.entries(fields))
  const promoted = new Map(
    Object.entries(methods).map(([name, method]) => [
      name,
      typeof method === 'string' ? method : new GoMethod(([argument]) => method(String(argument))),
    ]),
  )
  return new GoStruct(typeName, map, { promoted, encode: () => encodeJson(map, true) })
}

/** @throws {CliError} if the template is invalid */
export function printListing({ stdout }: { readonly stdout: Writable }, listing: Listing): void {
  stdout.write(renderListing(listing))
}

/** @throws {CliError} if the template is invalid */
export function renderListing(listing: Listing): string {
  const source = chooseFormat(listing)
  const isTable = source.startsWith('table')
  const text = (isTable ? source.slice('table'.length) : source === 'json' ? '{{json .}}' : source)
    .replace(/^ +| +$/g, '')
    .replaceAll('\\t', '\t')
    .replaceAll('\\n', '\n')
  return explainTemplate(() => {
    const format = compileFormat(text)
    const lines = listing.rows.map((item) => `${format.render(item)}\n`).join('')
    if (!isTable) return lines
    const header = renderHeader(() => format.renderHeader(headerRow(listing.headers)))
    return alignColumns(`${header}\n${lines}`, LISTING)
  })
}

function chooseFormat(listing: Listing): string {
  const format = listing.format || 'table'
  if (format === 'table') return listing.quiet ? '{{.ID}}' : `table ${listing.table}`
  if (format === 'raw' && listing.raw !== undefined) return (listing.quiet && listing.quietRaw) || listing.raw
  return format
}

/** Returns an empty header if the template fails for the header, because the rows report the same error. */
function renderHeader(render: () => string): string {
  try {
    return render()
  } catch (error) {
    if (error instanceof TemplateError) return ''
    throw error
  }
}

function headerRow(headers: Readonly<Record<string, string>>): Value {
  const label = new GoMethod(([name]) => String(name).split('.').at(-1)!.replace(/[-_]/g, ' '))
  return new Map<string, Value>([...Object.entries(headers), ['Label', label]])
}

/** "a=1,b=2", sorted by key. */
export function joinLabels(labels: Readonly<Record<string, string>> | null | undefined): string {
  return Object.keys(labels ?? {})
    .sort(compareText)
    .map((key) => `${key}=${labels![key]}`)
    .join(',')
}
