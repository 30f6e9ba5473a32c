// Notification channels that keep failing.

import { LASTING_FAILURES } from '../../api/notify/records.ts'
import type { ProblemJson } from '../../api/observe/problems.ts'
import { formatTime } from '../../lib/time/clock.ts'
import type { StoreView } from '../store/types.ts'
import { command } from './problem.ts'

export function channelProblems(view: StoreView): readonly ProblemJson[] {
  return view.list('channel').flatMap(({ id, name, outcome }) => {
    if (!outcome || outcome.failures < LASTING_FAILURES) return []
    return {
      Key: `channel/${id}`,
      Kind: 'notification',
      Severity: 'warning',
      Object: { Type: 'channel', ID: id, Name: name },
      Stack: '',
      Summary: `the channel ${name} cannot deliver`,
      Cause: outcome.error,
      Advice: 'Check the receiver, or remove the channel and create it with a new address.',
      Command: command('notify', 'test', name),
      Since: formatTime(outcome.atMs),
    }
  })
}
