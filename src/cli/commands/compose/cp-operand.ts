// Recovers the bytes of a path on the command line. Node gives each byte that is not UTF-8 as U+FFFD, which would name another file.

import { existsSync, readFileSync } from 'node:fs'
import { decodeName } from '../../../lib/files/byte-names.ts'

/** Only Linux has it. The file systems of macOS and Windows know no such names. */
const COMMAND_LINE = '/proc/self/cmdline'

/** The operand as a name of byte-names.ts. */
export function exactOperand(operand: string): string {
  if (!operand.includes('\ufffd') || !existsSync(COMMAND_LINE)) return operand
  const words = readFileSync(COMMAND_LINE, 'latin1').split('\0')
  const bytes = words.map((word) => Buffer.from(word, 'latin1')).findLast((word) => word.toString() === operand)
  return bytes ? decodeName(bytes) : operand
}
