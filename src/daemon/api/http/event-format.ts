// The media type of a stream of events. Since API 1.52, a client can choose it with the header `Accept`.

import type { IncomingMessage } from 'node:http'

export interface EventFormat {
  readonly contentType: string
  /** Converts whole events, each with its line break, to this media type. */
  readonly encode: (lines: string) => string
}

const JSON_LINES = 'application/jsonl'
/** RFC 7464: each event begins with a record separator. */
const JSON_SEQUENCE = 'application/json-seq'
/** The supported media types. If a client accepts several with the same weight, the first in this list is used, as in Docker. */
const OFFERED = [JSON_LINES, 'application/x-ndjson', JSON_SEQUENCE]

export function eventFormat({ headers }: Pick<IncomingMessage, 'headers'>, minor: number): EventFormat {
  const weights = new Map((headers.accept ?? '').split(',').map(weighted))
  const weightOf = (type: string): number => weights.get(type) ?? 0
  const [liked] = OFFERED.filter((type) => weightOf(type) > 0).sort((a, b) => weightOf(b) - weightOf(a))
  return {
    contentType: liked ?? (minor < 52 ? 'application/json' : JSON_LINES),
    encode: (lines) => (liked === JSON_SEQUENCE ? lines.replace(/[^\n]+/g, '\x1e$&') : lines),
  }
}

/** Parses an entry such as `application/jsonl; q=0.5` into its type and weight. */
function weighted(entry: string): readonly [string, number] {
  const [type = '', ...parameters] = entry.split(';').map((part) => part.trim())
  return [type, Number(parameters.find((parameter) => parameter.startsWith('q='))?.slice(2) ?? 1)]
}
