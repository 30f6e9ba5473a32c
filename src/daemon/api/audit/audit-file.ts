// Writes this node's audit log as JSON lines. A manager writes every record that is committed to the store; every node writes its own
// records that were not committed. After a crash, writing continues from the file's last committed record, so none is repeated or skipped.

import { mkdir, open, readFile, rename } from 'node:fs/promises'
import { dirname } from 'node:path'
import { type AuditLine, type IdentifiedRecord, lineOf } from '../../../api/cluster/audit.ts'
import type { Audit, Cluster } from '../../../api/objects.ts'
import { Mutex } from '../../../lib/async/mutex.ts'
import { tryJson } from '../../../lib/encoding/try-json.ts'
import { errorMessage, unlessMissing } from '../../../lib/errors.ts'
import type { Log } from '../../../lib/log.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { type Clock, parseTime, type Timer } from '../../../lib/time/clock.ts'
import { compareRecords } from '../../../manager/audit/surplus.ts'
import type { StoreEvent, StoreView } from '../../../manager/store/types.ts'

export interface AuditSource {
  readonly view: StoreView
  readonly subscribe: (listener: (events: readonly StoreEvent[]) => void) => () => void
}

export interface AuditFileOptions {
  readonly path: string
  /** default: 10 MiB */
  readonly fullBytes?: number
  readonly clock: Clock
  readonly log: Log
}

/** The fields of a committed line that give its record's position in the audit log. */
interface Place extends Pick<AuditLine, 'ID' | 'Time'> {
  readonly Cluster: string
  /** the id of the cluster's history (`Cluster.history`), which changes with each restore or forced new cluster */
  readonly History?: string | undefined
  readonly Index: number
}

const FULL_BYTES = 10 * 1024 * 1024
const FILES = 5
/** Records are batched for this long, so that a high rate of records does not cause as many system calls. */
const GATHER_MS = 1_000
const RETRY_MS = 5_000
/** Size limit of each of the two queues. Further committed records are read from the store later; uncommitted ones are lost. */
const MAX_WAITING = 20_000
const LINES_PER_WRITE = 2_000
const COMMITTED_LINE = '{"Cluster":"'

export class AuditFile {
  readonly #file: RotatedFile
  readonly #clock: Clock
  readonly #log: Log
  readonly #mutex = new Mutex()
  #source: { readonly view: StoreView; readonly stop: () => void } | undefined
  /**
   * Committed records that wait to be written. They are queued even while `#isBehind` is set, because the store may drop old records before
   * the missing ones are read from it.
   */
  #committed: Audit[] = []
  /** true if the store may have records that the file lacks */
  #isBehind = true
  #last: Place | undefined
  readonly #own: string[] = []
  #timer: Timer | undefined
  #isFailing = false
  #isClosed = false

  constructor(options: AuditFileOptions) {
    this.#file = new RotatedFile({ path: options.path, fullBytes: options.fullBytes ?? FULL_BYTES, files: FILES })
    this.#clock = options.clock
    this.#log = options.log
  }

  /** Writes the committed records of `source` from now on. Pass undefined while this node is not a manager. */
  follow(source: AuditSource | undefined): void {
    if (source?.view === this.#source?.view) return
    this.#source?.stop()
    this.#source = source && { view: source.view, stop: source.subscribe((events) => this.#hear(events)) }
    this.#committed = []
    this.#isBehind = true
    if (source) this.#flushIn(GATHER_MS)
  }

  /** Queues a record that is not committed to the cluster's store. */
  add(record: IdentifiedRecord): void {
    if (this.#own.length < MAX_WAITING) this.#own.push(lineOf(record))
    this.#flushIn(GATHER_MS)
  }

  /** Writes all queued records. Never rejects: after an error, it tries again later. */
  flush(): Promise<void> {
    this.#timer?.cancel()
    this.#timer = undefined
    return this.#mutex.run(async () => {
      try {
        await this.#writeCommitted()
        const count = this.#own.length
        if (count > 0) await this.#file.append(this.#own.join(''))
        this.#own.splice(0, count)
        if (this.#isFailing) this.#log.info({}, 'the audit file is written again')
        this.#isFailing = false
      } catch (error) {
        if (!this.#isFailing) this.#log.error({ reason: errorMessage(error) }, 'could not write the audit file')
        this.#isFailing = true
        this.#isBehind = true
        this.#flushIn(RETRY_MS)
      }
    })
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await this.flush()
    this.follow(undefined)
  }

  #hear(events: readonly StoreEvent[]): void {
    for (const event of events) {
      if (event.new?.kind !== 'audit') continue
      if (this.#committed.length < MAX_WAITING) this.#committed.push(event.new)
      else this.#isBehind = true
      this.#flushIn(GATHER_MS)
    }
  }

  #flushIn(delayMs: number): void {
    if (!this.#isClosed) this.#timer ??= this.#clock.setTimer(delayMs, () => void this.flush())
  }

  async #writeCommitted(): Promise<void> {
    const view = this.#source?.view
    const cluster = view?.cluster()
    if (!view || !cluster || view.count('audit') === 0) return
    const [heard, isBehind] = [this.#committed, this.#isBehind]
    this.#committed = []
    this.#isBehind = false
    const records = isBehind ? [...heard.filter(({ id }) => !view.get('audit', id)), ...view.list('audit')] : heard
    if (isBehind) this.#last = placeOf(await this.#file.lastLine(COMMITTED_LINE)) ?? this.#last
    const fresh = unwritten(records, view, cluster, this.#last)
    const members = JSON.stringify({ Cluster: cluster.id, History: cluster.history?.id }).slice(1, -1)
    for (let at = 0; at < fresh.length; at += LINES_PER_WRITE) {
      const some = fresh.slice(at, at + LINES_PER_WRITE)
      const lines = some.map((record) => lineOf(record, `${members},"Index":${record.meta.version},`))
      await this.#file.append(lines.join(''))
      this.#last = placeOf(lines.at(-1))
    }
  }
}

function follows({ id, meta }: Audit, last: Place): boolean {
  return (meta.version - last.Index || compareText(id, last.ID)) > 0
}

/** Returns the records that the file lacks, in the order of their commits. */
function unwritten(
  records: readonly Audit[],
  view: StoreView,
  cluster: Cluster,
  last: Place | undefined,
): readonly Audit[] {
  if (last?.Cluster !== cluster.id) return records.toSorted(compareRecords)
  // After a restore, the store may be older than the file's last line. New records then have Raft indexes that the file already contains,
  // so they are recognized by their time.
  const isRewound = cluster.history?.id !== last.History && !view.get('audit', last.ID)
  const isLater = ({ meta }: Audit): boolean => parseTime(meta.createdAt) > parseTime(last.Time)
  return records.filter((record) => follows(record, last) || (isRewound && isLater(record))).sort(compareRecords)
}

/** Parses a line of the audit file; undefined if the line is missing or damaged. */
function placeOf(line: string | undefined): Place | undefined {
  return tryJson(line ?? '') as Place | undefined
}

interface RotatedFileOptions {
  readonly path: string
  /** A file is rotated when it has reached this size. */
  readonly fullBytes: number
  /** number of files, including the current one */
  readonly files: number
}

const NEWLINE = 0x0a

/** A log file that is renamed to NAME.1 when it is full, and from there to NAME.2 and so on. Calls of its methods must not overlap. */
class RotatedFile {
  readonly #options: RotatedFileOptions
  /** Whether the file may end in half a line, which a crash or a full disk can leave. */
  #mayBeTorn = true

  constructor(options: RotatedFileOptions) {
    this.#options = options
  }

  /**
   * Appends the lines. The file is opened for each call, so that other programs may move or delete it.
   * @throws the file system's errors; the file may then have some of the lines
   */
  async append(lines: string): Promise<void> {
    const { path, fullBytes } = this.#options
    const file = await open(path, 'a+', 0o600).catch(async (error: unknown) => {
      unlessMissing(error)
      await mkdir(dirname(path), { recursive: true, mode: 0o700 })
      return await open(path, 'a+', 0o600)
    })
    try {
      if (this.#mayBeTorn) await file.truncate((await file.readFile()).lastIndexOf(NEWLINE) + 1)
      this.#mayBeTorn = true
      await file.appendFile(lines)
      this.#mayBeTorn = false
      if ((await file.stat()).size >= fullBytes) await this.#rotate()
    } finally {
      await file.close()
    }
  }

  /** The newest whole line that begins with `start`. */
  async lastLine(start: string): Promise<string | undefined> {
    for (let age = 0; age < this.#options.files; age++) {
      const bytes = (await readFile(this.#pathOf(age)).catch(unlessMissing)) ?? Buffer.alloc(0)
      const whole = bytes.subarray(0, bytes.lastIndexOf(NEWLINE) + 1)
      const at = whole.lastIndexOf(`\n${start}`) + 1
      const line = whole.toString('utf8', at, Math.max(at, whole.indexOf(NEWLINE, at)))
      if (line.startsWith(start)) return line
    }
    return undefined
  }

  async #rotate(): Promise<void> {
    for (let age = this.#options.files - 1; age > 0; age--) {
      await rename(this.#pathOf(age - 1), this.#pathOf(age)).catch(unlessMissing)
    }
  }

  #pathOf(age: number): string {
    return age === 0 ? this.#options.path : `${this.#options.path}.${age}`
  }
}
