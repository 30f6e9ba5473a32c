// Under `compose config --no-interpolate`, a value with a variable has no known type or parts, so it stays as it is written.

import type { Node } from './node.ts'

export function hasVariable(text: string): boolean {
  return /\$[{_a-zA-Z]/.test(text.replaceAll('$$', ''))
}

export function isWithVariable(node: Node): boolean {
  return node.kind === 'scalar' && typeof node.value === 'string' && hasVariable(node.value)
}

/** Splits a short form such as `${DATA:-./data}:/data` at the colons outside its variables. */
export function partsOf(text: string): readonly string[] {
  const parts = ['']
  let depth = 0
  for (const char of text) {
    if (char === '{') depth++
    if (char === '}' && depth > 0) depth--
    if (char === ':' && depth === 0) parts.push('')
    else parts[parts.length - 1] += char
  }
  return parts
}
