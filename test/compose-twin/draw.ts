// The choices that a seed makes.

import type { Random } from '../../src/lib/random.ts'

export const pick = <T>(random: Random, all: readonly T[]): T => all[random.below(all.length)]!

export const chance = (random: Random, share: number): boolean => random.float() < share

/** Each one with this chance. */
export const some = <T>(random: Random, all: readonly T[], share: number): readonly T[] =>
  all.filter(() => chance(random, share))
