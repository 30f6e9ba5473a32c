// Works on several hosts at once.

import { fewAtOnce } from '../../../../lib/async/few-at-once.ts'
import { CliError, collectErrors } from '../../../line/cli-error.ts'

/** A jump host refuses logins while ten others are under way (MaxStartups). */
const MAX_PARALLEL = 8

/**
 * Calls `work` for all items, also after a failure, and returns the results in the order of the items.
 * @throws {CliError} with the messages of all failures
 */
export async function inParallel<T, R>(items: readonly T[], work: (item: T) => Promise<R>): Promise<readonly R[]> {
  const results: R[] = []
  const failures: string[][] = items.map(() => [])
  await fewAtOnce(items, MAX_PARALLEL, async (item, at) => {
    failures[at] = await collectErrors([item], async () => {
      results[at] = await work(item)
    })
  })
  const messages = new Set(failures.flat())
  if (messages.size > 0) throw new CliError([...messages].join('\n'))
  return results
}
