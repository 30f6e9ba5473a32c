// Writes a node's part of an export, in the form that api/projects/export-json.ts describes.

import { stat } from 'node:fs/promises'
import { basename, dirname } from 'node:path'
import type { Writable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { writerOf } from '../../api/mounts/written-volume.ts'
import { CHANGES_FILE, type ExportedChange } from '../../api/projects/export-json.ts'
import { type TarFile, tarStream } from '../../lib/encoding/write-tar.ts'
import { validVersion } from '../written/file-versions.ts'
import { readVersions, versionFileNames } from '../written/version-files.ts'
import { writeRenamed } from './archive.ts'

export interface StillData {
  readonly name: string
  /** the folder or single file, which does not change meanwhile */
  readonly path: string
}

/** Leaves `output` open, so that the caller can still abort it after an error. */
export async function writeExport(
  all: readonly StillData[],
  wallMs: number,
  output: Writable,
  signal: AbortSignal,
): Promise<void> {
  for (const [at, { name, path }] of all.entries()) {
    if (writerOf(name) && !name.startsWith('/'))
      await pipeline(tarStream(changedFiles(path, at), wallMs), output, { end: false, signal })
    else if ((await stat(path)).isDirectory()) await writeRenamed(path, '.', String(at), output, signal)
    else await writeRenamed(dirname(path), `./${basename(path)}`, String(at), output, signal)
  }
}

async function* changedFiles(directory: string, at: number): AsyncIterable<TarFile> {
  const changes: ExportedChange[] = []
  for (const name of await versionFileNames(directory)) {
    const file = await readVersions(directory, name)
    const valid = file && validVersion(file.versions)
    if (!valid) continue
    const { entry } = valid
    if (entry?.kind === 'file') yield { name: `${at}/${changes.length}`, data: entry.content }
    const { mode = 0, uid = 0, gid = 0 } = entry ?? {}
    const link = entry?.kind === 'link' ? entry.target : ''
    changes.push({ target: file.target, path: file.path, kind: entry?.kind ?? 'deleted', mode, uid, gid, link })
  }
  yield { name: `${at}/${CHANGES_FILE}`, data: Buffer.from(JSON.stringify(changes)) }
}
