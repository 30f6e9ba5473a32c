// Finds the services of a project that a command is about. Pure.

import { isStandInName } from '../../../api/hooks/step-job.ts'
import { validKey } from '../../../api/projects/compose-key.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { didYouMean } from '../../../lib/text/suggest.ts'
import type { ComposeModel } from '../../compose/model.ts'
import { scopedName } from '../../compose/names.ts'
import { CliError } from '../../line/cli-error.ts'
import { PROGRAM } from '../../line/program.ts'

/** The key in the model of a service as the user has named it. @throws {CliError} */
export function serviceKeyOf(stack: string, { services }: ComposeModel, name: string): string {
  const key = validKey(stack, name)
  if (services.has(key)) return key
  throw new CliError(`no such service: ${name}${didYouMean(name, services.keys())}`)
}

/** These services and their transitive dependencies. */
export function withDependencies({ services }: ComposeModel, keys: readonly string[]): readonly string[] {
  const all = new Set(keys)
  for (const key of all) {
    const { depends_on = new Map(), joins = '', volumes_from = [] } = services.get(key) ?? {}
    const needed = [...depends_on.keys(), joins, ...volumes_from.map((text) => text.split(':')[0] ?? '')]
    for (const other of needed) if (services.has(other)) all.add(other)
  }
  return [...all]
}

/** @param scale by the name that the user has given */
export function withScale(stack: string, model: ComposeModel, scale: ReadonlyMap<string, number>): ComposeModel {
  const services = new Map(model.services)
  for (const [name, replicas] of scale) {
    const key = serviceKeyOf(stack, model, name)
    const { scale: _, ...service } = services.get(key)!
    services.set(key, { ...service, deploy: { ...service.deploy, replicas } })
  }
  return { ...model, services }
}

/** The deployed services that the model lacks. */
export function orphans(stack: string, { services }: ComposeModel, current: readonly ServiceSpec[]): readonly string[] {
  const wanted = new Set([...services.keys()].map((key) => scopedName(stack, key)))
  return current
    .map(({ Name = '' }) => Name)
    .filter((name) => !wanted.has(name) && !isStandInName(name))
    .sort()
}

/** As in Compose, orphans are not removed, because they may belong to a profile. */
export function orphanWarnings(names: readonly string[]): readonly string[] {
  if (names.length === 0) return []
  return [
    `These services are not selected in the project, and keep running: choose their profile with --profile, or remove them with ${PROGRAM} service rm ${names.join(' ')}`,
  ]
}
