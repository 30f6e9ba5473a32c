// The HTTP responses of old and new tasks that the leader has counted for running releases. The counts are not stored: the next leader
// reads the access logs again.

import type { Answers } from '../../api/http/answer-counts.ts'
import type { StoreView } from '../store/types.ts'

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
