// What a deployer may mount: tmpfs, plain volumes of the stack, and the folders that an admin has allowed.

import type { Driver, Labels, MountSpec } from '../../../api/spec.ts'
import { STACK_LABEL } from '../../../api/stack-plan.ts'
import { allowsFolder, folderProblem, READ_ONLY_SUFFIX } from '../exceptions.ts'
import { ANY, checkFields, type Fields, only } from './check-fields.ts'
import { settingViolations } from './label-rules.ts'
import type { Scope, Violation } from './violation.ts'

const NETWORK_FILE_SYSTEM = /^(nfs\d*|cifs|smb3)$/

/** The rules for the fields of a mount. `Source` is checked separately: for volumes, in volume-rules.ts. */
const MOUNT: Fields<MountSpec> = {
  Type: (type) =>
    ['bind', 'volume', 'tmpfs'].includes(type) ? [] : [{ rule: 'bind-mount', does: `has a mount of type ${type}` }],
  Source: ANY,
  Target: ANY,
  ReadOnly: ANY,
  Consistency: ANY,
  BindOptions: {
    Propagation: only('bind-mount', 'shares mounts with its node', 'private', 'rprivate'),
    NonRecursive: ANY,
    CreateMountpoint: ANY,
    ReadOnlyNonRecursive: only('bind-mount', 'writes to the mounts below a read-only folder'),
    ReadOnlyForceRecursive: ANY,
  },
  // The engine keeps a subpath inside its volume, whatever links it finds there.
  VolumeOptions: {
    NoCopy: ANY,
    Labels: volumeLabelViolations,
    DriverConfig: { Name: ANY, Options: ANY },
    Subpath: ANY,
  },
  ImageOptions: { Subpath: ANY },
  TmpfsOptions: {
    SizeBytes: ANY,
    Mode: ANY,
    Options: (options) =>
      options
        .map((option) => option.join('='))
        .filter((option) => option !== 'exec' && option !== 'noexec')
        .map((option) => ({ rule: 'privileges', does: `gives a tmpfs the option ${option}` })),
  },
  ClusterOptions: ANY,
}

export function mountViolations(mount: MountSpec, scope: Scope): readonly Violation[] {
  return [
    ...(mount.Type === 'bind' ? bindViolations(mount, scope) : []),
    ...driverViolations(mount),
    ...checkFields(MOUNT, mount, scope),
  ]
}

/** Only the allowed folder itself may be mounted: anyone who can write to it can turn a path below it into a symbolic link to `/`. */
function bindViolations({ Source = '', ReadOnly = false }: MountSpec, { exceptions }: Scope): readonly Violation[] {
  if (allowsFolder(exceptions, Source, ReadOnly)) return []
  const folder = `${Source.replace(/(.)\/$/, '$1')}${ReadOnly ? READ_ONLY_SUFFIX : ''}`
  const flag = folderProblem(folder) === undefined ? `--folder ${folder}` : undefined
  return [{ rule: 'bind-mount', does: `binds ${folder} of its node`, flag }]
}

function driverViolations({ Source, ReadOnly = false, VolumeOptions = {} }: MountSpec): readonly Violation[] {
  const { DriverConfig: driver = {}, Subpath = '' } = VolumeOptions
  if (isPlain(driver)) return []
  const rule = isRemote(driver) ? 'remote-volume' : 'volume-driver'
  const detail = [driver.Options, ReadOnly, Subpath]
  return [{ rule, does: `gives the volume ${Source || 'without a name'} a driver or options`, detail }]
}

export function isPlain({ Name, Options = {} }: Driver = {}): boolean {
  return (Name || 'local') === 'local' && Object.keys(Options).length === 0
}

/** Whether the volume is on a network file system. It is not if it has the option `bind`, because the kernel then ignores the type. */
export function isRemote({ Name, Options: { type = '', o = '' } = {} }: Driver = {}): boolean {
  return (Name || 'local') === 'local' && NETWORK_FILE_SYSTEM.test(type) && !/bind|\{\{/.test(o)
}

/** A template could expand to a value that was never checked. */
function volumeLabelViolations(labels: Labels, scope: Scope): readonly Violation[] {
  const { [STACK_LABEL]: stack = scope.stack } = labels
  const templated = Object.entries(labels).filter(
    ([name, value]) => /^io\.swarmctl\./.test(name) && value.includes('{{'),
  )
  return [
    ...(stack === scope.stack
      ? []
      : [{ rule: 'foreign-volume', does: `gives a volume to the stack ${stack}` } as const]),
    ...templated.map(
      ([name, detail]): Violation => ({ rule: 'label', does: `has a template in the label ${name}`, detail }),
    ),
    ...settingViolations('volume', labels),
  ]
}
