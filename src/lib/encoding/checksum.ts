// A checksum inside the text of a small file, where versions that know none ignore it: as the first field of a JSON object, or as a further
// field `:…` of another text's first line. `JSON.stringify` never spaces a field like this one. So if an older version or a person writes
// the file again, it has no checksum instead of a wrong one.

import { createHash } from 'node:crypto'

export type Checked =
  | { readonly kind: 'intact'; readonly serial: number }
  | { readonly kind: 'unchecked' }
  | { readonly kind: 'damaged' }

const IN_JSON = /^(\{) "check": "(\d{1,15})-([0-9a-f]{16})",/
const IN_LINE = /^([^{\n][^\n]*):(\d{1,15})-([0-9a-f]{16})(?=\n|$)/

/**
 * @param text a JSON object, or lines; white space at its end does not count
 * @param serial tells which of two versions of a file is newer
 */
export function withChecksum(text: string, serial = 0): string {
  if (text.trimEnd() === '{}') return text
  const check = `${serial}-${sumOf(text, serial)}`
  return text.startsWith('{') ? `{ "check": "${check}",${text.slice(1)}` : text.replace(/\n|$/, `:${check}$&`)
}

export function checked(stored: string): Checked {
  const [head, start = '', serial = '', sum] = IN_JSON.exec(stored) ?? IN_LINE.exec(stored) ?? []
  if (head === undefined) return { kind: 'unchecked' }
  const isIntact = sumOf(start + stored.slice(head.length), Number(serial)) === sum
  return isIntact ? { kind: 'intact', serial: Number(serial) } : { kind: 'damaged' }
}

/** As `JSON.parse`, without the checksum's field. The error never shows the text, which may be a key. */
export function parseChecked(stored: string): unknown {
  if (checked(stored).kind === 'damaged') throw new Error('its checksum is wrong')
  try {
    return JSON.parse(stored.replace(IN_JSON, '$1'))
  } catch {
    throw new Error('it is not JSON')
  }
}

function sumOf(text: string, serial: number): string {
  return createHash('sha256').update(`${serial} ${text.trimEnd()}`).digest('hex').slice(0, 16)
}
