// A file's name is bytes, and need not be UTF-8. Node turns each invalid byte into U+FFFD, so that two names become one, which names neither
// file. Here such a byte becomes a lone surrogate, U+DC80 to U+DCFF, as in Python (PEP 383). JSON keeps these, `printable` escapes them, and
// a name in UTF-8 is the same text as ever.

import { isUtf8 } from 'node:buffer'
import { existsSync, readdirSync, readlinkSync, realpathSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'

const ESCAPE = 0xdc00
const ESCAPED_BYTE = /([\udc80-\udcff])/u
const CHARACTER_BYTES = [1, 2, 3, 4]

export function decodeName(bytes: Buffer): string {
  if (isUtf8(bytes)) return bytes.toString()
  let name = ''
  for (let at = 0; at < bytes.length; ) {
    const length = CHARACTER_BYTES.find((count) => isUtf8(bytes.subarray(at, at + count)))
    name += length ? bytes.toString('utf8', at, at + length) : String.fromCharCode(ESCAPE + bytes[at]!)
    at += length ?? 1
  }
  return name
}

export function encodeName(name: string): Buffer {
  if (isUtf8Name(name)) return Buffer.from(name)
  const parts = name.split(ESCAPED_BYTE)
  return Buffer.concat(parts.map((part, at) => (at % 2 ? Buffer.of(part.charCodeAt(0) - ESCAPE) : Buffer.from(part))))
}

export function isUtf8Name(name: string): boolean {
  return !ESCAPED_BYTE.test(name)
}

/** The path as a function of `node:fs` needs it. */
export function fsPath(path: string): string | Buffer {
  return isUtf8Name(path) ? path : encodeName(path)
}

export function readNames(folder: string): string[] {
  return readdirSync(fsPath(folder), 'buffer').map(decodeName)
}

export function readLink(path: string): string {
  return decodeName(readlinkSync(fsPath(path), 'buffer'))
}

export function realPath(path: string): string {
  return decodeName(realpathSync.native(fsPath(path), 'buffer'))
}

/** Resolves the symbolic links in a path, even if the path does not exist yet. The native call also corrects the letter case. */
export function withoutLinks(path: string): string {
  if (existsSync(fsPath(path))) return realPath(path)
  return path === dirname(path) ? path : join(withoutLinks(dirname(path)), basename(path))
}
