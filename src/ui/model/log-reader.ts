// Turns the bytes of a log with timestamps and details into lines. It keeps only the start of a long line, also while that line arrives.

import { KEPT_DETAILS } from '../../api/logs/log-headers.ts'

export interface LogLine {
  /** RFC 3339 with nine decimal places, so that sorting the strings sorts by time */
  readonly timestamp: string
  readonly taskId: string
  /** `notice` is the manager's report of logs that it could not read */
  readonly kind: 'stdout' | 'stderr' | 'notice'
  readonly text: string
  readonly isCut: boolean
  /** the task's slot (0 for a global service) and node; set only if the task is no longer in the store */
  readonly kept?: { readonly slot: number; readonly nodeId: string }
}

/** Longer lines are cut. The limit includes the timestamp and the details, which take about 200 bytes. */
export const LINE_BYTES_MAX = 4_096

const HEADER_BYTES = 8
const NEWLINE = 0x0a
const KINDS: readonly LogLine['kind'][] = ['stdout', 'stdout', 'stderr', 'notice']
const PREFIX = /^(\d{4}-\S+) \S*?com\.docker\.swarm\.task\.id=(\w+)\S* /

export class LogReader {
  readonly #decoder = new TextDecoder()
  readonly #header = new Uint8Array(HEADER_BYTES)
  readonly #kept = new Uint8Array(LINE_BYTES_MAX)
  /**
   * The timestamp of each unfinished long line, by task and stream. An engine splits a line of more than 16 KiB into several frames, which
   * all have the same timestamp.
   */
  readonly #unfinished = new Map<string, string>()
  /** Whether the log is divided into frames. The log of a service with a TTY is not, which shows in its first byte: a timestamp's digit. */
  #isFramed: boolean | undefined
  #headerBytes = 0
  #lineBytes = 0

  /** Returns the lines that this chunk completes. A chunk may begin and end in the middle of a line. */
  push(chunk: Uint8Array): readonly LogLine[] {
    const lines: LogLine[] = []
    for (let at = 0; at < chunk.length; ) {
      this.#isFramed ??= chunk[0]! < KINDS.length
      if (this.#isFramed && this.#headerBytes < HEADER_BYTES) {
        this.#header[this.#headerBytes++] = chunk[at++]!
        continue
      }
      const end = this.#isFramed
        ? at + this.#frameBytes() - this.#lineBytes
        : chunk.indexOf(NEWLINE, at) + 1 || Infinity
      this.#keep(chunk.subarray(at, end))
      if (end <= chunk.length) this.#finish(chunk[end - 1] === NEWLINE, lines)
      at = end
    }
    return lines
  }

  #frameBytes(): number {
    return this.#header.subarray(4).reduce((size, byte) => size * 256 + byte, 0)
  }

  #keep(bytes: Uint8Array): void {
    const room = LINE_BYTES_MAX - this.#lineBytes
    if (room > 0) this.#kept.set(bytes.subarray(0, room), this.#lineBytes)
    this.#lineBytes += bytes.length
  }

  #finish(hasNewline: boolean, lines: LogLine[]): void {
    const whole = this.#decoder.decode(this.#kept.subarray(0, this.#lineBytes))
    const isCut = this.#lineBytes > LINE_BYTES_MAX
    const kind = KINDS[this.#header[0]!] ?? 'notice'
    this.#headerBytes = 0
    this.#lineBytes = 0
    const [prefix = '', timestamp = '', taskId = ''] = PREFIX.exec(whole) ?? []
    const source = kind + taskId
    const isRest = timestamp !== '' && this.#unfinished.get(source) === timestamp
    if (hasNewline) this.#unfinished.delete(source)
    else this.#unfinished.set(source, timestamp)
    if (whole !== '' && !isRest)
      lines.push({
        timestamp,
        taskId,
        kind,
        text: whole.slice(prefix.length).replace(/\r?\n$/, ''),
        isCut,
        ...keptOf(prefix),
      })
  }
}

function keptOf(prefix: string): Pick<LogLine, 'kept'> {
  if (!prefix.includes(KEPT_DETAILS.slot)) return {}
  const details = new Map(prefix.split(/[ ,]/).map((pair) => pair.split('=') as [string, string]))
  const slot = details.get(KEPT_DETAILS.slot)
  return slot ? { kept: { slot: Number(slot), nodeId: details.get('com.docker.swarm.node.id') ?? '' } } : {}
}
