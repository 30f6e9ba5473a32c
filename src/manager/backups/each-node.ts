// Does the same work for many nodes, a few at a time.

const AT_ONCE = 8

/** A failure does not stop the others. @throws the first error, when all work has ended */
export async function eachNode<T>(
  nodes: readonly T[],
  work: (node: T) => Promise<void>,
  atOnce: number = AT_ONCE,
): Promise<void> {
  const queue = nodes.values()
  const errors: unknown[] = []
  const serve = async (): Promise<void> => {
    for (const node of queue) await work(node).catch((error: unknown) => errors.push(error))
  }
  await Promise.all(Array.from({ length: atOnce }, serve))
  if (errors.length > 0) throw errors[0]
}
