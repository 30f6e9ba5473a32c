// A recovery runs no migration again. So a state that says "migrated" must not be paired with data from before the migration.

import { PRE_START_LABEL } from '../../api/hooks/pre-start.ts'
import type { Release, Service, Volume } from '../../api/objects.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import type { StoreView } from '../store/types.ts'
import { holdsOn } from '../tasks/backup-hold.ts'
import { neighboursOf } from '../tasks/may-reach-data.ts'
import { migratingSteps } from '../tasks/migrating-steps.ts'
import { isMigration, isRunningMigration } from '../tasks/migrations.ts'
import { serviceRole } from '../tasks/service-role.ts'
import { recordedStacks } from '../volumes/records/volume-users.ts'

/** Caches `clientStacks`, because a run asks for each volume many times. The store's list of services stays the same until one changes. */
const CLIENTS = new WeakMap<readonly Service[], Map<string, readonly string[]>>()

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

/** The stacks whose migrations may change the volume: its own, and for a database server those of its clients. */
export function migratingStacks(view: StoreView, volume: Volume): readonly string[] {
  const servers = volume.slots
    .flatMap(({ service }) => view.byName('service', service) ?? [])
    .filter(({ spec }) => serviceRole(view, spec))
  const stacks = [...recordedStacks(volume), ...servers.flatMap((server) => cachedClientStacks(view, server))]
  return [...new Set(stacks)].filter(Boolean)
}

function cachedClientStacks(view: StoreView, server: Service): readonly string[] {
  const services = view.list('service')
  const known = CLIENTS.get(services) ?? new Map<string, readonly string[]>()
  const stacks = known.get(server.id) ?? clientStacks(view, server)
  CLIENTS.set(services, known.set(server.id, stacks))
  return stacks
}

/**
 * The stacks that share a network with the server. That network may be a proxy's, with all stacks on it. So a stack with a database of its own
 * counts only if it names this one.
 */
function clientStacks(view: StoreView, server: Service): readonly string[] {
  const stacks = new Set(neighboursOf(view, server).flatMap(({ spec }) => spec.Labels?.[STACK_LABEL] ?? []))
  return [...stacks].filter((stack) => {
    const services = view.servicesOfStack(stack)
    const ownNames = services.filter((one) => one.id !== server.id && serviceRole(view, one.spec)).flatMap(hostNames)
    const names = hostNames(server).filter((name) => !ownNames.includes(name))
    return ownNames.length === 0 || services.some((client) => namesAny(client, names))
  })
}

function hostNames({ spec: { Name = '', TaskTemplate } }: Service): readonly string[] {
  return [Name, ...(TaskTemplate?.Networks ?? []).flatMap(({ Aliases = [] }) => Aliases)]
}

function namesAny({ spec: { Labels, TaskTemplate } }: Service, names: readonly string[]): boolean {
  const { Command = [], Args = [], Env = [] } = TaskTemplate?.ContainerSpec ?? {}
  const texts = [...Command, ...Args, ...Env, Labels?.[PRE_START_LABEL] ?? '']
  return texts.some((text) => text.split(/[^\w-]/).some((word) => names.includes(word)))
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
