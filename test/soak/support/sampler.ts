// A run takes a few variants of a costly case, always the same ones. Another SEED chooses others, and ALL=1 takes every variant.

import type { Test } from 'tap'
import { SeededRandom } from '../../../src/lib/random.ts'

/** Chooses `count` variants, by default one, and keeps their order. */
export type SomeOf = <T>(variants: readonly T[], count?: number) => readonly T[]

/** Prints the seed. */
export function sampler(t: Pick<Test, 'comment'>): SomeOf {
  if (process.env.ALL === '1') return (variants) => variants
  const seed = Number(process.env.SEED ?? 1)
  const random = new SeededRandom(seed)
  t.comment(`SEED=${seed}`)
  return (variants, count = 1) => {
    const chosen = [...variants]
    while (chosen.length > count) chosen.splice(random.below(chosen.length), 1)
    return chosen
  }
}
