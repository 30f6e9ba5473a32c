// Decides whether the 5xx rate of a release's new tasks exceeds that of the old tasks by more than their service allows.

import type { Answers } from '../../api/http/answer-counts.ts'
import type { Release } from '../../api/objects.ts'
import type { ReleaseStep } from '../../api/releases/records.ts'
import { SERVICE } from '../../api/settings/services.ts'
import { settingValue } from '../../api/settings/setting.ts'
import type { StoreView } from '../store/types.ts'
import type { AnswerTally } from './answer-tallies.ts'
import { revisionsIn } from './history.ts'

export type ErrorVerdict =
  | { readonly kind: 'passed' }
  | { readonly kind: 'not-judged' | 'failed'; readonly reason: string }

/** minimum sample size, for the old tasks and for the new ones */
const MIN_REQUESTS = 20
/**
 * The increase of the 5xx rate must be at least this many standard errors. The check runs every second, so a lower threshold would be
 * reached by chance.
 */
const MIN_DEVIATIONS = 3

/**
 * By how much the step may raise its service's 5xx rate; undefined if the rate is not checked. A rollback is never checked, because it is
 * the remedy.
 */
export function allowedIncrease(view: StoreView, release: Release, step: ReleaseStep): number | undefined {
  if (release.cause !== 'deploy' || step.action !== 'update') return undefined
  return settingValue(SERVICE.max5xxIncrease, revisionsIn(view, release).get(step.service)?.spec.Labels)
}

export function errorGate({ old, new: fresh }: Pick<AnswerTally, 'old' | 'new'>, allowed: number): ErrorVerdict {
  const notEvaluated = (why: string): ErrorVerdict => ({ kind: 'not-judged', reason: `5xx answers not judged: ${why}` })
  if (Math.min(old.requests, fresh.requests) < MIN_REQUESTS)
    return notEvaluated(
      `too few requests (${fresh.requests} to new tasks, ${old.requests} to old ones; both need ${MIN_REQUESTS})`,
    )
  const increase = shareOf(fresh) - shareOf(old)
  if (increase <= allowed) return { kind: 'passed' }
  const figures = `${fresh.errors} of ${fresh.requests} requests to new tasks got 5xx, and ${old.errors} of ${old.requests} to old ones`
  const pooled = (old.errors + fresh.errors) / (old.requests + fresh.requests)
  const standardError = Math.sqrt(pooled * (1 - pooled) * (1 / old.requests + 1 / fresh.requests))
  if (increase < MIN_DEVIATIONS * standardError) return notEvaluated(`too few requests to rule out chance (${figures})`)
  return { kind: 'failed', reason: `${figures}: more than ${SERVICE.max5xxIncrease.label}=${allowed} allows` }
}

function shareOf({ requests, errors }: Answers): number {
  return errors / requests
}
