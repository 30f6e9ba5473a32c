// The key that a service of a Compose project has in the cluster. `STACK_KEY` must be one DNS label; Compose has no such rule.

import { createHash } from 'node:crypto'
import { LONGEST_DNS_NAME } from '../validation/names.ts'

const HASH_CHARACTERS = 6

export function validKey(stack: string, key: string): string {
  const room = LONGEST_DNS_NAME - `${stack}_`.length
  if (key.length <= room && /^[\w-]*[a-zA-Z0-9]$/.test(key)) return key
  const hash = createHash('sha256').update(key).digest('hex').slice(0, HASH_CHARACTERS)
  return `${key.replaceAll('.', '-').slice(0, Math.max(0, room - HASH_CHARACTERS - 1))}-${hash}`
}
