// Merges Compose files, and a service with the service that it extends, by the rules of the Compose Specification.
// Mappings are merged, lists are appended, and single values, commands and health tests are replaced. A port replaces
// earlier ports with the same published port. A volume, secret or config replaces the earlier one with the same target.
// `!override` replaces the whole value, and `!reset` removes it.

import { resolve } from 'node:path/posix'
import { groupBy } from '../../lib/collections/group-by.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { text, textOf } from './fields.ts'
import { partsOf } from './has-variable.ts'
import { field, isNull, type MapNode, type Node, scalarText } from './node.ts'
import { identity } from './validate.ts'

/** Results keep the tags `!reset` and `!override`, because they may still be merged with earlier files. `withoutTags` removes them. */
export class Merger {
  readonly #isProject: boolean

  /** @param isProject see LoadSettings */
  constructor(isProject: boolean) {
    this.#isProject = isProject
  }

  files(base: MapNode, over: MapNode): MapNode {
    return mergeMaps(base, over, { path: [], isProject: this.#isProject })
  }

  services(base: MapNode, over: MapNode): MapNode {
    return mergeMaps(base, over, { path: ['services', '*'], isProject: this.#isProject })
  }

  /** Merges two definitions of a service, network, volume, secret or config. */
  objects(section: string, base: Node, over: Node): Node {
    if (over.tag || base.kind !== 'map') return over
    return over.kind === 'map' ? mergeMaps(base, over, { path: [section, '*'], isProject: this.#isProject }) : base
  }
}

/** Removes values with `!reset`, and all tags, from a merged file. */
export function withoutTags(root: MapNode): MapNode {
  const entries = [...root.entries].flatMap(([key, entry]) =>
    entry.node.tag === 'reset' ? [] : [[key, { ...entry, node: untagged(entry.node) }] as const],
  )
  return { kind: 'map', entries: new Map(entries), at: root.at }
}

function untagged(node: Node): Node {
  if (node.kind === 'map') return withoutTags(node)
  if (node.kind === 'list') {
    const items = node.items.filter(({ tag }) => tag !== 'reset').map(untagged)
    return { kind: 'list', items, at: node.at }
  }
  const { tag: _, ...rest } = node
  return rest
}

interface Place {
  readonly path: readonly string[]
  readonly isProject: boolean
}

type Rule = (base: Node, over: Node, place: Place) => Node

const replace: Rule = (_, over) => over

/**
 * Returns a rule that joins two lists and keeps only the last item with each key. The result is sorted by key, as in
 * docker.
 */
function byKey(key: (item: MapNode) => string): Rule {
  return (base, over) => {
    if (base.kind !== 'list' || over.kind !== 'list') return over
    const keyed = [...base.items, ...over.items].map(
      (item) => [item.kind === 'map' ? key(item) : textOf(item), item] as const,
    )
    const items = [...new Map(keyed)].sort(([a], [b]) => compareText(a, b)).map(([, item]) => item)
    return { ...over, items }
  }
}

const textAt = (item: MapNode, key: string): string => text(item, key) ?? ''
const byVolumeTarget = byKey((item) => textAt(item, 'target'))
const fileTarget = byKey((item) => textAt(item, 'target') || textAt(item, 'source'))

/**
 * A port of a later file replaces all ports of earlier files with the same published port. In a project, two on different addresses both
 * stay, as in Compose.
 */
const mergePorts: Rule = (base, over, place) => {
  if (base.kind !== 'list' || over.kind !== 'list') return over
  const isMap = (item: Node): item is MapNode => item.kind === 'map'
  const later = groupBy(over.items.filter(isMap), portKey)
  const isOnOneAddress = (item: MapNode): boolean => !['', '0.0.0.0', '::'].includes(textAt(item, 'host_ip'))
  const stays = (item: MapNode): boolean => {
    const rivals = later.get(portKey(item))
    return !rivals || (place.isProject && [item, ...rivals].every(isOnOneAddress))
  }
  const kept = base.items.filter((item) => !isMap(item) || stays(item))
  return byKey((item) => `${portKey(item)} ${textAt(item, 'host_ip')}`)({ ...base, items: kept }, over, place)
}

/** Returns a rule that joins two lists, in which a later item replaces those with its key. */
function byTarget(target: (item: Node) => string, join: Rule): Rule {
  return (base, over, place) => {
    if (base.kind !== 'list' || over.kind !== 'list') return over
    const later = new Set(over.items.map(target))
    return join({ ...base, items: base.items.filter((item) => !later.has(target(item))) }, over, place)
  }
}

/** `/d` and `/d/` are one place. A mount still has its short form only if its variables are kept. */
export function mountTarget(item: Node): string {
  const [first = '', second = first] = partsOf(textOf(item))
  return resolve('/', text(item, 'target') ?? second)
}

export function deviceTarget(item: Node): string {
  const [source = '', target = source] = partsOf(textOf(item))
  return target
}

const joinLists: Rule = (base, over) =>
  base.kind === 'list' && over.kind === 'list' ? { ...over, items: joined(base.items, over.items) } : over

const secretTarget = (item: Node): string =>
  resolve('/run/secrets', text(item, 'target') || (text(item, 'source') ?? ''))

/**
 * Returns a text that is the same for ports that replace each other. It has the protocol and the published port, or
 * else the target port.
 */
function portKey(item: MapNode): string {
  const published = textAt(item, 'published')
  const protocol = textAt(item, 'protocol') || 'tcp'
  if (published !== '' && published !== '0') return `${published.padStart(5, '0')}/${protocol}`
  return `00000/${textAt(item, 'target')}/${protocol}`
}

/** Merge rules by path. `*` stands for any name. */
const RULES: Readonly<Record<string, Rule>> = {
  'services.*.command': replace,
  'services.*.entrypoint': replace,
  'services.*.healthcheck': mergeHealthchecks,
  'services.*.healthcheck.test': replace,
  'services.*.logging': mergeLogging,
  'services.*.ports': mergePorts,
  'services.*.post_start': mergeSteps,
  'services.*.pre_start': mergeSteps,
  'services.*.pre_stop': mergeSteps,
  'services.*.volumes': byVolumeTarget,
  'services.*.secrets': fileTarget,
  'services.*.configs': fileTarget,
  'services.*.ulimits.*': replace,
  'services.*.build.ulimits.*': replace,
  'services.*.storage_opt': replace,
  'networks.*.ipam.config': byKey((item) => textAt(item, 'subnet')),
}

/** Where Compose differs from `docker stack deploy`. */
const PROJECT_RULES: Readonly<Record<string, Rule>> = {
  'services.*.devices': byTarget(deviceTarget, joinLists),
  'services.*.secrets': byTarget(secretTarget, fileTarget),
  'services.*.volumes': byTarget(mountTarget, byVolumeTarget),
}

/**
 * Mappings in which null has a meaning, so that a later null replaces an earlier value. In `environment`, for example,
 * null takes the value from swarmctl's environment. Everywhere else a later null is ignored, except for the commands of a project.
 */
const MEANINGFUL_NULLS = new Set(['environment', 'labels', 'annotations', 'sysctls', 'args'])
const COMMANDS = new Set(['services.*.command', 'services.*.entrypoint'])

function mergeNodes(base: Node, over: Node, place: Place): Node {
  if (over.tag || base.tag === 'reset') return over
  const { path, isProject } = place
  const key = pattern(path)
  if (isNull(over)) return MEANINGFUL_NULLS.has(path.at(-2) ?? '') || (isProject && COMMANDS.has(key)) ? over : base
  const rule = (isProject ? PROJECT_RULES[key] : undefined) ?? RULES[key]
  if (rule) return rule(base, over, place)
  return base.kind === 'map' && over.kind === 'map' ? mergeMaps(base, over, place) : joinLists(base, over, place)
}

function mergeMaps(base: MapNode, over: MapNode, place: Place): MapNode {
  const entries = new Map(base.entries)
  for (const [key, entry] of over.entries) {
    const earlier = entries.get(key)
    const inner = { ...place, path: [...place.path, key] }
    entries.set(key, earlier ? { ...entry, node: mergeNodes(earlier.node, entry.node, inner) } : entry)
  }
  return { kind: 'map', entries, at: over.at }
}

/** Appends the items of `over` that `base` does not contain. */
function joined(base: readonly Node[], over: readonly Node[]): readonly Node[] {
  const known = new Set(base.flatMap((item) => (item.kind === 'scalar' ? [scalarText(item)] : [])))
  return [...base, ...over.filter((item) => item.kind !== 'scalar' || !known.has(scalarText(item)))]
}

const NAMED = new Set(['services', 'networks', 'volumes', 'secrets', 'configs'])

function pattern(path: readonly string[]): string {
  return path.map((key, i) => ((i === 1 && NAMED.has(path[0]!)) || path[i - 1] === 'ulimits' ? '*' : key)).join('.')
}

/** As in Compose, a step that appears in both files runs only once. */
function mergeSteps(base: Node, over: Node): Node {
  if (base.kind !== 'list' || over.kind !== 'list') return over
  const known = new Set(base.items.map(identity))
  return { ...over, items: [...base.items, ...over.items.filter((item) => !known.has(identity(item)))] }
}

/** A later `disable` removes an earlier test, and a later test removes an earlier `disable`. */
function mergeHealthchecks(base: Node, over: Node, place: Place): Node {
  if (base.kind !== 'map' || over.kind !== 'map') return over
  const disable = field(over, 'disable')
  const gone = disable?.kind === 'scalar' && disable.value === true ? 'test' : field(over, 'test') ? 'disable' : ''
  const kept = new Map([...base.entries].filter(([key]) => key !== gone))
  return mergeMaps({ ...base, entries: kept }, over, place)
}

/**
 * If the later file selects another logging driver, its settings replace the earlier ones. Otherwise both are merged.
 */
function mergeLogging(base: Node, over: Node, place: Place): Node {
  if (base.kind !== 'map' || over.kind !== 'map') return over
  const [earlier, later] = [textAt(base, 'driver'), textAt(over, 'driver')]
  return earlier !== '' && later !== '' && earlier !== later ? over : mergeMaps(base, over, place)
}
