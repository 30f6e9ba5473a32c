// Decides whether the 5xx rate of a release's new tasks exceeds that of the old tasks by more than their service allows.

import type { Answers } from '../../api/http/answer-counts.ts'
import type { Release } from '../../api/objects.ts'
import type { ReleaseStep } from '../../api/releases/records.ts'
import { SERVICE } from '../../api/settings/services.ts'
import { settingValue } from '../../api/settings/setting.ts'
import type { StoreView } from '../store/types.ts'
import { revisionsIn } from './history.ts'

/** The HTTP responses of a service's old and new tasks in a release. They are not stored: the next leader reads the access logs again. */
export interface AnswerTally {
  readonly old: Answers
  readonly new: Answers
  /** false while proxies are still catching up with their access logs */
  readonly isCurrent: boolean
}

const OF_STORE = new WeakMap<StoreView, Map<string, AnswerTally>>()

/** The tallies by `tallyKey`. `AnswerWatch` writes them, and the release controller reads them. */
export function answerTallies(store: StoreView): Map<string, AnswerTally> {
  const tallies = OF_STORE.get(store) ?? new Map<string, AnswerTally>()
  OF_STORE.set(store, tallies)
  return tallies
}

export function tallyKey(releaseId: string, service: string): string {
  return `${releaseId} ${service}`
}

export type ErrorVerdict =
  | { readonly kind: 'passed' }
  | { readonly kind: 'not-judged' | 'failed'; readonly reason: string }

/** The 5xx rates are compared only if the old tasks and the new tasks have each got this many requests. */
const MIN_REQUESTS = 20
/**
 * The increase of the 5xx rate must be at least this many standard errors. The check runs every second, so a lower threshold would be
 * reached by chance.
 */
const MIN_DEVIATIONS = 3

/**
 * By how much the step may raise its service's 5xx rate; undefined if the rate is not checked. A rollback is never checked, because nothing
 * better could follow if it failed.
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
