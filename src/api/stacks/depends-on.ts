// Dependencies between services: before the first tasks of a service start, other services must have started, be
// healthy or have completed. Compose files have `depends_on` for this. Docker's specs have no such field, so the
// dependencies are stored in a service label.

import type { Labels, ServiceSpec } from '../spec.ts'
import { WRITTEN_FILES_LABEL } from './write-choices.ts'

/**
 * The label's value is a list, separated by commas, of `NAME:started`, `NAME:healthy` or `NAME:completed`, where NAME
 * is the service to wait for.
 */
export const DEPENDS_ON_LABEL = 'io.swarmctl.depends-on'

/**
 * Names those of the dependencies that are awaited only until they fail, separated by commas. It is a label of its own, because a worker
 * of 0.9.0 would drop the whole order if it met a new word in DEPENDS_ON_LABEL.
 */
export const OPTIONAL_DEPENDENCIES_LABEL = 'io.swarmctl.optional-dependencies'

export type DependencyCondition = 'started' | 'healthy' | 'completed'

export interface Dependency {
  /** full name of the service to wait for */
  readonly service: string
  readonly condition: DependencyCondition
  /** `required: false` */
  readonly isOptional?: true
}

const DEPENDENCY = /^([a-zA-Z0-9][a-zA-Z0-9_.-]*):(started|healthy|completed)$/
const NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]*$/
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

/** Parses the value of OPTIONAL_DEPENDENCIES_LABEL; undefined if it is invalid. */
export function parseOptionalNames(value: string): readonly string[] | undefined {
  const names = value.split(',').map((part) => part.trim())
  return names.length <= MAX_DEPENDENCIES && names.every((name) => NAME.test(name)) ? names : undefined
}

/** The dependencies in a service's labels; empty if the label is absent or invalid. */
export function dependenciesOf(labels: Labels | undefined): readonly Dependency[] {
  const value = labels?.[DEPENDS_ON_LABEL]
  if (value === undefined) return []
  const optional = parseOptionalNames(labels?.[OPTIONAL_DEPENDENCIES_LABEL] ?? '') ?? []
  return (parseDependencies(value) ?? []).map((one) =>
    optional.includes(one.service) ? { ...one, isOptional: true } : one,
  )
}

export function dependencyLabels(dependencies: readonly Dependency[]): Labels {
  const all = dependencies.map(({ service, condition }) => `${service}:${condition}`).join(',')
  const optional = dependencies.flatMap(({ service, isOptional }) => (isOptional ? service : [])).join(',')
  return { ...(all && { [DEPENDS_ON_LABEL]: all }), ...(optional && { [OPTIONAL_DEPENDENCIES_LABEL]: optional }) }
}

/** `up` adds these labels to a file that 0.9.0 has deployed without them. They change nothing about a service's work. */
export const LATER_LABELS: readonly string[] = [OPTIONAL_DEPENDENCIES_LABEL, WRITTEN_FILES_LABEL]

/** The spec with the LATER_LABELS of `other`, because those are no reason to run a step or a job again. */
export function withLaterLabelsOf(other: ServiceSpec, spec: ServiceSpec): ServiceSpec {
  const own = Object.entries(spec.Labels ?? {}).filter(([label]) => !LATER_LABELS.includes(label))
  const later = Object.entries(other.Labels ?? {}).filter(([label]) => LATER_LABELS.includes(label))
  return { ...spec, Labels: Object.fromEntries([...own, ...later]) }
}

/** The services that one of these dependencies names as optional, and none as required. */
export function onlyOptional(dependencies: readonly Pick<Dependency, 'service' | 'isOptional'>[]): readonly string[] {
  const required = new Set(dependencies.flatMap(({ service, isOptional }) => (isOptional ? [] : service)))
  return [...new Set(dependencies.map(({ service }) => service))].filter((name) => !required.has(name))
}
