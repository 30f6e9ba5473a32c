// The types of the table of keys (compose-keys.ts). The table has the type of each key's value, as in the v3 schemas,
// and says whether swarmctl applies the key, ignores it or refuses the file.

import type { Node } from './node.ts'

export type ScalarType = 'string' | 'number' | 'integer' | 'boolean' | 'null'

export interface ScalarShape {
  readonly kind: 'scalar'
  readonly types: readonly ScalarType[]
  /** Strings are allowed too if they can be converted to this type: `replicas: "3"`. */
  readonly cast?: 'boolean' | 'integer' | 'number'
  readonly format?: 'duration' | 'ports'
  readonly oneOf?: readonly string[]
  readonly minimum?: number
}

export interface ListShape {
  readonly kind: 'list'
  readonly items: Shape
  /** Whether duplicate items are dropped, as in Compose. */
  readonly isUnique: boolean
}

export interface MapShape {
  readonly kind: 'map'
  readonly keys: Readonly<Record<string, Row>>
  /** Whether unknown keys are allowed. */
  readonly isOpen: boolean
  /** Whether x-… keys are allowed. */
  readonly hasExtensions: boolean
  readonly required: readonly string[]
  /** Whether the mapping may be left empty (null), as in `web:`. */
  readonly isNullable: boolean
}

/** A mapping whose keys are names that the user chooses, such as the names of services. */
export interface DictShape {
  readonly kind: 'dict'
  readonly key: RegExp
  readonly value: Shape
  /** Whether keys that do not match `key` are refused. Otherwise they are allowed, with any value. */
  readonly isClosed: boolean
}

export interface ChoiceShape {
  readonly kind: 'choice'
  readonly of: readonly Shape[]
}

export interface AnyShape {
  readonly kind: 'any'
}

export type Shape = ScalarShape | ListShape | MapShape | DictShape | ChoiceShape | AnyShape

/**
 * How swarmctl treats a key:
 * applied - the key has an effect, which `reason` explains if it is not obvious;
 * unsupported, deprecated - the key is ignored with docker's warning;
 * ignored - the key is ignored with a warning of swarmctl, while docker ignores it silently or refuses it;
 * forbidden - docker refuses the file, and so does swarmctl;
 * refused - a key of the Compose Specification that cannot work in a cluster.
 */
export type Use = 'applied' | 'unsupported' | 'deprecated' | 'ignored' | 'forbidden' | 'refused'

export interface Row {
  readonly use: Use
  readonly shape: Shape
  readonly reason: string
}

export const any: AnyShape = { kind: 'any' }
export const scalar = (...types: readonly ScalarType[]): ScalarShape => ({ kind: 'scalar', types })
const castable = (cast: 'boolean' | 'integer' | 'number'): ScalarShape => ({
  kind: 'scalar',
  types: [cast, 'string'],
  cast,
})
export const choice = (...of: readonly Shape[]): ChoiceShape => ({ kind: 'choice', of })
export const list = (items: Shape, isUnique = false): ListShape => ({ kind: 'list', items, isUnique })
export const dict = (value: Shape, key = /^.+$/, isClosed = false): DictShape => ({
  kind: 'dict',
  key,
  value,
  isClosed,
})
export const map = (keys: Readonly<Record<string, Row | Shape>>, options: Partial<MapShape> = {}): MapShape => ({
  isOpen: false,
  hasExtensions: false,
  required: [],
  isNullable: false,
  ...options,
  kind: 'map',
  keys: Object.fromEntries(Object.entries(keys).map(([key, value]) => [key, 'use' in value ? value : applied(value)])),
})

export const applied = (shape: Shape, how = ''): Row => ({ use: 'applied', shape, reason: how })
export const unsupported = (shape: Shape, reason: string): Row => ({ use: 'unsupported', shape, reason })
export const deprecated = (shape: Shape, reason: string): Row => ({ use: 'deprecated', shape, reason })
export const ignored = (shape: Shape, reason: string): Row => ({ use: 'ignored', shape, reason })
/** @param shape the key's shape, if `up` accepts it */
export const forbidden = (reason: string, shape: Shape = any): Row => ({ use: 'forbidden', shape, reason })
export const refused = (reason: string): Row => ({ use: 'refused', shape: any, reason })

/**
 * Converts a string to another type, or returns undefined if this is not possible. Booleans can also be words of
 * YAML 1.1, such as `yes`.
 */
export function castText(text: string, to: 'boolean' | 'integer' | 'number'): boolean | number | undefined {
  if (to === 'boolean') {
    if (/^(?:y|yes|true|on)$/i.test(text)) return true
    return /^(?:n|no|false|off)$/i.test(text) ? false : undefined
  }
  if (/^[-+]?[0-9]+$/.test(text)) return Number(text)
  if (to === 'integer') return undefined
  return /^[-+]?(?:[0-9]+(?:\.[0-9]*)?|\.[0-9]+)(?:[eE][-+]?[0-9]+)?$/.test(text) ? Number(text) : undefined
}

/** The JSON schema types of a value. 3 and 1.0 are both an integer and a number. */
export function typesOf(node: Node): readonly string[] {
  if (node.kind === 'list') return ['array']
  if (node.kind === 'map') return ['object']
  if (node.value === null) return ['null']
  if (typeof node.value === 'bigint') return ['integer', 'number']
  if (typeof node.value === 'number') return Number.isInteger(node.value) ? ['integer', 'number'] : ['number']
  return [typeof node.value]
}

export function acceptsType(shape: Shape, node: Node): boolean {
  switch (shape.kind) {
    case 'any':
      return true
    case 'scalar':
      return typesOf(node).some((type) => shape.types.includes(type as ScalarType))
    case 'list':
      return node.kind === 'list'
    case 'map':
      return node.kind === 'map' || (shape.isNullable && node.kind === 'scalar' && node.value === null)
    case 'dict':
      return node.kind === 'map'
    case 'choice':
      return shape.of.some((alternative) => acceptsType(alternative, node))
  }
}

/** If `shape` is a choice, returns the alternative that accepts the node's type, or else the first alternative. */
export function chosen(shape: Shape, node: Node): Exclude<Shape, ChoiceShape> {
  if (shape.kind !== 'choice') return shape
  const fitting = shape.of.find((alternative) => acceptsType(alternative, node)) ?? shape.of[0]
  return fitting ? chosen(fitting, node) : any
}

/** The shape of the value of `key` in a mapping, or of a list's items if `key` is a number. undefined: unknown. */
export function childShape(shape: Shape | undefined, parent: Node, key: string | number): Shape | undefined {
  if (!shape) return undefined
  if (typeof key === 'number') {
    const listShape = shape.kind === 'choice' ? shape.of.find(({ kind }) => kind === 'list') : shape
    return listShape?.kind === 'list' ? listShape.items : undefined
  }
  const inner = chosen(shape, parent)
  if (inner.kind === 'map') return Object.hasOwn(inner.keys, key) ? inner.keys[key]!.shape : undefined
  return inner.kind === 'dict' ? inner.value : undefined
}

/**
 * Returns `shape` if it is a scalar, or the scalar alternative of a choice. An alternative that accepts strings is
 * preferred.
 */
export function scalarShape(shape: Shape | undefined): ScalarShape | undefined {
  if (shape?.kind === 'scalar') return shape
  if (shape?.kind !== 'choice') return undefined
  const scalars = shape.of.flatMap((alternative) => scalarShape(alternative) ?? [])
  return scalars.find(({ types }) => types.includes('string')) ?? scalars[0]
}

// Value types that several keys of a Compose file share.

export const text = scalar('string')
export const bool = castable('boolean')
export const integer = castable('integer')
export const number = castable('number')
export const duration: Shape = { kind: 'scalar', types: ['string'], format: 'duration' }
export const numberOrText = scalar('number', 'string')
export const uniqueTexts = list(text, true)
export const textOrList = choice(text, uniqueTexts)
export const pairs = choice(dict(scalar('string', 'number', 'boolean', 'null'), /.+/, true), uniqueTexts)
export const command = choice(scalar('string', 'null'), list(text))
export const NAME = /^[a-zA-Z0-9._-]+$/
export const driverOptions = dict(scalar('string', 'number'))
/** Most mappings of the Compose Specification allow x-… keys. */
export const extensible = { hasExtensions: true } as const
export const nullable = { hasExtensions: true, isNullable: true } as const

export const fileReference = list(
  choice(text, map({ source: text, target: text, uid: text, gid: text, mode: numberOrText }, extensible)),
)

export const ulimits = dict(
  choice(integer, map({ hard: integer, soft: integer }, { ...extensible, required: ['soft', 'hard'] })),
  /^[a-z]+$/,
)

export const hosts = choice(dict(choice(scalar('string', 'number', 'null'), list(text)), /.+/, true), uniqueTexts)

const deviceKeys = { count: scalar('string', 'integer'), device_ids: uniqueTexts, driver: text, options: pairs }

/** Reservations of devices. `capabilities` is required here, but optional in `gpus`. */
export const deviceRequests = list(
  map({ capabilities: uniqueTexts, ...deviceKeys }, { ...extensible, required: ['capabilities'] }),
)
export const gpus = choice(
  { kind: 'scalar', types: ['string'], oneOf: ['all'] },
  list(map({ capabilities: uniqueTexts, ...deviceKeys }, extensible)),
)
