// A fragment contains the chains and set elements that one source (a service, the peers, a container on this node, …) adds to this node's
// nftables. The complete ruleset consists of fixed tables and all fragments. To change the ruleset, only the difference between the old and
// the new fragments is loaded.

import { atOnce, type Steps } from '../../lib/async/slices.ts'
import type { IpFamily } from '../../lib/ip/cidr.ts'
import { DATA_PLANE_TABLE, type DataPlaneConfig } from '../records/data-plane-config.ts'
import { BALANCED_TABLE } from './balanced-replies.ts'

/**
 * `host` is the table in the host's namespace. The others are in the data plane's namespace: `dataPlane` is its inet table, `bridge` and
 * `balanced` are its bridge tables.
 */
export type TableName = 'host' | 'dataPlane' | 'bridge' | 'balanced'

export interface SetElement {
  readonly table: TableName
  readonly set: string
  /** The element's key in nft's syntax, such as `"br4097" . 10.0.1.2`. */
  readonly key: string
  /** Value in a map; empty in a set. */
  readonly value: string
}

export interface Members {
  readonly family: IpFamily
  readonly addresses: readonly string[]
  readonly numbers: NumberRange
}

export interface NumberRange {
  readonly shard: number
  readonly first: number
}

export interface Fragment {
  /** The rules of each chain in the data plane's inet table, by the chain's name. */
  readonly chains: ReadonlyMap<string, string>
  /** Rules of chains in the data plane's bridge table, by the chain's name. */
  readonly bridgeChains: ReadonlyMap<string, string>
  readonly elements: readonly SetElement[]
  /** End points between which the chains balance connections, by the chain's name. */
  readonly members: ReadonlyMap<string, Members>
}

export const EMPTY_FRAGMENT: Fragment = {
  chains: new Map(),
  bridgeChains: new Map(),
  elements: [],
  members: new Map(),
}

export function elementFragment(elements: readonly SetElement[]): Fragment {
  return { ...EMPTY_FRAGMENT, elements }
}

/** Puts each address into the data plane's set for its IP family: `NAME4` or `NAME6`. */
export function addressFragment(name: 'draining' | 'confined', addresses: readonly string[]): Fragment {
  return elementFragment(
    addresses.map((key) => ({ table: 'dataPlane', set: `${name}${key.includes(':') ? 6 : 4}`, key, value: '' })),
  )
}

/** An nft script for each namespace. Each script is a single transaction; an empty script changes nothing. */
export interface Scripts {
  readonly host: string
  readonly dataPlane: string
}

function tableRef(config: Pick<DataPlaneConfig, 'hostTable'>, table: TableName): string {
  if (table === 'host') return `inet ${config.hostTable}`
  if (table === 'balanced') return `bridge ${BALANCED_TABLE}`
  return `${table === 'bridge' ? 'bridge' : 'inet'} ${DATA_PLANE_TABLE}`
}

interface Sum {
  /** Rules of each chain, by the chain's table and name in nft's syntax: `inet swarmctl refuse`. */
  readonly chains: ReadonlyMap<string, string>
  readonly elements: ReadonlyMap<string, SetElement>
}

/** Merges the chains and elements of several fragments. If two fragments have the same chain or element, the later fragment wins. */
function sumOf(config: DataPlaneConfig, fragments: Iterable<Fragment>): Sum {
  return atOnce(sumSteps(config, fragments))
}

function* sumSteps(config: DataPlaneConfig, fragments: Iterable<Fragment>): Steps<Sum> {
  const [routed, bridged] = [tableRef(config, 'dataPlane'), tableRef(config, 'bridge')]
  const chains = new Map<string, string>()
  const elements = new Map<string, SetElement>()
  for (const fragment of fragments) {
    for (const [name, body] of fragment.chains) chains.set(`${routed} ${name}`, body)
    for (const [name, body] of fragment.bridgeChains) chains.set(`${bridged} ${name}`, body)
    for (const element of fragment.elements) elements.set(`${element.table} ${element.set} ${element.key}`, element)
    yield
  }
  return { chains, elements }
}

/** Creates nft commands that add or delete elements. There is only one command for each set, since nft is slow with many commands. */
function* elementCommands(
  config: DataPlaneConfig,
  verb: 'add' | 'delete',
  elements: Iterable<SetElement>,
): Steps<Record<'host' | 'dataPlane', string[]>> {
  const bySet = new Map<string, { readonly table: TableName; readonly set: string; readonly texts: string[] }>()
  for (const { table, set, key, value } of elements) {
    // Do not use `tableRef` in this key: the host's table may have the same name as the data plane's.
    const ref = `${table} ${set}`
    const found = bySet.get(ref) ?? { table, set, texts: [] }
    found.texts.push(value === '' || verb === 'delete' ? key : `${key} : ${value}`)
    bySet.set(ref, found)
    yield
  }
  const commands: Record<'host' | 'dataPlane', string[]> = { host: [], dataPlane: [] }
  for (const { table, set, texts } of bySet.values()) {
    commands[table === 'host' ? 'host' : 'dataPlane'].push(
      `${verb} element ${tableRef(config, table)} ${set} { ${texts.join(', ')} }`,
    )
  }
  return commands
}

const script = (commands: readonly string[]) => (commands.length === 0 ? '' : `${commands.join('\n')}\n`)

/** Creates scripts that add all fragments to new tables. The fragments must not change before the last step is done. */
export function* additions(config: DataPlaneConfig, fragments: Iterable<Fragment>): Steps<Scripts> {
  const sum = yield* sumSteps(config, fragments)
  const byTable = new Map<string, string[]>()
  for (const [chain, body] of sum.chains) {
    const at = chain.lastIndexOf(' ')
    const [table, text] = [chain.slice(0, at), `  chain ${chain.slice(at + 1)} {\n    ${body}\n  }`]
    const others = byTable.get(table)
    if (others) others.push(text)
    else byTable.set(table, [text])
    yield
  }
  const blocks = [...byTable].flatMap(([table, chains]) => [`table ${table} {`, ...chains, '}'])
  const elements = yield* elementCommands(config, 'add', sum.elements.values())
  return { host: script(elements.host), dataPlane: script([...blocks, ...elements.dataPlane]) }
}

/**
 * Creates scripts that only change what differs between `before` and `after`. Old elements are added once more before they are deleted,
 * since nft fails when it has to delete a missing element. The script still fails if another program has changed an element's value; the
 * caller then loads all tables again.
 */
export function difference(config: DataPlaneConfig, before: Iterable<Fragment>, after: Iterable<Fragment>): Scripts {
  const old = sumOf(config, before)
  const now = sumOf(config, after)
  const same = (id: string, element: SetElement) => old.elements.get(id)?.value === element.value
  const gone = [...old.elements].filter(([id, element]) => now.elements.get(id)?.value !== element.value)
  const come = [...now.elements].filter(([id, element]) => !same(id, element))
  const rewritten = [...now.chains].filter(([chain, body]) => old.chains.get(chain) !== body)
  const dropped = [...old.chains.keys()].filter((chain) => !now.chains.has(chain))
  const values = (pairs: readonly [string, SetElement][]) => pairs.map(([, element]) => element)
  const commands = (verb: 'add' | 'delete', pairs: readonly [string, SetElement][]) =>
    atOnce(elementCommands(config, verb, values(pairs)))
  const again = commands('add', gone)
  const removals = commands('delete', gone)
  const entries = commands('add', come)
  const emptied = (chain: string) => [`add chain ${chain}`, `flush chain ${chain}`]
  return {
    host: script([...again.host, ...removals.host, ...entries.host]),
    dataPlane: script([
      // Add the chains that will be deleted, in case another program has already deleted them: the old elements added below refer to them.
      ...dropped.flatMap(emptied),
      ...rewritten.flatMap(([chain, body]) => [
        ...emptied(chain),
        ...body.split('\n').map((rule) => `add rule ${chain} ${rule.trim()}`),
      ]),
      ...again.dataPlane,
      ...removals.dataPlane,
      ...entries.dataPlane,
      ...dropped.map((chain) => `delete chain ${chain}`),
    ]),
  }
}
