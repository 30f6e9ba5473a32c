// Finds out whether the source of a bind mount has data that backups may include without a label, and how much.

import { stat } from 'node:fs/promises'
import { createInterface } from 'node:readline'
import type { FolderLook } from '../../api/backups/folder-look.ts'
import { backendOf, type KnownRepository } from '../../api/backups/repository-access.ts'
import { overlaps } from '../../api/mounts/bind-sources.ts'
import { unlessAborted } from '../../lib/async/scope.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import { resolved } from '../../lib/files/resolved.ts'
import { startProgram } from '../../lib/process/program.ts'

export interface OwnFiles {
  readonly repository: Pick<KnownRepository, 'address' | 'keyId'>
  /** has swarmd's keys, which other nodes must not find in a snapshot */
  readonly stateDirectory: string
}

export interface LookOptions extends OwnFiles {
  readonly maxBytes: number
  /** Follows symbolic links. @throws {CodedError} VOLUME_MISSING; CONFLICT for a path that no restore may replace */
  readonly resolve: (name: string) => Promise<string>
}

interface Count {
  files: number
  sizeBytes: number
}

const HAS_REPOSITORY = 'it holds the repository of the backups'
const KEY_LINE = 'key'

/** Never rejects. When `signal` aborts, it answers at once with the size so far, even if the disk hangs. */
export async function lookAtFolder(name: string, options: LookOptions, signal: AbortSignal): Promise<FolderLook> {
  const count: Count = { files: 0, sizeBytes: 0 }
  const look = await unlessAborted(examine(name, options, count, signal).catch(lookAfter), signal)
  return look ?? { kind: 'unfinished', sizeBytes: count.sizeBytes }
}

/** Why a backup of this resolved path would include the cluster's own files, and a restore would take them away; empty if not. */
export async function ownFilesIn(path: string, { repository, stateDirectory }: OwnFiles): Promise<string> {
  if (overlaps(path, await resolved(stateDirectory))) return "it holds swarmd's own data"
  if (backendOf(repository.address) !== 'folder') return ''
  return overlaps(path, await resolved(repository.address.replace(/^local:/, ''))) ? HAS_REPOSITORY : ''
}

async function examine(name: string, options: LookOptions, count: Count, signal: AbortSignal): Promise<FolderLook> {
  const path = await options.resolve(name)
  const reason = await ownFilesIn(path, options)
  if (reason) return { kind: 'unstorable', reason }
  const stats = await stat(path)
  if (stats.isFile()) return stats.size > 0 ? { kind: 'data', sizeBytes: stats.size } : { kind: 'empty' }
  return countFiles(path, options, count, signal)
}

/** A store that runs on this node, such as a REST or S3 server, shows by the file of the nodes' key. */
async function countFiles(path: string, options: LookOptions, count: Count, signal: AbortSignal): Promise<FolderLook> {
  const { keyId } = options.repository
  const ofKey = keyId ? ['-path', `*/keys/${keyId}*`, '-printf', `${KEY_LINE}\\n`, '-quit', '-o'] : []
  const tests = [...ofKey, '-type', 'f', '-printf', '%s\\n', '-o', '!', '-type', 'd', '-printf', '0\\n']
  const enough = new AbortController()
  const { child, ended } = startProgram('find', ['-H', path, '-ignore_readdir_race', ...tests], {
    signal: AbortSignal.any([signal, enough.signal]),
    isLong: true,
  })
  let hasKey = false
  createInterface({ input: child.stdout }).on('line', (line) => {
    hasKey ||= line === KEY_LINE
    count.files++
    count.sizeBytes += Number(line) || 0
    if (count.sizeBytes > options.maxBytes) enough.abort()
  })
  await ended.catch((error: unknown) => {
    // find also fails if a folder disappears while it is read. But a folder that cannot be read must not pass for an empty one.
    if (count.files === 0) throw error
  })
  if (hasKey) return { kind: 'unstorable', reason: HAS_REPOSITORY }
  if (count.files === 0) return { kind: 'empty' }
  return { kind: enough.signal.aborted ? 'unfinished' : 'data', sizeBytes: count.sizeBytes }
}

function lookAfter(error: unknown): FolderLook {
  if (errorCode(error) === 'VOLUME_MISSING') return { kind: 'empty' }
  if (errorCode(error) !== 'CONFLICT') return { kind: 'failed', reason: errorMessage(error) }
  return { kind: 'unstorable', reason: "it is a part of the system, or holds the engine's data" }
}
