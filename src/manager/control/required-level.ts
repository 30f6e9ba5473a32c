// Refuses a setting while a manager is too old for it: as the leader, that manager would ignore the setting, or refuse other commands
// because of it. Only new and changed labels count, so that a stored label never blocks a command.

import { clusterLabelLevel } from '../../api/cluster-settings.ts'
import { LEVELS, requireLevel } from '../../api/feature-levels.ts'
import type { Cluster } from '../../api/objects.ts'
import type { Labels, ServiceSpec } from '../../api/spec.ts'
import type { StoreView } from '../store/types.ts'

/** The labels of services and their mounts that need a feature level. The first match counts. */
const SERVICE_LABEL_LEVELS: readonly (readonly [RegExp, number])[] = [
  [/^io\.swarmctl\.(volumes|binds|volumes\.wait|copies|copy-every|copy-hook|copy-max-pause)$/, LEVELS.volumes],
  [/^io\.swarmctl\.(volumes\.|copy-|writers$|fence$)/, LEVELS.lineages],
  [
    /^io\.swarmctl\.http\.(basic-auth\.|forward-auth|hsts|cors|compress|re(quest|sponse)-header\.|tls-)/,
    LEVELS.routeSteps,
  ],
]

/** @throws {CodedError} FAILED_PRECONDITION */
export function requireClusterLabelLevels(cluster: Cluster, wanted: Labels | undefined): void {
  for (const [label, value] of Object.entries(wanted ?? {})) {
    if (cluster.spec.Labels?.[label] !== value) requireLevel(cluster, clusterLabelLevel(label, value), `label ${label}`)
  }
}

/** @throws {CodedError} FAILED_PRECONDITION */
export function requireServiceLabelLevels(view: StoreView, wanted: ServiceSpec, stored?: ServiceSpec): void {
  const cluster = view.cluster()
  if (!cluster) return
  const known = stored ? labelsOf(stored) : []
  for (const [label, value] of labelsOf(wanted)) {
    const level = SERVICE_LABEL_LEVELS.find(([pattern]) => pattern.test(label))?.[1]
    if (level === undefined || known.some((one) => one[0] === label && one[1] === value)) continue
    requireLevel(cluster, level, `label ${label}`)
  }
}

function labelsOf({ Labels, TaskTemplate }: ServiceSpec): readonly (readonly [string, string])[] {
  const ofMounts = (TaskTemplate?.ContainerSpec?.Mounts ?? []).map(({ VolumeOptions }) => VolumeOptions?.Labels)
  return [Labels, ...ofMounts].flatMap((labels) => Object.entries(labels ?? {}))
}
