// Runs the twin's cases side by side.

/** A case waits for much of its time, so this many keep two cores busy. */
export const LANES = 6

export async function inLanes<T>(all: readonly T[], work: (one: T) => Promise<void>): Promise<void> {
  const left = all.values()
  const lane = async (): Promise<void> => {
    for (const one of left) await work(one)
  }
  await Promise.all(Array.from({ length: LANES }, lane))
}
