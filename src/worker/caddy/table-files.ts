// Turns a site into the files of the "table", a folder tree in which Caddy looks up each request (caddy-lookup.ts). Reading a file's
// content is expensive for Caddy, so an entry is stored as the name of an empty file, alone in its folder:
//
//   hosts/SCHEME/HOST/ENTRY   the first entry of a host; `+.example.com` for a wildcard, `+` for every host
//   links/N/ID/ENTRY          all other entries, each spread over N levels of names. ID is a hash of the entry
//   certificates/HOST         certificate and key
//   challenges/HOST           exists if the proxy answers the host's ACME challenges
//
// An entry tests the path, may run a chain (chains.ts), and links to the next entry for either result. Linked entries never change,
// so a request sees all old routes of its host or all new ones.

import assert from 'node:assert'
import type { Site } from '../../api/http/site.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { answersChallenges } from '../proxy/route-rules.ts'
import { hostKey } from '../proxy/table-folder.ts'
import { type Chain, chainOf, hashOf } from './chains.ts'
import { PATH_ENDS, type Rule, siteRules } from './site-rules.ts'

export interface TableFiles {
  /** the content of each file, by path; an entry comes after the entries that it links to, so that they are written first */
  readonly files: ReadonlyMap<string, string>
  readonly chains: readonly Chain[]
}

/** The fields of an entry, in the order in which they are joined with `|`. The values for the entry's chain follow them. */
export const ENTRY_FIELDS = ['dots', 'path', 'end', 'chain', 'yes', 'no'] as const
/** Each file or folder name of an entry begins with this mark, so that no name is empty or `..`. */
export const NAME_MARK = '+'
/** replaces each slash of an entry, because a file name cannot contain one */
export const SLASH_MARK = '\\'
/**
 * The possible numbers of nested names over which an entry in `links/` is spread. Each level slows a lookup down. The largest number is
 * enough for the longest path with the most values.
 */
export const LINK_LEVELS: readonly number[] = [1, 2, 8]

type Entry = Readonly<Partial<Record<(typeof ENTRY_FIELDS)[number] | 'values', string>>>

/** How much of an entry one file or folder name holds. */
const NAME_LENGTH = 254
/**
 * A list of more rules than this is split by an extra entry that only tests a path prefix. From this length on, the extra entry saves more
 * lookups than it costs.
 */
const SHORT_LIST = 6

export function tableFiles(site: Site): TableFiles {
  const files = new Map<string, string>()
  const chains: Chain[] = []

  const link = (entry: Entry | undefined): string => {
    if (!entry) return ''
    const text = entryText(entry)
    const id = hashOf(text)
    const levels = LINK_LEVELS.find((count) => text.length <= count * NAME_LENGTH)
    assert(levels, 'an entry is too long')
    files.set(`links/${levels}/${id}/${namesOf(text, levels)}`, '')
    return id
  }

  const list = (rules: readonly Rule[]): Entry | undefined =>
    rules.reduceRight<Entry | undefined>((rest, { path, match, handlers }) => {
      const { chain, values } = chainOf(handlers)
      const next = link(rest)
      chains.push(chain)
      return { path, end: path === '' ? '*' : PATH_ENDS[match], chain: chain.id, yes: next, no: next, values }
    }, undefined)

  /**
   * Builds a search tree of entries for the rules, and returns its root. All requests that reach it have a path that begins with `known`.
   */
  const tree = (rules: readonly Rule[], known: string): Entry | undefined => {
    const prefix = rules.length > SHORT_LIST && commonestPrefix(rules, known)
    if (!prefix) return list(rules)
    const inside = rules.filter(({ path }) => path.startsWith(prefix) || prefix.startsWith(path))
    const outside = rules.filter(({ path }) => !path.startsWith(prefix))
    return { path: prefix, end: '*', yes: link(tree(inside, prefix)), no: link(tree(outside, known)) }
  }

  if (site.certificate)
    files.set(`certificates/${hostKey(site.host)}`, `${site.certificate.certPem}\n${site.certificate.keyPem}`)
  if (answersChallenges(site)) files.set(`challenges/${site.host}`, '')
  for (const scheme of ['http', 'https'] as const) {
    const { rules, refusesDots } = siteRules(site, scheme)
    const first = tree(
      rules.map((rule) => ({ ...rule, path: rule.path.toLowerCase() })),
      '',
    )
    if (!first) continue
    const dots = refusesDots ? 'no' : ''
    const text = entryText({ ...first, dots })
    const short = text.length > NAME_LENGTH ? entryText({ dots, end: '*', yes: link(first) }) : text
    files.set(`hosts/${scheme}/${hostKey(site.host)}/${namesOf(short, 1)}`, '')
  }
  return { files, chains }
}

/** The text with which a host's entry begins if its only rule uses this chain and matches every path. The chain's values follow it. */
export function onlyEntryStart(chain: Chain): string {
  return entryText({ end: '*', chain: chain.id })
}

function entryText(entry: Entry): string {
  return `${ENTRY_FIELDS.map((field) => entry[field] ?? '').join('|')}${entry.values ?? ''}`
}

function namesOf(text: string, levels: number): string {
  const flat = text.replaceAll('/', SLASH_MARK)
  return Array.from(
    { length: levels },
    (_, at) => NAME_MARK + flat.slice(at * NAME_LENGTH, (at + 1) * NAME_LENGTH),
  ).join('/')
}

/**
 * Groups the rules' paths by their first character after `known`, and returns the common prefix of the largest group. Empty
 * if no group has two paths.
 */
function commonestPrefix(rules: readonly Rule[], known: string): string {
  const paths = rules.map(({ path }) => path).filter((path) => path.length > known.length)
  const groups = [...groupBy(paths.sort(), (path) => path[known.length]).values()]
  const [first = '', ...others] = groups.sort((a, b) => b.length - a.length)[0] ?? []
  const last = others.at(-1) ?? ''
  let length = 0
  while (length < first.length && first[length] === last[length]) length++
  return first.slice(0, length)
}
