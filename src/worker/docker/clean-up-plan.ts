// Decides which images and containers a clean-up may remove. An image is in use while any container is based on it, running or not, or
// while a task of this node, a service or a release names it. Stopped containers of tasks are never removed here.

import type { CleanUpSettings } from '../../api/settings/cluster-settings.ts'
import { compareText } from '../../lib/text/compare-text.ts'

export interface EngineImage {
  readonly id: string
  /** the image's names: `name:tag`, or `name@digest` if it has no tag */
  readonly references: readonly string[]
}

export interface EngineContainer {
  readonly id: string
  readonly imageId: string
  readonly isTask: boolean
  /** the wall time at which the container stopped; undefined if it is not stopped */
  readonly stoppedAtMs: number | undefined
}

/** By image id: the wall time at which the image was first found unused. The engine does not record that time. */
export type UnusedSince = ReadonlyMap<string, number>

export interface CleanUpState {
  readonly images: readonly EngineImage[]
  readonly containers: readonly EngineContainer[]
  /** ids of the images that this node's tasks, the services or the stored releases name */
  readonly taskImages: ReadonlySet<string>
  readonly unusedSince: UnusedSince
  readonly settings: CleanUpSettings
  readonly underPressure: boolean
  readonly nowMs: number
}

export interface CleanUpPlan {
  /** ids of the containers to remove */
  readonly containers: readonly string[]
  /** the images to remove, beginning with the one that has been unused for the longest time */
  readonly images: readonly EngineImage[]
  readonly unusedSince: UnusedSince
}

/**
 * Under disk pressure, objects are removed after this time without use. It is long enough for a service that is being replaced, or for a
 * user between two commands.
 */
export const PRESSURE_AGE_MS = 600_000

/** How long an image or container must have been unused before its removal; undefined: nothing is removed. */
function minimumAgeMs({ afterMs, onPressure }: CleanUpSettings, underPressure: boolean): number | undefined {
  if (!underPressure || !onPressure) return afterMs
  return Math.min(afterMs ?? PRESSURE_AGE_MS, PRESSURE_AGE_MS)
}

export function planCleanUp(state: CleanUpState): CleanUpPlan {
  const { containers, taskImages, settings, underPressure, nowMs } = state
  const used = new Set([...taskImages, ...containers.map(({ imageId }) => imageId)])
  const unused = state.images.filter(({ id }) => !used.has(id))
  // If the clock was set back, the stored time may be in the future: use the current time instead.
  const since = (id: string) => Math.min(state.unusedSince.get(id) ?? nowMs, nowMs)
  const unusedSince = new Map(unused.map(({ id }) => [id, since(id)]))
  const ageMs = minimumAgeMs(settings, underPressure)
  if (ageMs === undefined) return { containers: [], images: [], unusedSince }
  const isOld = (sinceMs: number) => nowMs - sinceMs >= ageMs
  return {
    containers: containers
      .filter(({ isTask, stoppedAtMs }) => !isTask && stoppedAtMs !== undefined && isOld(stoppedAtMs))
      .map(({ id }) => id),
    images: unused
      .filter(({ id }) => isOld(unusedSince.get(id)!))
      .sort((a, b) => unusedSince.get(a.id)! - unusedSince.get(b.id)! || compareText(a.id, b.id)),
    unusedSince,
  }
}
