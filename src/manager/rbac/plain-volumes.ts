// Managers do not know about volumes that were created manually or left behind with options such as `o=bind`. So they record which volumes
// a deployer has named, and the worker inspects the engine's volume before it mounts one of them.

import { namedVolumes } from '../../api/kinds/groups.ts'
import type { Service } from '../../api/objects.ts'
import type { Rights } from '../../api/rbac/rights.ts'
import type { ServiceSpec } from '../../api/spec.ts'

/** The `plainVolumes` field for a service that gets this spec. A source stays listed as long as a rollback could restore its mount. */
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
