// After a restore or a forced cluster, the store may not know which migrations of an open release have run, so the release ends. A failed
// release would continue when its service recovers, so it ends too if it has steps left.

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
  // Keep the job of a step that may be running, so that it can finish.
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
