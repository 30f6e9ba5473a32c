// Chooses the lines of a log that explain a crash. They are the last ones, unless the log ends with a stack trace: Node.js, Java and Go
// print the error above it.

const FRAME = /^\s+(?:at \S|\.\.\. \d+ )/
const GO_TRACE = /^(?:goroutine \d+ .*|runtime stack):$/
const GO_LOCATION = /^\s+\S+\.(?:go|s):\d+/
const ERROR = /^\s*\S*(?:[Ee]rror|Exception)\b|^panic: |^fatal error: |^\s*(?:Caused by|\[cause\]):/
const INNER_ERROR = /^\s*(?:Caused by|Suppressed|\[cause\]):/
/** An error's message may have this many lines. */
const MESSAGE_LINES = 20
const SHOWN_MESSAGE_LINES = 3
/** A program that has printed more entries after a trace has survived that error. */
const CLOSING_LINES = 15
const GAP = '…'

/** Indexes of lines: the error's first one, and the first and last frame. */
interface Trace {
  readonly error: number
  readonly first: number
  readonly last: number
}

/** @param fits whether there is room for these lines; the most telling line is returned in any case */
export function logExcerpt(log: readonly string[], fits: (lines: readonly string[]) => boolean): readonly string[] {
  if (fits(log)) return log
  let chosen: readonly number[] = []
  for (const at of byImportance(log)) {
    const more = [...chosen, at].sort((a, b) => a - b)
    if (chosen.length > 0 && !fits(withGaps(log, more))) break
    chosen = more
  }
  return withGaps(log, chosen)
}

function byImportance(log: readonly string[]): ReadonlySet<number> {
  const backwards = [...log.keys()].reverse()
  const traces = tracesOf(log)
  const inner = traces.at(-1)
  if (!inner || log.slice(inner.last + 1).filter((line) => /^\S/.test(line)).length > CLOSING_LINES)
    return new Set(backwards)
  const outer = traces.findLast(({ error }) => !INNER_ERROR.test(log[error]!)) ?? inner
  const prose = backwards.filter((at) => log[at] !== '' && !traces.some(({ first, last }) => at >= first && at <= last))
  const message = prose.filter((at) => at > inner.error && at < inner.first).reverse()
  const closing = prose.filter((at) => at > inner.last && /^[^\s}\]]/.test(log[at]!))
  return new Set([
    inner.error,
    outer.error,
    ...closing.slice(0, 1),
    ...message.slice(0, SHOWN_MESSAGE_LINES),
    ...closing,
    ...[inner.first, inner.first + 1, inner.first + 2].filter((at) => at <= inner.last),
    ...prose.filter((at) => at < inner.error),
  ])
}

function tracesOf(log: readonly string[]): readonly Trace[] {
  const traces: Trace[] = []
  for (const [at, line] of log.entries()) {
    if (!(FRAME.test(line) || GO_TRACE.test(line) || GO_LOCATION.test(line) || GO_LOCATION.test(log[at + 1] ?? '')))
      continue
    const before = traces.at(-1)
    const from = Math.max(before ? before.last + 1 : 0, at - MESSAGE_LINES)
    const above = log.slice(from, at)
    const nearest = above.findLastIndex((one) => one !== '' && !one.startsWith('...'))
    const named = above.findLastIndex((one) => ERROR.test(one))
    if (before && nearest < 0) traces[traces.length - 1] = { ...before, last: at }
    else traces.push({ error: from + Math.max(0, named < 0 ? nearest : named), first: at, last: at })
  }
  return traces
}

function withGaps(log: readonly string[], chosen: readonly number[]): readonly string[] {
  return chosen.flatMap((at, index) => {
    const skipped = log.slice((chosen[index - 1] ?? at) + 1, at)
    return skipped.some((line) => line !== '') ? [GAP, log[at]!] : [log[at]!]
  })
}
