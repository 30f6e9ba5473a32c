// Does the same work for many nodes, a few at a time.

import { fewAtOnce } from '../../lib/async/few-at-once.ts'

const AT_ONCE = 8

/** A failure does not stop the others. @throws the first error, when all work has ended */
export async function eachNode<T>(
  nodes: readonly T[],
  work: (node: T) => Promise<void>,
  atOnce: number = AT_ONCE,
): Promise<void> {
  const errors: unknown[] = []
  await fewAtOnce(nodes, atOnce, (node) => work(node).catch((error: unknown) => errors.push(error)))
  if (errors.length > 0) throw errors[0]
}
