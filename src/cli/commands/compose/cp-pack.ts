// Packs a file or folder of this machine into a tar archive, as a stream. A symbolic link is packed as a link.

import { createReadStream, lstatSync, readdirSync, readlinkSync, type Stats } from 'node:fs'
import { join, posix } from 'node:path'
import { PassThrough, type Readable } from 'node:stream'
import { type Headers, type Pack, pack } from 'tar-stream'
import { containerMode, slashed } from '../../../lib/files/local-path.ts'

/** tar-stream garbles larger numbers in a plain header. */
const LARGEST = { uid: 0o777777, gid: 0o777777, size: 8 ** 11 - 1, mtime: 2 ** 31 - 1 } as const

/** @param name of `path` in the archive; empty: only its contents are packed. The stream fails if a file cannot be read. */
export function packPath(path: string, name: string): Readable {
  const archive = pack()
  const output = archive.pipe(new PassThrough())
  archive.on('error', (error) => output.destroy(error))
  output.on('close', () => archive.destroy())
  add(archive, path, name).then(
    () => archive.finalize(),
    (error: unknown) => output.destroy(error as Error),
  )
  return output
}

async function add(archive: Pack, path: string, name: string): Promise<void> {
  const stats = lstatSync(path)
  const header = name === '' ? undefined : headerOf(path, name, stats)
  if (header) {
    await new Promise<void>((resolve, reject) => {
      const ended = (error?: Error | null): void => (error ? reject(error) : resolve())
      if (!header.size) return void archive.entry(header, Buffer.alloc(0), ended)
      // A log may grow while it is read.
      const file = createReadStream(path, { end: header.size - 1 }).on('error', reject)
      file.pipe(
        archive
          .entry(header, ended)
          .on('error', reject)
          .on('close', () => file.destroy()),
      )
    })
  }
  if (!stats.isDirectory()) return
  for (const child of readdirSync(path).sort()) await add(archive, join(path, child), posix.join(name, child))
}

/** Undefined for a socket or a device, which means nothing on another machine. */
function headerOf(path: string, name: string, stats: Stats): Headers | undefined {
  const type = stats.isFile()
    ? 'file'
    : stats.isDirectory()
      ? 'directory'
      : stats.isSymbolicLink()
        ? 'symlink'
        : stats.isFIFO()
          ? 'fifo'
          : undefined
  if (type === undefined) return undefined
  const { uid, gid } = stats
  const numbers = { uid, gid, size: type === 'file' ? stats.size : 0, mtime: Math.floor(stats.mtimeMs / 1000) }
  const fits = Object.entries(numbers).every(
    ([key, value]) => value >= 0 && value <= LARGEST[key as keyof typeof LARGEST],
  )
  return {
    name,
    type,
    size: numbers.size,
    mode: containerMode(stats.mode & 0o7777),
    ...(fits ? { uid, gid, mtime: stats.mtime } : { mtime: new Date(0), pax: numbers }),
    ...(type === 'symlink' && { linkname: slashed(readlinkSync(path)) }),
  }
}
