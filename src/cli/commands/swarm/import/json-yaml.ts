// Converts the API's JSON to YAML and back, without losing fields or digits of 64-bit numbers.

import { exactInteger, parseExactJson } from '../../../../lib/encoding/exact-json.ts'
import { ComposeError, type Node } from '../../../compose/node.ts'
import type { YamlMap, YamlValue } from '../../../compose/write-yaml.ts'

/**
 * Mappings whose values must be strings. Without this check, YAML would read `ssd: true` as a boolean and `id: 0440` as
 * a number.
 */
const TEXTS: ReadonlySet<string> = new Set(['Labels', 'Options', 'DriverOpts', 'Sysctls', 'AuxiliaryAddresses'])

/** @param value a result of `parseExactJson` */
function yamlOf(value: unknown): YamlValue {
  if (Array.isArray(value)) return value.map(yamlOf)
  if (typeof value !== 'object') return value as YamlValue
  return value === null ? null : yamlMap(value)
}

export function yamlMap(object: object): YamlMap {
  const entries = Object.entries(object).filter(([, value]) => value !== undefined)
  const exact = new Map(entries.map(([key]) => [key, exactInteger(object, key)]))
  const hasDigits = [...exact.values()].some((digits) => digits !== undefined)
  return new Map(
    entries
      .filter(([key]) => key !== 'Digits' || !hasDigits)
      .map(([key, value]) => [key, exact.get(key) ?? yamlOf(value)]),
  )
}

/**
 * Returns the same value as `parseExactJson` for equivalent JSON.
 * @throws {ComposeError} if JSON cannot represent a value, such as infinity
 */
export function jsonOf(node: Node): unknown {
  return parseExactJson(jsonText(node))
}

function jsonText(node: Node): string {
  switch (node.kind) {
    case 'list':
      return `[${node.items.map(jsonText).join(',')}]`
    case 'map':
      return `{${[...node.entries]
        .map(([key, entry]) => {
          if (TEXTS.has(key)) requireTexts(key, entry.node)
          return `${JSON.stringify(key)}:${jsonText(entry.node)}`
        })
        .join(',')}}`
    case 'scalar': {
      const { value, at } = node
      if (typeof value === 'bigint') return String(value)
      if (typeof value === 'number' && !Number.isFinite(value)) throw new ComposeError(at, 'must be a number')
      return JSON.stringify(value)
    }
  }
}

function requireTexts(name: string, node: Node): void {
  if (node.kind !== 'map') return
  for (const [key, { node: value }] of node.entries) {
    if (value.kind === 'scalar' && typeof value.value === 'string') continue
    throw new ComposeError(value.at, `${name}: ${key} must be a text: put it in quotes`)
  }
}
