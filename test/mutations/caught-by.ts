// Finds the mutations that one test file catches, in few runs. Most files catch none, which one run with all of them shows.

import { hangMs, type Run, type RunOptions } from './run.ts'

/** For a run with several mutations. Its failure proves nothing, so a limit that is too short only costs further runs. */
const FIRST_SILENCE_MS = 60_000

/**
 * A mutation counts only if the file fails with it alone. If two mutations hide each other's effect, both are missed.
 * @returns undefined if the file also fails without a mutation
 */
export async function caughtBy(
  runFile: (options?: RunOptions) => Promise<Run>,
  ids: readonly number[],
): Promise<readonly number[] | undefined> {
  const untried = new Set(ids)
  const caught: number[] = []
  let usual: Run | undefined
  while (untried.size > 0) {
    const together = await runFile({ negated: [...untried], silenceMs: usual?.tookMs ?? FIRST_SILENCE_MS })
    if (together.passes) break
    usual ??= await runFile()
    if (!usual.passes) return undefined
    for (const id of untried) if (!usual.reached.includes(id)) untried.delete(id)
    const caughtBefore = caught.length
    // A run ends at its first failure, so the condition that it has reached last is the likeliest cause.
    for (const id of new Set([...together.reached.toReversed(), ...untried])) {
      if (!untried.delete(id)) continue
      const alone = await runFile({ negated: [id], silenceMs: hangMs(usual) })
      if (!alone.passes) caught.push(id)
      // The failure is explained, so the others may all pass together.
      else if (caught.length > caughtBefore) break
    }
  }
  return caught
}
