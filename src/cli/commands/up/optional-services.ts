// Finds the services that a command of `swarmctl compose` can do without.

import { onlyOptional } from '../../../api/stacks/depends-on.ts'
import type { ComposeModel } from '../../compose/model.ts'
import { scopedName } from '../../compose/names.ts'
import { Flags } from '../../line/flags.ts'

/**
 * Adds the names of the services that are only optional dependencies, if the command asks to spare those.
 * @param keys the command's services with their dependencies
 */
export function withOptionalServices(
  flags: Flags,
  stack: string,
  { services }: ComposeModel,
  keys: readonly string[],
): Flags {
  if (!flags.on('spare-optional')) return flags
  const dependencies = keys
    .flatMap((key) => [...(services.get(key)?.depends_on ?? [])])
    .map(([key, { required }]) => ({
      service: scopedName(stack, key),
      ...(!required && { isOptional: true as const }),
    }))
  const own = flags.names().map((name) => [name, flags.list(name)] as const)
  return new Flags(new Map([...own, ['optional-services', onlyOptional(dependencies)]]))
}
