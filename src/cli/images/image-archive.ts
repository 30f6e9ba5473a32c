// Keeps the output of `docker save` during an upload. The archive is read twice, because the list of its layers comes after them, and a
// second `docker save` would make the engine export every layer again. The file has no name, so nothing is left even after a kill.

import { type FileHandle, open, unlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { errorMessage } from '../../lib/errors.ts'
import { SystemRandom } from '../../lib/random.ts'
import { CliError } from '../line/cli-error.ts'
import { type Builder, dockerOutput } from './builder.ts'

/** Each call reads the archive from its start. */
export type ImageArchive = () => AsyncIterable<Uint8Array>

const CHUNK_BYTES = 64 * 1024
/** /tmp comes last, because it is often in memory. */
const DEFAULT_FOLDERS = ['/var/tmp', '/tmp']

/** @throws {CliError} if docker fails, or the archive cannot be written */
export async function withImageArchive<T>(
  builder: Builder,
  id: string,
  work: (archive: ImageArchive) => Promise<T>,
): Promise<T> {
  const file = await saveWhereItFits(builder, id)
  try {
    return await work(() => chunksOf(file))
  } finally {
    await file.close()
  }
}

/** Only the attempt shows whether a folder has the room, because the engine does not tell the size of an archive. */
async function saveWhereItFits(builder: Builder, id: string): Promise<FileHandle> {
  const { TMPDIR } = builder.environment
  const failures: string[] = []
  for (const folder of TMPDIR ? [TMPDIR] : DEFAULT_FOLDERS) {
    try {
      return await saveIn(folder, builder, id)
    } catch (error) {
      if (!(error instanceof FolderError)) throw error
      failures.push(`${folder}: ${error.message}`)
    }
  }
  throw new CliError(`--build needs a temporary folder (see TMPDIR): ${failures.join('; ')}`)
}

async function saveIn(folder: string, builder: Builder, id: string): Promise<FileHandle> {
  const file = await openUnnamed(folder).catch(blameFolder)
  try {
    // docker does not write the file itself: a snap has its own temporary folders, and may not write to a file that it inherits.
    await dockerOutput(builder, ['image', 'save', id], {
      consume: (stdout) => writeFile(file, stdout).catch(blameFolder),
    })
    return file
  } catch (error) {
    await file.close()
    throw error
  }
}

async function openUnnamed(folder: string): Promise<FileHandle> {
  const path = join(folder, `swarmctl-build-${new SystemRandom().id()}`)
  const file = await open(path, 'wx+', 0o600)
  await unlink(path)
  return file
}

class FolderError extends CliError {}

function blameFolder(error: unknown): never {
  throw new FolderError(errorMessage(error))
}

/** A read stream would close the file when its reader stops early. */
async function* chunksOf(file: FileHandle): AsyncIterable<Uint8Array> {
  for (let position = 0; ; ) {
    const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(CHUNK_BYTES), 0, CHUNK_BYTES, position)
    if (bytesRead === 0) return
    position += bytesRead
    yield buffer.subarray(0, bytesRead)
  }
}
