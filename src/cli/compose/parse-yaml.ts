// Parses YAML into a tree with positions, with the same result as docker's parser. Anchors and merge keys are resolved,
// and duplicate keys are an error.

import { ComposeError, type Entry, type MapNode, type MergeTag, type Node, type Position, place } from './node.ts'
import { parseDocument, type WrittenNode, type WrittenPair } from './yaml/parse-document.ts'
import { type Resolved, resolvePlain } from './yaml/resolve-scalar.ts'
import { type Mark, YamlProblem } from './yaml/text-cursor.ts'

const MAX_DEPTH = 100
/**
 * The largest file that is read. Real stack files are smaller, and parsing a file of this size takes about a second.
 */
export const MAX_FILE_BYTES = 4 * 2 ** 20

export interface YamlLimits {
  readonly bytes: number
  /**
   * The largest number of nodes in the tree. Without this limit, a small file with many aliases could fill the memory.
   */
  readonly nodes: number
}

const COMPOSE_LIMITS: YamlLimits = { bytes: MAX_FILE_BYTES, nodes: 200_000 }

/** Any character that YAML does not allow, such as most control characters. docker's parser refuses them too. */
const CONTROL = /[^\t\n\r\x20-\x7e\x85\xa0-\ufffd]/

const LINE_END = /\r\n|[\n\r\u0085\u2028\u2029]/

const YAML_TAG = 'tag:yaml.org,2002:'

export interface ParsedFile {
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
  refuseControls(text, file)
  const builder = new TreeBuilder(file, limits.nodes)
  try {
    const { root: written, count } = parseDocument(text, MAX_DEPTH)
    const root = written && builder.build(written, 0)
    if (root?.kind !== 'map') {
      const hint = text.trim() === '' ? ': the file is empty' : ''
      throw new ComposeError(root?.at ?? { file, line: 1, column: 1 }, `top-level object must be a mapping${hint}`)
    }
    const more = count > 1 ? [`${file}: only the first of its ${count} documents is read`] : []
    return { root, warnings: [...more, ...builder.warnings] }
  } catch (error) {
    if (error instanceof YamlProblem) {
      throw new ComposeError(builder.position(error.at), `yaml: ${error.message}${hiddenSpace(text, error.at)}`)
    }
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

function refuseControls(text: string, file: string): void {
  const at = text.search(CONTROL)
  if (at < 0) return
  const before = text.slice(0, at).split(LINE_END)
  const code = text.charCodeAt(at).toString(16).toUpperCase().padStart(4, '0')
  throw new ComposeError(
    { file, line: before.length, column: before.at(-1)!.length + 1 },
    `yaml: control characters are not allowed: U+${code}`,
  )
}

class TreeBuilder {
  readonly warnings: string[] = []
  readonly #file: string
  readonly #maxNodes: number
  readonly #anchors = new Map<string, WrittenNode>()
  /** Anchors whose value is not complete yet. An alias to such an anchor would contain itself. */
  readonly #open = new Set<string>()
  #count = 0

  constructor(file: string, maxNodes: number) {
    this.#file = file
    this.#maxNodes = maxNodes
  }

  position({ line, column }: Mark): Position {
    return { file: this.#file, line: line + 1, column: column + 1 }
  }

  build(node: WrittenNode, depth: number): Node {
    const at = this.position(node.at)
    if (++this.#count > this.#maxNodes) throw new ComposeError(at, 'yaml: document contains excessive aliasing')
    if (depth > MAX_DEPTH) throw new ComposeError(at, `yaml: more than ${MAX_DEPTH} levels of nesting`)
    if (node.kind === 'alias') return this.#follow(node.name, at, depth)
    const { anchor } = node
    if (anchor === undefined) return this.#read(node, at, depth)
    // Several anchors can have the same name. An alias refers to the last such anchor before the alias.
    this.#anchors.set(anchor, node)
    this.#open.add(anchor)
    const built = this.#read(node, at, depth)
    this.#open.delete(anchor)
    return built
  }

  #follow(name: string, at: Position, depth: number): Node {
    const target = this.#anchors.get(name)
    if (!target) throw new ComposeError(at, `yaml: unknown anchor '${name}' referenced`)
    if (this.#open.has(name)) throw new ComposeError(at, `yaml: anchor '${name}' value contains itself`)
    return this.build(target, depth + 1)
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
      case 'scalar': {
        const { isTime, ...scalar } = scalarOf(node.text, node.isPlain, tag, at)
        if (isTime) {
          const quoted = JSON.stringify(node.text)
          this.warnings.push(`${place(at)}: ${node.text} is a time, and is read as "${scalar.value}": write ${quoted}`)
        }
        return { kind: 'scalar', ...scalar, at }
      }
    }
  }

  #map(pairs: readonly WrittenPair[], at: Position, depth: number): MapNode {
    const entries = new Map<string, Entry>()
    let merged: Node | undefined
    for (const pair of pairs) {
      const key = this.build(pair.key, depth + 1)
      const isMerge = pair.key.kind === 'scalar' && pair.key.isPlain && pair.key.text === '<<'
      if (key.kind !== 'scalar' || typeof key.value !== 'string') {
        throw new ComposeError(key.at, `Non-string key${key.kind === 'scalar' ? `: ${String(key.value)}` : ''}`)
      }
      const earlier = entries.get(key.value)
      if (earlier || (isMerge && merged)) {
        const line = earlier?.keyAt.line ?? merged!.at.line
        throw new ComposeError(key.at, `yaml: mapping key "${key.value}" already defined at line ${line}`)
      }
      const node = this.build(pair.value, depth + 1)
      if (isMerge) merged = node
      else entries.set(key.value, { keyAt: key.at, node })
    }
    if (merged) mergeInto(entries, merged)
    return { kind: 'map', entries, at }
  }
}

/**
 * Applies a merge key (`<<`), whose value is a mapping or a list of mappings. `entries` takes precedence over these
 * mappings, and each mapping over the mappings after it.
 */
function mergeInto(entries: Map<string, Entry>, source: Node): void {
  const maps = source.kind === 'list' ? source.items : [source]
  for (const map of maps) {
    if (map.kind !== 'map') {
      throw new ComposeError(map.at, 'yaml: map merge requires map or sequence of maps as the value')
    }
    for (const [key, entry] of map.entries) if (!entries.has(key)) entries.set(key, entry)
  }
}

/** @throws {ComposeError} if the text does not have the type of its tag, as in `!!int abc` */
function scalarOf(text: string, isPlain: boolean, tag: string | undefined, at: Position): Resolved {
  if (tag === undefined) return isPlain ? resolvePlain(text) : { value: text }
  const type = tag.startsWith(YAML_TAG) ? tag.slice(YAML_TAG.length) : 'str'
  if (type === 'binary') return { value: Buffer.from(text, 'base64').toString() }
  if (!['null', 'bool', 'int', 'float', 'timestamp'].includes(type)) return { value: text }
  const resolved = resolvePlain(text)
  const found = typeOf(resolved)
  if (found === type) return resolved
  if (found === 'int' && type === 'float') return { ...resolved, isFloat: true }
  throw new ComposeError(at, `yaml: cannot decode !!${found} \`${text}\` as a !!${type}`)
}

function typeOf({ value, isFloat, isTime }: Resolved): string {
  if (value === null) return 'null'
  if (typeof value === 'string') return isTime ? 'timestamp' : 'str'
  if (typeof value === 'boolean') return 'bool'
  return isFloat ? 'float' : 'int'
}
