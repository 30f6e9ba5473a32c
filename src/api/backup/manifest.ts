// The manifest is the first file of a backup. It lists the contents, for people and for later versions of swarmd.

import { CodedError } from '../../lib/errors.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { isKnownFormat, NEWEST_FORMAT } from '../kinds/kinds.ts'

export interface BackupPart {
  /** name of the file in the archive: "services.jsonl" */
  readonly name: string
  /** number of objects, one in each line */
  readonly count: number
  readonly sizeBytes: number
  /** in hexadecimal */
  readonly sha256: string
}

export interface BackupManifest {
  readonly format: number
  /** version of the swarmd that wrote the backup */
  readonly version: string
  readonly clusterId: string
  /** Raft index of the last log entry whose changes the backup contains */
  readonly index: number
  /** RFC 3339 */
  readonly createdAt: string
  /** managers with a lower feature level cannot load the backup */
  readonly featureLevel: number
  readonly parts: readonly BackupPart[]
}

/** @throws {CodedError} BACKUP_NEWER, BACKUP_DAMAGED */
export function parseManifest(bytes: Uint8Array): BackupManifest {
  let value: Readonly<Record<string, unknown>>
  try {
    value = (JSON.parse(Buffer.from(bytes).toString('utf8')) ?? {}) as Readonly<Record<string, unknown>>
  } catch (error) {
    throw damagedBackup('its manifest is not JSON', error)
  }
  const { format, version, clusterId, index, createdAt, featureLevel, parts } = value
  if (isCount(format) && format > NEWEST_FORMAT) {
    throw new CodedError(
      'BACKUP_NEWER',
      `the backup has format ${format} and was written by version ${String(version)}: this version knows format ${NEWEST_FORMAT}, so install a newer one`,
    )
  }
  if (
    !isKnownFormat(format) ||
    typeof version !== 'string' ||
    typeof clusterId !== 'string' ||
    !isCount(index) ||
    typeof createdAt !== 'string' ||
    Number.isNaN(parseTime(createdAt)) ||
    !isCount(featureLevel) ||
    !Array.isArray(parts) ||
    !parts.every(isPart)
  )
    throw damagedBackup('its manifest lacks a field')
  return { format, version, clusterId, index, createdAt, featureLevel, parts }
}

export function damagedBackup(why: string, cause?: unknown): CodedError {
  return new CodedError('BACKUP_DAMAGED', `the backup is damaged or incomplete: ${why}`, { cause })
}

function isPart(value: unknown): value is BackupPart {
  const { name, count, sizeBytes, sha256 } = (value ?? {}) as Readonly<Record<string, unknown>>
  return typeof name === 'string' && isCount(count) && isCount(sizeBytes) && typeof sha256 === 'string'
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0
}
