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
import { X509Certificate } from 'node:crypto'
import type { KeyPair, Site } from '../../api/http/site.ts'
import { hostOf, orElse } from '../../api/routes/route-values.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import type { Dialect } from './caddy-routes.ts'
import { type Chain, chainOf, hashOf } from './chains.ts'
import { answersChallenges, PATH_ENDS, type Rule, siteRules } from './site-rules.ts'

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
export const NAME_LENGTH = 254
/**
 * A list of more rules than this is split by an extra entry that only tests a path prefix. From this length on, the extra entry saves more
 * lookups than it costs.
 */
const SHORT_LIST = 6

export function tableFiles(site: Site, dialect: Dialect): TableFiles {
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
    const { rules, refusesDots } = siteRules(site, scheme, dialect)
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

function hostKey(host: string): string {
  return host.replace(/^\*|^$/, '+')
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

/**
 * Only this many names of a certificate are used, because the table holds a copy of the certificate for each name. Public CAs put at most
 * this many names into a certificate.
 */
const MAX_NAMES = 250

const sitesOfPairs = new WeakMap<KeyPair, readonly Site[]>()

/**
 * A certificate must be served for all of its names, even those without a route. The table finds certificates by host, so each such name
 * becomes a site that has only the certificate. Returns a site without routes for each name in the sites' certificates that has no site
 * with a certificate yet. A name gets the same Site object as long as its certificate is unchanged.
 */
export function otherNames(sites: readonly Site[]): readonly Site[] {
  const secure = sites.filter(({ certificate }) => certificate).sort((a, b) => compareText(a.host, b.host))
  const others = new Map<string, Site>()
  for (const { certificate } of secure) for (const site of sitesOf(certificate!)) others.set(site.host, site)
  for (const { host } of secure) others.delete(host)
  return [...others.values()]
}

function sitesOf(certificate: KeyPair): readonly Site[] {
  const sites =
    sitesOfPairs.get(certificate) ??
    dnsNamesOf(certificate).map((host): Site => ({ host, routes: [], certificate, passesChallenges: true }))
  sitesOfPairs.set(certificate, sites)
  return sites
}

/** The DNS names in a certificate. Each name becomes a file name, so only valid host names are kept. */
function dnsNamesOf({ certPem }: KeyPair): readonly string[] {
  const items = (new X509Certificate(certPem).subjectAltName ?? '').split(', ')
  return items
    .filter((item) => item.startsWith('DNS:'))
    .slice(0, MAX_NAMES)
    .flatMap((item) =>
      orElse(
        () => [hostOf(item.slice('DNS:'.length))],
        () => [],
      ),
    )
}
