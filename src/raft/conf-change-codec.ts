// Encodes a membership change for a log entry, as an array with a format version, so that later releases can still read
// the entry.

import { decode, encode } from '../lib/encoding/codec.ts'
import { assert } from '../lib/errors.ts'
import type { ConfChange, ConfChangeStep } from './types.ts'

const VERSION = 1
const KINDS: readonly ConfChangeStep['kind'][] = ['add-voter', 'add-learner', 'remove', 'update']

/** Layout: [VERSION, [[index of the kind in KINDS, id, address or ''], …]] */
export function encodeConfChange(change: ConfChange): Uint8Array {
  return encode([
    VERSION,
    change.steps.map((step) =>
      step.kind === 'remove'
        ? [KINDS.indexOf(step.kind), step.id, '']
        : [KINDS.indexOf(step.kind), step.member.id, step.member.address],
    ),
  ])
}

/**
 * Throws if this version cannot read the change. The member must then stop: if it skipped the committed change, its
 * configuration would differ from that of the other members.
 */
export function decodeConfChange(data: Uint8Array): ConfChange {
  const record = decode(data)
  assert(Array.isArray(record) && record[0] === VERSION, 'a membership change in the format of a newer version')
  const [, steps]: readonly unknown[] = record
  assert(Array.isArray(steps), 'malformed membership change')
  return { steps: steps.map(decodeStep) }
}

function decodeStep(step: unknown): ConfChangeStep {
  assert(Array.isArray(step), 'malformed membership change')
  const [kindIndex, id, address]: readonly unknown[] = step
  const kind = typeof kindIndex === 'number' ? KINDS[kindIndex] : undefined
  assert(kind !== undefined, 'a membership change of a newer version')
  assert(typeof id === 'string' && typeof address === 'string', 'malformed membership change')
  return kind === 'remove' ? { kind, id } : { kind, member: { id, address } }
}
