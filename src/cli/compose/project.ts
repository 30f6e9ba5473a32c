// Loads Compose files, and the files that they include or extend, into one tree. Each file is parsed, interpolated,
// checked and converted to its canonical form with its own base folder and variables. Then all files are merged.

import { basename, dirname, isAbsolute, join, resolve } from 'node:path'
import { LIMITS } from '../../api/limits.ts'
import { quote } from '../../lib/go-text/fmt.ts'
import { didYouMean } from '../../lib/text/suggest.ts'
import { CliError } from '../line/cli-error.ts'
import { readText } from '../line/text-file.ts'
import { absolute, canonical } from './canonical.ts'
import { fileShape } from './compose-keys.ts'
import { dotEnvIn, withDotEnv } from './env-file.ts'
import { given, itemsIn, located, mapIn, textOf, textOrTexts } from './fields.ts'
import { isWithVariable } from './has-variable.ts'
import { interpolate, type Lookup } from './interpolate.ts'
import { Merger, withoutTags } from './merge.ts'
import { ComposeError, type Entry, field, type MapNode, type Node, type Position, place } from './node.ts'
import { damageInYaml, parseYaml } from './parse-yaml.ts'
import type { StackSize } from './stack-size.ts'
import { findUses, identity, refuseForbidden, validate } from './validate.ts'

export interface ComposeFile {
  /** The name that messages show. */
  readonly name: string
  readonly text: string
  /** The file's path; undefined for standard input. */
  readonly path?: string
}

export interface ProjectSettings {
  /** The base folder for relative paths, which is the folder of the first file. */
  readonly directory: string
  readonly lookup: Lookup
  readonly warn: (message: string) => void
  readonly onUnset: (variable: string) => void
  readonly skipInterpolation: boolean
  /** With `skipInterpolation`: a value with a variable is neither checked nor converted. */
  readonly keepsVariables?: boolean
  /** Cuts each file down to the keys that the caller needs, so that no other key can fail. */
  readonly pruned?: (root: MapNode) => MapNode
  readonly size: StackSize
  /** See LoadSettings. */
  readonly isProject: boolean
}

export interface ProjectTree {
  readonly root: MapNode
  /** The variables of the file that defines an object, which differ from the project's if that file is included. */
  readonly lookupOf: (section: (typeof SECTIONS)[number], name: string) => Lookup
}

/** The base folder and the variables of a file. Included files can have their own. */
interface Scope {
  readonly directory: string
  readonly lookup: Lookup
}

const SECTIONS = ['services', 'networks', 'volumes', 'secrets', 'configs'] as const
const REMOTE = /^(?:[a-z][a-z0-9+.-]*:\/\/|git@|oci:)/i

/** @throws {ComposeError | CliError} */
export function readProject(files: readonly ComposeFile[], settings: ProjectSettings): ProjectTree {
  return new Project(settings).read(files)
}

class Project {
  readonly #settings: ProjectSettings
  /** Files whose services are extended by services of other files, by their variables and their path. Each is parsed only once. */
  readonly #extended = new Map<Lookup, Map<string, MapNode>>()
  /** The variables of included objects, by `SECTION.NAME`. */
  readonly #lookups = new Map<string, Lookup>()
  readonly #texts = new Map<string, string>()
  readonly #merger: Merger
  #count = 0

  constructor(settings: ProjectSettings) {
    this.#settings = settings
    this.#merger = new Merger(settings.isProject)
  }

  read(files: readonly ComposeFile[]): ProjectTree {
    const { directory, lookup } = this.#settings
    const root = this.#merged(files, { directory, lookup }, [])
    return { root, lookupOf: (section, name) => this.#lookups.get(`${section}.${name}`) ?? lookup }
  }

  /** @param above the files that include these files */
  #merged(files: readonly ComposeFile[], scope: Scope, above: readonly string[]): MapNode {
    let merged: MapNode | undefined
    for (const file of files) {
      const tree = this.#included(this.#tree(file, scope, merged), file, scope, above)
      const whole = this.#extend(tree, file, scope, merged)
      merged = merged ? this.#merger.files(merged, whole) : whole
    }
    return withoutTags(merged!)
  }

  /** @param earlier the merged tree of the files before this one */
  #tree(file: ComposeFile, { directory, lookup }: Scope, earlier?: MapNode): MapNode {
    const { warn, onUnset, skipInterpolation, directory: projectDirectory, size, isProject } = this.#settings
    const { keepsVariables = false, pruned } = this.#settings
    if (++this.#count > LIMITS.stackFiles) {
      throw new CliError(`${file.name}: more than ${LIMITS.stackFiles} files are included or extended`)
    }
    const parsed = parseYaml(file.text, file.name)
    size.addTree(parsed.root)
    for (const warning of parsed.warnings) warn(warning)
    const root = pruned?.(parsed.root) ?? parsed.root
    refuseForbidden(findUses(root, fileShape, ''), isProject)
    const filled = skipInterpolation
      ? root
      : interpolate(root, fileShape, '', size.counting(lookup), {
          onUnset,
          nestsBraces: isProject,
        })
    validate(filled, fileShape, [], keepsVariables ? isWithVariable : undefined)
    const hasVolume = (name: string) =>
      [root, earlier].some((tree) => mapIn(tree, 'volumes')?.entries.has(name) ?? false)
    const options = { directory, projectDirectory, lookup: size.counting(lookup), warn, hasVolume, size, isProject }
    return canonical(filled.kind === 'map' ? filled : root, fileShape, { ...options, keepsVariables })
  }

  /** @throws {ComposeError} with the position `at` */
  #readFile(path: string, directory: string, by: ComposeFile, at: Position): ComposeFile & { readonly path: string } {
    const file = findFile(path, directory, by, at)
    const text =
      this.#texts.get(file.path) ??
      located({ at }, () => {
        const read = readText(file.path, damageInYaml)
        this.#settings.size.addFile(file.path, 0, read.length)
        return read
      })
    this.#texts.set(file.path, text)
    return { ...file, text }
  }

  // ---- include ----

  #included(tree: MapNode, file: ComposeFile, scope: Scope, above: readonly string[]): MapNode {
    const items = itemsIn(tree, 'include')
    const entries = new Map([...tree.entries].filter(([key]) => key !== 'include'))
    let whole: MapNode = { ...tree, entries }
    for (const item of items ?? []) {
      const chain = [...above, file.path ?? file.name]
      whole = union(whole, this.#include(item, file, scope, chain), item.at, this.#settings.warn, this.#merger)
    }
    return whole
  }

  #include(item: Node, file: ComposeFile, { directory, lookup }: Scope, chain: readonly string[]): MapNode {
    const map = item.kind === 'map' ? item : undefined
    const paths = (map ? textOrTexts(map, 'path') : [textOf(item)]) ?? []
    const [first] = paths
    if (first === undefined || first === '') throw new ComposeError(item.at, 'include: no path is given')
    const files = paths.map((path) => this.#readFile(path, directory, file, item.at))
    for (const { path } of files) {
      if (chain.includes(path)) {
        const names = [...chain, path].map((one) => basename(one)).join(' → ')
        throw new ComposeError(item.at, `include cycle detected: ${names}`)
      }
    }
    const given = map && textOrTexts(map, 'project_directory')?.[0]
    const own = given === undefined ? dirname(files[0]!.path) : absolute(directory, given)
    const envFiles = (map && textOrTexts(map, 'env_file'))?.map((path) => absolute(directory, path))
    const dotEnvs = envFiles ?? dotEnvIn(own)
    const inside = { directory: own, lookup: located(item, () => withDotEnv(lookup, dotEnvs, this.#settings.size)) }
    const included = this.#merged(files, inside, chain)
    const ids = SECTIONS.flatMap((section) =>
      [...(mapIn(included, section)?.entries.keys() ?? [])].map((name) => `${section}.${name}`),
    )
    // An include further down has come first, and knows these variables too.
    for (const id of ids) if (!this.#lookups.has(id)) this.#lookups.set(id, inside.lookup)
    return included
  }

  // ---- extends ----

  /** @param earlier the merged tree of the files before this one, whose services can be extended too */
  #extend(tree: MapNode, file: ComposeFile, scope: Scope, earlier: MapNode | undefined): MapNode {
    const services = mapIn(tree, 'services')
    if (!services) return tree
    const entries = new Map<string, Entry>()
    for (const [name, entry] of services.entries) {
      entries.set(name, { ...entry, node: this.#resolve(name, entry.node, { tree, file, scope, earlier }, []) })
    }
    const section = tree.entries.get('services')!
    return {
      ...tree,
      entries: new Map(tree.entries).set('services', { ...section, node: { ...services, entries } }),
    }
  }

  #resolve(name: string, node: Node, from: Source, chain: readonly Link[]): Node {
    const clause = node.kind === 'map' && !node.tag ? mapIn(node, 'extends') : undefined
    if (node.kind !== 'map' || !clause || clause.tag) return node
    const id = `${from.file.path ?? from.file.name}#${name}`
    const links = [...chain, { id, name, at: clause.at }]
    const start = chain.findIndex((link) => link.id === id)
    if (start >= 0) {
      const cycle = links.slice(start)
      const names = cycle.map((link) => link.name).join(' → ')
      const where = cycle.slice(0, -1).map(({ at }) => place(at))
      throw new ComposeError(cycle[0]!.at, `circular reference with extends: ${names} (${where.join(', ')})`)
    }
    if (links.length > LIMITS.nesting)
      throw new ComposeError(clause.at, `more than ${LIMITS.nesting} levels of extends`)
    const target = textOf(field(clause, 'service')!)
    const path = given(clause, 'file')
    const source = path ? this.#otherFile(textOf(path), from, path.at) : from
    const base = serviceOf(source.tree, target) ?? (source.earlier && serviceOf(source.earlier, target))
    if (!base) {
      const known = [...(mapIn(source.tree, 'services')?.entries.keys() ?? [])].filter((one) => one !== name)
      throw new ComposeError(
        field(clause, 'service')!.at,
        `cannot extend service ${quote(name)}: service ${quote(target)} not found in ${source.file.name}${didYouMean(target, known)}`,
      )
    }
    const resolved = this.#resolve(target, base, source, links)
    this.#settings.size.addTree(resolved)
    const own: MapNode = { ...node, entries: new Map([...node.entries].filter(([key]) => key !== 'extends')) }
    return resolved.kind === 'map' ? this.#merger.services(resolved, own) : own
  }

  #otherFile(path: string, from: Source, at: Position): Source {
    const file = this.#readFile(path, from.scope.directory, from.file, at)
    if (file.path === from.file.path) return from
    const scope = { ...from.scope, directory: dirname(file.path) }
    const known = this.#extended.get(scope.lookup) ?? new Map<string, MapNode>()
    const tree = known.get(file.path) ?? this.#tree(file, scope)
    this.#extended.set(scope.lookup, known.set(file.path, tree))
    return { tree, file, scope, earlier: undefined }
  }
}

/** A file in which `extends` looks for a service. */
interface Source {
  readonly tree: MapNode
  readonly file: ComposeFile
  readonly scope: Scope
  readonly earlier: MapNode | undefined
}

/** One service in a chain of `extends`. The chain is recorded to detect cycles. */
interface Link {
  readonly id: string
  readonly name: string
  readonly at: Position
}

function serviceOf(tree: MapNode, name: string): Node | undefined {
  const services = mapIn(tree, 'services')
  const node = services && field(services, name)
  if (node?.kind === 'scalar') return { kind: 'map', entries: new Map(), at: node.at }
  return node
}

/** @throws {ComposeError} with the position `at` */
function findFile(
  path: string,
  directory: string,
  by: ComposeFile,
  at: Position,
): { readonly name: string; readonly path: string } {
  if (REMOTE.test(path)) {
    throw new ComposeError(at, `${quote(path)} is not a local file: download it first`)
  }
  const whole = resolve(absolute(directory, path))
  // messages show the path relative to the user's working directory
  const shown = isAbsolute(path) || isAbsolute(by.name) || by.path === undefined ? whole : join(dirname(by.name), path)
  const isBeside = by.path !== undefined && dirname(by.path) === resolve(directory)
  return { name: isBeside ? shown : whole, path: whole }
}

/**
 * Joins a file with the objects of a file that it includes. If both define an object, such as a service, `own` overrides the included
 * definition, as in Compose.
 */
function union(
  own: MapNode,
  imported: MapNode,
  includedAt: Position,
  warn: (message: string) => void,
  merger: Merger,
): MapNode {
  const whole = new Map(own.entries)
  for (const section of SECTIONS) {
    const added = mapIn(imported, section)
    if (!added) continue
    const present = mapIn(own, section)
    const entries = new Map(added.entries)
    for (const [name, entry] of present?.entries ?? []) {
      const other = added.entries.get(name)
      if (!other || identity(other.node) === identity(entry.node)) entries.set(name, entry)
      else {
        warn(
          `${place(entry.keyAt)}: ${section}.${name} overrides that of ${place(other.keyAt)}, which is included at ${place(includedAt)}`,
        )
        entries.set(name, { ...entry, node: merger.objects(section, other.node, entry.node) })
      }
    }
    const keyAt = whole.get(section)?.keyAt ?? includedAt
    whole.set(section, { keyAt, node: { kind: 'map', entries, at: keyAt } })
  }
  return { ...own, entries: whole }
}
