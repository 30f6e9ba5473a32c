// Rewrites the regular expressions of labels, which are in Go's syntax (api/routes/go-regex.ts), for HAProxy's PCRE2.

export type Pcre = {
  /** finds the first match: group 1 is the text before it, and group 2 the match */
  readonly first: string
  /** By the number of each group that a replacement uses: the same, with that group as group 3. HAProxy drops all groups after an unset one. */
  readonly groups?: Readonly<Record<string, string>>
}

interface Use {
  /** the numbers of the groups that are needed */
  readonly groups?: readonly number[]
  /** false: for the rest of a text after a match. The sign before that rest must come first, for `\b` and `^`. */
  readonly isAtStart?: boolean
  /** whether a match must leave each escape whole, or take all of it */
  readonly isForPath?: boolean
}

/** PCRE2 backtracks, so a request could keep it busy for years. This many steps take a few milliseconds. */
const MAX_STEPS = 1_000_000
const TOKEN = /\\.|\[\^?(?:\\.|[^\]])+\]|\(\?P<\w+>|\(\??|./gs
const SET = String.raw`(\.|\\[dDsSwW]|\[\^?(?:\\.|[^\]])+\])`
/** Holds at each place of a path that is neither within an escape nor between the escapes of one letter. */
const BETWEEN_SIGNS = '(?<!%|%.)(?!(?<=%[89A-Fa-f].)%[89ABab])'
const LEADING_RUN = new RegExp(String.raw`^(?:${SET}[*+]|\(${SET}[*+]\??\)(?![*+?{]))`)

/**
 * The result also matches if `regex` does not, but then without groups. HAProxy reports too many steps as no match, and a guard must be
 * able to tell the two apart.
 */
export function pcreOf(regex: string, { groups = [], isAtStart = true, isForPath = false }: Use = {}): Pcre {
  const edge = isForPath ? BETWEEN_SIGNS : ''
  // An escape may end in the middle of a run.
  const start = isForPath ? `(?>(?<=%..)|${startTest(regex)})` : startTest(regex)
  const capturing = (wanted: number): string => {
    let count = 0
    const body = regex.replace(TOKEN, (token) => {
      if (token === '(' || token.startsWith('(?P<')) return ++count === wanted ? '(' : '(?:'
      // In PCRE2, `$` also matches before a final line feed.
      if (token === '$') return '\\z'
      return token.startsWith('[') ? classOf(token) : token
    })
    // PCRE2 does not count the steps of a repeat that it has made possessive.
    return `(*NO_AUTO_POSSESS)(*LIMIT_MATCH=${MAX_STEPS})^${isAtStart ? '' : '(?s:.)'}(?:(|(?s:.+?)${start})${edge}(${body})${edge}|)`
  }
  const each = Object.fromEntries(groups.map((group) => [group, capturing(group)]))
  return { first: capturing(0), ...(groups.length > 0 && { groups: each }) }
}

/** A match of `(.*)/old` or `[a-z]+\.php` cannot begin in the middle of such a run, and trying that at each place takes quadratic time. */
function startTest(regex: string): string {
  const [, bare, grouped] = LEADING_RUN.exec(regex) ?? []
  const sign = bare ?? grouped
  let depth = 0
  const hasAlternatives = regex.match(TOKEN)?.some((token) => {
    depth += Number(token.startsWith('(')) - Number(token === ')')
    return token === '|' && depth === 0
  })
  return sign && !hasAlternatives ? `(?<!${sign.startsWith('[') ? classOf(sign) : sign})` : ''
}

/** PCRE2 refuses `[\w-.]` as a range, and takes `[.a.]` for one of POSIX's classes. */
function classOf(token: string): string {
  return token
    .replace(/^\[([.:=])/, '[\\$1')
    .replace(/(\\[dDsSwW])-|\\./g, (sign, set?: string) => (set ? `${set}\\-` : sign))
}
