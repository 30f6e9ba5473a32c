// The format in which a node stores the file systems of its folders. It is a file of its own, because 0.9.0 refuses a worker's storage with
// an unknown record.

import type { DiskWaits } from '../../api/messages/dispatcher.ts'
import type { FolderWriter } from '../../api/volumes/commands.ts'
import { CodedError } from '../../lib/errors.ts'
import type { FileSystem } from './disk-access.ts'

export interface DiskRecord extends FileSystem {
  /** the wall time at which the node first found the data on this file system */
  readonly sinceMs?: number
  /** the id of the file system on which a task has started without this one; files there are no copy of the data */
  readonly standInId?: string
  /** the replicas that have started on the folder, the latest last */
  readonly writers?: readonly Omit<FolderWriter, 'path'>[]
}

export interface StoredDisks {
  /** by path: where the folder was when it last had data, the oldest record first */
  readonly folders: ReadonlyMap<string, DiskRecord>
  /** as the last leader has sent it, because the node may start tasks without one */
  readonly waits: DiskWaits | undefined
}

const FORMAT = 1

export function encodeDisks({ folders, waits }: StoredDisks): string {
  return `${JSON.stringify({ format: FORMAT, waits, folders: Object.fromEntries(folders) })}\n`
}

/**
 * undefined if the text is damaged.
 * @throws {CodedError} WORKER_STORAGE_UNKNOWN_FORMAT
 */
export function decodeDisks(text: string): StoredDisks | undefined {
  const { format, folders, waits } = fieldsOf(parsed(text))
  if (typeof format === 'number' && format > FORMAT)
    throw new CodedError(
      'WORKER_STORAGE_UNKNOWN_FORMAT',
      "a newer version of swarmd wrote the worker's file disks.json: use that version, or remove the file",
    )
  const entries = Object.entries(fieldsOf(folders))
  const hasValidWaits = waits === undefined || Array.isArray(fieldsOf(waits).exceptServices)
  if (format !== FORMAT || !hasValidWaits || !entries.every(isRecord)) return undefined
  return { folders: new Map(entries), waits: waits as DiskWaits | undefined }
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {}
}

function isRecord(entry: [string, unknown]): entry is [string, DiskRecord] {
  const { id, name, kind, writers = [] } = fieldsOf(entry[1])
  if (!Array.isArray(writers) || writers.some((one) => typeof fieldsOf(one).index !== 'number')) return false
  return typeof id === 'string' && typeof name === 'string' && (kind === 'local' || kind === 'network')
}
