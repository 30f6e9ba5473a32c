// Compares the desired kernel entries with the observed ones, and returns the command lines that remove the differences. The
// lines are in an order in which none refers to a missing entry. Used for all entries, and for the entries of a single change.

import { atOnce, type Steps } from '../../lib/async/slices.ts'
import {
  addLines,
  type EntryMap,
  entryDevice,
  entryKey,
  type KernelEntry,
  linkLine,
  OUTSIDE_TABLE,
  removeLines,
  sameEntry,
  type Tool,
  toolOf,
} from './entry.ts'

/** Command lines for one tool in one namespace. */
export interface Batch {
  readonly tool: Tool
  readonly inHost: boolean
  readonly lines: readonly string[]
}

/** Batches that run in parallel. The next step starts when all of them have ended. */
export type Step = readonly Batch[]

export interface Plan {
  readonly adding: readonly Step[]
  /** The steps that remove old entries. They must run only after the nftables rules that refer to these entries were changed. */
  readonly removing: readonly Step[]
  /** Desired entries that the kernel does not have, or has with other properties. */
  readonly missing: readonly KernelEntry[]
  /** Entries that the kernel has although they are not desired. */
  readonly surplus: readonly KernelEntry[]
  /**
   * Whether links must be deleted and created again. The kernel then deletes other entries together with the
   * links, so all entries must be compared again afterwards.
   */
  readonly remakes: boolean
}

/** Long loops pause after this many entries, so that other work can run. */
const STEP_ENTRIES = 100

export function plan(desired: EntryMap, observed: EntryMap, namespace: string): Plan {
  return atOnce(planSteps(desired, observed, namespace))
}

/** Like `plan`, but in steps. Neither map may change before the last step. */
export function* planSteps(desired: EntryMap, observed: EntryMap, namespace: string): Steps<Plan> {
  let count = 0
  const remade = new Set<string>()
  for (const [key, entry] of desired) {
    const there = entry.kind === 'link' ? observed.get(key) : undefined
    if (there && !sameEntry(there, entry)) remade.add(entryDevice(entry))
    if (++count % STEP_ENTRIES === 0) yield
  }
  const missing: KernelEntry[] = []
  const surplus: KernelEntry[] = []
  for (const [key, entry] of desired) {
    const there = observed.get(key)
    if (!there || goesWith(there, remade, observed) || !sameEntry(there, entry)) missing.push(entry)
    if (++count % STEP_ENTRIES === 0) yield
  }
  for (const [key, entry] of observed) {
    if (!desired.has(key) && entry.kind !== 'device') surplus.push(entry)
    if (++count % STEP_ENTRIES === 0) yield
  }
  const gone = new Set(surplus.flatMap((entry) => (entry.kind === 'link' ? [entry.device] : [])))
  const stays = (entry: KernelEntry) =>
    entry.kind === 'link' ||
    !(
      gone.has(entryDevice(entry)) ||
      (entry.kind === 'bridge-fdb' && gone.has(entry.bridge)) ||
      goesWith(entry, remade, observed)
    )
  const mtus = new Map<string, number>()
  for (const entry of missing) if (entry.kind === 'device') mtus.set(entry.device, entry.mtu)
  return {
    adding: yield* adding(missing, [...remade], observed, mtus, namespace),
    removing: yield* removing(surplus.filter((entry) => stays(entry))),
    missing,
    surplus,
    remakes: remade.size > 0,
  }
}

/** Whether the kernel removes the entry together with one of the links in `remade`. */
function goesWith(entry: KernelEntry, remade: ReadonlySet<string>, observed: EntryMap): boolean {
  if (remade.size === 0) return false
  if (remade.has(entryDevice(entry))) return true
  if (entry.kind === 'device') return remade.has(entry.master)
  if (entry.kind !== 'bridge-fdb') return false
  const port = observed.get(`device ${entry.device}`)
  return remade.has(entry.bridge) || (port?.kind === 'device' && remade.has(port.master))
}

function* adding(
  missing: readonly KernelEntry[],
  remade: readonly string[],
  observed: EntryMap,
  mtus: ReadonlyMap<string, number>,
  namespace: string,
): Steps<readonly Step[]> {
  const made = missing.flatMap((entry) =>
    entry.kind === 'link' ? [linkLine(entry.device, entry.make, mtus.get(entry.device) ?? 0, namespace)] : [],
  )
  // A rule with the same priority is removed first: the kernel allows several rules of one priority, so a new one replaces none.
  const oldRules = missing.flatMap((entry) => (entry.kind === 'rule' ? (observed.get(entryKey(entry)) ?? []) : []))
  const removed = (tool: Tool) => oldRules.filter((rule) => toolOf(rule) === tool).flatMap((rule) => removeLines(rule))
  const inHost = made.filter((one) => one.inHost).map(({ line }) => line)
  const inDataPlane = made.filter((one) => !one.inHost).map(({ line }) => line)
  const lines = yield* linesByKind(missing, addLines)
  return [
    batch(
      'ip',
      remade.map((device) => `link del ${device}`),
    ),
    batch('ip', inHost, true),
    batch('ip', [...inDataPlane, ...lines('ip', 'device', 'outside-route', 'address')]),
    [
      ...batch('bridge', lines('bridge', 'tunnel-fdb', 'bridge-fdb')),
      ...batch('ip', [...lines('ip', 'neighbour', 'route'), ...removed('ip'), ...lines('ip', 'rule')]),
      ...batch('ip6', [...removed('ip6'), ...lines('ip6', 'rule')]),
    ],
  ].filter((step) => step.length > 0)
}

/**
 * An overlay's routes to the outside come before its addresses, and go after them. In between, this node would take the packets of open
 * connections with an outside machine at the gateway's address, and reset them.
 */
type LineKind = KernelEntry['kind'] | 'outside-route'
type LinesOf = (tool: Tool, ...kinds: readonly LineKind[]) => readonly string[]

function lineKind(entry: KernelEntry): LineKind {
  return entry.kind === 'route' && entry.table === OUTSIDE_TABLE ? 'outside-route' : entry.kind
}

function* linesByKind(
  entries: readonly KernelEntry[],
  linesOf: (entry: KernelEntry) => readonly string[],
): Steps<LinesOf> {
  const sorted = new Map<string, string[]>()
  let count = 0
  for (const entry of entries) {
    const group = `${toolOf(entry)} ${lineKind(entry)}`
    const lines = sorted.get(group)
    if (lines) lines.push(...linesOf(entry))
    else sorted.set(group, [...linesOf(entry)])
    if (++count % STEP_ENTRIES === 0) yield
  }
  return (tool, ...kinds) => kinds.flatMap((kind) => sorted.get(`${tool} ${kind}`) ?? [])
}

function* removing(surplus: readonly KernelEntry[]): Steps<readonly Step[]> {
  const lines = yield* linesByKind(surplus, removeLines)
  const step = [
    ...batch('bridge', lines('bridge', 'bridge-fdb', 'tunnel-fdb')),
    ...batch('ip', lines('ip', 'rule', 'route', 'neighbour', 'address', 'link', 'outside-route')),
    ...batch('ip6', lines('ip6', 'rule')),
  ]
  return step.length === 0 ? [] : [step]
}

function batch(tool: Tool, lines: readonly string[], inHost = false): readonly Batch[] {
  return lines.length === 0 ? [] : [{ tool, inHost, lines }]
}
