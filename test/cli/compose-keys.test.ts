// Compares the table of keys with docker's schema 3.13 and with that of the Compose Specification. Each key needs a row that accepts the
// same values. docs/reference/compose.md must match the table.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { fileShape } from '../../src/cli/compose/compose-keys.ts'
import type { Row, Shape } from '../../src/cli/compose/shape.ts'
import { withTables } from '../support/doc-tables.ts'
import { composeTables } from './compose-table.ts'

interface Schema {
  readonly $ref?: string
  readonly type?: string | readonly string[]
  readonly properties?: Readonly<Record<string, Schema>>
  readonly patternProperties?: Readonly<Record<string, Schema>>
  readonly additionalProperties?: boolean | Schema
  readonly items?: Schema
  readonly uniqueItems?: boolean
  readonly required?: readonly string[]
  readonly enum?: readonly string[]
  readonly oneOf?: readonly Schema[]
  readonly format?: string
  readonly definitions?: Readonly<Record<string, Schema>>
}

const read = (name: string) => JSON.parse(readFileSync(join(process.cwd(), 'test/cli', name), 'utf8')) as Schema
const docker = read('compose-v3.13.json')
const specification = read('compose-spec.json')

/** Keys that the schemas lack: docker refuses the first with a reason, and Compose 5 has added the others. */
const BEYOND = new Set(['jobs', 'services.*.volume_driver', 'services.*.build.no_cache_filter', 'services.*.pre_start'])

function resolve(schema: Schema, part: Schema): Schema {
  return part.$ref === undefined ? part : resolve(schema, schema.definitions![part.$ref.split('/').at(-1)!]!)
}

const typesOf = (part: Schema): readonly string[] => (typeof part.type === 'string' ? [part.type] : (part.type ?? []))

/** The alternative of `shape` with a JSON schema type. */
function alternative(shape: Shape, type: string): Shape | undefined {
  if (shape.kind === 'any') return shape
  if (shape.kind === 'choice') return shape.of.find((one) => alternative(one, type) !== undefined)
  if (type === 'object') return shape.kind === 'map' || shape.kind === 'dict' ? shape : undefined
  if (type === 'array') return shape.kind === 'list' ? shape : undefined
  if (type === 'null' && shape.kind === 'map' && shape.isNullable) return shape
  return shape.kind === 'scalar' && shape.types.some((known) => known === type) ? shape : undefined
}

/** The parts of a schema that the table lacks. `known` gets each path of the schema. */
function compare(schema: Schema, part: Schema, shape: Shape, path: string, known: Set<string>): readonly string[] {
  const own = resolve(schema, part)
  if (own.oneOf) return own.oneOf.flatMap((one) => compare(schema, one, shape, path, known))
  return typesOf(own).flatMap((type) => {
    const found = alternative(shape, type)
    if (!found) return [`${path}: no ${type}`]
    const wrong: string[] = []
    if (found.kind === 'scalar') {
      if (found.format !== undefined && own.format !== undefined && found.format !== own.format) {
        wrong.push(`${path}: format`)
      }
      if (found.oneOf && !own.enum?.every((word) => found.oneOf!.includes(word))) wrong.push(...strictOnPurpose(path))
    }
    if (type === 'array' && found.kind === 'list') {
      if (found.isUnique && own.uniqueItems !== true) wrong.push(`${path}: unique`)
      if (own.items) wrong.push(...compare(schema, own.items, found.items, `${path}.[]`, known))
    }
    if (type === 'object') wrong.push(...compareKeys(schema, own, found, path, known))
    return wrong
  })
}

/** Enumerations that the schema does not have, although no other values are valid. */
function strictOnPurpose(path: string): readonly string[] {
  return path.endsWith('env_file.[].format') ? [] : [`${path}: enum`]
}

function compareKeys(schema: Schema, part: Schema, shape: Shape, path: string, known: Set<string>): readonly string[] {
  const below = (key: string) => (path === '' ? key : `${path}.${key}`)
  if (shape.kind === 'dict') {
    const [pattern, value] =
      Object.entries(part.patternProperties ?? {}).find(([key]) => key !== '^x-') ??
      (typeof part.additionalProperties === 'object' ? ['.+', part.additionalProperties] : [])
    if (pattern === undefined || value === undefined) return shape.value.kind === 'any' ? [] : [`${path}: names`]
    return compare(schema, value, shape.value, below('*'), known)
  }
  if (shape.kind !== 'map') return []
  const properties = part.properties ?? {}
  const missing = Object.entries(properties).flatMap(([key, value]) => {
    known.add(below(key))
    const row = shape.keys[key]
    return row ? compare(schema, value, row.shape, below(key), known) : [`${below(key)}: no row`]
  })
  const hasExtensions = '^x-' in (part.patternProperties ?? {})
  const required = shape.required.filter((key) => !part.required?.includes(key))
  return [
    ...missing,
    ...(hasExtensions && !shape.hasExtensions && !shape.isOpen ? [`${path}: x-`] : []),
    ...required.map((key) => `${path}: requires ${key}`),
  ]
}

/** Every row with its path. */
function rows(shape: Shape, path: string): readonly (readonly [string, Row])[] {
  const below = (key: string) => (path === '' ? key : `${path}.${key}`)
  switch (shape.kind) {
    case 'choice':
      return shape.of.flatMap((one) => rows(one, path))
    case 'list':
      return rows(shape.items, `${path}.[]`)
    case 'dict':
      return rows(shape.value, below('*'))
    case 'map':
      return Object.entries(shape.keys).flatMap(([key, row]) => [
        [below(key), row] as const,
        ...rows(row.shape, below(key)),
      ])
    case 'any':
    case 'scalar':
      return []
  }
}

t.test(
  'every key of schema 3.13 and of the Compose Specification has a row that accepts the same values',
  async (t) => {
    t.same(compare(docker, docker, fileShape, '', new Set()), [])
    t.same(compare(specification, specification, fileShape, '', new Set()), [])
  },
)

t.test('every row has a key of a schema', async (t) => {
  const known = new Set<string>()
  compare(docker, docker, fileShape, '', known)
  compare(specification, specification, fileShape, '', known)
  const beyond = rows(fileShape, '').map(([path]) => path)
  t.same(
    beyond.filter(
      (path) =>
        !known.has(path) &&
        !path.startsWith('x-swarmctl') &&
        !path.endsWith('.x-timeout') &&
        !BEYOND.has(path.replace(/(?<=pre_start)\..*/, '')),
    ),
    [],
  )
})

t.test('the comparison finds a key without a row, and a row with a wrong type', async (t) => {
  const extended: Schema = {
    ...docker,
    properties: { ...docker.properties, surprise: { type: 'string' }, version: { type: 'integer' } },
  }
  t.same(compare(extended, extended, fileShape, '', new Set()), ['version: no integer', 'surprise: no row'])
})

t.test('every refused or ignored key has a reason', async (t) => {
  const silent = rows(fileShape, '').filter(([, { use, reason }]) => use !== 'applied' && reason === '')
  t.same(
    silent.map(([path]) => path),
    [],
  )
})

t.test('docs/reference/compose.md matches the table', async (t) => {
  const text = readFileSync(join(process.cwd(), 'docs/reference/compose.md'), 'utf8')
  t.equal(withTables(text, composeTables()), text, 'run test/support/write-docs.ts')
})
