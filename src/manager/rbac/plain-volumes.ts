// A node may have a volume with options such as `o=bind` that managers know nothing about, for example one that was created manually. So
// managers record which volumes a deployer has added to a service, and the worker refuses to mount one that has a driver or options.

import { namedVolumes } from '../../api/kinds/groups.ts'
import type { Service } from '../../api/objects.ts'
import type { Rights } from '../../api/rbac/rights.ts'
import type { ServiceSpec } from '../../api/spec.ts'

/** The `plainVolumes` field for a service that gets this spec. A volume stays listed as long as a rollback could mount it again. */
export function plainVolumes(
  { role }: Rights,
  spec: ServiceSpec,
  current: Service | undefined,
): Pick<Service, 'plainVolumes'> {
  const [before, after] = [sourcesIn(current?.spec ?? {}), sourcesIn(spec)]
  const kept = (current?.plainVolumes ?? []).filter((source) => before.has(source) || after.has(source))
  const added = role === 'admin' ? [] : [...after].filter((source) => !before.has(source))
  return current?.plainVolumes || added.length > 0 ? { plainVolumes: [...new Set([...kept, ...added])] } : {}
}

function sourcesIn(spec: ServiceSpec): ReadonlySet<string> {
  return new Set(namedVolumes(spec).map(({ Source = '' }) => Source))
}
