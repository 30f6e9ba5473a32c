// What a deployer may mount: tmpfs, plain volumes of the stack, and the folders and volumes that an admin has allowed.

import { namedVolumes } from '../../../api/kinds/groups.ts'
import { isVolumeName } from '../../../api/mounts/data-mounts.ts'
import type { Service, Volume } from '../../../api/objects.ts'
import type { Driver, Labels, MountSpec, ServiceSpec } from '../../../api/spec.ts'
import { COMPOSE_PROJECT_LABEL, STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { isClaimOf } from '../../../api/volumes/record.ts'
import { shellText } from '../../../lib/text/shell-text.ts'
import type { StoreView } from '../../store/types.ts'
import { composeFolders } from '../../tasks/compose-folders.ts'
import { allowsFolder, folderProblem, mayBeAllowed, READ_ONLY_SUFFIX } from '../exceptions.ts'
import { ANY, checkFields, type Fields, only } from './check-fields.ts'
import { settingViolations } from './label-rules.ts'
import { type NamePattern, namePattern, ownsName, stackIn, whyNotOwned } from './stack-names.ts'
import type { Scope, Violation } from './violation.ts'
import { type AdminMount, adminMounts, claimsOn, volumeOwner } from './volume-owner.ts'

const NETWORK_FILE_SYSTEM = /^(nfs\d*|cifs|smb3)$/

/** The rules for the fields of a mount. `Source` is checked separately: for volumes, by `volumeViolations`. */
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
  // Any `Subpath` is safe: the engine keeps it inside its volume, even if it leads through symbolic links.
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
function bindViolations(
  { Source = '', ReadOnly = false }: MountSpec,
  { view, stack, exceptions }: Scope,
): readonly Violation[] {
  const own = composeFolders(view, stack).find(({ Path }) => Path === Source)
  const isFit = own !== undefined && mayBeAllowed(own)
  if (allowsFolder(exceptions, Source, ReadOnly) || (isFit && !own.IsLocking && (ReadOnly || !own.IsReadOnly)))
    return []
  const folder = `${Source.replace(/(.)\/$/, '$1')}${ReadOnly ? READ_ONLY_SUFFIX : ''}`
  const flag = isFit || folderProblem(folder) === undefined ? shellText(['--folder', folder]) : undefined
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

/** Checks a volume's labels. Templates in swarmctl's labels are refused, because they could expand to a value that was never checked. */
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

// The rules below decide which stack's data a named volume holds. The engine mounts whichever volume has the name, so only the name can be
// checked.

/** A mount of a service's current or previous spec. */
interface Use {
  readonly stack: string | undefined
  readonly mount: MountSpec
  readonly pattern: NamePattern | undefined
}

/** A cache: a mount with a template is compared with the mounts of all services, and building their patterns is slow. */
const knownUses = new WeakMap<Service, readonly Use[]>()

export function volumeViolations(spec: ServiceSpec, scope: Scope): readonly Violation[] {
  return namedVolumes(spec).flatMap((mount) => volumeViolation(mount, spec, scope) ?? [])
}

/** What forbids a deployer to declare this volume and write to it. */
export function writerViolation(name: string, scope: Scope): Violation | undefined {
  const Labels = { [STACK_LABEL]: scope.stack }
  return volumeViolation({ Type: 'volume', Source: name, VolumeOptions: { Labels } }, {}, scope)
}

function volumeViolation(mount: MountSpec, spec: ServiceSpec, scope: Scope): Violation | undefined {
  const { view, stack, exceptions } = scope
  const { Source = '', VolumeOptions } = mount
  const mounts = `mounts the volume ${Source}`
  const pattern = namePattern(Source, spec)
  if (!pattern) return { rule: 'foreign-volume', does: `${mounts}, whose template could name any volume` }
  const records = pattern.isFixed
    ? view.volumesNamed(pattern.prefix)
    : view.list('volume').filter((volume) => pattern.matches(volume.spec.Name))
  const services = pattern.isFixed ? view.servicesThatMayMount(pattern.prefix) : view.list('service')
  const namesakes = services.flatMap(usesOf).filter((use) => use.pattern?.overlaps(pattern))
  const isAllowed = pattern.isFixed && exceptions.volumes.includes(pattern.prefix)
  const flag = pattern.isFixed && isVolumeName(pattern.prefix) ? `--volume ${pattern.prefix}` : undefined
  const isGiven = (volume: Volume): boolean => volumeOwner(view, volume) === stack
  const isOwn = (volume: Volume): boolean => stackIn(volume.spec) === stack || isGiven(volume)
  const isOwnName =
    ownsName(scope, pattern.prefix, !pattern.isFixed) ||
    (pattern.isFixed && records.some(isGiven) && records.every(isOwn))
  const badName = `${mounts}, whose name ${whyNotOwned(scope, pattern.prefix)}`
  // An admin who lets another stack use the volume does not take it from its own stack.
  const isInvited = (other = ''): boolean =>
    pattern.isFixed &&
    records.some(isOwn) &&
    view.byName('stack', other)?.exceptions.volumes.includes(pattern.prefix) === true
  const isAdmins = (one: AdminMount): boolean =>
    stackIn(one.spec) === stack &&
    (!one.mount.ReadOnly || mount.ReadOnly === true) &&
    (pattern.isFixed
      ? namePattern(one.mount.Source ?? '', one.spec)?.matches(pattern.prefix) === true
      : one.mount.Source === Source)
  // An external volume could hold any data. So could one that existed before the stack declared it, unless an admin has chosen it.
  const isUnknown = (): boolean =>
    stackIn(VolumeOptions) !== stack ||
    (records.length > 0 && !records.some(isOwn) && !services.flatMap(adminMounts).some(isAdmins))
  const isForeign =
    (!isOwnName && isUnknown()) ||
    records.some((volume) => hasForeignOrigin(view, volume, stack) || hasForeignWriter(volume, stack, isInvited)) ||
    namesakes.some((use) => use.stack !== stack && !isInvited(use.stack) && !isOutsideReader(use.mount, stack))
  if (isForeign && !isAllowed) {
    const does = isOwnName ? `${mounts}, which has data from outside its stack` : badName
    return { rule: 'foreign-volume', does, flag }
  }
  const drivers = namesakes.map((use) => use.mount.VolumeOptions?.DriverConfig).filter((driver) => !isPlain(driver))
  const hadOptions = `${mounts}, which was created with a driver or options`
  if (records.some(({ storage }) => storage === 'fixed') || !drivers.every(isRemote))
    return { rule: 'volume-driver', does: hadOptions }
  if (drivers.length > 0 && isPlain(VolumeOptions?.DriverConfig)) return { rule: 'remote-volume', does: hadOptions }
  return isOwnName || isAllowed ? undefined : { rule: 'name', does: badName, flag }
}

function usesOf(service: Service): readonly Use[] {
  const uses =
    knownUses.get(service) ??
    [service.spec, service.previousSpec ?? {}].flatMap((spec) =>
      namedVolumes(spec).map((mount) => ({
        stack: stackIn(spec),
        mount,
        pattern: namePattern(mount.Source ?? '', spec),
      })),
    )
  knownUses.set(service, uses)
  return uses
}

/** Whether a mount from outside the stack only reads the stack's volume, as an admin's backup service does. */
function isOutsideReader({ ReadOnly, VolumeOptions }: MountSpec, stack: string): boolean {
  return ReadOnly === true && (stackIn(VolumeOptions) ?? stack) === stack
}

/** Whether another stack has created the volume or was given it, or Compose has created it and no admin has given it to this stack. */
function hasForeignOrigin(view: StoreView, volume: Volume, stack: string): boolean {
  const isOfCompose = volume.spec.Labels[COMPOSE_PROJECT_LABEL] !== undefined
  return (stackIn(volume.spec) ?? volumeOwner(view, volume) ?? (isOfCompose ? '' : stack)) !== stack
}

function hasForeignWriter(volume: Volume, stack: string, isInvited: (other: string | undefined) => boolean): boolean {
  return claimsOn(volume).some((claim) => !isClaimOf(stack, claim) && !isInvited(claim.stack))
}
