// Builds the transactions that add a release to the history of its stack.

import type { Release, Revision } from '../../api/objects.ts'
import type { Names } from '../../api/projects/stored-names.ts'
import type { ReleaseRecord, RevisionRecord } from '../../api/releases/records.ts'
import { isSameSpec } from '../../api/specs/spec-equality.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import type { ReconcileContext } from '../loop/controller.ts'
import { packChanges } from '../loop/pack-changes.ts'
import { type Change, MAX_CHANGES_PER_ENTRY, type StoreView, type Transaction, updateTo } from '../store/types.ts'
import { unchanged } from '../store/unchanged.ts'
import { currentNames } from './current-names.ts'

export type Content = Pick<RevisionRecord, 'spec' | 'registryAuth'>

export interface Draft
  extends Pick<ReleaseRecord, 'stack' | 'cause' | 'user' | 'steps'>,
    Partial<
      Pick<
        ReleaseRecord,
        | 'restores'
        | 'message'
        | 'asker'
        | 'state'
        | 'rollsBackOnFailure'
        | 'isDetached'
        | 'timeoutMs'
        | 'cleanUp'
        | 'stopGraceMs'
        | 'firstStartMs'
        | 'optional'
      >
    > {
  readonly id: string
  /** The spec and registry login of each service of the stack. */
  readonly contents: readonly Content[]
  /** By default, those that the services have now. */
  readonly containerNames?: Names
}

/**
 * A revision that no release uses is reused only up to this age. It is far below the age at which trim-history.ts removes such a revision,
 * so that the revision cannot vanish meanwhile.
 */
const FRESH_MS = 60_000
/** The most changes in one transaction. It leaves room for the version checks that authorization adds. */
const MAX_CHANGES = MAX_CHANGES_PER_ENTRY - 10

/**
 * The next transaction for storing the release. A large release needs several: the first ones store only revisions, so call again until the
 * release exists. The last one also ends the running release.
 * @param ended the final form of the running release; by default it is marked as `overtaken` by the new one
 */
export function nextTransaction(
  view: StoreView,
  draft: Draft,
  context: Pick<ReconcileContext, 'nowMs' | 'random'>,
  ended?: Release,
): Transaction {
  const time = formatTime(context.nowMs)
  const meta = { version: 0, createdAt: time, updatedAt: time }
  const history = view.releasesOf(draft.stack)
  const { id, contents, containerNames = currentNames(view, draft.stack), ...fields } = draft
  const services = new Set(contents.map(({ spec }) => spec.Name))
  const usable = groupBy(usableRevisions(view, draft.stack, context.nowMs), ({ spec }) => spec.Name ?? '')
  const creations: (readonly Change[])[] = []
  const revisionIds = contents.toSorted(byName).map(({ spec, registryAuth }) => {
    const known = usable
      .get(spec.Name ?? '')
      ?.find((one) => one.registryAuth === registryAuth && isSameSpec(one.spec, spec))
    if (known) return known.id
    const object: Revision = { kind: 'revision', id: context.random.id(), meta, stack: draft.stack, spec, registryAuth }
    creations.push([{ kind: 'create', object }])
    return object.id
  })
  const release: Release = {
    kind: 'release',
    id,
    meta,
    number: (history.at(-1)?.number ?? 0) + 1,
    message: '',
    state: 'running',
    reason: '',
    endedAt: draft.state === 'live' ? time : '',
    baseIndex: view.index,
    rollsBackOnFailure: false,
    isDetached: false,
    timeoutMs: 0,
    revisionIds,
    ...(containerNames && { containerNames: containerNames.filter(({ service }) => services.has(service)) }),
    ...fields,
  }
  // Check that the earlier releases are unchanged: a reused revision is safe from removal only while its release exists.
  const earlier = history.map((one): Change => {
    if (one.state !== 'running') return unchanged(one)
    return updateTo(
      ended ?? overtaken(one, `release ${release.number}${draft.user && ` of ${draft.user}`}`, context.nowMs),
    )
  })
  return packChanges([...creations, [...earlier, { kind: 'create', object: release }]], MAX_CHANGES)[0]!
}

/**
 * Ends a release because a later change has superseded it.
 * @param by names that change for users, such as "release 3 of ci"
 */
export function overtaken(release: Release, by: string, nowMs: number): Release {
  return { ...release, state: 'overtaken', reason: `${by} has overtaken it`, endedAt: formatTime(nowMs) }
}

export function neededRevisions(history: readonly Release[]): ReadonlySet<string> {
  return new Set(history.flatMap(({ revisionIds }) => revisionIds))
}

function usableRevisions(view: StoreView, stack: string, nowMs: number): readonly Revision[] {
  const needed = neededRevisions(view.releasesOf(stack))
  return view
    .revisionsOf(stack)
    .filter(({ id, meta }) => needed.has(id) || Math.abs(nowMs - parseTime(meta.createdAt)) < FRESH_MS)
}

function byName(a: Content, b: Content): number {
  return compareText(a.spec.Name ?? '', b.spec.Name ?? '')
}
