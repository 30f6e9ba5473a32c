// Turns the canonical tree of a project whose variables were kept (canonical.ts) into a Compose file again. The model cannot hold such a
// project, because a variable may stand for a number, a switch or a whole port.

import { absolutePath } from './canonical.ts'
import { given, plain, text, textOf } from './fields.ts'
import { hasVariable } from './has-variable.ts'
import { isRemoteContext } from './load-build.ts'
import { isNull, type MapNode, type Node } from './node.ts'
import type { YamlMap, YamlValue } from './write-yaml.ts'

/** The keys that canonical.ts adds for the model, by the path of their mapping. */
const ADDED: Readonly<Record<string, readonly string[]>> = {
  'services.*.build': ['from', 'contextFrom'],
  'services.*.env_file': ['from', 'plain'],
  'services.*.volumes': ['written', 'relabel'],
}

/** Mappings that may have been lists of `KEY=VALUE`, or of names. Only in a list does a key's variable get its value. */
const PAIRS = /\.(?:annotations|args|environment|labels|sysctls)$/
const NAMES = /^services\.\*\.(?:depends_on|networks)$/

export function writtenTree(root: MapNode): YamlMap {
  return mapping(root, [])
}

function written(node: Node, path: readonly string[]): YamlValue {
  if (node.kind === 'scalar') return node.value
  if (node.kind === 'list') return node.items.map((item) => written(item, path))
  const entries = [...node.entries]
  const place = placeOf(path)
  if (!entries.some(([key]) => hasVariable(key))) return mapping(node, path)
  if (PAIRS.test(place)) return entries.map(([key, { node }]) => (isNull(node) ? key : `${key}=${textOf(node)}`))
  return NAMES.test(place) && entries.every(([, { node }]) => isOnlyNamed(node))
    ? entries.map(([key]) => key)
    : mapping(node, path)
}

function mapping(map: MapNode, path: readonly string[]): YamlMap {
  const place = placeOf(path)
  const entries = [...map.entries]
    .filter(([key]) => !ADDED[place]?.includes(key))
    .map(([key, { node }]): [string, YamlValue] => [
      key,
      key.startsWith('x-') ? (plain(node) as YamlValue) : written(node, [...path, key]),
    ])
  return new Map(place === 'services.*.build' ? [...entries, ['context', contextOf(map)]] : entries)
}

function placeOf(path: readonly string[]): string {
  return path.map((key, i) => (i === 1 ? '*' : key)).join('.')
}

/** Whether a dependency or a network says no more than its name in a list does. */
function isOnlyNamed(node: Node): boolean {
  return isNull(node) || (text(node, 'condition') === 'service_started' && text(node, 'required') !== 'false')
}

function contextOf(build: MapNode): string {
  const context = text(build, 'context') || '.'
  const from = textOf(given(build, 'contextFrom') ?? given(build, 'from')!)
  return isRemoteContext(context) ? context : absolutePath(context, { directory: from, keepsVariables: true })
}
