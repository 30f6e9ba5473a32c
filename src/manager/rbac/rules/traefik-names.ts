// In a real Traefik, all stacks share one namespace. It merges services with the same name, and drops conflicting routers.

import type { Service } from '../../../api/objects.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import type { Scope, Violation } from './violation.ts'

const SECTION = /^traefik\.(http|tcp|udp)\.(router|service)s\.([^.]+)\.(.*)$/
const NAMES_SERVICE = /(^|\.)(service|fallback|(services|mirrors)\[\d+\]\.name)$/
/** Matches services of other providers, such as `api@internal`, the dashboard with all routes. `noop@internal` is harmless. */
const OF_OTHER_PROVIDER = / service (?!noop@internal$).*@/

export function traefikNameViolations(
  spec: ServiceSpec,
  outside: readonly Service[],
  { stack }: Scope,
): readonly Violation[] {
  const labels = traefikLabels(spec)
  if (labels.length === 0) return []
  const taken = new Set(outside.flatMap((service) => namesOf(service.spec)))
  const advice = `Use a name that begins with ${stack}-`
  return namesOf(spec).flatMap((name): readonly Violation[] => {
    if (OF_OTHER_PROVIDER.test(name)) return [{ rule: 'route', does: `names Traefik's ${name}, which is of no stack` }]
    if (!taken.has(name)) return []
    return [{ rule: 'route', does: `names Traefik's ${name}, which is in use outside its stack`, advice }]
  })
}

/** The routers and services that the labels define or refer to, such as "http router shop". */
function namesOf(spec: ServiceSpec): readonly string[] {
  const sections = traefikLabels(spec).flatMap(([label, value]) => {
    const [, protocol, kind, name, field = ''] = SECTION.exec(label) ?? []
    return protocol ? [{ protocol, kind, name, field, value }] : []
  })
  const defined = sections.map(({ protocol, kind, name }) => `${protocol} ${kind} ${name}`)
  // Traefik names a missing router or service after the Swarm service.
  const fallback = (spec.Name?.toLowerCase().match(/[a-z0-9]+/g) ?? []).join('-')
  const defaults = [...new Set(['http', ...sections.map(({ protocol }) => protocol)])]
    .flatMap((protocol) => [`${protocol} router `, `${protocol} service `])
    .filter((prefix) => !defined.some((name) => name.startsWith(prefix)))
    .map((prefix) => `${prefix}${fallback}`)
  const referred = sections
    .filter(({ field }) => NAMES_SERVICE.test(field))
    .map(({ protocol, value }) => `${protocol} service ${value.replace(/@(docker|swarm)$/, '')}`)
  return [...new Set([...defined, ...defaults, ...referred])]
}

function traefikLabels({ Labels, TaskTemplate }: ServiceSpec): readonly (readonly [string, string])[] {
  return [Labels, TaskTemplate?.ContainerSpec?.Labels]
    .flatMap((labels) => Object.entries(labels ?? {}))
    .map(([label, value]) => [label.trim().toLowerCase(), value.trim().toLowerCase()] as const)
    .filter(([label]) => label.startsWith('traefik.'))
}
