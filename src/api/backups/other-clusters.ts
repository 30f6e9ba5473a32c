// Describes the other clusters that have written to a repository. An id says nothing to a user, so each comes with its hosts and stacks.

import { groupBy } from '../../lib/collections/group-by.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { someOf } from '../../lib/text/some-of.ts'
import type { SnapshotJson } from './json.ts'

const MAX_CLUSTERS = 10
const NAMED = 5

/** A heading and a line for each cluster, the last writer first; empty if all snapshots are the cluster's own. */
export function otherClustersText(snapshots: readonly SnapshotJson[]): string {
  const others = snapshots.filter(({ Cluster }) => Cluster).toSorted((a, b) => compareText(b.TakenAt, a.TakenAt))
  const lines = [...groupBy(others, ({ Cluster }) => Cluster).values()].map(lineOf)
  if (lines.length === 0) return ''
  const more = lines.length > MAX_CLUSTERS ? [`    and ${lines.length - MAX_CLUSTERS} more`] : []
  const heading = 'Other clusters have snapshots here. To use them, add this flag to `backup ls` or `backup restore`:'
  return [heading, ...lines.slice(0, MAX_CLUSTERS), ...more].join('\n')
}

function lineOf(newestFirst: readonly SnapshotJson[]): string {
  const { Cluster, TakenAt } = newestFirst[0]!
  const listed = (noun: string, textOf: (snapshot: SnapshotJson) => string | undefined): readonly string[] => {
    const names = [...new Set(newestFirst.flatMap((snapshot) => textOf(snapshot) || []))].sort(compareText)
    return names.length > 0 ? [`${noun}${names.length > 1 ? 's' : ''} ${someOf(names, NAMED)}`] : []
  }
  const facts = [
    `last backup ${TakenAt.slice(0, 19)}Z`,
    ...listed('host', ({ Node }) => Node),
    ...listed('stack', ({ Stack }) => Stack),
    ...listed('volume', ({ Kind, Stack, Name }) => (Kind === 'volume' && !Stack ? Name : undefined)),
  ]
  return `    --cluster ${Cluster}    # ${facts.join('; ')}`
}
