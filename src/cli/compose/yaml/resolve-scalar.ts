// Determines the type of an unquoted scalar in the same way as docker's parser: 0440 is an octal number, `yes` and `on` are strings. Unlike
// in docker, 2020-01-01 is a string too: no key takes a time, and a container expects the text as written.

import type { Scalar } from '../node.ts'

export interface Resolved {
  readonly value: Scalar
  /** Whether the file writes the number as a float, which distinguishes 1.0 from 1. */
  readonly isFloat?: boolean
}

const NULL = /^(?:~|null|Null|NULL|)$/
const TRUE = /^(?:true|True|TRUE)$/
const FALSE = /^(?:false|False|FALSE)$/
const INTEGER = /^([-+]?)(?:0[bB]([01]+)|0[oO]?([0-7]+)|0[xX]([0-9a-fA-F]+)|([1-9][0-9]*|0))$/
const FLOAT = /^[-+]?(?:\.[0-9]+|[0-9]+(?:\.[0-9]*)?)(?:[eE][-+]?[0-9]+)?$/
const INFINITE = /^[-+]?\.(?:inf|Inf|INF)$/
/** Maximum length of an integer: no 64-bit integer is longer, even in binary. Converting millions of digits would take seconds. */
const LONGEST_INTEGER = 66

export function resolvePlain(text: string): Resolved {
  if (NULL.test(text)) return { value: null }
  if (TRUE.test(text)) return { value: true }
  if (FALSE.test(text)) return { value: false }
  if (!/^[-+.0-9]/.test(text)) return { value: text }
  if (INFINITE.test(text)) return { value: text.startsWith('-') ? -Infinity : Infinity, isFloat: true }
  if (/^\.(?:nan|NaN|NAN)$/.test(text)) return { value: Number.NaN, isFloat: true }
  return resolveNumber(text) ?? { value: text }
}

function resolveNumber(text: string): Resolved | undefined {
  // 1_000 is a number, but ._5 and .5_0 are strings
  const bare = text.startsWith('.') ? text : text.replaceAll('_', '')
  const [, sign, binary, octal, hex, decimal] = INTEGER.exec(bare) ?? []
  const digits = binary ? `0b${binary}` : octal ? `0o${octal}` : hex ? `0x${hex}` : decimal
  if (digits !== undefined && digits.length <= LONGEST_INTEGER) {
    const value = BigInt(digits) * (sign === '-' ? -1n : 1n)
    if (value < 2n ** 64n && value >= -(2n ** 63n)) {
      return { value: Number.isSafeInteger(Number(value)) ? Number(value) : value }
    }
  }
  return FLOAT.test(bare) && Number.isFinite(Number(bare)) ? { value: Number(bare), isFloat: true } : undefined
}
