// Managers know nothing of a volume that was made by hand or left behind with options such as `o=bind`. So they note which volumes a
// deployer has named, and the worker looks at the engine's volume before it mounts one.

import { namedVolumes } from '../../api/kinds/groups.ts'
import type { Service } from '../../api/objects.ts'
import type { Rights } from '../../api/rbac/rights.ts'
import type { ServiceSpec } from '../../api/spec.ts'

/** The field of a service that gets this spec. A source stays in it for as long as a rollback could bring its mount back. */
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
