// Formats log lines for the page, finds search matches in them, and reports what is missing from a log.

import { MISSING_HEADER } from '../../api/logs/log-headers.ts'
import { plainOutput } from '../../api/observe/task-cause.ts'
import type { StreamStart } from '../../api/page/protocol.ts'

export interface LogGaps {
  /** the nodes whose kept logs are missing, and why */
  readonly missing?: string
  /** the manager's report of the tasks whose logs it could not read, and why */
  readonly unread?: string
}

/** Sets only the fields that this answer reports, so that the result can be merged with the gaps of an earlier answer. */
export function gapsOf({ headers }: StreamStart): LogGaps {
  const missing = headers[MISSING_HEADER]
  // Unlike decodeURIComponent, this accepts a broken escape.
  return missing ? { missing: new URLSearchParams(`text=${missing}`).get('text') ?? '' } : {}
}

/** The gap that a line of the kind `notice` reports. */
export function gapsOfNotice(text: string): LogGaps {
  return { unread: text.replace(/^.*? desc = (warning: )?/, '') }
}

/** Whether a node or task that was missing `before` is no longer missing. Another reason for the same gap does not count. */
export function hasClosedGap(before: LogGaps, now: LogGaps): boolean {
  const left = missingSources(now)
  return missingSources(before).some((source) => !left.includes(source))
}

/** Both texts are lists of `SOURCE: REASON`. */
export function missingSources({ missing, unread }: LogGaps): readonly string[] {
  const entries = [...(missing?.split('; ') ?? []), ...(unread?.replace(/^.*?: /, '').split(', ') ?? [])]
  return entries.map((entry) => entry.replace(/: .*/s, ''))
}

/** Escapes the text into a regular expression that matches it literally. Both the nodes and the page search with this expression. */
export function literalPattern(text: string): string {
  return text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')
}

/** The line without colours and with its other escape codes as text, in pieces. Those at odd positions match the search. */
export function linePieces(text: string, search: string): readonly string[] {
  const plain = text.split('\t').map(plainOutput).join('\t')
  return search === '' ? [plain] : plain.split(new RegExp(`(${literalPattern(search)})`, 'iu'))
}
