// Writes a directory as a tar stream and reads one back, with owners, ACLs, extended attributes, hard links and holes.

import { open } from 'node:fs/promises'
import type { Readable, Writable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { sparseTar } from '../../lib/encoding/plain-tar.ts'
import { firstEntry } from '../../lib/encoding/rewrite-tar.ts'
import { END_OF_ARCHIVE, namesOwner } from '../../lib/encoding/tar-header.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import { startProgram } from '../../lib/process/program.ts'

export interface ArchiveFacts {
  /** It has the form that `writeArchive` gives it, so its top is a volume's root. */
  readonly isBackup: boolean
  /** Whether a level has an entry, with 0 for `./`. A folder without one gets its owner and mode from tar, not from the archive. */
  readonly hasDepth: (depth: number) => Promise<boolean>
}

const FLAGS = ['--numeric-owner', '--acls', '--xattrs', '--xattrs-include=*', '--file=-']
/** By default tar writes 10 KiB at a time, and every process on the way to the client pays for each piece. */
const LARGE_RECORDS = '--record-size=256K'
/** Room for the first entry with its extended attributes. */
const HEAD_BYTES = 128 * 1024

/** Writes the directory to `output` as a tar stream. Leaves `output` open, so that the caller can still abort it after an error. */
export async function writeArchive(directory: string, output: Writable, signal: AbortSignal): Promise<void> {
  const args = ['--create', '--format=posix', '--sparse', ...FLAGS, `--directory=${directory}`, '.']
  const { child, ended } = startProgram('tar', args, { signal, isLong: true })
  child.stdout.pipe(output, { end: false })
  await ended
}

/** Like `writeArchive`, for `.` or one file of the directory, which the archive calls `name`. */
export async function writeRenamed(
  directory: string,
  member: string,
  name: string,
  output: Writable,
  signal: AbortSignal,
): Promise<void> {
  // With S, the targets of symbolic links stay as they are.
  const renaming = `--transform=s,${member === '.' ? '^\\.' : '.*'},${name},S`
  const args = ['--create', '--format=posix', '--sparse', '--no-unquote', LARGE_RECORDS, renaming, ...FLAGS]
  const { child, ended } = startProgram('tar', [...args, `--directory=${directory}`, member], { signal, isLong: true })
  await Promise.all([ended, pipeline(child.stdout, output, { end: false })])
}

/**
 * @param directory lies in a scratch folder, which also gets the list of the entries
 * @throws {CodedError} INVALID_PARAMETER if the input is not a whole tar archive
 */
export async function readArchive(directory: string, input: Readable, signal: AbortSignal): Promise<ArchiveFacts> {
  // Through a pipe, each line would wake this process, which costs more than unpacking a small file.
  const listing = `${directory}.list`
  const args = ['--extract', '--verbose', `--index-file=${listing}`, '--same-permissions', '--ignore-zeros', ...FLAGS]
  const { child, ended } = startProgram('tar', [...args, `--directory=${directory}`], { signal, isLong: true })
  child.stdout.resume()
  let [head, tail] = [Buffer.alloc(0), Buffer.alloc(0)]
  async function* chunks(): AsyncIterable<Buffer> {
    for await (const chunk of input.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
      if (head.length < HEAD_BYTES) head = Buffer.concat([head, chunk])
      tail = Buffer.concat([tail, chunk.subarray(-END_OF_ARCHIVE.length)]).subarray(-END_OF_ARCHIVE.length)
      yield chunk
    }
  }
  // A client below level 18 sends the holes of a plain archive as zeros.
  const [fed] = await Promise.allSettled([pipeline(chunks, sparseTar, child.stdin)])
  try {
    await ended
  } catch (error) {
    throw errorCode(error) === 'PROGRAM_FAILED' ? unreadable(errorMessage(error)) : error
  }
  // tar accepts an archive that was cut off between two files. `sparseTar` does not, but it follows only the headers that it knows.
  if (fed.status === 'rejected' || !tail.equals(END_OF_ARCHIVE)) throw unreadable('it is cut off, or not a tar archive')
  return { isBackup: isBackup(head), hasDepth: (depth) => listsDepth(listing, depth) }
}

async function listsDepth(listing: string, depth: number): Promise<boolean> {
  const file = await open(listing)
  try {
    for await (const path of file.readLines())
      if (path.split('/').filter((name) => name !== '' && name !== '.').length === depth) return true
    return false
  } finally {
    await file.close()
  }
}

/** Every release begins with `./` in the pax format, without the owner's names. Another tar needs two options for that. */
function isBackup(head: Buffer): boolean {
  const first = firstEntry(head)
  return first?.header.name === './' && first.records.has('ctime') && !namesOwner(first.block)
}

function unreadable(why: string): CodedError {
  return new CodedError('INVALID_PARAMETER', `cannot read the archive: ${why}`)
}
