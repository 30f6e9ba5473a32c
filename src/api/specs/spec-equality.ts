// Compares what two specs request. Clients differ in which empty fields they send, and Docker treats absent, null, empty and zero values
// alike, except in fields where an absent value means a default. A plain comparison would see a change in the first `docker service update`
// of a service that was created through the API, and restart all its tasks. List order is ignored where it does not matter (list-order.ts).

import type { ServiceSpec } from '../spec.ts'
import { inFixedOrder } from './list-order.ts'

/** Fields in which 0 or false differs from an absent value. Docker's Go types have pointers there. */
const OPTIONAL_SCALARS: ReadonlySet<string> = new Set([
  'Init',
  'Delay',
  'MaxAttempts',
  'Window',
  'StopGracePeriod',
  'SwapBytes',
  'MemorySwappiness',
  'Replicas',
  'MaxConcurrent',
  'TotalCompletions',
  'Monitor',
])

/** Fields whose keys the user chooses. */
const MAPS: ReadonlySet<string> = new Set(['Labels', 'Options', 'Sysctls', 'DriverOpts'])

/** Whether two specs, or parts of specs, ask for the same tasks. */
export function specsEqual(a: unknown, b: unknown): boolean {
  return equal(a, b, '')
}

/**
 * Whether changing a service's spec from `a` to `b` needs no write. A label or option with an empty value can have an effect, so it must be
 * stored, although it replaces no task.
 */
export function isSameSpec(a: ServiceSpec, b: ServiceSpec): boolean {
  return a === b || (specsEqual(a, b) && specsEqual(withEmptyEntries(a), withEmptyEntries(b)))
}

/** Whether the field is a map, in which an entry with an empty value differs from no entry. */
export function isMap(field: string): boolean {
  return MAPS.has(field)
}

function withEmptyEntries(value: unknown, field = ''): unknown {
  if (Array.isArray(value)) return value.map((item) => withEmptyEntries(item))
  if (!isRecord(value)) return value
  return Object.fromEntries(
    Object.entries(value).map(([name, one]) => [name, isMap(field) ? `=${String(one)}` : withEmptyEntries(one, name)]),
  )
}

function equal(a: unknown, b: unknown, field: string): boolean {
  if (a === b) return true
  const blankA = isBlank(a, field)
  if (blankA || isBlank(b, field)) return blankA && isBlank(b, field)
  if (Array.isArray(a) || Array.isArray(b)) {
    if (!Array.isArray(a) || !Array.isArray(b) || a.length !== b.length) return false
    return haveEqualItems(a, b) || haveEqualItems(inFixedOrder(a, field), inFixedOrder(b, field))
  }
  if (!isRecord(a) || !isRecord(b)) return false
  for (const key of Object.keys(a)) if (!equal(a[key], b[key], key)) return false
  for (const key of Object.keys(b)) if (!(key in a) && !isBlank(b[key], key)) return false
  return true
}

function haveEqualItems(a: readonly unknown[], b: readonly unknown[]): boolean {
  return a.every((item, at) => equal(item, b[at], ''))
}

export function isBlank(value: unknown, field: string): boolean {
  if (value === undefined || value === null || value === '') return true
  if (value === 0 || value === false) return !OPTIONAL_SCALARS.has(field)
  if (Array.isArray(value)) return value.length === 0
  return isRecord(value) && Object.keys(value).every((key) => isBlank(value[key], key))
}

export function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
