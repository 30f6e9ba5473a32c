/** Runs the load generator as a separate process and checks its report. */
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { must } from '../../lab/run.ts'
import type { LoadPlan, LoadResult } from './load-generator.ts'

const program = join(fileURLToPath(new URL('.', import.meta.url)), 'load-generator.js')
/** Creating the services of 5,000 workers can take more than ten minutes. */
const TIMEOUT_MS = 1_800_000

/**
 * @param prefix the words before the generator's command, such as those of `inNetns`
 * @throws if the server has refused a request, because refusals are faster than the work that is measured
 */
export async function load(plan: LoadPlan, prefix: readonly string[] = []): Promise<LoadResult> {
  const output = await must([...prefix, process.execPath, program], {
    input: JSON.stringify(plan),
    timeoutMs: TIMEOUT_MS,
  })
  const result = JSON.parse(output) as LoadResult
  if (result.firstError !== undefined) {
    throw new Error(`${JSON.stringify(plan.socketPath)}: ${JSON.stringify(result.statuses)}: ${result.firstError}`)
  }
  return result
}
