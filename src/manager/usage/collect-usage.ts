// Asks nodes for their usage. A node that is down or silent is left out, and delays the answer only a little.

import { LIMITS } from '../../api/limits.ts'
import type { Node } from '../../api/objects.ts'
import { USAGE_FIELDS, type UsageValues } from '../../api/observe/usage.ts'
import type { UsageQuery, UsageReport } from '../../api/observe/usage-report.ts'
import { decode } from '../../lib/encoding/codec.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import { readStreamStart } from '../../lib/files/read-file.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { UsagePlan } from './usage-plan.ts'
import type { NodeAnswers } from './usage-rows.ts'

export type OpenUsage = (nodeId: string, query: UsageQuery, signal: AbortSignal) => AsyncIterable<Uint8Array>

export const NODES_AT_ONCE = 32
export const NODE_MS = 3_000
/** After this time, no further node is asked. */
export const ASKING_MS = 7_000

export async function collectUsage(
  { asked, query }: UsagePlan,
  options: { readonly open: OpenUsage; readonly clock: Clock; readonly signal: AbortSignal },
): Promise<NodeAnswers> {
  const { open, clock, signal } = options
  const endMs = clock.nowMs() + ASKING_MS
  const answers = new Map<string, UsageReport | string>()
  const ask = async (node: Node): Promise<UsageReport | string> => {
    if (node.status.state === 'down') return 'it is down'
    if (signal.aborted || clock.nowMs() >= endMs) return 'it was not asked, because other nodes took too long'
    const late = new AbortController()
    const timer = clock.setTimer(NODE_MS, () => late.abort())
    try {
      const bytes = await readStreamStart(open(node.id, query, late.signal), LIMITS.usageReportBytes)
      if (late.signal.aborted) return `it did not answer within ${NODE_MS / 1e3} s`
      return bytes.length < LIMITS.usageReportBytes ? reportOf(bytes) : 'its answer is too large: name fewer services'
    } catch (error) {
      return errorCode(error) === 'NODE_UNREACHABLE' ? 'it is not connected to the leader' : errorMessage(error)
    } finally {
      timer.cancel()
    }
  }
  const waiting = [...asked]
  const work = async (): Promise<void> => {
    for (let node = waiting.shift(); node; node = waiting.shift()) answers.set(node.id, await ask(node))
  }
  await Promise.all(Array.from({ length: NODES_AT_ONCE }, work))
  return answers
}

/** Decodes and validates a node's report, so that one wrong answer does not spoil the sums of the other nodes. */
function reportOf(bytes: Uint8Array): UsageReport | string {
  const report = decode(bytes) as UsageReport
  try {
    return isReport(report) ? report : MALFORMED
  } catch {
    return MALFORMED
  }
}

const MALFORMED = 'its answer is malformed'

/** Whether all values of a node's report have the right type. Throws a TypeError if one of its lists or objects is missing. */
function isReport({ tasks, history, problem, disks = [] }: UsageReport): boolean {
  const isAmount = (value: unknown): boolean => Number.isFinite(value) && (value as number) >= 0
  const areValues = (values: UsageValues): boolean => USAGE_FIELDS.every((name) => isAmount(values[name]))
  return (
    typeof problem === 'string' &&
    disks.every(
      ({ Path, FreeBytes, SizeBytes }) => typeof Path === 'string' && [FreeBytes, SizeBytes].every(isAmount),
    ) &&
    tasks.every((task) => typeof task.taskId === 'string' && areValues(task)) &&
    history.every(
      ({ key, name, livedMs, taskPeakBytes, mean, columns }) =>
        [key, name].every((text) => typeof text === 'string') &&
        [livedMs, taskPeakBytes].every(isAmount) &&
        areValues(mean) &&
        [...USAGE_FIELDS, 'PeakMemoryBytes' as const].every((field) =>
          columns[field].every((value) => value === null || isAmount(value)),
        ),
    )
  )
}
