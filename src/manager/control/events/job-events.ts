// The events of a job's runs. They have the type `service`, so that filters by service and the rules for stacks apply to them.

import type { RunOutcome } from '../../../api/cron/records.ts'
import { formatTime, parseTime } from '../../../lib/time/clock.ts'
import type { StoreEvent } from '../../store/types.ts'
import type { ClusterEvent } from './events.ts'

const ACTIONS: Readonly<Record<RunOutcome, ClusterEvent['action']>> = {
  succeeded: 'run_succeed',
  failed: 'run_fail',
  'timed out': 'run_fail',
  stopped: 'run_stop',
  missed: 'run_miss',
  skipped: 'run_skip',
}

export function jobEvents({ old, new: next }: StoreEvent): readonly ClusterEvent[] {
  if (old?.kind !== 'service' || next?.kind !== 'service' || !next.runs) return []
  return next.runs.history.flatMap(({ number, outcome, times = 1, dueMs, exitCode, user }) => {
    const before = old.runs?.history.find((run) => run.number === number)
    if (before && before.outcome === outcome && (before.times ?? 1) === times) return []
    const added = before?.outcome ? times - (before.times ?? 1) : times
    return {
      type: 'service',
      action: outcome ? ACTIONS[outcome] : 'run_start',
      id: next.id,
      attributes: {
        ...(dueMs !== undefined && { due: formatTime(dueMs) }),
        ...(exitCode !== undefined && { exitCode: String(exitCode) }),
        name: next.spec.Name ?? '',
        ...(outcome && { outcome }),
        run: String(number),
        ...(added > 1 && { times: String(added) }),
        ...(user !== undefined && { user }),
      },
      wallMs: parseTime(next.meta.updatedAt),
    }
  })
}
