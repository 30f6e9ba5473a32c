// A recovery runs no migration again. So a state that says "migrated" must not be paired with data from before the migration.

import type { Release, Service, Volume } from '../../api/objects.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import type { StoreView } from '../store/types.ts'
import { holdsOn } from '../tasks/backup-hold.ts'
import { neighboursOf } from '../tasks/may-reach-data.ts'
import { migratingSteps } from '../tasks/migrating-steps.ts'
import { isMigration, isRunningMigration } from '../tasks/migrations.ts'
import { serviceRole } from '../tasks/service-role.ts'
import { recordedStacks } from '../volumes/records/volume-users.ts'

/**
 * The name of a service in the `migratingStacks` whose migration may have written after the store had this index, or is about to; undefined if
 * there is none. With the index Infinity, only migrations count that have not ended. Those that a backup holds back do not count.
 */
export function migratedSince(view: StoreView, volume: Volume, index: number): string | undefined {
  for (const stack of migratingStacks(view, volume)) {
    const name = stackMigratedSince(view, stack, index)
    if (name) return name
  }
  return undefined
}

/** The stacks whose migrations may change the volume: its own, and for a database server those that share a network with it. */
export function migratingStacks(view: StoreView, volume: Volume): readonly string[] {
  const servers = volume.slots
    .flatMap(({ service }) => view.byName('service', service) ?? [])
    .filter(({ spec }) => serviceRole(view, spec))
  const clients = servers.flatMap((server) => neighboursOf(view, server))
  const stacks = [...recordedStacks(volume), ...clients.map(({ spec }) => spec.Labels?.[STACK_LABEL] ?? '')]
  return [...new Set(stacks)].filter(Boolean)
}

export function stackMigratedSince(view: StoreView, stack: string, index: number): string | undefined {
  for (const release of view.releasesOf(stack)) {
    const name = migrationOf(view, release, index)
    if (name) return name
  }
  return view.servicesOfStack(stack).find((service) => hasRunSince(view, service, index))?.spec.Name
}

/** The job of a `pre_start` step is removed after its run, so only its release remembers it. */
function migrationOf(view: StoreView, release: Release, index: number): string | undefined {
  const isRunning = release.state === 'running'
  const lastWrite = release.stepsVersion ?? release.meta.version
  if ((!isRunning && lastWrite <= index) || holdsOn(view, release).length > 0) return undefined
  return migratingSteps(view, release).find(({ step, isOpen }) =>
    isOpen ? isRunning || lastWrite > index : (step.migratedIndex ?? lastWrite) > index,
  )?.step.service
}

function hasRunSince(view: StoreView, service: Service, index: number): boolean {
  if (!service.preStartOf && !isMigration(view, service)) return false
  return view.tasksOfService(service.id).some((task) => task.meta.version > index || isRunningMigration(view, task))
}
