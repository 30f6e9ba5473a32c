// Checks the labels of the cluster and of services: each one against the table of settings, and then those that depend on each other.

import { DATABASE_LABEL, unmountedDirectory } from './database/role.ts'
import { labelRoutes } from './http/route-labels.ts'
import { CLUSTER } from './settings/cluster.ts'
import { labelsProblem, withoutStoredUnknown } from './settings/refusals.ts'
import { SERVICE } from './settings/services.ts'
import { settingValue } from './settings/setting.ts'
import { settingsIn } from './settings/table.ts'
import type { Labels, ServiceSpec } from './spec.ts'
import { COPIES_LABEL, copySettings, VOLUMES_LABEL } from './volumes/labels.ts'

/**
 * The error in the first invalid or unknown setting among the cluster's labels; undefined if all settings are valid.
 * @param stored the labels of an existing cluster. Unchanged labels are accepted: another version may have written them, and they
 *   must not block an unrelated command.
 */
export function clusterSettingProblem(labels: Labels | undefined, stored?: Labels): string | undefined {
  const changes = (label: string): boolean => labels?.[label] !== stored?.[label]
  const problem = labelsProblem(
    'cluster',
    Object.fromEntries(Object.entries(labels ?? {}).filter(([label]) => changes(label))),
  )
  if (problem !== undefined) return problem
  const fixed = stored && settingsIn('cluster').find(({ label, later }) => later !== undefined && changes(label))
  if (fixed) return `label ${fixed.label}: only swarm init accepts it: ${fixed.later}`
  const { backupEvery, backupTo, backupRecipient } = CLUSTER
  const missing = [backupTo.label, backupRecipient.label].find((label) => !labels?.[label])
  if (missing && settingValue(backupEvery, labels) !== 'off' && (changes(missing) || changes(backupEvery.label)))
    return `label ${backupEvery.label}: ${missing} is necessary as well`
  return undefined
}

/** The error in the first invalid label; undefined if all labels are valid. */
export function serviceLabelProblem(labels: Labels | undefined, stored?: Labels): string | undefined {
  const known = withoutStoredUnknown('service', labels, stored)
  // An earlier version has stored any text in this label, which must not block an unrelated change.
  const { [SERVICE.external.label]: host, ...others } = known
  const checked = host === stored?.[SERVICE.external.label] ? others : known
  return labelsProblem('service', checked) ?? labelRoutes(checked).problems[0]
}

/** @param before An older version may have stored the label, which must not block an unrelated change. */
export function databaseLabelProblem(spec: ServiceSpec, before?: ServiceSpec): string | undefined {
  const directory = unmountedDirectory(spec)
  if (directory === undefined || (before && unmountedDirectory(before) === directory)) return undefined
  return `label ${DATABASE_LABEL}: ${directory} is on no writable mount. Mount a named volume or a folder there`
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
