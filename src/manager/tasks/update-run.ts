// Tells which update or rollback the updater is executing. Each belongs to one version of the service's spec.

import type { Service, UpdateProgress } from '../../api/objects.ts'
import type { UpdateState } from '../../api/spec.ts'
import { isJob } from './service-settings.ts'

export function isUnderWay(state: UpdateState | undefined): boolean {
  return state === 'updating' || state === 'rollback_started'
}

export function isPaused(state: UpdateState | undefined): boolean {
  return state === 'paused' || state === 'rollback_paused'
}

/** Returns the progress of the current update or rollback; undefined before the updater's first pass. */
export function progressOf(service: Service): UpdateProgress | undefined {
  const progress = service.updateProgress
  return progress?.specVersion === service.specVersion ? progress : undefined
}

/**
 * Says to which update a task belongs if it is created now to replace an outdated task. `running`: the update with this
 * `id`. `beginning`: an update that only begins in this pass. `none`: no update, because there is none, or it is paused
 * or has ended.
 */
export function runOf(
  service: Service,
): { readonly kind: 'none' | 'beginning' } | { readonly kind: 'running'; readonly id: string | undefined } {
  const state = service.updateStatus?.State
  if (isJob(service.spec)) return { kind: 'none' }
  if (state !== undefined && !isUnderWay(state)) return { kind: 'none' }
  const progress = progressOf(service)
  return state === undefined || !progress ? { kind: 'beginning' } : { kind: 'running', id: progress.id }
}
