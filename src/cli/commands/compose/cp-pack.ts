// Packs a file or folder of this machine into a tar archive, as a stream. A symbolic link is packed as a link.

import { closeSync, lstatSync, openSync, readSync, type Stats } from 'node:fs'
import { sep } from 'node:path'
import { Readable } from 'node:stream'
import { END_OF_ARCHIVE, encodeHeader, paddingAfter } from '../../../lib/encoding/tar-header.ts'
import { fsPath, readLink, readNames } from '../../../lib/files/byte-names.ts'
import { containerMode, slashed } from '../../../lib/files/local-path.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import { CliError } from '../../line/cli-error.ts'

/** Each chunk costs a write here, and a read and a write in every daemon on the way. So small files share one. */
const CHUNK_BYTES = 256 * 1024

/** @param name of `path` in the archive; empty: only its contents are packed. The stream fails if a file cannot be read. */
export function packPath(path: string, name: string): Readable {
  return Readable.from(chunksOf(path, name), { objectMode: false })
}

function* chunksOf(path: string, name: string): Iterable<Buffer> {
  let [pieces, sizeBytes]: [Buffer[], number] = [[], 0]
  for (const piece of piecesOf(path, name, new Map())) {
    pieces.push(piece)
    sizeBytes += piece.length
    if (sizeBytes < CHUNK_BYTES) continue
    yield pieces.length === 1 ? piece : Buffer.concat(pieces)
    ;[pieces, sizeBytes] = [[], 0]
  }
  yield Buffer.concat([...pieces, END_OF_ARCHIVE])
}

/** @param firstNames of the files with several links that the archive has so far, by device and inode */
function* piecesOf(path: string, name: string, firstNames: Map<string, string>): Iterable<Buffer> {
  const stats = lstatSync(fsPath(path))
  const firstName = stats.isFile() && stats.nlink > 1 ? firstNameOf(path, name, firstNames) : name
  const type = firstName === name ? typeOf(stats) : 'link'
  if (type === undefined) return
  const { uid, gid } = stats
  const size = type === 'file' ? stats.size : 0
  const linkname = type === 'symlink' ? slashed(readLink(path)) : type === 'link' ? firstName : ''
  const [mode, mtime] = [containerMode(stats.mode & 0o7777), Math.floor(stats.mtimeMs / 1000)]
  if (name !== '') yield encodeHeader({ name, type, linkname, mode, uid, gid, size, mtime })
  if (size > 0) yield* contentsOf(path, size)
  if (type !== 'directory') return
  for (const child of readNames(path).sort())
    yield* piecesOf(path + sep + child, name ? `${name}/${child}` : child, firstNames)
}

function firstNameOf(path: string, name: string, firstNames: Map<string, string>): string {
  // Two large inode numbers can be the same as a double.
  const { dev, ino } = lstatSync(fsPath(path), { bigint: true })
  const key = `${dev} ${ino}`
  if (!firstNames.has(key)) firstNames.set(key, name)
  return firstNames.get(key)!
}

/** A log may grow while it is read, so this ends at the size that the header has. */
function* contentsOf(path: string, sizeBytes: number): Iterable<Buffer> {
  const file = openSync(fsPath(path), 'r')
  try {
    for (let leftBytes = sizeBytes; leftBytes > 0; ) {
      const piece = Buffer.allocUnsafe(Math.min(leftBytes, CHUNK_BYTES))
      const readBytes = readSync(file, piece)
      if (readBytes === 0) throw new CliError(`${quote(path)} has shrunk while it was read`)
      leftBytes -= readBytes
      yield piece.subarray(0, readBytes)
    }
  } finally {
    closeSync(file)
  }
  yield paddingAfter(sizeBytes)
}

/** Undefined for a socket or a device, which means nothing on another machine. */
function typeOf(stats: Stats): 'file' | 'directory' | 'symlink' | 'fifo' | undefined {
  if (stats.isFile()) return 'file'
  if (stats.isDirectory()) return 'directory'
  if (stats.isSymbolicLink()) return 'symlink'
  return stats.isFIFO() ? 'fifo' : undefined
}
