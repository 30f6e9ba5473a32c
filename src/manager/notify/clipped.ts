// Makes a text fit for a message: one line without control characters, of bounded size.

import { printable } from '../../lib/text/escape-units.ts'

const ELLIPSIS_BYTES = 3

export function clipped(text: string, maxBytes: number): string {
  const line = printable(text.slice(0, maxBytes + 1))
  if (Buffer.byteLength(line) <= maxBytes) return line
  const { read } = new TextEncoder().encodeInto(line, new Uint8Array(maxBytes - ELLIPSIS_BYTES))
  return `${line.slice(0, read)}…`
}
