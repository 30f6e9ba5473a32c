// Works through a list with a limit on how many items are under way.

/** Begins the items in their order. @throws the first error, at once; `work` must catch those that shall not end the wait */
export async function fewAtOnce<T>(
  items: readonly T[],
  atOnce: number,
  work: (item: T, at: number) => Promise<unknown>,
): Promise<void> {
  const waiting = items.entries()
  const lane = async (): Promise<void> => {
    for (const [at, item] of waiting) await work(item, at)
  }
  await Promise.all(Array.from({ length: atOnce }, lane))
}
