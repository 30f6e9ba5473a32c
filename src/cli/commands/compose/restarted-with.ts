// Finds the services that `compose restart` restarts with the named ones. Pure.

import type { ComposeModel, ServiceModel } from '../../compose/model.ts'

/**
 * The names, and those of their dependents with `restart: true`, also through others. As in Compose, `links` imply that key.
 * @param mayFollow false for a service that stays as it is, and so passes no restart on
 */
export function restartedWith(
  { services }: ComposeModel,
  names: readonly string[],
  mayFollow: (name: string) => boolean,
): readonly string[] {
  const all = new Set(names)
  for (const name of all)
    for (const [other, service] of services) if (follows(service, name) && mayFollow(other)) all.add(other)
  return [...all]
}

function follows({ depends_on: needed, links = [] }: ServiceModel, name: string): boolean {
  const dependency = needed?.get(name)
  return dependency ? dependency.restart === true : links.some((link) => link.split(':')[0] === name)
}
