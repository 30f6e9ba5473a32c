// Lets a transaction depend on an object that it does not write.

import type { StoreObject } from '../../api/objects.ts'
import type { Change } from './types.ts'

/** A change that writes nothing, but makes the store refuse its transaction if the object has changed since it was read. */
export function unchanged({ kind, id, meta }: StoreObject): Change {
  return { kind: 'check', objectKind: kind, id, expectedVersion: meta.version }
}
