// Tells whether a later spec of a service still has what an update has changed in its tasks.

import type { ServiceSpec } from '../spec.ts'
import { isRecord, specsEqual } from '../specs/spec-equality.ts'

/** Lists that are one value. All others are sets, to which a later update may add. */
const COMMAND_LINES: ReadonlySet<string> = new Set(['Command', 'Args', 'Test'])

/** The update has made `own` of `before`. Replicas, service labels and forced restarts do not count, because they make no version. */
export function keepsChange(before: ServiceSpec, own: ServiceSpec, later: ServiceSpec): boolean {
  return keeps(versionOf(before), versionOf(own), versionOf(later), '')
}

function versionOf({ TaskTemplate, EndpointSpec }: ServiceSpec): unknown {
  return { ...TaskTemplate, ForceUpdate: 0, EndpointSpec }
}

function keeps(before: unknown, own: unknown, later: unknown, field: string): boolean {
  const isOwn = (value: unknown): boolean => specsEqual({ [field]: value }, { [field]: own })
  if (isOwn(before) || isOwn(later)) return true
  // A later update may pin the same tag to its digest.
  if (field === 'Image' && typeof later === 'string') return later.split('@')[0] === own
  if (isRecord(own ?? before)) {
    const [was, wanted, is] = [fieldsOf(before), fieldsOf(own), fieldsOf(later)]
    return Object.keys({ ...was, ...wanted }).every((key) => keeps(was[key], wanted[key], is[key], key))
  }
  if (!Array.isArray(own ?? before) || COMMAND_LINES.has(field)) return false
  const changed = [...itemsOf(before), ...itemsOf(own)].filter((item) => has(before, item) !== has(own, item))
  return changed.every((item) => has(later, item) === has(own, item))
}

function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return isRecord(value) ? value : {}
}

function itemsOf(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : []
}

function has(list: unknown, item: unknown): boolean {
  return itemsOf(list).some((one) => specsEqual(one, item))
}
