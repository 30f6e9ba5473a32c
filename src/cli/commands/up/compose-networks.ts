// The networks that Docker Compose would create for a project, under the names that it gives them. Pure.

import { networksOf } from '../../compose/convert-objects.ts'
import type { ComposeModel } from '../../compose/model.ts'
import { scopedName } from '../../compose/names.ts'

export interface ComposeNetworks {
  /** also those that only the services of other profiles may use */
  readonly all: readonly string[]
  /** by the service's name in the cluster: those without which its container cannot start */
  readonly byService: ReadonlyMap<string, readonly string[]>
}

export function composeNetworks(stack: string, { services, networks }: ComposeModel): ComposeNetworks {
  const named = (keys: Iterable<string>): readonly string[] =>
    [...keys].flatMap((key) => (networks.get(key)?.external ? [] : networks.get(key)?.name || scopedName(stack, key)))
  const of = (key: string, passed: readonly string[]): readonly string[] => {
    const service = services.get(key)
    if (!service || passed.includes(key)) return []
    const owner = /^service:(.*)/.exec(service.network_mode ?? '')?.[1]
    return owner ? of(owner, [...passed, key]) : named(networksOf(service).keys())
  }
  return {
    all: [...new Set(named(['default', ...networks.keys()]))],
    byService: new Map([...services.keys()].map((key) => [scopedName(stack, key), of(key, [])])),
  }
}
