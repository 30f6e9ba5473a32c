// Checks a file against the table of keys (compose-keys.ts). Of several errors only one is reported, the same as by
// docker: the most deeply nested error, and at the same depth a wrong type before other errors. The texts are docker's.

import { ValueError } from '../../lib/go-text/strconv.ts'
import { parseDuration } from '../../lib/go-text/units.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { printable } from '../../lib/text/escape-units.ts'
import { didYouMean } from '../../lib/text/suggest.ts'
import { countPorts } from '../ports.ts'
import {
  ComposeError,
  type Entry,
  field,
  isNull,
  type MapNode,
  type Node,
  type Position,
  place,
  scalarText,
} from './node.ts'
import {
  acceptsType,
  castText,
  childShape,
  chosen,
  type DictShape,
  type MapShape,
  type Row,
  type ScalarShape,
  type Shape,
  scalarShape,
  type Use,
} from './shape.ts'

interface Problem {
  readonly path: readonly string[]
  readonly text: string
  readonly isType: boolean
  readonly at: Position
  /** the wrong value, if a single one may stand in its place */
  readonly value?: Node | undefined
}

/**
 * @param path the path of `root` in its file
 * @param isUnknown tells the single values that cannot be checked
 * @throws {ComposeError} for the most deeply nested error
 */
export function validate(
  root: Node,
  shape: Shape,
  path: readonly string[] = [],
  isUnknown?: (node: Node) => boolean,
): void {
  const problems = check(root, shape, path).filter(({ value }) => !value || !isUnknown?.(value))
  let worst = problems[0]
  for (const problem of problems) {
    const deeper = problem.path.length - worst!.path.length
    if (deeper > 0 || (deeper === 0 && problem.isType && !worst!.isType)) worst = problem
  }
  if (worst) throw new ComposeError(worst.at, printable(`${worst.path.join('.') || '(root)'} ${worst.text}`))
}

function check(node: Node, shape: Shape, path: readonly string[]): readonly Problem[] {
  // A value with `!reset` can have any type, because it will be removed.
  if (node.tag === 'reset') return []
  const value = scalarShape(shape) && node
  const problem = (text: string): readonly Problem[] => [{ path, text, isType: false, at: node.at, value }]
  if (!acceptsType(shape, node)) {
    return [{ path, text: `must be a ${expected(chosen(shape, node))}`, isType: true, at: node.at, value }]
  }
  const inner = chosen(shape, node)
  switch (inner.kind) {
    case 'any':
      return []
    case 'scalar':
      if (isNoCast(node, inner)) {
        return [{ path, text: `must be a ${expected(inner)}`, isType: true, at: node.at, value }]
      }
      return checkScalar(node, inner).flatMap((text) => problem(text))
    case 'list': {
      const items = node.kind === 'list' ? node.items : []
      return items.flatMap((item, i) => check(item, inner.items, [...path, String(i)]))
    }
    case 'map':
      return node.kind === 'map' ? checkMap(node, inner, path) : []
    case 'dict':
      return node.kind === 'map' ? checkDict(node, inner, path) : []
  }
}

function checkMap(node: MapNode, shape: MapShape, path: readonly string[]): readonly Problem[] {
  const missing = shape.required
    .filter((key) => !node.entries.has(key))
    .map((key) => ({ path, text: `${key} is required`, isType: false, at: node.at }))
  const inside = [...node.entries].flatMap(([key, { keyAt, node: value }]) => {
    const row = Object.hasOwn(shape.keys, key) ? shape.keys[key] : undefined
    if (row && row.use !== 'refused' && (row.use !== 'forbidden' || row.shape.kind !== 'any'))
      return check(value, row.shape, [...path, key])
    if (!row && (shape.isOpen || (shape.hasExtensions && key.startsWith('x-')))) return []
    return [{ path, text: notAllowed(key, row, shape), isType: false, at: keyAt }]
  })
  return [...missing, ...inside]
}

function checkDict(node: MapNode, shape: DictShape, path: readonly string[]): readonly Problem[] {
  return [...node.entries].flatMap(([key, { keyAt, node: value }]) => {
    if (shape.key.test(key)) return check(value, shape.value, [...path, key])
    if (!shape.isClosed) return []
    return [{ path, text: `Additional property ${key} is not allowed`, isType: false, at: keyAt }]
  })
}

function notAllowed(key: string, row: Row | undefined, shape: MapShape): string {
  if (row?.use === 'refused') return `${key} is not supported (${row.reason})`
  const text = `Additional property ${key} is not allowed`
  if (row) return `${text} (${row.reason})`
  return text + didYouMean(key, Object.keys(shape.keys))
}

/** Whether the value is a text that cannot be converted to the required type. */
function isNoCast(node: Node, shape: ScalarShape): boolean {
  if (!shape.cast || node.kind !== 'scalar' || typeof node.value !== 'string') return false
  return castText(node.value, shape.cast) === undefined
}

function checkScalar(node: Node, shape: ScalarShape): readonly string[] {
  if (node.kind !== 'scalar' || isNull(node)) return []
  const text = scalarText(node)
  if (shape.format) {
    try {
      if (shape.format === 'duration') parseDuration(text)
      else checkPort(text)
    } catch (error) {
      if (!(error instanceof ValueError)) throw error
      return [`Does not match format '${shape.format}' (${error.message})`]
    }
  }
  if (shape.oneOf && !shape.oneOf.includes(text)) {
    return [`must be one of the following: ${shape.oneOf.map((word) => `"${word}"`).join(', ')}`]
  }
  if (shape.minimum !== undefined && Number(node.value) < shape.minimum) {
    return [`Must be greater than or equal to ${shape.minimum}`]
  }
  return []
}

function checkPort(text: string): void {
  // A port that is written as a text can only have the short form of --publish.
  if (text.includes('=')) throw new ValueError(`invalid containerPort: ${text}`)
  countPorts(text)
}

/** Returns a text that is the same for all nodes with the same content. */
export function identity(node: Node): string {
  switch (node.kind) {
    case 'scalar':
      return typeof node.value === 'string' ? JSON.stringify(node.value) : String(node.value)
    case 'list':
      return `[${node.items.map(identity).join(',')}]`
    case 'map':
      return `{${[...node.entries.keys()]
        .sort(compareText)
        .map((key) => `${JSON.stringify(key)}:${identity(field(node, key)!)}`)
        .join(',')}}`
  }
}

function expected(shape: Exclude<Shape, { readonly kind: 'choice' }>): string {
  switch (shape.kind) {
    case 'any':
      return 'value'
    case 'scalar':
      return words(shape.cast ? [shape.cast] : shape.types)
    case 'list':
      return 'list'
    case 'map':
      return shape.isNullable ? 'mapping or null' : 'mapping'
    case 'dict':
      return 'mapping'
  }
}

function words(types: readonly string[]): string {
  return types.length < 2 ? (types[0] ?? '') : `${types.slice(0, -1).join(', ')} or ${types.at(-1)}`
}

export interface Found {
  readonly use: Use
  readonly key: string
  readonly path: string
  readonly reason: string
  readonly entry: Entry
}

/** Finds the keys of a file that swarmctl refuses or ignores. */
export function findUses(node: Node, shape: Shape | undefined, path: string): readonly Found[] {
  if (node.kind === 'list') {
    return node.items.flatMap((item, i) => findUses(item, childShape(shape, node, i), `${path}.${i}`))
  }
  if (node.kind !== 'map' || !shape) return []
  const inner = chosen(shape, node)
  return [...node.entries].flatMap(([key, entry]) => {
    const row = inner.kind === 'map' && Object.hasOwn(inner.keys, key) ? inner.keys[key] : undefined
    const below = path === '' ? key : `${path}.${key}`
    const inside = findUses(entry.node, childShape(shape, node, key), below)
    if (!row || row.use === 'applied' || entry.node.tag === 'reset') return inside
    return [{ use: row.use, key, path: below, reason: row.reason, entry }, ...inside]
  })
}

/** @throws {ComposeError} with Docker's text */
export function refuseForbidden(found: readonly Found[], isProject: boolean): void {
  const forbidden = found.filter(({ use, path }) => use === 'forbidden' && !(isProject && OF_PROJECTS.test(path)))
  const first = forbidden[0]
  if (!first) return
  throw new ComposeError(first.entry.keyAt, `compose file contains unsupported options:\n\n${reasons(forbidden)}\n`)
}

function reasons(found: readonly Found[]): string {
  return [...new Set(found.map(({ key, reason }) => `${key}: ${reason}`))].sort().join('\n\n')
}

/** The keys that `stack deploy` ignores or refuses, and that mean with `up` what they mean in Compose. */
const OF_PROJECTS = /^(?:name|services\..+\.(?:container_name|links|expose|volumes_from))$/

/**
 * Returns docker's warnings about unsupported and deprecated keys, and swarmctl's own warnings about all other ignored
 * keys.
 */
export function useWarnings(
  root: MapNode,
  shape: Shape,
  { isBuilding = false, isProject = false }: { readonly isBuilding?: boolean; readonly isProject?: boolean },
): readonly string[] {
  // Without --build, one warning covers all of `build`. With --build, each ignored key gets its own warning.
  const unsaid = isBuilding ? /^services\..+\.build$/ : /^services\..+\.build\.(?:provenance|sbom|isolation|tags)$/
  const found = findUses(root, shape, '').filter(
    ({ entry, path }) => !isNull(entry.node) && !unsaid.test(path) && !(isProject && OF_PROJECTS.test(path)),
  )
  const unsupported = [...new Set(found.filter(({ use }) => use === 'unsupported').map(({ key }) => key))].sort()
  const deprecated = found.filter(({ use }) => use === 'deprecated')
  const ignored = found.filter(({ use }) => use === 'ignored')
  return [
    ...(unsupported.length > 0 ? [`Ignoring unsupported options: ${unsupported.join(', ')}\n`] : []),
    ...(deprecated.length > 0 ? [`Ignoring deprecated options:\n\n${reasons(deprecated)}\n`] : []),
    ...ignored.map(({ path, reason, entry }) => `${place(entry.keyAt)}: ignoring ${path}: ${reason}`),
  ]
}
