// `make test` proves each feature once. `make soak` runs the files that import this one again, with SOAK=1: then they include their
// repetitions, their second variants and all of their seeds.

import t, { type Test } from 'tap'

type Body = (t: Test) => Promise<void>

interface Options {
  readonly skip?: string | boolean
  readonly timeout?: number
}

export const IS_SOAK = process.env.SOAK === '1'

/** `quick` in `make test`, `full` in `make soak`. */
export function quickOrFull<T>(quick: T, full: T): T {
  return IS_SOAK ? full : quick
}

/** The first variant in `make test`, all of them in `make soak`. */
export function variants<const T extends readonly unknown[]>(all: T): readonly T[number][] {
  return IS_SOAK ? all : all.slice(0, 1)
}

/** A test that only `make soak` runs. */
export function soakTest(name: string, ...rest: readonly [Body] | readonly [Options, Body]): void {
  const [options, body] = rest.length === 1 ? [{}, ...rest] : rest
  if (IS_SOAK) t.test(name, options, body)
}
