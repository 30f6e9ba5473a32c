// Dependencies between services: before the first tasks of a service start, other services must have started, be
// healthy or have completed. Compose files have `depends_on` for this. Docker's specs have no such field, so the
// dependencies are stored in a service label.

import type { Labels } from '../spec.ts'

/**
 * The label's value is a list, separated by commas, of `NAME:started`, `NAME:healthy` or `NAME:completed`, where NAME
 * is the service to wait for.
 */
export const DEPENDS_ON_LABEL = 'io.swarmctl.depends-on'

export type DependencyCondition = 'started' | 'healthy' | 'completed'

export interface Dependency {
  /** full name of the service to wait for */
  readonly service: string
  readonly condition: DependencyCondition
}

const DEPENDENCY = /^([a-zA-Z0-9][a-zA-Z0-9_.-]*):(started|healthy|completed)$/
export const MAX_DEPENDENCIES = 100

/** Parses the value of DEPENDS_ON_LABEL; undefined if it is invalid. */
export function parseDependencies(value: string): readonly Dependency[] | undefined {
  const found = value.split(',').map((part): Dependency | undefined => {
    const match = DEPENDENCY.exec(part.trim())
    return match ? { service: match[1]!, condition: match[2] as DependencyCondition } : undefined
  })
  if (found.length > MAX_DEPENDENCIES) return undefined
  return found.every((one) => one !== undefined) ? found : undefined
}

/** The dependencies in a service's labels; empty if the label is absent or invalid. */
export function dependenciesOf(labels: Labels | undefined): readonly Dependency[] {
  const value = labels?.[DEPENDS_ON_LABEL]
  return value === undefined ? [] : (parseDependencies(value) ?? [])
}

export function dependsOnText(dependencies: readonly Dependency[]): string {
  return dependencies.map(({ service, condition }) => `${service}:${condition}`).join(',')
}
