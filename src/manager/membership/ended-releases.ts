// Ends unfinished releases after a restore or `--force-new-cluster`, because the store may not know which of their migrations have run. A
// failed release with steps left is ended too, because it would otherwise continue when its failed service recovers.

import { formatTime } from '../../lib/time/clock.ts'
import { packChanges } from '../loop/pack-changes.ts'
import type { StoreView, Transaction } from '../store/types.ts'
import { mayRun } from '../tasks/slots.ts'

export function endedReleases(store: StoreView, wallMs: number, why: string): readonly Transaction[] {
  const open = store.list('release').filter(({ stack, id, state, steps }) => {
    const hasStepsLeft = steps.some((step) => step.state === 'waiting')
    return state === 'running' || (state === 'failed' && hasStepsLeft && store.releasesOf(stack).at(-1)?.id === id)
  })
  const ids = new Set(open.map(({ id }) => id))
  // Remove the `pre_start` jobs of these releases, except those that may be running, which are left to finish.
  const hooks = store
    .list('service')
    .filter(
      ({ id, preStartOf }) => preStartOf && ids.has(preStartOf.releaseId) && !store.tasksOfService(id).some(mayRun),
    )
  const end = {
    state: 'overtaken',
    reason: `${why}: deploy again, or roll back`,
    endedAt: formatTime(wallMs),
  } as const
  return packChanges([
    ...open.map(
      (one): Transaction => [{ kind: 'update', object: { ...one, ...end }, expectedVersion: one.meta.version }],
    ),
    ...hooks.map(({ id }): Transaction => [{ kind: 'remove', objectKind: 'service', id }]),
  ])
}
