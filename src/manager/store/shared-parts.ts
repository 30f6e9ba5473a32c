// Each task arrives with its own copy of its spec, labels and names. Objects never change, so equal parts can be one object in memory.

/** A copy of `object` with the model's value in each field that is equal. Its encoding, and so the state's hash, stays the same. */
export function withPartsOf<T extends object>(model: T, object: T): T {
  const copy = { ...object }
  for (const field of Object.keys(copy) as (keyof T)[])
    if (hasSameEncoding(copy[field], model[field])) copy[field] = model[field]
  return copy
}

/** Unlike for `isDeepStrictEqual`, the order of fields matters. */
function hasSameEncoding(a: unknown, b: unknown): boolean {
  if (a === b) return true
  if (Array.isArray(a))
    return Array.isArray(b) && a.length === b.length && a.every((x, at) => hasSameEncoding(x, b[at]))
  if (!isRecord(a) || !isRecord(b)) return false
  // With `for … in`, V8 learns too little about the fields, and throws this function's machine code away again and again.
  const [fields, others] = [Object.keys(a), Object.keys(b)]
  return (
    fields.length === others.length &&
    fields.every((field, at) => field === others[at] && hasSameEncoding(a[field], b[field]))
  )
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype
}
