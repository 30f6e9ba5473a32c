// A node may have a volume with options such as `o=bind` that managers know nothing about, for example one that was created manually. So
// managers record which volumes a deployer has added to a service, and the worker refuses to mount one that has a driver or options.
// The other volumes of a service are those that an admin has deployed (rules/volume-owner.ts).

import { namedVolumes } from '../../api/kinds/groups.ts'
import type { Service } from '../../api/objects.ts'
import type { Rights } from '../../api/rbac/rights.ts'
import type { MountSpec, ServiceSpec } from '../../api/spec.ts'
import type { StoreView } from '../store/types.ts'
import { isDeclared } from './rules/volume-owner.ts'

/** The `plainVolumes` field for a service that gets this spec. A volume stays listed as long as a rollback could mount it again. */
export function plainVolumes(
  { role }: Rights,
  spec: ServiceSpec,
  current: Service | undefined,
): Pick<Service, 'plainVolumes'> {
  const { spec: before = {}, previousSpec } = current ?? {}
  // Some updates keep `previousSpec` as the target of a rollback.
  const mounted = new Set([previousSpec, before, spec].flatMap(namedVolumes).map(({ Source }) => Source))
  const kept = (current?.plainVolumes ?? []).filter((source) => mounted.has(source))
  // Whoever declares an external volume as the stack's own has added it, and so has whoever makes a mount writable.
  const isKnown = (mount: MountSpec): boolean =>
    namedVolumes(before).some(
      (old) =>
        old.Source === mount.Source &&
        (isDeclared(old, before) || !isDeclared(mount, spec)) &&
        (!old.ReadOnly || mount.ReadOnly),
    )
  const added =
    role === 'admin' ? [] : namedVolumes(spec).flatMap((mount) => (isKnown(mount) ? [] : (mount.Source ?? '')))
  return current?.plainVolumes || added.length > 0 ? { plainVolumes: [...new Set([...kept, ...added])] } : {}
}

/**
 * A mount that a deployer's rollback brings back is his, or he could undo an admin's `stack disallow --volume`. A volume with options is
 * left out: no deployer gets it anyway, and its worker would refuse the task.
 * @param view the whole store
 */
export function plainVolumesAfterRollback(
  view: StoreView,
  rights: Rights,
  current: Service,
): Pick<Service, 'plainVolumes'> {
  const isListed = (source: string): boolean =>
    current.plainVolumes?.includes(source) === true ||
    view.volumesNamed(source).every(({ storage }) => storage === 'plain')
  const { plainVolumes: sources } = plainVolumes(rights, current.previousSpec ?? {}, current)
  return sources ? { plainVolumes: sources.filter(isListed) } : {}
}
