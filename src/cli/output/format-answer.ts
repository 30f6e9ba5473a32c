// `--format` for commands whose answer is one object and no list.

import { TemplateError } from '../../lib/go-text/template/template-error.ts'
import { GoStruct, type Value } from '../../lib/go-text/template/value.ts'
import { CliError } from '../line/cli-error.ts'
import { encodeJson } from './format/json.ts'
import { compileFormat } from './format/render.ts'
import { fromJson } from './shapes/shape.ts'

/** @param typeName appears in the error messages of templates */
export function formatAnswer(typeName: string, answer: object, format: string, exitCode = 1): string {
  const fields = new Map<string, Value>(Object.entries(answer).map(([key, value]) => [key, fromJson(value)]))
  return formatValue(new GoStruct(typeName, fields, { encode: () => encodeJson(fields) }), format, exitCode)
}

/** @throws {CliError} with `exitCode` if the template is invalid */
export function formatValue(value: Value, format: string, exitCode: number): string {
  try {
    return `${compileFormat(format === 'json' ? '{{json .}}' : format).render(value)}\n`
  } catch (error) {
    if (!(error instanceof TemplateError)) throw error
    throw new CliError(`template parsing error: ${error.message}`, exitCode)
  }
}
