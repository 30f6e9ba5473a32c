// Decides which records a full audit log gives up: always the oldest of the largest share. So a flood of one user's requests pushes out
// only his own records of that topic, until his share is no larger than the others.

import type { Audit } from '../../api/objects.ts'
import { compareText } from '../../lib/compare-text.ts'
import { groupBy } from '../../lib/group-by.ts'

/** A longer record counts as several, so that one limit bounds both the number of records and their bytes. */
const USUAL_BYTES = 512

export function weightOf({ json }: Audit): number {
  return Math.ceil(json.length / USUAL_BYTES)
}

/** The order in which records were committed. Those of one entry are ordered by id. */
export function compareRecords(a: Audit, b: Audit): number {
  return a.meta.version - b.meta.version || compareText(a.id, b.id)
}

/** @returns the records to remove, so that the others weigh at most `limit` */
export function surplus(records: readonly Audit[], limit: number): readonly Audit[] {
  const shares = [...groupBy(records, shareOf).values()].map((own) => ({ own, weight: weightOfAll(own) }))
  const allowed = fairWeight(
    shares.map(({ weight }) => weight),
    limit,
  )
  return shares.flatMap(({ own, weight }) => {
    if (weight <= allowed) return []
    own.sort(compareRecords)
    let count = 0
    for (let left = weight; left > allowed; count++) left -= weightOf(own[count]!)
    return own.slice(0, count)
  })
}

export function weightOfAll(records: readonly Audit[]): number {
  return records.reduce((sum, record) => sum + weightOf(record), 0)
}

/** All services have one share, because a deployer can make as many of them as he likes. */
function shareOf({ user, topic }: Audit): string {
  return `${topic} ${user.startsWith('service:') ? 'service:' : user}`
}

/** The highest weight to which the shares can be cut, so that together they weigh at most `limit`. */
function fairWeight(weights: readonly number[], limit: number): number {
  let left = limit
  for (const [at, weight] of weights.toSorted((a, b) => a - b).entries()) {
    const each = Math.floor(left / (weights.length - at))
    if (weight > each) return each
    left -= weight
  }
  return Number.POSITIVE_INFINITY
}
