// The Linux capabilities of a service, from its flags or from its Compose file.

import type { ContainerSpec } from '../api/spec.ts'

/** "net_admin" → "CAP_NET_ADMIN". ALL and RESET stay as they are. */
function normalizeCapability(text: string): string {
  const name = text.trim().toUpperCase()
  return name === 'ALL' || name === 'RESET' || name.startsWith('CAP_') ? name : `CAP_${name}`
}

const sortedSet = (names: Iterable<string>) => [...new Set(names)].sort()

/**
 * The capabilities of a new service. A capability that is both added and dropped is added. ALL replaces all other names
 * in its list.
 */
export function effectiveCapabilities(
  add: readonly string[],
  drop: readonly string[],
): Pick<ContainerSpec, 'CapabilityAdd' | 'CapabilityDrop'> {
  const only = (names: readonly string[]) => (names.includes('ALL') ? ['ALL'] : names)
  const added = only(add.map(normalizeCapability))
  const dropped = only(drop.map(normalizeCapability)).filter((name) => !added.includes(name))
  const list = (names: readonly string[]) => sortedSet(names.filter((name) => name !== 'RESET'))
  return {
    ...(list(added).length > 0 ? { CapabilityAdd: list(added) } : {}),
    ...(list(dropped).length > 0 ? { CapabilityDrop: list(dropped) } : {}),
  }
}

/**
 * Applies --cap-add and --cap-drop to an existing service. Adding a dropped capability only removes it from the list of
 * dropped ones; a second --cap-add puts it on the list of added ones. Dropping works the same way. `--cap-add RESET`
 * first empties the list of added capabilities, and `--cap-drop RESET` the list of dropped ones.
 */
export function updatedCapabilities(
  container: ContainerSpec,
  add: readonly string[],
  drop: readonly string[],
): Pick<ContainerSpec, 'CapabilityAdd' | 'CapabilityDrop'> {
  const toAdd = new Set(add.map(normalizeCapability))
  const toDrop = new Set(drop.map(normalizeCapability))
  const added = new Set(toAdd.delete('RESET') ? [] : (container.CapabilityAdd ?? []).map(normalizeCapability))
  const dropped = new Set(toDrop.delete('RESET') ? [] : (container.CapabilityDrop ?? []).map(normalizeCapability))
  for (const name of toDrop) if (!toAdd.has(name) && !added.delete(name)) dropped.add(name)
  for (const name of toAdd) if (!dropped.delete(name)) added.add(name)
  const list = (names: ReadonlySet<string>) => (names.has('ALL') ? ['ALL'] : sortedSet(names))
  return {
    ...(added.size > 0 ? { CapabilityAdd: list(added) } : {}),
    ...(dropped.size > 0 ? { CapabilityDrop: list(dropped) } : {}),
  }
}
