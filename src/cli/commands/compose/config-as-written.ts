// `swarmctl compose config --no-interpolate`. As in Compose, it shows the services of all profiles, and opens no env file.

import { given, mapIn, text, texts } from '../../compose/fields.ts'
import { loadAsWritten } from '../../compose/load.ts'
import type { MapNode, Node } from '../../compose/node.ts'
import type { YamlMap } from '../../compose/write-yaml.ts'
import { writtenTree } from '../../compose/written-tree.ts'
import type { FoundProject } from '../up/find-project.ts'

export const LISTS = ['services', 'images', 'networks', 'profiles', 'volumes'] as const

/** What `config` can print of a project. */
export interface ShownProject {
  readonly warnings: readonly string[]
  readonly lists: Readonly<Record<(typeof LISTS)[number], () => readonly string[]>>
  tree(): YamlMap
}

export function distinct(names: readonly string[]): readonly string[] {
  return [...new Set(names)].sort()
}

export function configAsWritten({ name, files, settings }: FoundProject): ShownProject {
  const { root, warnings } = loadAsWritten(files, settings)
  const services = [...(mapIn(root, 'services')?.entries ?? [])].map(([key, { node }]) => ({ key, node }))
  const unfiltered = settings.services?.length ? ['--no-interpolate shows all services, also those not named'] : []
  return {
    warnings: [...warnings, ...unfiltered],
    lists: {
      services: () => distinct(services.map(({ key }) => key)),
      images: () => services.map(({ key, node }) => text(node, 'image') || `${name}-${key}`),
      networks: () => distinct(services.flatMap(({ node }) => networksOf(node))),
      profiles: () => distinct(services.flatMap(({ node }) => texts(node, 'profiles') ?? [])),
      volumes: () => distinct(keysOf(mapIn(root, 'volumes'))),
    },
    tree: () => writtenTree(root),
  }
}

function networksOf(service: Node): readonly string[] {
  if (given(service, 'network_mode')) return []
  const named = keysOf(mapIn(service, 'networks'))
  return named.length > 0 ? named : ['default']
}

function keysOf(map: MapNode | undefined): readonly string[] {
  return [...(map?.entries.keys() ?? [])]
}
