// Stacks whose newest release has failed, or is the automatic rollback of a failed release.

import type { Release } from '../../api/objects.ts'
import type { ProblemJson } from '../../api/observe/problems.ts'
import { wholeView } from '../rbac/scoped-view.ts'
import { withShownReasons } from '../rbac/shown-release.ts'
import type { StoreView } from '../store/types.ts'
import { command, isRecent, serviceKey, VIEWER } from './problem.ts'

export function releaseProblems(view: StoreView, nowMs: number): readonly ProblemJson[] {
  const failed = wholeView(view)
    .list('release')
    .filter(({ state }) => state === 'failed')
  return [...new Set(failed.map(({ stack }) => stack))].flatMap((stack) => {
    const history = view.releasesOf(stack)
    const [before, last] = [history.at(-2), history.at(-1)]
    // `docker stack rm` leaves the history behind.
    if (!last || view.servicesOfStack(stack).length === 0) return []
    if (last.state === 'failed') return failure(view, last, undefined)
    const isRolledBack = last.cause === 'take-back' && before?.state === 'failed'
    return isRolledBack && isRecent(before.endedAt, nowMs) ? failure(view, before, last) : []
  })
}

/** The problem of a failed release. It has the failed service's key, so it is hidden if that service has a problem of its own. */
function failure(view: StoreView, failed: Release, rollback: Release | undefined): ProblemJson {
  const { stack, number, steps, reason, endedAt } = withShownReasons(wholeView(view), VIEWER, failed)
  const step = steps.find(({ state }) => state === 'failed')
  return {
    Key: step ? serviceKey(step.service) : `stack/${stack}`,
    Object: { Type: 'stack', ID: stack, Name: stack },
    Stack: stack,
    Kind: 'release-failed',
    Severity: 'warning',
    Summary: `release ${number} of stack ${stack} has failed${rollback ? ` and was taken back to ${rollback.restores}` : ''}`,
    Cause: step ? `${step.service}: ${step.reason ?? 'failed'}` : reason,
    Advice: `Correct the stack and deploy it again${rollback ? '' : ', or roll it back'}.`,
    Command: command('stack', 'inspect', stack, String(number)),
    Since: endedAt,
  }
}
