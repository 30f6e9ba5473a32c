// Each task arrives with its own copy of its spec, labels and names. Objects never change, so equal parts can be one object in memory.

/** A copy of `object` with the model's value in each field that is equal. Its encoding, and so the state's hash, stays the same. */
export function withPartsOf<T extends object>(model: T, object: T): T {
  const copy = { ...object }
  for (const field in copy) if (hasSameEncoding(copy[field], model[field])) copy[field] = model[field]
  return copy
}

/** Unlike for `isDeepStrictEqual`, the order of fields matters. */
function hasSameEncoding(a: unknown, b: unknown): boolean {
  if (a === b) return true
  if (Array.isArray(a))
    return Array.isArray(b) && a.length === b.length && a.every((x, at) => hasSameEncoding(x, b[at]))
  if (!isRecord(a) || !isRecord(b)) return false
  const fields = Object.keys(b)
  let at = 0
  for (const field in a) if (field !== fields[at++] || !hasSameEncoding(a[field], b[field])) return false
  return at === fields.length
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype
}
