// Reads and checks the labels that decide where data stays and how it is copied.

import { labelsProblem, withoutStoredUnknown } from '../settings/refusals.ts'
import { settingValue } from '../settings/setting.ts'
import { VOLUME } from '../settings/volumes.ts'
import type { Labels, ServiceSpec } from '../spec.ts'

export const VOLUMES_LABEL = VOLUME.volumes.label
export const BINDS_LABEL = VOLUME.binds.label
export const WAIT_LABEL = VOLUME.wait.label
export const COPIES_LABEL = VOLUME.copies.label
export const COPY_EVERY_LABEL = VOLUME.copyEvery.label
export const COPY_MAX_PAUSE_LABEL = VOLUME.copyMaxPause.label
export const COPY_MAX_AGE_LABEL = VOLUME.copyMaxAge.label
export const WRITERS_LABEL = VOLUME.writers.label
export const FENCE_LABEL = VOLUME.fence.label

/** swarmd sets it on a volume that holds replaced data. The value is the original name. */
export const KEPT_LABEL = 'io.swarmctl.kept-from'

const LEAST_MAX_AGE_MS = 900_000
/** By default, a copy may miss two refreshes and still take over. */
const PERIODS_OF_MAX_AGE = 3

export interface CopySettings {
  readonly copies: number
  readonly everyMs: number
  /** a shell command; empty: none */
  readonly hook: string
  readonly maxPauseMs: number
  /** Infinity: never */
  readonly waitMs: number
  readonly maxAgeMs: number
  readonly hasOneWriter: boolean
  readonly isFenced: boolean
}

export function copySettings(labels: Labels): CopySettings {
  const everyMs = settingValue(VOLUME.copyEvery, labels)
  return {
    copies: settingValue(VOLUME.copies, labels),
    everyMs,
    maxAgeMs: settingValue(VOLUME.copyMaxAge, labels) ?? Math.max(PERIODS_OF_MAX_AGE * everyMs, LEAST_MAX_AGE_MS),
    hasOneWriter: settingValue(VOLUME.writers, labels) === '1',
    isFenced: settingValue(VOLUME.fence, labels),
    hook: settingValue(VOLUME.copyHook, labels) ?? '',
    maxPauseMs: settingValue(VOLUME.copyMaxPause, labels),
    waitMs: settingValue(VOLUME.wait, labels),
  }
}

/** The error in the first invalid label of a service's volumes; undefined if all are valid. */
export function volumeLabelProblem(
  { Labels = {}, TaskTemplate, Mode }: ServiceSpec,
  before?: ServiceSpec,
): string | undefined {
  const mounts = before?.TaskTemplate?.ContainerSpec?.Mounts ?? []
  const stored = new Map(mounts.map(({ Target, VolumeOptions }) => [Target, VolumeOptions?.Labels]))
  for (const { Source, Target, VolumeOptions, ReadOnly } of TaskTemplate?.ContainerSpec?.Mounts ?? []) {
    const problem = labelsProblem('volume', withoutStoredUnknown('volume', VolumeOptions?.Labels, stored.get(Target)))
    if (problem) return `volume ${Source || Target}: ${problem}`
    if (ReadOnly || copySettings(VolumeOptions?.Labels ?? {}).copies === 0) continue
    if (!Source) return `volume ${Target}: label ${COPIES_LABEL} needs a volume with a name`
    if (Mode?.Global)
      return `volume ${Source}: label ${COPIES_LABEL} needs a replicated service, because a global task cannot move`
    if (Labels[VOLUMES_LABEL] === 'anywhere')
      return `volume ${Source}: label ${COPIES_LABEL} contradicts ${VOLUMES_LABEL}=anywhere`
  }
  return undefined
}

/** What the labels of a mount, its service and the cluster say about returning to the data; undefined if none says anything. */
export function labelledToStay(
  isBind: boolean,
  mount: Labels,
  service: Labels = {},
  cluster: Labels = {},
): boolean | undefined {
  const label = isBind ? BINDS_LABEL : VOLUMES_LABEL
  if (service[label] === undefined && copySettings(mount).copies > 0) return true
  const chosen = service[label] ?? cluster[label]
  return chosen === undefined ? undefined : chosen === 'stay'
}
