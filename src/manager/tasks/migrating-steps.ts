// Tells which steps of a release run a migration, and how far they have come.

import { preStartSteps } from '../../api/hooks/pre-start.ts'
import type { Release } from '../../api/objects.ts'
import type { ReleaseStep } from '../../api/releases/records.ts'
import type { StoreView } from '../store/types.ts'
import { isMigrationIn } from './migrations.ts'

export interface MigratingStep {
  readonly step: ReleaseStep
  /** Its migration has not ended, or has not begun. */
  readonly isOpen: boolean
}

export function migratingSteps(view: StoreView, release: Release): readonly MigratingStep[] {
  if (release.cause !== 'deploy') return []
  const specs = new Map(
    release.revisionIds.flatMap((id) => view.get('revision', id)?.spec ?? []).map((spec) => [spec.Name, spec]),
  )
  return release.steps.flatMap((step) => {
    const { service, action, state, runsPreStart } = step
    const spec = specs.get(service)
    const isMigration = spec && action !== 'keep' && action !== 'remove' && isMigrationIn(view, release, spec)
    if (!runsPreStart && !isMigration) return []
    // The jobs of `pre_start` have ended when the service gets its spec. Only steps with `per_replica` follow.
    const migratesInTasks = isMigration || preStartSteps(spec?.Labels).some(({ isPerReplica }) => isPerReplica)
    return { step, isOpen: state === 'waiting' || (state === 'applied' && migratesInTasks) }
  })
}

/** Whether the release has started any of its migrations. A step's record is written after its job or service, so those count too. */
export function hasBegunMigrating(view: StoreView, release: Release): boolean {
  if (view.servicesOfStack(release.stack).some(({ preStartOf }) => preStartOf?.releaseId === release.id)) return true
  // A service that was removed for its successor's `pre_start` steps is down until they have run.
  if (release.steps.some(({ action, state }) => action === 'remove' && state === 'done')) return true
  return migratingSteps(view, release).some(
    ({ step: { service, state, preStartJobId, runsPreStart } }) =>
      preStartJobId !== undefined ||
      (state !== 'waiting' && !(state === 'failed' && runsPreStart)) ||
      view.byName('service', service)?.releaseId === release.id,
  )
}

/** The release's steps, each with the `migratedIndex` that fits its state. */
export function notingMigrations(view: StoreView, release: Release): readonly ReleaseStep[] {
  const ended = new Set(migratingSteps(view, release).flatMap(({ step, isOpen }) => (isOpen ? [] : step)))
  return release.steps.map((step) => {
    const { migratedIndex = view.index, ...bare } = step
    return ended.has(step) ? { ...bare, migratedIndex } : bare
  })
}
