// Rejects tasks whose spec has fields that this node's engine is too old for. Such an engine would silently ignore the fields.

import type { ContainerSpec, MountSpec } from '../../api/spec.ts'
import { compareVersions } from '../../lib/text/compare-versions.ts'
import { taskFailed } from '../executor.ts'

interface Feature {
  readonly field: string
  /** the first engine API version with this field */
  readonly since: string
  readonly isUsedBy: (mount: MountSpec) => boolean
}

export const CREATE_MOUNTPOINT_API = '1.42'

/** Whether the mount creates its source and can be written as an entry of `Binds`, which creates it on every engine. */
export function isCreatedByBinds({ Type, Source = '', Target = '', BindOptions }: MountSpec): boolean {
  const fits = Source.startsWith('/') && !`${Source}${Target}`.includes(':') && !BindOptions?.NonRecursive
  return Type === 'bind' && BindOptions?.CreateMountpoint === true && fits
}

const FEATURES: readonly Feature[] = [
  {
    field: 'Mounts.BindOptions.CreateMountpoint',
    since: CREATE_MOUNTPOINT_API,
    isUsedBy: (mount) => mount.BindOptions?.CreateMountpoint === true && !isCreatedByBinds(mount),
  },
  {
    field: 'Mounts.BindOptions.ReadOnlyNonRecursive',
    since: '1.44',
    isUsedBy: (mount) => mount.BindOptions?.ReadOnlyNonRecursive === true,
  },
  {
    field: 'Mounts.BindOptions.ReadOnlyForceRecursive',
    since: '1.44',
    isUsedBy: (mount) => mount.BindOptions?.ReadOnlyForceRecursive === true,
  },
  {
    field: 'Mounts.VolumeOptions.Subpath',
    since: '1.45',
    isUsedBy: (mount) => (mount.VolumeOptions?.Subpath ?? '') !== '',
  },
  {
    field: 'Mounts.TmpfsOptions.Options',
    since: '1.46',
    isUsedBy: (mount) => (mount.TmpfsOptions?.Options ?? []).length > 0,
  },
  { field: 'Mounts.Type "image"', since: '1.48', isUsedBy: (mount) => mount.Type === 'image' },
]

/** @throws {CodedError} TASK_FAILED for the first field that this node's engine does not support */
export function checkFeatures(spec: ContainerSpec, engineApiVersion: string): void {
  const mounts = spec.Mounts ?? []
  const lacking = FEATURES.find(
    ({ since, isUsedBy }) => compareVersions(engineApiVersion, since) < 0 && mounts.some(isUsedBy),
  )
  if (lacking)
    throw taskFailed(
      `${lacking.field} needs a Docker Engine with API ${lacking.since} or later: this node's has ${engineApiVersion}`,
    )
  const unsupported = mounts.find(({ Type }) => Type === 'npipe' || Type === 'cluster')
  if (unsupported) throw taskFailed(`mounts of type "${unsupported.Type}" are not supported on this node`)
  if (spec.Privileges?.CredentialSpec) throw taskFailed('credential specs are only supported on Windows')
}
