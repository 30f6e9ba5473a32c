// Selects the services that have no profiles or an active profile.

import { quote } from '../../lib/go-text/fmt.ts'
import { mapIn, texts } from './fields.ts'
import { field, type MapNode, type Node } from './node.ts'

export interface Selected {
  readonly root: MapNode
  /** The services without an active profile, and their profiles. */
  readonly disabled: ReadonlyMap<string, readonly string[]>
}

/** `*` selects all profiles. The profiles of the `named` services are active too. */
export function selectServices(root: MapNode, given: readonly string[], named: readonly string[] = []): Selected {
  const services = mapIn(root, 'services')
  if (!services || given.includes('*')) return { root, disabled: new Map() }
  const active = [...given, ...named.flatMap((name) => profilesOf(field(services, name) ?? root))]
  const disabled = new Map<string, readonly string[]>()
  for (const [name, { node }] of services.entries) {
    const profiles = profilesOf(node)
    if (profiles.length > 0 && !profiles.some((profile) => active.includes(profile))) disabled.set(name, profiles)
  }
  const kept = new Map([...services.entries].filter(([name]) => !disabled.has(name)))
  const section = root.entries.get('services')!
  const entries = new Map(root.entries).set('services', { ...section, node: { ...services, entries: kept } })
  return { root: { ...root, entries }, disabled }
}

function profilesOf(node: Node): readonly string[] {
  return node.kind === 'map' && field(node, 'profiles') ? (texts(node, 'profiles') ?? []) : []
}

/** Tells the user how to enable a service. */
export const enabledBy = (profiles: readonly string[]): string => `--profile ${profiles.map(quote).join(' or ')}`
