// Reads the settings among the cluster's labels.

import { ROLLOUT_LABEL_PREFIX } from '../cluster/rollout.ts'
import { ACCESS_LABEL_PREFIX } from '../rbac/remote-access.ts'
import type { Labels, SwarmSpec } from '../spec.ts'
import { ADDRESS_RANGES, CLUSTER } from './cluster.ts'
import { SETTING_PREFIX, settingValue } from './setting.ts'

/** The cluster's labels that hold settings, remote access entries or the state of a rollout, without the user's own labels. */
export function settingsAndAccesses(labels: Labels | undefined): Labels {
  const isOurs = (label: string): boolean =>
    [SETTING_PREFIX, ACCESS_LABEL_PREFIX, ROLLOUT_LABEL_PREFIX].some((prefix) => label.startsWith(prefix))
  return Object.fromEntries(Object.entries(labels ?? {}).filter(([label]) => isOurs(label)))
}

export type TaskSocketKind = 'swarmd' | 'engine'

export function taskSocketOf(spec: SwarmSpec | undefined): TaskSocketKind {
  return settingValue(CLUSTER.taskSocket, spec?.Labels)
}

export function allowsHostAccess(spec: SwarmSpec | undefined): boolean {
  return settingValue(CLUSTER.hostAccess, spec?.Labels) === 'allow'
}

/** Whether nodes resume their tasks after a boot without a leader. */
export function resumesTasks(spec: SwarmSpec | undefined): boolean {
  return settingValue(CLUSTER.resume, spec?.Labels)
}

/** The subnet that the user has chosen for the ingress network; undefined if the user has chosen none. */
export function ingressSubnetOf(spec: SwarmSpec | undefined): string | undefined {
  return spec?.Labels?.[ADDRESS_RANGES.ingressSubnet.label]
}

/** When nodes remove unused images and stopped containers. */
export interface CleanUpSettings {
  /** nodes remove an image or stopped container after this time without use; undefined: never */
  readonly afterMs: number | undefined
  readonly onPressure: boolean
}

export function cleanUpOf(spec: SwarmSpec | undefined): CleanUpSettings {
  const after = settingValue(CLUSTER.cleanUp, spec?.Labels)
  return {
    afterMs: after === 'off' ? undefined : after,
    onPressure: settingValue(CLUSTER.cleanUpOnPressure, spec?.Labels),
  }
}

/** Limits for the logs of ended tasks that each node keeps. */
export interface KeptLogSettings {
  /** the size limit; 0 means that nodes keep no logs of ended tasks */
  readonly sizeBytes: number
  readonly ageMs: number
}

export function keptLogSettings(spec: SwarmSpec | undefined): KeptLogSettings {
  return { sizeBytes: settingValue(CLUSTER.logsSize, spec?.Labels), ageMs: settingValue(CLUSTER.logsAge, spec?.Labels) }
}

export interface BackupSettings {
  readonly everyMs: number
  readonly folder: string
  readonly keep: number
  readonly recipient: string
}

/** The settings for regular backups; undefined if managers write none. */
export function backupSettings(spec: SwarmSpec | undefined): BackupSettings | undefined {
  const labels = spec?.Labels
  const everyMs = settingValue(CLUSTER.backupEvery, labels)
  // The folder and the recipient are read without validation, so that an invalid value makes the backup fail with an error instead of being
  // skipped.
  const folder = labels?.[CLUSTER.backupTo.label]
  const recipient = labels?.[CLUSTER.backupRecipient.label]
  if (everyMs === 'off' || !folder || !recipient) return undefined
  return { everyMs, folder, recipient, keep: settingValue(CLUSTER.backupKeep, labels) }
}

export interface RebalanceSettings {
  readonly onJoin: boolean
  readonly afterMs: number
  readonly atOnce: number
}

export function rebalanceSettings(spec: SwarmSpec | undefined): RebalanceSettings {
  const labels = spec?.Labels
  return {
    onJoin: settingValue(CLUSTER.rebalance, labels) === 'on-join',
    afterMs: settingValue(CLUSTER.rebalanceAfter, labels),
    atOnce: settingValue(CLUSTER.rebalanceAtOnce, labels),
  }
}
