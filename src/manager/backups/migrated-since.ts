// A recovery runs no migration again. So a state that says "migrated" must not be paired with data from before the migration.

import type { Release, Service, Volume } from '../../api/objects.ts'
import type { StoreView } from '../store/types.ts'
import { isMigration, isMigrationIn, isRunningMigration } from '../tasks/migrations.ts'
import { recordedStacks } from '../volumes/records/volume-users.ts'

/**
 * The name of a service in the volume's stack whose migration may have written after the store had this index, or is about to; undefined if
 * there is none. With the index Infinity, only migrations count that have not ended.
 */
export function migratedSince(view: StoreView, volume: Volume, index: number): string | undefined {
  for (const stack of new Set(recordedStacks(volume).filter(Boolean))) {
    for (const release of view.releasesOf(stack)) {
      const name = (release.state === 'running' || hasStepsSince(release, index)) && migrationOf(view, release, index)
      if (name) return name
    }
    const migration = view.servicesOfStack(stack).find((service) => hasRunSince(view, service, index))
    if (migration) return migration.spec.Name
  }
  return undefined
}

function hasStepsSince({ stepsVersion, meta }: Release, index: number): boolean {
  return (stepsVersion ?? meta.version) > index
}

/** The job of a `pre_start` step is removed after its run, so only its release remembers it. */
function migrationOf(view: StoreView, release: Release, index: number): string | undefined {
  if (release.cause !== 'deploy') return undefined
  const specs = release.revisionIds.flatMap((id) => view.get('revision', id)?.spec ?? [])
  const migrations = specs.filter((spec) => isMigrationIn(view, release, spec)).map(({ Name }) => Name)
  const counts = (state: string): boolean => hasStepsSince(release, index) || state === 'waiting' || state === 'applied'
  return release.steps.find(
    ({ service, action, state, runsPreStart }) =>
      counts(state) && (runsPreStart || (action !== 'keep' && action !== 'remove' && migrations.includes(service))),
  )?.service
}

function hasRunSince(view: StoreView, service: Service, index: number): boolean {
  if (!service.preStartOf && !isMigration(view, service)) return false
  return view.tasksOfService(service.id).some((task) => task.meta.version > index || isRunningMigration(view, task))
}
