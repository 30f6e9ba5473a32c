// Reads and writes import files: a whole Swarm in YAML that users can edit and keep in git. Objects have the fields of
// the API. They refer to each other by name, because ids differ between clusters.

import { statSync } from 'node:fs'
import type { ConfigSpec, NodeSpec, SecretSpec, ServiceSpec, SwarmSpec } from '../../../../api/spec.ts'
import type { WantedNetwork } from '../../../../api/stacks/stack-plan.ts'
import { exactInteger, parseExactJson } from '../../../../lib/encoding/exact-json.ts'
import { bytesSize } from '../../../../lib/go-text/units.ts'
import { compareText } from '../../../../lib/text/compare-text.ts'
import { suggestions } from '../../../../lib/text/suggest.ts'
import { ComposeError, type Entry, isNull, type MapNode, type Node } from '../../../compose/node.ts'
import { damageInYaml, parseYaml, type YamlLimits } from '../../../compose/parse-yaml.ts'
import { writeYaml, type YamlMap, type YamlValue } from '../../../compose/write-yaml.ts'
import { CliError, orExplain } from '../../../line/cli-error.ts'
import { decodeText, readBytes } from '../../../line/text-file.ts'
import type { Places } from './places.ts'

const FORMAT = 2
/** The file formats that can be read. Format 1 differs only in that it does not say which node has each slot's data (`places`). */
const READ_FORMATS: readonly unknown[] = [1, FORMAT]

/**
 * The size limits of an import file. A Swarm with many large configs (up to 1,000 KiB each) can exceed them, and must then be imported in
 * several files, with --only.
 */
export const SWARM_FILE_LIMITS: YamlLimits = { bytes: 32 * 2 ** 20, nodes: 2_000_000 }

export interface SwarmSettings {
  readonly Spec?: SwarmSpec
  readonly DefaultAddrPool?: readonly string[]
  readonly SubnetSize?: number
  readonly DataPathPort?: number
}

/** Each map has the objects of one kind by name, and the objects themselves have no `Name`. */
export interface SwarmFile {
  readonly swarm: SwarmSettings
  /** The specs of the nodes, by host name. */
  readonly nodes: ReadonlyMap<string, NodeSpec>
  readonly networks: ReadonlyMap<string, Omit<WantedNetwork, 'Name'>>
  /** Secrets without their contents, which are in `sealed`. */
  readonly secrets: ReadonlyMap<string, Omit<SecretSpec, 'Data'>>
  readonly configs: ReadonlyMap<string, ConfigSpec>
  /** Services refer to networks, secrets and configs by name, not by id. */
  readonly services: ReadonlyMap<string, ServiceSpec>
  /** The node that has the data of each slot, as far as it is known. */
  readonly places: Places
  /** The contents of the secrets as the text of an encrypted age file, or ''. */
  readonly sealed: string
}

const SECTIONS = [
  'format',
  'swarm',
  'nodes',
  'places',
  'networks',
  'secrets',
  'configs',
  'services',
  'sealed-secrets',
] as const
type Section = (typeof SECTIONS)[number]

const HEAD = `# A Swarm as "swarmctl swarm import" has read it, with the fields of the Docker Engine API (durations in nanoseconds).
# "swarmctl swarm import --apply FILE" makes it in another cluster. What is taken out here is not made.
`

/** @throws {CliError} if the file would be too large to read again */
export function writeSwarmFile(file: SwarmFile): string {
  // A first check with an estimate saves the conversion of a Swarm that is far too large. `Data` is base64, which is a
  // third larger than the text.
  requireReadable([...file.configs.values()].reduce((sum, { Data = '' }) => sum + Data.length * 0.75, 0))
  const named = (objects: ReadonlyMap<string, object>, convert: (object: object) => YamlMap = yamlMap): YamlMap =>
    new Map([...objects].toSorted(([a], [b]) => compareText(a, b)).map(([name, object]) => [name, convert(object)]))
  const sections: Readonly<Record<Section, YamlValue>> = {
    format: FORMAT,
    swarm: yamlMap(file.swarm),
    nodes: named(file.nodes),
    places: placesYaml(file.places),
    networks: named(file.networks),
    secrets: named(file.secrets),
    configs: named(file.configs, readableConfig),
    services: named(file.services),
    'sealed-secrets': file.sealed,
  }
  const parts = SECTIONS.filter((name) => name !== 'sealed-secrets' || file.sealed !== '').map((name) =>
    writeYaml(new Map([[name, sections[name]]])),
  )
  const text = `${HEAD}\n${parts.join('\n')}`
  requireReadable(Buffer.byteLength(text))
  return text
}

function requireReadable(sizeBytes: number): void {
  if (sizeBytes <= SWARM_FILE_LIMITS.bytes) return
  throw new CliError(
    `the file would have ${bytesSize(sizeBytes)}, and ${bytesSize(SWARM_FILE_LIMITS.bytes)} at most can be read again: import the Swarm in parts, with --only stack=NAME`,
  )
}

/** Writes the contents of a config as text if they are valid UTF-8, else as base64. */
function readableConfig(config: ConfigSpec): YamlMap {
  const { Data = '', ...rest } = config
  const bytes = Buffer.from(Data, 'base64')
  const text = bytes.toString()
  return yamlMap({ ...rest, ...(Buffer.from(text).equals(bytes) ? { Text: text } : { Data }) })
}

/** @throws {CliError} with the position of the error */
export function readSwarmFile(path: string): SwarmFile {
  const sizeBytes = statSync(path, { throwIfNoEntry: false })?.size ?? 0
  if (sizeBytes > 2 * SWARM_FILE_LIMITS.bytes) throw tooLarge(path, sizeBytes)
  const bytes = orExplain(() => readBytes(path, 2 * SWARM_FILE_LIMITS.bytes))
  const text = orExplain(() => decodeText(bytes, path, (lines) => damageInYaml(lines, SWARM_FILE_LIMITS)))
  return parseSwarmFile(text, path)
}

const tooLarge = (path: string, sizeBytes: number) =>
  new CliError(`${path}: the file is too large: ${bytesSize(sizeBytes)}, ${bytesSize(SWARM_FILE_LIMITS.bytes)} at most`)

/** @throws {CliError} with the position of the error */
export function parseSwarmFile(text: string, path: string): SwarmFile {
  const sizeBytes = Buffer.byteLength(text)
  if (sizeBytes > SWARM_FILE_LIMITS.bytes) throw tooLarge(path, sizeBytes)
  const { root } = parseYaml(text, path, SWARM_FILE_LIMITS)
  requireFormat(root)
  for (const [key, { keyAt }] of root.entries) {
    if (SECTIONS.some((section) => section === key)) continue
    const near = suggestions(key, SECTIONS)[0]
    throw new ComposeError(keyAt, `unknown section ${key}${near === undefined ? '' : `: did you mean ${near}?`}`)
  }
  const section = <T>(name: Section, read: (node: MapNode, name: string) => T): ReadonlyMap<string, T> =>
    new Map([...entriesOf(root.entries.get(name), name)].map(([key, entry]) => [key, read(mapping(entry, key), key)]))
  const swarm = root.entries.get('swarm')
  return {
    swarm: swarm && !isNull(swarm.node) ? objectOf<SwarmSettings>(mapping(swarm, 'swarm')) : {},
    nodes: section('nodes', objectOf<NodeSpec>),
    places: readPlaces(entriesOf(root.entries.get('places'), 'places')),
    networks: section('networks', objectOf<Omit<WantedNetwork, 'Name'>>),
    secrets: section('secrets', objectOf<Omit<SecretSpec, 'Data'>>),
    configs: section('configs', config),
    services: section('services', service),
    sealed: textOf(root.entries.get('sealed-secrets')),
  }
}

function requireFormat(root: MapNode): void {
  const node = root.entries.get('format')?.node
  if (node?.kind === 'scalar' && READ_FORMATS.includes(node.value)) return
  if (node?.kind === 'scalar' && typeof node.value === 'number') {
    throw new ComposeError(
      node.at,
      `the file has format ${node.value}, and this swarmctl reads formats ${READ_FORMATS.join(' and ')}`,
    )
  }
  throw new ComposeError(
    node?.at ?? root.at,
    `this is no file of "swarmctl swarm import": it has no "format: ${FORMAT}". Compose files are for "swarmctl stack deploy"`,
  )
}

function entriesOf(entry: Entry | undefined, name: string): ReadonlyMap<string, Entry> {
  return entry === undefined || isNull(entry.node) ? new Map() : mapping(entry, name).entries
}

/**
 * Returns the entry's mapping. Null counts as an empty mapping, because a key has the value null once the user has deleted all below it.
 */
function mapping({ node }: Entry, name: string): MapNode {
  if (node.kind === 'map') return node
  if (isNull(node)) return { kind: 'map', entries: new Map(), at: node.at }
  throw new ComposeError(node.at, `${name} must be a mapping`)
}

const objectOf = <T>(node: MapNode): T => jsonOf(node) as T

function textOf(entry: Entry | undefined): string {
  if (entry === undefined || isNull(entry.node)) return ''
  const { node } = entry
  if (node.kind === 'scalar' && typeof node.value === 'string') return node.value
  throw new ComposeError(node.at, 'must be a text')
}

/** The section `places`. Its keys name slots as `service ps` does, such as `shop_db.1`. */
function placesYaml(places: Places): YamlMap {
  return new Map(
    [...places]
      .toSorted(([a], [b]) => compareText(a, b))
      .flatMap(([name, slots]) => [...slots].map(([slot, host]) => [`${name}.${slot}`, host])),
  )
}

function readPlaces(entries: ReadonlyMap<string, Entry>): Places {
  const places = new Map<string, Map<number, string>>()
  for (const [key, { keyAt, node }] of entries) {
    const [, name, slot] = /^(.+)\.([1-9]\d{0,8})$/.exec(key) ?? []
    if (name === undefined) throw new ComposeError(keyAt, `places: ${key} must be SERVICE.SLOT, such as db.1`)
    if (node.kind !== 'scalar' || typeof node.value !== 'string' || !/^\S{1,255}$/.test(node.value))
      throw new ComposeError(node.at, `places: ${key} must have the host name of a node`)
    places.set(name, (places.get(name) ?? new Map<number, string>()).set(Number(slot), node.value))
  }
  return places
}

function config(node: MapNode, name: string): ConfigSpec {
  const [text, data] = ['Text', 'Data'].map((key) => node.entries.get(key))
  if ((text === undefined) === (data === undefined)) {
    throw new ComposeError(node.at, `config ${name} must have its contents either as Text or, in base64, as Data`)
  }
  const { Text: _text, ...rest } = objectOf<ConfigSpec & { readonly Text?: string }>(node)
  if (text) return { ...rest, Data: Buffer.from(textOf(text)).toString('base64') }
  const base64 = textOf(data).replace(/\s/g, '')
  if (Buffer.from(base64, 'base64').toString('base64') !== base64) {
    throw new ComposeError(data!.node.at, `config ${name}: Data is no base64`)
  }
  return { ...rest, Data: base64 }
}

/** Checks the types of the fields that swarmctl reads. The cluster checks all other fields. */
function service(node: MapNode): ServiceSpec {
  const template = below(node, 'TaskTemplate')
  const container = below(template, 'ContainerSpec')
  for (const item of itemsOf(container, 'Secrets')) requireName(item, 'SecretName')
  for (const item of itemsOf(container, 'Configs')) requireName(item, 'ConfigName')
  for (const item of itemsOf(template, 'Networks')) requireName(item, 'Target')
  for (const item of itemsOf(container, 'Mounts')) {
    if (item.kind !== 'map') throw new ComposeError(item.at, 'a mount must be a mapping')
    textOf(item.entries.get('Source'))
  }
  for (const item of itemsOf(below(template, 'Placement'), 'Constraints')) {
    if (item.kind !== 'scalar' || typeof item.value !== 'string') throw new ComposeError(item.at, 'must be a text')
  }
  return objectOf<ServiceSpec>(node)
}

function itemsOf(node: MapNode | undefined, key: string): readonly Node[] {
  const list = node?.entries.get(key)?.node
  if (list === undefined || isNull(list)) return []
  if (list.kind !== 'list') throw new ComposeError(list.at, 'must be a list')
  return list.items
}

function below(node: MapNode | undefined, key: string): MapNode | undefined {
  const entry = node?.entries.get(key)
  return entry && !isNull(entry.node) ? mapping(entry, key) : undefined
}

function requireName(item: Node, name: string): void {
  const found = item.kind === 'map' ? item.entries.get(name)?.node : undefined
  if (found?.kind === 'scalar' && typeof found.value === 'string' && found.value !== '') return
  throw new ComposeError(item.at, `${name} must be a name`)
}

// Converts the API's JSON to YAML and back, without losing fields or digits of 64-bit numbers.

/**
 * Mappings whose values must be strings. Without this check, YAML would read `ssd: true` as a boolean and `id: 0440` as
 * a number.
 */
const TEXTS: ReadonlySet<string> = new Set(['Labels', 'Options', 'DriverOpts', 'Sysctls', 'AuxiliaryAddresses'])

/** @param value a result of `parseExactJson` */
function yamlOf(value: unknown): YamlValue {
  if (Array.isArray(value)) return value.map(yamlOf)
  if (typeof value !== 'object') return value as YamlValue
  return value === null ? null : yamlMap(value)
}

function yamlMap(object: object): YamlMap {
  const entries = Object.entries(object).filter(([, value]) => value !== undefined)
  const exact = new Map(entries.map(([key]) => [key, exactInteger(object, key)]))
  const hasDigits = [...exact.values()].some((digits) => digits !== undefined)
  return new Map(
    entries
      .filter(([key]) => key !== 'Digits' || !hasDigits)
      .map(([key, value]) => [key, exact.get(key) ?? yamlOf(value)]),
  )
}

/**
 * Returns the same value as `parseExactJson` for equivalent JSON.
 * @throws {ComposeError} if JSON cannot represent a value, such as infinity
 */
function jsonOf(node: Node): unknown {
  return parseExactJson(jsonText(node))
}

function jsonText(node: Node): string {
  switch (node.kind) {
    case 'list':
      return `[${node.items.map(jsonText).join(',')}]`
    case 'map':
      return `{${[...node.entries]
        .map(([key, entry]) => {
          if (TEXTS.has(key)) requireTexts(key, entry.node)
          return `${JSON.stringify(key)}:${jsonText(entry.node)}`
        })
        .join(',')}}`
    case 'scalar': {
      const { value, at } = node
      if (typeof value === 'bigint') return String(value)
      if (typeof value === 'number' && !Number.isFinite(value)) throw new ComposeError(at, 'must be a number')
      return JSON.stringify(value)
    }
  }
}

function requireTexts(name: string, node: Node): void {
  if (node.kind !== 'map') return
  for (const [key, { node: value }] of node.entries) {
    if (value.kind === 'scalar' && typeof value.value === 'string') continue
    throw new ComposeError(value.at, `${name}: ${key} must be a text: put it in quotes`)
  }
}
