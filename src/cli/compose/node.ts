// The tree of a Compose file. Each value has its position, so that errors can show file, line and column.

import { CliError } from '../line/cli-error.ts'

export interface Position {
  readonly file: string
  readonly line: number
  readonly column: number
}

/** Integers beyond 2^53 are bigints, so that a long id in `environment` keeps all digits. */
export type Scalar = null | boolean | string | number | bigint

/** `!reset` removes the value of earlier files; `!override` replaces it instead of merging. */
export type MergeTag = 'reset' | 'override'

export interface ScalarNode {
  readonly kind: 'scalar'
  readonly value: Scalar
  /** Whether the file writes the number as a float, which distinguishes 1.0 from 1. */
  readonly isFloat?: boolean
  readonly at: Position
  readonly tag?: MergeTag
}

export interface ListNode {
  readonly kind: 'list'
  readonly items: readonly Node[]
  readonly at: Position
  readonly tag?: MergeTag
}

export interface MapNode {
  readonly kind: 'map'
  readonly entries: ReadonlyMap<string, Entry>
  readonly at: Position
  readonly tag?: MergeTag
}

export interface Entry {
  readonly keyAt: Position
  readonly node: Node
}

export type Node = ScalarNode | ListNode | MapNode

/**
 * An error in a Compose file. The message begins with the position: "stack.yml:12:5: services.web Additional property
 * …".
 */
export class ComposeError extends CliError {
  readonly at: Position
  readonly reason: string
  constructor(at: Position, reason: string) {
    super(`${place(at)}: ${reason}`)
    this.at = at
    this.reason = reason
  }
}

export const field = (map: MapNode, key: string): Node | undefined => map.entries.get(key)?.node

/** Returns a position as text: "stack.yml:12:5". */
export const place = ({ file, line, column }: Position): string => `${file}:${line}:${column}`

export const isNull = (node: Node): boolean => node.kind === 'scalar' && node.value === null

/** The scalar as Go prints it: the float 1000000.0 gives "1e+06", null gives ''. */
export function scalarText(node: ScalarNode): string {
  if (node.value === null) return ''
  return node.isFloat && typeof node.value === 'number' ? floatText(node.value) : String(node.value)
}

/** Prints a float64 like Go's %v, which uses an exponent for values from one million on. */
function floatText(value: number): string {
  if (Number.isNaN(value)) return 'NaN'
  if (!Number.isFinite(value)) return value > 0 ? '+Inf' : '-Inf'
  const [mantissa = '', power = '0'] = value.toExponential().split('e')
  const exponent = Number(power)
  if (value === 0 || (exponent >= -4 && exponent < 6)) return String(value)
  return `${mantissa}e${exponent < 0 ? '-' : '+'}${String(Math.abs(exponent)).padStart(2, '0')}`
}
