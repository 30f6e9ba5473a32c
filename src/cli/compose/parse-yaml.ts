// Parses YAML into a tree with positions. Anchors and merge keys are resolved, and duplicate keys are an error.

import { LIMITS } from '../../api/limits.ts'
import { DAMAGE, firstDamage } from '../line/text-file.ts'
import {
  ComposeError,
  type Entry,
  isNull,
  type MapNode,
  type MergeTag,
  type Node,
  type Position,
  place,
} from './node.ts'
import { parseDocuments, type WrittenNode, type WrittenPair } from './yaml/parse-document.ts'
import { type Resolved, resolvePlain } from './yaml/resolve-scalar.ts'
import { type Mark, YamlProblem } from './yaml/text-cursor.ts'

export interface YamlLimits {
  readonly bytes: number
  /** The maximum number of keys and values. Each alias counts as a copy of its anchor. */
  readonly nodes: number
}

const COMPOSE_LIMITS: YamlLimits = { bytes: LIMITS.textFileBytes, nodes: LIMITS.fileValues }
const MAX_DEPTH = LIMITS.nesting

const LINE_END = /\r\n|[\n\r]/

const YAML_TAG = 'tag:yaml.org,2002:'

export interface ParsedFile {
  /** The first document that is not empty. */
  readonly root: MapNode
  /** Warnings about parts of the file that are ignored or have an unexpected type. */
  readonly warnings: readonly string[]
}

/** @throws {ComposeError} if the text is not YAML or its top level is not a mapping */
export function parseYaml(text: string, file: string, limits: YamlLimits = COMPOSE_LIMITS): ParsedFile {
  const sizeBytes = Buffer.byteLength(text)
  if (sizeBytes > limits.bytes) {
    throw new ComposeError(
      { file, line: 1, column: 1 },
      `the file is too large: ${sizeBytes} bytes, ${limits.bytes} at most`,
    )
  }
  refuseBinary(text, file)
  const builder = new TreeBuilder(file, limits.nodes)
  let root: Node | undefined
  let count = 0
  try {
    for (const written of parseDocuments(text, { depth: MAX_DEPTH, nodes: limits.nodes })) {
      count++
      if (!root || isNull(root)) root = builder.build(written, 0)
    }
  } catch (error) {
    if (!(error instanceof YamlProblem)) throw error
    // A syntax error after the first document is not fatal, because Docker reads only the first document and accepts such a file.
    if (!root || isNull(root))
      throw new ComposeError(builder.position(error.at), `yaml: ${error.message}${hiddenSpace(text, error.at)}`)
    count++
  }
  if (root?.kind !== 'map') {
    const hint = text.trim() === '' ? ': the file is empty' : ''
    throw new ComposeError(root?.at ?? { file, line: 1, column: 1 }, `top-level object must be a mapping${hint}`)
  }
  const more = count > 1 ? [`${file}: only the first of its ${count} documents is read`] : []
  return { root, warnings: [...more, ...builder.warnings] }
}

/** The `FindDamage` of YAML. */
export function damageInYaml(lines: readonly string[], limits: { readonly nodes: number } = COMPOSE_LIMITS): number {
  const damaged = (node: WrittenNode): readonly Mark[] => {
    if (node.kind === 'list') return node.items.flatMap(damaged)
    if (node.kind === 'map') return node.pairs.flatMap(({ key, value }) => [key, value].flatMap(damaged))
    return node.kind === 'scalar' && node.text.includes(DAMAGE) ? [node.at] : []
  }
  try {
    const [root] = parseDocuments(lines.join('\n'), { depth: MAX_DEPTH, nodes: limits.nodes })
    const [first] = root ? damaged(root) : []
    // YAML knows more line ends than `lines`, such as U+2028, so its line may lie behind the damage.
    return first ? Math.max(firstDamage(lines, first.line), firstDamage(lines)) : -1
  } catch (error) {
    if (error instanceof YamlProblem) return firstDamage(lines)
    throw error
  }
}

/**
 * Returns a hint if a non-breaking space may have caused the syntax error, else ''. YAML treats this character as a
 * letter, and text that was copied from a web page may contain it.
 */
function hiddenSpace(text: string, { line }: Mark): string {
  const lines = text.split(LINE_END).slice(0, line + 1)
  const found = lines.findLastIndex((each) => /[:-]\u00a0/.test(each))
  if (found < 0) return ''
  return `: line ${found + 1}, column ${lines[found]!.indexOf('\u00a0') + 1} has a no-break space (U+00A0): type a space`
}

function refuseBinary(text: string, file: string): void {
  const at = text.indexOf('\0')
  if (at < 0) return
  const before = text.slice(0, at).split(LINE_END)
  throw new ComposeError(
    { file, line: before.length, column: before.at(-1)!.length + 1 },
    'yaml: control characters are not allowed: U+0000',
  )
}

/** The value of an anchor. All its aliases share the one node. */
interface Anchored {
  readonly node: Node
  /** The number of nodes in the value, and the number of nesting levels below it. */
  readonly count: number
  readonly height: number
}

class TreeBuilder {
  readonly warnings: string[] = []
  readonly #file: string
  readonly #maxNodes: number
  /** The value of each anchor, by name. It is 'open' while the value is being built; an alias to it would then contain itself. */
  readonly #anchors = new Map<string, Anchored | 'open'>()
  #count = 0
  #deepest = 0

  constructor(file: string, maxNodes: number) {
    this.#file = file
    this.#maxNodes = maxNodes
  }

  position({ line, column }: Mark): Position {
    return { file: this.#file, line: line + 1, column: column + 1 }
  }

  build(node: WrittenNode, depth: number): Node {
    const at = this.position(node.at)
    if (node.kind === 'alias') return this.#follow(node.name, at, depth)
    if (++this.#count > this.#maxNodes) throw new ComposeError(at, `yaml: more than ${this.#maxNodes} keys and values`)
    this.#reach(depth, at)
    const { anchor } = node
    if (anchor === undefined) return this.#read(node, at, depth)
    const [count, deepest] = [this.#count, this.#deepest]
    this.#deepest = depth
    this.#anchors.set(anchor, 'open')
    const built = this.#read(node, at, depth)
    // Several anchors can have the same name. An alias refers to the one that begins last before it.
    if (this.#anchors.get(anchor) === 'open') {
      this.#anchors.set(anchor, { node: built, count: this.#count - count + 1, height: this.#deepest - depth })
    }
    this.#deepest = Math.max(deepest, this.#deepest)
    return built
  }

  #reach(depth: number, at: Position): void {
    if (depth > MAX_DEPTH) throw new ComposeError(at, `yaml: more than ${MAX_DEPTH} levels of nesting`)
    this.#deepest = Math.max(this.#deepest, depth)
  }

  #follow(name: string, at: Position, depth: number): Node {
    const target = this.#anchors.get(name)
    if (!target) throw new ComposeError(at, `yaml: unknown anchor '${name}' referenced`)
    if (target === 'open') throw new ComposeError(at, `yaml: anchor '${name}' value contains itself`)
    this.#count += target.count
    if (this.#count > this.#maxNodes) {
      throw new ComposeError(
        at,
        `yaml: document contains excessive aliasing: more than ${this.#maxNodes} keys and values`,
      )
    }
    this.#reach(depth + target.height, at)
    return target.node
  }

  #read(node: Exclude<WrittenNode, { readonly kind: 'alias' }>, at: Position, depth: number): Node {
    const merge = node.tag === '!reset' || node.tag === '!override' ? (node.tag.slice(1) as MergeTag) : undefined
    const tag = merge || node.tag === '!' ? undefined : node.tag
    if (tag !== undefined && !tag.startsWith(YAML_TAG)) {
      this.warnings.push(`${place(at)}: ignoring the tag ${tag}: only !reset and !override say something here`)
    }
    const built = this.#untagged(node, tag, at, depth)
    return merge ? { ...built, tag: merge } : built
  }

  #untagged(
    node: Exclude<WrittenNode, { readonly kind: 'alias' }>,
    tag: string | undefined,
    at: Position,
    depth: number,
  ): Node {
    switch (node.kind) {
      case 'map':
        return this.#map(node.pairs, at, depth)
      case 'list':
        return { kind: 'list', items: node.items.map((item) => this.build(item, depth + 1)), at }
      case 'scalar':
        return { kind: 'scalar', ...scalarOf(node.text, node.isPlain, tag), at }
    }
  }

  #map(pairs: readonly WrittenPair[], at: Position, depth: number): MapNode {
    const entries = new Map<string, Entry>()
    const merged: Node[] = []
    for (const pair of pairs) {
      const key = this.build(pair.key, depth + 1)
      const isMerge = pair.key.kind === 'scalar' && pair.key.isPlain && pair.key.text === '<<'
      if (key.kind !== 'scalar' || typeof key.value !== 'string') {
        throw new ComposeError(key.at, `Non-string key${key.kind === 'scalar' ? `: ${String(key.value)}` : ''}`)
      }
      const earlier = entries.get(key.value)
      if (earlier) {
        const { line } = earlier.keyAt
        throw new ComposeError(key.at, `yaml: mapping key "${key.value}" already defined at line ${line}`)
      }
      const node = this.build(pair.value, depth + 1)
      if (isMerge) merged.push(node)
      else entries.set(key.value, { keyAt: key.at, node })
    }
    for (const source of merged) mergeInto(entries, source)
    return { kind: 'map', entries, at }
  }
}

/**
 * Applies a merge key (`<<`), whose value is a mapping or a list of mappings. `entries` takes precedence over these
 * mappings, and each mapping over the mappings after it.
 */
function mergeInto(entries: Map<string, Entry>, source: Node): void {
  if (source.kind === 'scalar') {
    throw new ComposeError(source.at, 'yaml: map merge requires map or sequence of maps as the value')
  }
  if (source.kind === 'list') for (const item of source.items) mergeInto(entries, item)
  else for (const [key, entry] of source.entries) if (!entries.has(key)) entries.set(key, entry)
}

/**
 * Determines a scalar's value from its text and tag. If the text does not have the tag's type, as in `!!bool yes`, the tag is ignored; the
 * value is checked later against the type that its key requires.
 */
function scalarOf(text: string, isPlain: boolean, tag: string | undefined): Resolved {
  if (tag === undefined) return isPlain ? resolvePlain(text) : { value: text }
  const type = tag.startsWith(YAML_TAG) ? tag.slice(YAML_TAG.length) : 'str'
  if (type === 'binary') return { value: Buffer.from(text, 'base64').toString() }
  if (!['null', 'bool', 'int', 'float'].includes(type)) return { value: text }
  const resolved = resolvePlain(text)
  const isNumber = typeof resolved.value === 'number' || typeof resolved.value === 'bigint'
  return type === 'float' && isNumber ? { ...resolved, isFloat: true } : resolved
}
