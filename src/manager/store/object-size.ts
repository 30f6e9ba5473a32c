// How many bytes an object takes in a backup, which holds it as a line of JSON.

import type { StoreObject } from '../../api/objects.ts'

/** Estimate for a task's ids, times, addresses and status. They change with most writes, so they are not measured. */
export const TASK_BYTES = 1536

/** A cache, which works because objects never change and the tasks of a service share their large parts. */
const MEASURED = new WeakMap<object, number>()

export function objectBytes(object: StoreObject): number {
  if (object.kind === 'task')
    return TASK_BYTES + jsonBytes(object.spec) + jsonBytes(object.serviceLabels) + jsonBytes(object.endpoint)
  if (object.kind !== 'secret' && object.kind !== 'config') return jsonBytes(object)
  const { Data = '', ...spec } = object.spec
  return Data.length + jsonBytes({ ...object, spec })
}

export function jsonBytes(value: object | undefined): number {
  if (!value) return 0
  const known = MEASURED.get(value)
  if (known !== undefined) return known
  const bytes = Buffer.byteLength(JSON.stringify(value))
  MEASURED.set(value, bytes)
  return bytes
}
