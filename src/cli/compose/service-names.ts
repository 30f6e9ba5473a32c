// Reads which services a project has and which restart together, and nothing else of it. So a command such as `compose stop` needs neither the variables of `up` nor
// its env files.

import { bool, mapIn, texts } from './fields.ts'
import { activeProfiles, type LoadSettings, variables } from './load.ts'
import type { MapNode, Node } from './node.ts'
import { selectServices } from './profiles.ts'
import { type ComposeFile, readProject } from './project.ts'
import { StackSize } from './stack-size.ts'

const KEYS = ['profiles', 'extends', 'depends_on', 'links']

export interface ServiceNames {
  /** the services without profiles, or with an active one. The profiles of `LoadSettings.services` are active. */
  readonly active: readonly string[]
  readonly all: readonly string[]
  /** Whether a restart of `dependency` restarts `name` too. As in Compose, `links` imply `restart: true`. */
  readonly restartsWith: (name: string, dependency: string) => boolean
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
  const restartsWith = (name: string, dependency: string): boolean => {
    const service = mapIn(mapIn(root, 'services'), name)
    const entry = mapIn(mapIn(service, 'depends_on'), dependency)
    if (entry) return bool(entry, 'restart') === true
    return (service && texts(service, 'links'))?.some((link) => link.split(':')[0] === dependency) === true
  }
  const namesIn = (tree: MapNode): readonly string[] => [...(mapIn(tree, 'services')?.entries.keys() ?? [])]
  return {
    active: namesIn(selectServices(root, activeProfiles(lookup), settings.services).root),
    all: namesIn(root),
    restartsWith,
  }
}

function pruned(root: MapNode): MapNode {
  const ofService = (service: Node): Node => (service.kind === 'map' ? only(service, KEYS) : service)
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
