// Reads LevelDB's write-ahead logs and manifests, which share a format (LevelDB's doc/log_format.md): blocks of 32 KiB with fragments of
// records, each after a header of checksum (4 bytes), length (2) and type (1).

import { LevelBytes, type LevelVersion, levelChecksum, malformedLevel } from './level-bytes.ts'

export interface LevelLog {
  /** all complete records, including those after a damaged part of the file */
  readonly records: readonly Buffer[]
  /** up to this offset, the file has only complete records */
  readonly wholeBytes: number
  /**
   * What follows at `wholeBytes`. A crash during a write leaves a `torn` end, or a `hole` of unwritten sectors followed by complete
   * fragments. `changed` bytes cannot result from a crash.
   */
  readonly flaw: 'none' | 'torn' | 'hole' | 'changed'
}

export interface LevelManifest {
  /** the oldest write-ahead log whose content is not in the tables */
  readonly firstLog: number
  /** size in bytes, keyed by table number */
  readonly tables: ReadonlyMap<number, number>
}

const BLOCK_BYTES = 32_768
const HEADER_BYTES = 7
const SECTOR_BYTES = 512
const FRAGMENT = { full: 1, first: 2, last: 4 } as const
const TAG = { comparator: 1, log: 2, nextFile: 3, sequence: 4, pointer: 5, deleted: 6, added: 7, oldLog: 9 } as const

export function readLevelLog(file: Buffer): LevelLog {
  const records: Buffer[] = []
  let parts: Buffer[] | undefined
  let wholeBytes = 0
  let flaw: LevelLog['flaw'] | undefined
  for (let at = 0; at < file.length; ) {
    const left = BLOCK_BYTES - (at % BLOCK_BYTES)
    if (left < HEADER_BYTES) {
      at += left
      continue
    }
    if (!isWholeFragment(file, at)) {
      let next = at + 1
      while (next < file.length && !isWholeFragment(file, next)) next++
      flaw ??= flawBetween(file, at, next)
      parts = undefined
      at = next
      continue
    }
    const type = file[at + HEADER_BYTES - 1]
    const end = fragmentEnd(file, at)!
    if (type === FRAGMENT.full || type === FRAGMENT.first) parts = []
    parts?.push(file.subarray(at + HEADER_BYTES, end))
    at = end
    if (!parts || (type !== FRAGMENT.full && type !== FRAGMENT.last)) continue
    records.push(parts.length === 1 ? parts[0]! : Buffer.concat(parts))
    parts = undefined
    if (flaw === undefined) wholeBytes = end
  }
  return { records, wholeBytes, flaw: flaw ?? (wholeBytes < file.length ? 'torn' : 'none') }
}

/** @throws {CodedError} LEVEL_MALFORMED */
export function decodeManifest(records: readonly Buffer[]): LevelManifest {
  const tables = new Map<number, number>()
  let firstLog: number | undefined
  for (const record of records) {
    for (const fields = new LevelBytes(record); fields.hasMore; ) {
      const tag = fields.varint()
      if (tag === TAG.comparator) {
        fields.sized()
        continue
      }
      const first = fields.varint()
      if (tag === TAG.log) firstLog = first
      else if (tag === TAG.pointer) fields.sized()
      else if (tag === TAG.deleted) tables.delete(fields.varint())
      else if (tag === TAG.added) {
        tables.set(fields.varint(), fields.varint())
        fields.sized()
        fields.sized()
      } else if (tag !== TAG.nextFile && tag !== TAG.sequence && tag !== TAG.oldLog) throw malformedLevel()
    }
  }
  if (firstLog === undefined) throw malformedLevel()
  return { firstLog, tables }
}

/**
 * The changes in one record of a write-ahead log.
 * @throws {CodedError} LEVEL_MALFORMED
 */
export function* batchVersions(record: Buffer): Iterable<LevelVersion> {
  const fields = new LevelBytes(record)
  for (let sequence = fields.take(12).readUIntLE(0, 6); fields.hasMore; sequence++) {
    const isPut = fields.byte() === 1
    yield { key: fields.sized().toString(), sequence, value: isPut ? fields.sized() : undefined }
  }
}

/** The offset at which the fragment that begins at `at` ends; undefined if its header is invalid, or if the file ends too early. */
function fragmentEnd(file: Buffer, at: number): number | undefined {
  const type = file[at + HEADER_BYTES - 1] ?? 0
  if (type < FRAGMENT.full || type > FRAGMENT.last) return undefined
  const sizeBytes = HEADER_BYTES + file.readUInt16LE(at + 4)
  return (at % BLOCK_BYTES) + sizeBytes <= BLOCK_BYTES && at + sizeBytes <= file.length ? at + sizeBytes : undefined
}

function isWholeFragment(file: Buffer, at: number): boolean {
  const end = fragmentEnd(file, at)
  return end !== undefined && levelChecksum(file.subarray(at + HEADER_BYTES - 1, end)) === file.readUInt32LE(at)
}

/** Classifies the bytes from a bad fragment up to the next valid fragment, or up to the end of the file. */
function flawBetween(file: Buffer, from: number, to: number): LevelLog['flaw'] {
  const isLast = to === file.length
  for (let at = from; at < to; ) {
    const end = Math.min(to, at - (at % SECTOR_BYTES) + SECTOR_BYTES)
    if (file.subarray(at, end).every((byte) => byte === 0)) return isLast ? 'torn' : 'hole'
    at = end
  }
  return isLast && fragmentEnd(file, from) === undefined ? 'torn' : 'changed'
}
