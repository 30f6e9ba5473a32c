// Converts a checked file to one canonical form, so that files with different notations can be merged: long forms
// instead of short forms, values of the right type, absolute paths.

import { isAbsolute, join, sep } from 'node:path'
import { groupBy } from '../../lib/collections/group-by.ts'
import { quote } from '../../lib/go-text/fmt.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { countPorts, parsePublications } from '../ports.ts'
import { composeWords } from './compose-words.ts'
import { given, located, textOf } from './fields.ts'
import { hasVariable, isWithVariable } from './has-variable.ts'
import type { Lookup } from './interpolate.ts'
import { deviceTarget, mountTarget } from './merge.ts'
import { ComposeError, type Entry, isNull, type MapNode, type Node, type Position, place, type Scalar } from './node.ts'
import { castText, childShape, chosen, type Shape, scalarShape } from './shape.ts'
import type { StackSize } from './stack-size.ts'
import { identity } from './validate.ts'
import { parseVolumeSpec } from './volume-spec.ts'

export interface CanonicalOptions {
  /** The base folder for relative paths in this file. */
  readonly directory: string
  /** The base folder of the first Compose file. In files with this same base folder, the paths of `env_file` stay as written. */
  readonly projectDirectory: string
  readonly lookup: Lookup
  readonly warn: (message: string) => void
  /** Whether this file or an earlier file declares a volume with this name. */
  readonly hasVolume: (name: string) => boolean
  readonly size: StackSize
  /** See LoadSettings. */
  readonly isProject: boolean
  /** Whether the values still have their variables. Such a value is not taken apart. */
  readonly keepsVariables: boolean
}

type Change = (node: Node, options: CanonicalOptions) => Node

/** The conversion of each value, by its dotted path in the file. `*` stands for any name. */
const CHANGES: Readonly<Record<string, Change>> = {
  'services.*.annotations': pairsToMap,
  'services.*.build': build,
  'services.*.build.args': pairsToMap,
  'services.*.build.extra_hosts': hostsToList,
  'services.*.build.labels': pairsToMap,
  'services.*.command': words,
  'services.*.configs': fileReferences,
  'services.*.deploy.labels': pairsToMap,
  'services.*.depends_on': (node) =>
    namesToMap(node, (at) => mapNode(at, { condition: 'service_started', required: true })),
  'services.*.devices': (node, options) => lastOfEach(eachItem(node, device), deviceTarget, options),
  'services.*.develop.watch': (node, options) => eachItem(node, (rule) => watchRule(rule, options)),
  'services.*.dns': toList,
  'services.*.dns_search': toList,
  'services.*.env_file': (node, options) => eachItem(toList(node), (item) => envFile(item, options)),
  'services.*.entrypoint': words,
  'services.*.environment': pairsToMap,
  'services.*.extends': (node) => (node.kind === 'scalar' ? mapNode(node.at, { service: textOf(node) }) : node),
  'services.*.extra_hosts': hostsToList,
  'services.*.gpus': (node, options) =>
    node.kind === 'scalar' && !isKept(node, options) ? listNode(node, [mapNode(node.at, { count: 'all' })]) : node,
  'services.*.label_file': (node, options) => eachItem(toList(node), (item) => pathNode(item, options)),
  'services.*.labels': pairsToMap,
  'services.*.networks': (node) => namesToMap(node, (at) => scalarNode(null, at)),
  'services.*.ports': (node, options) =>
    node.kind === 'list' ? { ...node, items: node.items.flatMap((item) => ports(item, options)) } : node,
  'services.*.post_start': steps,
  'services.*.pre_start': steps,
  'services.*.pre_stop': steps,
  'services.*.secrets': fileReferences,
  'services.*.security_opt': (node, options) => eachItem(node, (item) => profilePath(item, options)),
  'services.*.sysctls': pairsToMap,
  'services.*.tmpfs': toList,
  'services.*.volumes': (node, options) =>
    lastOfEach(
      eachItem(node, (item) => volume(item, options)),
      mountTarget,
      options,
    ),
  'networks.*.labels': pairsToMap,
  'volumes.*.labels': pairsToMap,
  'secrets.*.labels': pairsToMap,
  'secrets.*.file': pathNode,
  'configs.*.labels': pairsToMap,
  'configs.*.file': pathNode,
}

/** @throws {ComposeError} */
export function canonical(root: MapNode, shape: Shape, options: CanonicalOptions): MapNode {
  const changed = walk(root, shape, [], options)
  return changed.kind === 'map' ? changed : root
}

function walk(node: Node, shape: Shape | undefined, path: readonly string[], options: CanonicalOptions): Node {
  const change = node.tag === 'reset' || isNull(node) ? undefined : changeAt(path)
  // Duplicates in a list of KEY=VALUE are not removed, because the last pair with a key wins.
  const inside = descend(change === pairsToMap ? node : withoutRepeats(node, shape), shape, path, options)
  return change ? keepTag(node, change(inside, options)) : inside
}

function withoutRepeats(node: Node, shape: Shape | undefined): Node {
  const inner = shape && chosen(shape, node)
  if (node.kind !== 'list' || inner?.kind !== 'list' || !inner.isUnique) return node
  return { ...node, items: [...groupBy(node.items, identity).values()].map(([first]) => first!) }
}

function descend(node: Node, shape: Shape | undefined, path: readonly string[], options: CanonicalOptions): Node {
  switch (node.kind) {
    case 'scalar': {
      const cast = scalarShape(shape)?.cast
      const value = cast && typeof node.value === 'string' ? castText(node.value, cast) : undefined
      return value === undefined ? node : { ...node, value }
    }
    case 'list':
      return {
        ...node,
        items: node.items.map((item) => walk(item, childShape(shape, item, 0), [...path, '[]'], options)),
      }
    case 'map': {
      const entries = [...node.entries].map(([key, entry]): [string, Entry] => [
        key,
        { ...entry, node: walk(entry.node, childShape(shape, node, key), [...path, key], options) },
      ])
      return { ...node, entries: new Map(entries) }
    }
  }
}

const SECTIONS = new Set(['services', 'networks', 'volumes', 'secrets', 'configs'])

/** The number of keys in the longest path of CHANGES, such as `services.*.deploy.labels`. */
const DEEPEST_CHANGE = 4

function changeAt(path: readonly string[]): Change | undefined {
  if (path.length > DEEPEST_CHANGE || !SECTIONS.has(path[0] ?? '')) return undefined
  return CHANGES[path.map((key, i) => (i === 1 ? '*' : key)).join('.')]
}

function isKept(node: Node | undefined, { keepsVariables }: CanonicalOptions): boolean {
  return keepsVariables && node !== undefined && isWithVariable(node)
}

const keepTag = (from: Node, to: Node): Node => (from.tag ? { ...to, tag: from.tag } : to)

const scalarNode = (value: Scalar, at: Position): Node => ({ kind: 'scalar', value, at })

function mapNode(at: Position, values: Readonly<Record<string, Scalar | Node | undefined>>): MapNode {
  const entries = Object.entries(values).flatMap(([key, value]): [string, Entry][] => {
    if (value === undefined) return []
    const node = typeof value === 'object' && value !== null ? value : scalarNode(value, at)
    return [[key, { keyAt: at, node }]]
  })
  return { kind: 'map', entries: new Map(entries), at }
}

const listNode = (from: Node, items: readonly Node[]): Node => ({ kind: 'list', items, at: from.at })

function toList(node: Node): Node {
  return node.kind === 'scalar' ? listNode(node, [node]) : node
}

function eachItem(node: Node, change: (item: Node) => Node): Node {
  return node.kind === 'list' ? { ...node, items: node.items.map(change) } : node
}

/** Converts a list of KEY=VALUE to a mapping. A key without a value gets null; the last of several equal keys wins. */
function pairsToMap(node: Node): Node {
  if (node.kind !== 'list') return node
  const entries = node.items.map((item): [string, Entry] => {
    const pair = textOf(item)
    const at = pair.indexOf('=')
    const value = scalarNode(at < 0 ? null : pair.slice(at + 1), item.at)
    return [at < 0 ? pair : pair.slice(0, at), { keyAt: item.at, node: value }]
  })
  return { kind: 'map', entries: new Map(entries), at: node.at }
}

function steps(node: Node, options: CanonicalOptions): Node {
  const withKey = (step: Node, key: string, change: Change): Node => {
    const entry = step.kind === 'map' ? step.entries.get(key) : undefined
    if (step.kind !== 'map' || !entry) return step
    return { ...step, entries: new Map(step.entries).set(key, { ...entry, node: change(entry.node, options) }) }
  }
  return eachItem(node, (step) => withKey(withKey(step, 'environment', pairsToMap), 'command', words))
}

/** Splits a project's command into words. A stack's command stays a string, which fields.ts splits by other rules. */
function words(node: Node, options: CanonicalOptions): Node {
  const { isProject, warn } = options
  if (!isProject || node.kind !== 'scalar' || isNull(node) || isKept(node, options)) return node
  const { words, dropped } = located(node, () => composeWords(textOf(node)))
  if (dropped !== '')
    warn(`${place(node.at)}: ignoring ${quote(dropped)}, as Compose does: only a shell knows it, as in sh -c "COMMAND"`)
  return listNode(
    node,
    words.map((word) => scalarNode(word, node.at)),
  )
}

/** In a project, an item replaces an earlier one with its target, also within one file. */
function lastOfEach(node: Node, target: (item: Node) => string, { isProject }: CanonicalOptions): Node {
  if (!isProject || node.kind !== 'list') return node
  return { ...node, items: [...new Map(node.items.map((item) => [target(item), item])).values()] }
}

function namesToMap(node: Node, value: (at: Position) => Node): Node {
  if (node.kind !== 'list') return node
  const entries = node.items.map((item): [string, Entry] => [textOf(item), { keyAt: item.at, node: value(item.at) }])
  return { kind: 'map', entries: new Map(entries), at: node.at }
}

/** Converts `extra_hosts` to a list of `host:address` lines. The lines of a mapping are sorted. */
function hostsToList(node: Node, options: CanonicalOptions): Node {
  if (node.kind === 'list') {
    const items = node.items.flatMap((item): Node[] => {
      if (isKept(item, options)) return [item]
      const line = textOf(item)
      const at = line.indexOf(line.includes('=') ? '=' : ':')
      return at < 0 ? [] : [scalarNode(hostLine(line.slice(0, at), line.slice(at + 1)), item.at)]
    })
    return { ...node, items }
  }
  if (node.kind !== 'map') return node
  const lines = [...node.entries].flatMap(([host, { node: value }]) =>
    (value.kind === 'list' ? value.items : [value]).flatMap((address) =>
      isNull(address) ? [] : [{ line: hostLine(host, textOf(address)), at: address.at }],
    ),
  )
  lines.sort((a, b) => compareText(a.line, b.line))
  const items = lines.map(({ line, at }) => scalarNode(line, at))
  return listNode(node, items)
}

const hostLine = (host: string, address: string) => `${host}:${address.replace(/^\[(.+)\]$/, '$1')}`

function fileReferences(node: Node, options: CanonicalOptions): Node {
  return eachItem(node, (item) =>
    item.kind === 'scalar' ? mapNode(item.at, { source: textOf(item) }) : withMode(item, options),
  )
}

/** Converts `mode`. Permissions in quotes are octal, as in `chmod`. */
function withMode(item: Node, options: CanonicalOptions): Node {
  const entry = item.kind === 'map' ? item.entries.get('mode') : undefined
  if (item.kind !== 'map' || entry?.node.kind !== 'scalar' || typeof entry.node.value !== 'string') return item
  if (isKept(entry.node, options)) return item
  const written = entry.node.value
  if (!/^(?:0o?)?[0-7]{1,5}$/.test(written)) {
    throw new ComposeError(entry.node.at, `invalid mode: ${quote(written)}: must be octal, such as "0440"`)
  }
  const node = scalarNode(Number.parseInt(written.replace(/^0o/, ''), 8), entry.node.at)
  return { ...item, entries: new Map(item.entries).set('mode', { ...entry, node }) }
}

function device(item: Node): Node {
  if (item.kind !== 'map') return item
  const [source, target, permissions] = ['source', 'target', 'permissions'].map((key) => given(item, key))
  const path = textOf(source ?? item)
  const parts = [path, target ? textOf(target) : permissions ? path : '', permissions ? textOf(permissions) : '']
  return scalarNode(parts.filter((part) => part !== '').join(':'), item.at)
}

const TRAILING_SEPARATORS = sep === '/' ? /(?<=.)\/+$/ : /(?<=[^:])\\+$/

/** Makes a path absolute. As in docker, a relative path loses a slash at its end, and an absolute path keeps it. */
export function absolute(directory: string, path: string): string {
  return isAbsolute(path) ? path : join(directory, path).replace(TRAILING_SEPARATORS, '')
}

/** Like `absolute`. A path that begins with a variable may be absolute already, and the text of a variable must not be normalized. */
export function absolutePath(
  path: string,
  { directory, keepsVariables }: Pick<CanonicalOptions, 'directory' | 'keepsVariables'>,
): string {
  if (!keepsVariables || !hasVariable(path)) return absolute(directory, path)
  return isAbsolute(path) || /^[$~]/.test(path) ? path : `${directory}${sep}${path.replace(/^\.\//, '')}`
}

/**
 * Converts `build` to the long form. The context path stays as written, because `stack config` prints it. Two keys are added: `from` is the
 * base folder of the last file that has `build`, and `contextFrom` that of the last file that sets the context.
 */
function build(node: Node, { directory }: CanonicalOptions): Node {
  const map = node.kind === 'map' ? node : mapNode(node.at, { context: textOf(node) })
  const folders = mapNode(node.at, { from: directory, contextFrom: map.entries.has('context') ? directory : undefined })
  return { ...map, entries: new Map([...map.entries, ...folders.entries]) }
}

function watchRule(rule: Node, options: CanonicalOptions): Node {
  const entry = rule.kind === 'map' ? rule.entries.get('path') : undefined
  if (rule.kind !== 'map' || !entry || isNull(entry.node) || textOf(entry.node) === '') return rule
  return { ...rule, entries: new Map(rule.entries).set('path', { ...entry, node: pathNode(entry.node, options) }) }
}

function pathNode(node: Node, options: CanonicalOptions): Node {
  return node.kind === 'scalar' ? scalarNode(absolutePath(textOf(node), options), node.at) : node
}

/**
 * Makes the path of a seccomp profile absolute. Instead of a path, the option can have a keyword or the profile's JSON.
 */
function profilePath(item: Node, options: CanonicalOptions): Node {
  const [, key, path] = item.kind === 'scalar' ? (/^(seccomp[:=])(.+)$/s.exec(textOf(item)) ?? []) : []
  if (path === undefined || path === 'unconfined' || path === 'builtin' || path.startsWith('{')) return item
  return scalarNode(`${key}${absolutePath(path, options)}`, item.at)
}

/**
 * Converts an item of `env_file` to the long form and adds two keys. `from` is the base folder if `path` is relative.
 * `plain` is true if the item had the short form, which is only a path: then quotes in the file have no meaning, except in a project.
 */
function envFile(item: Node, options: CanonicalOptions): Node {
  const { directory, projectDirectory, isProject, keepsVariables } = options
  const map = item.kind === 'map' ? item : undefined
  const path = map ? given(map, 'path') : item
  const written = path ? textOf(path) : ''
  return mapNode(item.at, {
    path: directory === projectDirectory && !keepsVariables ? written : absolutePath(written, options),
    from: directory,
    format: map && given(map, 'format'),
    required: map && given(map, 'required'),
    plain: map === undefined && !isProject,
  })
}

function ports(item: Node, options: CanonicalOptions): readonly Node[] {
  const { size } = options
  if (isKept(given(item, 'published') ?? item, options)) return [item]
  if (item.kind === 'map') return longPort(item, size)
  located(item, () => size.addPorts(countPorts(textOf(item))))
  const parsed = located(item, () => parsePublications(textOf(item)))
  // docker sorts the ports by the target as text, such as "8080/tcp". Ports with the same target keep their order.
  const key = ({ port }: (typeof parsed)[number]) => `${port.TargetPort}/${port.Protocol}`
  return parsed
    .toSorted((a, b) => compareText(key(a), key(b)))
    .map(({ port, addresses }) =>
      mapNode(item.at, {
        mode: port.PublishMode,
        host_ip: addresses[0],
        target: port.TargetPort,
        published: port.PublishedPort,
        protocol: port.Protocol,
      }),
    )
}

/**
 * Converts an entry with a range of published ports, such as "8000-8002", to one entry for each port. All have the same
 * target.
 */
function longPort(item: MapNode, size: StackSize): readonly Node[] {
  const published = given(item, 'published')
  if (published?.kind !== 'scalar' || typeof published.value !== 'string') return [item]
  // An empty value, as from "${PORT}" with an unset variable, counts as no published port.
  if (published.value === '')
    return [{ ...item, entries: new Map([...item.entries].filter(([key]) => key !== 'published')) }]
  const [, first, last] = /^([0-9]+)(?:-([0-9]+))?$/.exec(published.value) ?? []
  if (first === undefined) {
    throw new ComposeError(
      published.at,
      `invalid published port: ${quote(published.value)}: must be a number or a range`,
    )
  }
  const [from, to] = [Number(first), Number(last ?? first)]
  if (to < from || to > 65535)
    throw new ComposeError(published.at, `invalid published port: ${quote(published.value)}: not a range of ports`)
  located(published, () => size.addPorts(to - from + 1))
  for (let copy = from; copy < to; copy++) size.addTree(item)
  return Array.from({ length: to - from + 1 }, (_, i): Node => {
    const node = scalarNode(from + i, published.at)
    return { ...item, entries: new Map(item.entries).set('published', { keyAt: published.at, node }) }
  })
}

function volume(item: Node, options: CanonicalOptions): Node {
  if (isKept(item, options))
    return textOf(item).startsWith('.') ? scalarNode(absolutePath(textOf(item), options), item.at) : item
  const map = item.kind === 'map' ? withTmpfsMode(item, options) : shortVolume(item, options)
  const type = given(map, 'type')
  if (!type || textOf(type) !== 'bind') return map
  const source = given(map, 'source')
  if (!source || textOf(source) === '') {
    throw new ComposeError(item.at, 'invalid mount config for type "bind": field Source must not be empty')
  }
  const entries = new Map(map.entries)
  entries.set('source', { keyAt: source.at, node: scalarNode(bindSource(textOf(source), item, options), source.at) })
  entries.set('written', { keyAt: source.at, node: source })
  return { ...map, entries }
}

function withTmpfsMode(item: MapNode, options: CanonicalOptions): MapNode {
  const entry = item.entries.get('tmpfs')
  return entry
    ? { ...item, entries: new Map(item.entries).set('tmpfs', { ...entry, node: withMode(entry.node, options) }) }
    : item
}

const BIND_OPTIONS = new Set(['z', 'Z', 'cached', 'delegated', 'consistent'])

function shortVolume(item: Node, { warn, hasVolume, isProject }: CanonicalOptions): MapNode {
  const { mount, unknown } = located(item, () => parseVolumeSpec(textOf(item), hasVolume))
  // In a project, only paths of the nodes stay bind mounts. Other mounts need no SELinux label, and no option for Docker Desktop.
  const isCopied = isProject && !isAbsolute(mount.source ?? '')
  for (const option of unknown.filter((one) => !(isCopied && BIND_OPTIONS.has(one))))
    warn(`${place(item.at)}: ignoring option ${quote(option)} of volume ${quote(textOf(item))}`)
  const { bind, volume: options, ...rest } = mount
  return mapNode(item.at, {
    ...rest,
    relabel: isProject ? unknown.find((one) => one === 'z' || one === 'Z') : undefined,
    bind: bind && mapNode(item.at, bind),
    volume: options && mapNode(item.at, options),
  })
}

const isWindowsPath = (path: string) => /^(?:[a-zA-Z]:[\\/]|\\\\[^\\.][^\\]*\\[^\\]+\\)/.test(path)

function bindSource(source: string, node: Node, options: CanonicalOptions): string {
  const { lookup, warn } = options
  let path = source
  if (path.startsWith('~')) {
    const home = located(node, () => lookup('HOME'))
    if (home === undefined) {
      warn(`${node.at.file}:${node.at.line}: cannot expand '~', because the environment lacks HOME (${quote(source)})`)
    } else path = home + path.slice(1)
  }
  return isAbsolute(path) || isWindowsPath(path) ? path : absolutePath(path, options)
}
