// Shows a problem to the user by writing it into the service's record.

import type { Service } from '../../api/objects.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { type Transaction, updateTo } from '../store/types.ts'
import type { Problem } from './controller.ts'

/**
 * Returns the transaction that sets the service's problem or, if `problem` is undefined, removes a problem that `source` has set. Returns
 * undefined if nothing has to change.
 */
export function serviceProblem(
  service: Service | undefined,
  source: string,
  problem: Problem | undefined,
  nowMs: number,
): Transaction | undefined {
  if (!service) return undefined
  const shown = service.problem
  if (!problem && shown?.source !== source) return undefined
  if (problem && shown?.message === problem.message) return undefined
  const { problem: _shown, ...rest } = service
  if (!problem) return [updateTo(rest)]
  const { code, message } = problem
  return [updateTo({ ...rest, problem: { source, code, message, since: formatTime(nowMs) } })]
}
