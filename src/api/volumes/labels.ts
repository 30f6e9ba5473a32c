// Reads the labels that decide where data stays and how it is copied.

import { settingValue } from '../settings/setting.ts'
import { VOLUME } from '../settings/volumes.ts'
import type { Labels, MountSpec } from '../spec.ts'

export const VOLUMES_LABEL = VOLUME.volumes.label
export const BINDS_LABEL = VOLUME.binds.label
export const WAIT_LABEL = VOLUME.wait.label
export const COPIES_LABEL = VOLUME.copies.label
export const COPY_EVERY_LABEL = VOLUME.copyEvery.label
export const COPY_MAX_PAUSE_LABEL = VOLUME.copyMaxPause.label
export const COPY_MAX_AGE_LABEL = VOLUME.copyMaxAge.label
export const WRITERS_LABEL = VOLUME.writers.label

/** swarmd sets this label on a kept volume, which preserves data that was replaced. The value is the original volume name. */
export const KEPT_LABEL = 'io.swarmctl.kept-from'

const LEAST_MAX_AGE_MS = 900_000
/** By default, a copy may be three refresh intervals old, so it can miss two refreshes and still be used for a failover. */
const PERIODS_OF_MAX_AGE = 3

export interface CopySettings {
  readonly copies: number
  readonly everyMs: number
  /** a shell command; empty: none */
  readonly hook: string
  readonly maxPauseMs: number
  /** how long to wait for a lost node before a copy replaces its volume; Infinity: there is no automatic failover */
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

/** Whether the mount's, service's or cluster's labels keep tasks on the node with their data; undefined if no label decides it. */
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

/** Whether the user allows any number of writers. A bind mount has no labels, so only its service can say so. */
export function allowsAnyWriters(
  service: Labels | undefined,
  mount: MountSpec | undefined,
  volume: Labels = {},
): boolean {
  const own = mount?.VolumeOptions?.Labels ?? {}
  // An engine never changes a volume's labels, so those of the mount replace them.
  return settingValue(VOLUME.writers, { ...service, ...(Object.keys(own).length > 0 ? own : volume) }) === 'any'
}
