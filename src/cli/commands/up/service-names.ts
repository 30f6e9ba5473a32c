// Renames the services whose names the cluster cannot take. `STACK_SERVICE` must be one DNS label; Compose has no such rule. The old name
// becomes an alias, so programs notice nothing.

import { validKey } from '../../../api/projects/compose-key.ts'
import { cut } from '../../../lib/go-text/strconv.ts'
import { networksOf } from '../../compose/convert-objects.ts'
import { compact } from '../../compose/fields.ts'
import type { ComposeModel, ServiceModel } from '../../compose/model.ts'
import { scopedName } from '../../compose/names.ts'

export function withValidNames(stack: string, model: ComposeModel, warn: (text: string) => void): ComposeModel {
  const renamed = (key: string): string => (model.services.has(key) ? validKey(stack, key) : key)
  const services = [...model.services].map(([key, service]): [string, ServiceModel] => {
    const next = withReferences(service, renamed)
    if (renamed(key) === key) return [key, next]
    warn(`service ${key} is named ${scopedName(stack, renamed(key))} in the cluster; the name ${key} resolves too`)
    const networks = [...networksOf(service)].map(
      ([name, own]) => [name, { at: service.at, ...own, aliases: [...(own?.aliases ?? []), key] }] as const,
    )
    return [renamed(key), { ...next, networks: new Map(networks) }]
  })
  return { ...model, services: new Map(services) }
}

function withReferences(service: ServiceModel, renamed: (key: string) => string): ServiceModel {
  const { depends_on, links, network_mode, volumes_from } = service
  const renameFirst = (text: string): string => {
    const { before, after, found } = cut(text, ':')
    return found ? `${renamed(before)}:${after}` : renamed(before)
  }
  return compact<ServiceModel>({
    ...service,
    depends_on: depends_on && new Map([...depends_on].map(([key, dependency]) => [renamed(key), dependency])),
    links: links?.map(renameFirst),
    network_mode: network_mode?.replace(/(?<=^service:).*/, renamed),
    volumes_from: volumes_from?.map(renameFirst),
  })
}
