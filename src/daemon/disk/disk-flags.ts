// Parses swarmd's flags about disks.

import type { PressureLimit } from './disk-level.ts'

const UNITS = { '': 1, b: 1, k: 2 ** 10, m: 2 ** 20, g: 2 ** 30, t: 2 ** 40 } as const

/** Cap for a disk pressure limit that is given in percent, because a percentage of a large disk is more free space than necessary. */
const SHARE_AT_MOST_BYTES = 5 * 2 ** 30
/**
 * The smallest reserve. When a manager starts again after its disk was full, LevelDB first rewrites two logs of 4 MiB
 * each. The other 8 MiB are for later writes.
 */
const MIN_RESERVE_BYTES = 16 * 2 ** 20

/** Parses `64m`, `1g` or `1.5GiB` as Docker does; undefined if it is not a size. */
function parseSize(text: string): number | undefined {
  const [, number, unit = ''] = /^(\d+(?:\.\d+)?) ?([bkmgt]?)(?:i?b)?$/i.exec(text.trim()) ?? []
  if (number === undefined) return undefined
  const bytes = Math.floor(Number(number) * UNITS[unit.toLowerCase() as keyof typeof UNITS])
  return Number.isSafeInteger(bytes) ? bytes : undefined
}

/** Parses a size of at least 16 MiB, or `0`, which disables the reserve; undefined if it is neither. */
export function parseReserve(text: string): number | undefined {
  const bytes = parseSize(text)
  return bytes !== undefined && (bytes === 0 || bytes >= MIN_RESERVE_BYTES) ? bytes : undefined
}

export type PressureFlag = { readonly kind: 'off' } | { readonly kind: 'limit'; readonly limit: PressureLimit }

/** Parses `5%` (at most 5 GiB), a size, or `off`; undefined if it is none of these. */
export function parsePressure(text: string): PressureFlag | undefined {
  if (text === 'off') return { kind: 'off' }
  const [, percent] = /^(\d{1,2}(?:\.\d+)?) ?%$/.exec(text) ?? []
  if (percent !== undefined) {
    return { kind: 'limit', limit: { share: Number(percent) / 100, atMostBytes: SHARE_AT_MOST_BYTES } }
  }
  const bytes = parseSize(text)
  return bytes === undefined ? undefined : { kind: 'limit', limit: { share: 1, atMostBytes: bytes } }
}
