// Reads the small JSON files of contexts, which another program or an editor may have damaged.

import { readFileSync } from 'node:fs'
import { isRecord } from '../../api/specs/spec-equality.ts'
import { tryJson } from '../../lib/encoding/try-json.ts'

/** The object has no fields if the file is absent, cannot be read or holds no JSON object. */
export function readObject(file: string): object {
  try {
    // `trim` also removes a byte-order mark.
    const value = tryJson(readFileSync(file, 'utf8').trim())
    return isRecord(value) ? value : {}
  } catch {
    return {}
  }
}
