// Reads which services a project has, and nothing else of it. So a command such as `compose stop` needs neither the variables of `up` nor
// its env files.

import { mapIn } from './fields.ts'
import { activeProfiles, type LoadSettings, variables } from './load.ts'
import type { MapNode, Node } from './node.ts'
import { selectServices } from './profiles.ts'
import { type ComposeFile, readProject } from './project.ts'
import { StackSize } from './stack-size.ts'

export interface ServiceNames {
  /** the services without profiles, or with an active one */
  readonly active: readonly string[]
  readonly all: readonly string[]
}

/** @throws {ComposeError | CliError} */
export function serviceNames(files: readonly ComposeFile[], settings: LoadSettings): ServiceNames {
  const size = new StackSize()
  const lookup = variables(settings, size)
  const quiet = { warn: (): void => {}, onUnset: (): void => {} }
  const { directory } = settings
  const { root } = readProject(files, {
    directory,
    lookup,
    size,
    ...quiet,
    skipInterpolation: false,
    isProject: true,
    pruned,
  })
  const namesIn = (tree: MapNode): readonly string[] => [...(mapIn(tree, 'services')?.entries.keys() ?? [])]
  return { active: namesIn(selectServices(root, activeProfiles(lookup)).root), all: namesIn(root) }
}

function pruned(root: MapNode): MapNode {
  const ofService = (service: Node): Node => (service.kind === 'map' ? only(service, ['profiles', 'extends']) : service)
  return mapValues(only(root, ['include', 'services']), (node, key) =>
    key === 'services' && node.kind === 'map' ? mapValues(node, ofService) : node,
  )
}

function only(map: MapNode, keys: readonly string[]): MapNode {
  return { ...map, entries: new Map([...map.entries].filter(([key]) => keys.includes(key))) }
}

function mapValues(map: MapNode, change: (node: Node, key: string) => Node): MapNode {
  const entries = [...map.entries].map(([key, entry]) => [key, { ...entry, node: change(entry.node, key) }] as const)
  return { ...map, entries: new Map(entries) }
}
