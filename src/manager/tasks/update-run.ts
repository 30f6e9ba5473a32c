// Tells which update or rollback of a service is in progress, and in which order it replaces tasks. Each update or rollback belongs to one
// version of the service's spec.

import { dataMounts } from '../../api/mounts/data-mounts.ts'
import type { Service, UpdateProgress } from '../../api/objects.ts'
import type { UpdateState } from '../../api/spec.ts'
import type { StoreView } from '../store/types.ts'
import { mountSettings, slotOf } from './mount-settings.ts'
import { podOf } from './pods.ts'
import { currentUpdateSettings, isRollingBack } from './service-settings.ts'
import { mayRun } from './slots.ts'
import { isSoleServer } from './sole-server.ts'

export function isUnderWay(state: UpdateState | undefined): boolean {
  return state === 'updating' || state === 'rollback_started'
}

export function isCompleted(state: UpdateState | undefined): boolean {
  return state === 'completed' || state === 'rollback_completed'
}

export function isPaused(state: UpdateState | undefined): boolean {
  return state === 'paused' || state === 'rollback_paused'
}

/** Whether the update waits for a new task to open a published or routed port. */
export function waitsForPort(service: Service): boolean {
  return isUnderWay(service.updateStatus?.State) && progressOf(service)?.waitsFor === 'port'
}

/** Returns the progress of the current update or rollback; undefined before the updater's first pass. */
export function progressOf(service: Service): UpdateProgress | undefined {
  const progress = service.updateProgress
  return progress?.specVersion === service.specVersion ? progress : undefined
}

const UPDATE = { what: 'update', paused: 'paused', completed: 'completed' } as const
const ROLLBACK = { what: 'rollback', paused: 'rollback_paused', completed: 'rollback_completed' } as const

/** Docker's words for what is under way, and for the states in which it ends. */
export function wordsOf(service: Service): typeof UPDATE | typeof ROLLBACK {
  return isRollingBack(service) ? ROLLBACK : UPDATE
}

/**
 * Whether a new task starts before the old one stops. A database server or a volume with one writer overrules the order `start-first`. So
 * does a pod: two tasks of a joiner would need the same ports, and a new task of the owner would lack its joiners.
 */
export function startsFirst(view: StoreView, service: Service): boolean {
  if (currentUpdateSettings(service).order !== 'start-first' || podOf(view, service).length > 1) return false
  return allowsTwoWriters(view, service)
}

/** Whether two tasks of one slot may have its data at once. */
export function allowsTwoWriters(view: StoreView, service: Service): boolean {
  if (isSoleServer(view, service.spec)) return false
  const written = dataMounts(slotOf(service, service.writtenSlots?.[0] ?? 1)).filter(({ writes }) => writes)
  if (written.length === 0) return true
  const hasOneWriter = written.some((mount) =>
    [undefined, ...view.volumesNamed(mount.name)].some(
      (volume) => mountSettings(view, service.id, mount, volume).hasOneWriter,
    ),
  )
  return !hasOneWriter && !view.tasksOfService(service.id).some((task) => task.soleWriterOf && mayRun(task))
}
