// The content of a backup before encryption: the state of a cluster as a .tar.gz of text files with one object in each
// line, so that tar, gzip and jq can read it. It contains all secrets and the private key of the root certificate.

import { createHash } from 'node:crypto'
import { pipeline } from 'node:stream/promises'
import { promisify } from 'node:util'
import { createGzip, gunzip } from 'node:zlib'
import { readTar, type TarEntry } from '../../lib/encoding/read-tar.ts'
import { type StreamedFile, tarStream } from '../../lib/encoding/write-tar.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import { type Clock, formatTime, parseTime, sleep } from '../../lib/time/clock.ts'
import { VERSION } from '../../lib/version.ts'
import type { ObjectKind, StoreObject } from '../objects.ts'
import { formatFor, isKnownFormat, KINDS, NEWEST_FORMAT, OBJECT_KINDS } from './kinds.ts'

/** Size limit before compression, because the whole backup is in memory. */
export const MAX_BACKUP_BYTES = 512 * 1024 * 1024

const MANIFEST = 'manifest.json'
const KINDS_IN_ORDER = OBJECT_KINDS.toSorted((a, b) => KINDS[a].backup.place - KINDS[b].backup.place)
const OBJECTS_PER_SLICE = 100

/** The cluster's state after the Raft log entry `index`. */
export interface BackupState {
  readonly index: number
  readonly objects: readonly StoreObject[]
}

export interface Backup extends BackupState {
  readonly manifest: BackupManifest
}

/**
 * Packs the state into an archive. It pauses regularly, so that other work of swarmd continues. Changes in the meantime
 * do not affect the backup, because stored objects are immutable.
 * @throws {CodedError} BACKUP_TOO_LARGE, NO_CLUSTER
 */
export async function packBackup({ index, objects }: BackupState, clock: Clock): Promise<Buffer> {
  const cluster = objects.find((object) => object.kind === 'cluster')
  if (!cluster) throw new CodedError('NO_CLUSTER', 'this manager has not caught up with the cluster yet')
  const wallMs = clock.wallMs()
  const parts: BackupPart[] = []
  const files: StreamedFile[] = []
  let sizeBytes = 0
  for (const kind of KINDS_IN_ORDER) {
    const { format, backup } = KINDS[kind]
    const hash = createHash('sha256')
    const chunks: Buffer[] = []
    const ofKind = objects.filter((object) => object.kind === kind)
    // A kind without objects gets no file unless every format has it: a reader of the manifest's format refuses a file of a later one.
    if (format > 1 && ofKind.length === 0) continue
    for (let at = 0; at < ofKind.length; at += OBJECTS_PER_SLICE) {
      const lines = ofKind.slice(at, at + OBJECTS_PER_SLICE).map((object) => `${JSON.stringify(object)}\n`)
      const chunk = Buffer.from(lines.join(''))
      hash.update(chunk)
      chunks.push(chunk)
      sizeBytes += chunk.length
      if (sizeBytes > MAX_BACKUP_BYTES) throw tooLarge()
      await sleep(clock, 0)
    }
    const size = chunks.reduce((sum, { length }) => sum + length, 0)
    files.push({ name: backup.file, sizeBytes: size, data: chunks })
    parts.push({ name: backup.file, count: ofKind.length, sizeBytes: size, sha256: hash.digest('hex') })
  }
  const manifest: BackupManifest = {
    format: formatFor(objects),
    version: VERSION,
    clusterId: cluster.id,
    index,
    createdAt: formatTime(wallMs),
    featureLevel: cluster.featureLevel,
    parts,
  }
  const first = { name: MANIFEST, data: Buffer.from(`${JSON.stringify(manifest, undefined, 2)}\n`) }
  const packed: Buffer[] = []
  await pipeline(tarStream([first, ...files], wallMs), createGzip(), async (compressed: AsyncIterable<Buffer>) => {
    for await (const chunk of compressed) packed.push(chunk)
  })
  return Buffer.concat(packed)
}

/**
 * Reads a whole backup and checks that it is complete.
 * @throws {CodedError} BACKUP_DAMAGED, BACKUP_NEWER, BACKUP_TOO_LARGE
 */
export async function readBackup(archive: Uint8Array): Promise<Backup> {
  const outer = await readArchive(archive)
  if (outer.manifest.nested === undefined) return outer
  const inner = await readArchive(Buffer.from(outer.manifest.nested, 'base64'))
  const newer = inner.manifest.parts.filter(({ name }) => !outer.manifest.parts.some((part) => part.name === name))
  return {
    manifest: { ...inner.manifest, parts: [...outer.manifest.parts, ...newer] },
    index: outer.index,
    objects: outer.objects.concat(inner.objects.filter(({ kind }) => kind !== 'cluster')),
  }
}

async function readArchive(archive: Uint8Array): Promise<Backup> {
  const [first, ...files] = await unpack(archive)
  if (first?.name !== MANIFEST) throw damagedBackup(`${MANIFEST} is not its first file`)
  const manifest = parseManifest(first.data)
  if (manifest.parts.length !== files.length) throw damagedBackup('its manifest names other files')
  // Only the files in the manifest are required, because a stored backup has none for the kinds of objects that were added later.
  const objects = manifest.parts.flatMap((part) => {
    const kind = OBJECT_KINDS.find((each) => KINDS[each].backup.file === part.name)
    const file = files.find(({ name }) => name === part.name)
    if (!kind || !file) throw damagedBackup(`${part.name} is missing, or does not belong there`)
    return objectsOf(kind, part, file.data)
  })
  const clusters = objects.filter((object) => object.kind === 'cluster')
  if (clusters.length !== 1 || clusters[0]!.id !== manifest.clusterId)
    throw damagedBackup('its manifest names another cluster')
  return { manifest, index: manifest.index, objects }
}

async function unpack(archive: Uint8Array): Promise<readonly TarEntry[]> {
  try {
    const tar = await promisify(gunzip)(archive, { maxOutputLength: MAX_BACKUP_BYTES + 1024 * 1024 })
    return await readTar(tar)
  } catch (error) {
    if (errorCode(error) === 'ERR_BUFFER_TOO_LARGE') throw tooLarge()
    throw damagedBackup(errorMessage(error), error)
  }
}

function objectsOf(kind: ObjectKind, part: BackupPart, data: Uint8Array): readonly StoreObject[] {
  const { name, count, sizeBytes, sha256 } = part
  const found = createHash('sha256').update(data).digest('hex')
  if (data.length !== sizeBytes || found !== sha256) throw damagedBackup(`${name} does not match the manifest`)
  const lines = Buffer.from(data).toString('utf8').split('\n')
  if (lines.pop() !== '' || lines.length !== count) throw damagedBackup(`${name} has not ${count} lines`)
  return lines.map((line, at) => objectOf(kind, line, `${name}:${at + 1}`))
}

function objectOf(kind: ObjectKind, line: string, place: string): StoreObject {
  let value: unknown
  try {
    value = JSON.parse(line)
  } catch (error) {
    throw damagedBackup(`${place} is no JSON`, error)
  }
  const { field, isText } = KINDS[kind].backup
  const { kind: found, id, meta, [field]: content } = (value ?? {}) as Readonly<Record<string, unknown>>
  const isObject = (each: unknown) => typeof each === 'object' && each !== null
  const hasContent = isText ? typeof content === 'string' : isObject(content)
  if (found !== kind || typeof id !== 'string' || !isObject(meta) || !hasContent)
    throw damagedBackup(`${place} is no ${kind}`)
  return value as StoreObject
}

function tooLarge(): CodedError {
  return new CodedError('BACKUP_TOO_LARGE', `a backup has at most ${MAX_BACKUP_BYTES / 2 ** 20} MiB before compression`)
}

export interface BackupPart {
  /** name of the file in the archive: "services.jsonl" */
  readonly name: string
  /** number of objects, one in each line */
  readonly count: number
  readonly sizeBytes: number
  /** the file's SHA-256, in hexadecimal */
  readonly sha256: string
}

export interface BackupManifest {
  readonly format: number
  /** version of the swarmd that wrote the backup */
  readonly version: string
  readonly clusterId: string
  /** Raft index of the last log entry whose changes the backup contains */
  readonly index: number
  /** when the backup was written (RFC 3339) */
  readonly createdAt: string
  /** the cluster's feature level; managers with a lower one cannot load the backup */
  readonly featureLevel: number
  readonly parts: readonly BackupPart[]
  /** Only in a backup that was stored for a swarmctl before 0.4.0: a second archive in base64, with the kinds above format 2. */
  readonly nested?: string
}

/** @throws {CodedError} BACKUP_NEWER, BACKUP_DAMAGED */
export function parseManifest(bytes: Uint8Array): BackupManifest {
  let value: Readonly<Record<string, unknown>>
  try {
    value = (JSON.parse(Buffer.from(bytes).toString('utf8')) ?? {}) as Readonly<Record<string, unknown>>
  } catch (error) {
    throw damagedBackup('its manifest is not JSON', error)
  }
  const { format, version, clusterId, index, createdAt, featureLevel, parts, nested } = value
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
    !parts.every(isPart) ||
    (nested !== undefined && typeof nested !== 'string')
  )
    throw damagedBackup('its manifest lacks a field')
  return { format, version, clusterId, index, createdAt, featureLevel, parts, ...(nested !== undefined && { nested }) }
}

function damagedBackup(why: string, cause?: unknown): CodedError {
  return new CodedError('BACKUP_DAMAGED', `the backup is damaged or incomplete: ${why}`, { cause })
}

function isPart(value: unknown): value is BackupPart {
  const { name, count, sizeBytes, sha256 } = (value ?? {}) as Readonly<Record<string, unknown>>
  return typeof name === 'string' && isCount(count) && isCount(sizeBytes) && typeof sha256 === 'string'
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0
}
