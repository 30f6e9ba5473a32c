// Encodes stored objects as JSON and caches the text, so that even long lists are fast. A stored object is never
// modified, only replaced, so its text stays valid.

import { writeExactJson } from '../../lib/encoding/exact-json.ts'

/** Caches the result of `encode` for each object, as long as the object exists. */
export function encodedOnce<T extends object>(encode: (object: T) => unknown): (object: T) => string {
  const known = new WeakMap<T, string>()
  return (object) => {
    const before = known.get(object)
    if (before !== undefined) return before
    const text = writeExactJson(encode(object))
    known.set(object, text)
    return text
  }
}

/** Adds a field to an encoded object. @param value JSON text */
export function withField(encoded: string, name: string, value: string): string {
  return `${encoded.slice(0, -1)}${encoded === '{}' ? '' : ','}${JSON.stringify(name)}:${value}}`
}
