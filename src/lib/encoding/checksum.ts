// Embeds a checksum in a small text file, at a place that older versions ignore: as the first field of a JSON object, or as an extra field
// `:…` in the first line of other text. The JSON field has spacing that `JSON.stringify` never produces. So a file that an older version or
// a person rewrites has no checksum instead of a wrong one.

import { createHash } from 'node:crypto'

export type Checked =
  | { readonly kind: 'intact'; readonly serial: number }
  | { readonly kind: 'unchecked' }
  | { readonly kind: 'damaged' }

const IN_JSON = /^(\{) "check": "(\d{1,15})-([0-9a-f]{16})",/
const IN_LINE = /^([^{\n][^\n]*):(\d{1,15})-([0-9a-f]{16})(?=\n|$)/

/**
 * Returns the text with its checksum embedded.
 * @param text a JSON object, or lines; trailing white space is ignored
 * @param serial a counter that identifies the newer of two versions of a file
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

/** Like `JSON.parse`, but verifies and removes the checksum. The error never quotes the text, which may be a key. */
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
