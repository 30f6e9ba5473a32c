// `make test` proves each feature once. `make soak` runs the files that import this one again, with SOAK=1, for their further cases.
// A `quickTest` runs only in the first, and a `soakTest` only in the second. A plain `t.test` runs in both: use it in such a file for a
// case that later ones build on, that has more seeds or variants in the soak, or that costs next to nothing.

import t, { type Test } from 'tap'

type Body = (t: Test) => void | Promise<void>

interface Options {
  readonly skip?: string | boolean
  readonly timeout?: number
}

type Case = readonly [Body] | readonly [Options, Body]

export const IS_SOAK = process.env.SOAK === '1'

/** `quick` in `make test`, `full` in `make soak`. */
export function quickOrFull<T>(quick: T, full: T): T {
  return IS_SOAK ? full : quick
}

/** The first variant in `make test`, the others in `make soak`. */
export function firstOrRest<const T extends readonly unknown[]>(all: T): readonly T[number][] {
  return IS_SOAK ? all.slice(1) : all.slice(0, 1)
}

/** The first variant in `make test`, all of them in `make soak`: for variants that are judged together. */
export function variants<const T extends readonly unknown[]>(all: T): readonly T[number][] {
  return IS_SOAK ? all : all.slice(0, 1)
}

/** A test that only `make test` runs. The soak does not report it as skipped. */
export function quickTest(name: string, ...rest: Case): void {
  if (!IS_SOAK) add(name, rest)
}

/** A test that only `make soak` runs. */
export function soakTest(name: string, ...rest: Case): void {
  if (IS_SOAK) add(name, rest)
}

function add(name: string, rest: Case): void {
  const [options, body] = rest.length === 1 ? [{}, ...rest] : rest
  t.test(name, options, body)
}
