// Reads text files as editors save them: UTF-8, or UTF-16 with a byte-order mark. Files in other encodings are refused,
// because the cluster would receive other characters than the user sees in the editor. Comments may have any encoding.

import { existsSync, statSync } from 'node:fs'
import { resolve } from 'node:path'
import { LIMITS } from '../../api/limits.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import { readFileWithin } from '../../lib/files/read-file.ts'
import { quote } from '../../lib/go-text/fmt.ts'
import { ValueError } from '../../lib/go-text/strconv.ts'

const LINE_END = /\r\n|\n|\r/
const AS_UTF8 = 'save the file as UTF-8'
/** The characters 0x80 to 0x9F of Windows-1252. Its other characters are the same as in Latin-1. */
const WINDOWS_LETTERS = '€ ‚ƒ„…†‡ˆ‰Š‹Œ Ž  ‘’“”•–—˜™š›œ žŸ'
/** These paths continue where the last read has ended; on macOS even if they stand for a regular file. */
const DESCRIPTOR = /^\/(dev\/stdin|(dev|proc\/\w+)\/fd\/)/
/** What pipes have given, by absolute path and reader. */
const PIPED = new Map<string, Buffer>()

/** Gets a text in which U+FFFD replaces each invalid byte, and returns whether all of these are in places that have no effect. */
export type IsHarmless = (damaged: string) => boolean

/** For files in which a line that begins with # is a comment. */
export const isOnlyInCommentLines: IsHarmless = (damaged) =>
  linesOf(damaged).every((line) => !line.includes('\ufffd') || line.trimStart().startsWith('#'))

/** @throws {ValueError} with Go's text for the reason, or with the position of the first byte that is not UTF-8 */
export function readText(path: string, isHarmless?: IsHarmless): string {
  return decodeText(readRepeatably(path, 'text'), path, isHarmless)
}

/**
 * Like `readBytes`, but a reader that asks again for a pipe gets the same bytes, because a command may load its files several times.
 * @param reader keeps one secret from getting what was meant for another
 */
export function readRepeatably(path: string, reader: string, maxBytes?: number): Buffer {
  const key = `${resolve(path)}\0${reader}`
  const bytes = PIPED.get(key) ?? readBytes(path, maxBytes)
  if (isPipe(path)) PIPED.set(key, bytes)
  return bytes
}

/** Whether a second read of the path may give other bytes than the first. */
export function isPipe(path: string): boolean {
  return DESCRIPTOR.test(path) || (existsSync(path) && statSync(path).isFIFO())
}

/** For a command that deploys again and again: a password manager serves its named pipe anew to each reader. */
export function forgetNamedPipes(): void {
  for (const key of PIPED.keys()) if (!DESCRIPTOR.test(key)) PIPED.delete(key)
}

/** @throws {ValueError} with Go's text for the reason, or if the file is too large */
export function readBytes(path: string, maxBytes: number = LIMITS.textFileBytes): Buffer {
  try {
    return readFileWithin(path, maxBytes)
  } catch (error) {
    if (error instanceof ValueError) throw error
    const code = errorCode(error)
    if (code === 'ENOENT') throw new ValueError(`open ${path}: no such file or directory`)
    if (code === 'EACCES') throw new ValueError(`open ${path}: permission denied`)
    if (code === 'EISDIR') throw new ValueError(`read ${path}: is a directory`)
    if (code === 'ENOTDIR') throw new ValueError(`open ${path}: not a directory`)
    throw new ValueError(`open ${path}: ${errorMessage(error)}`)
  }
}

/** Removes a byte-order mark. @throws {ValueError} with file, line and encoding if the encoding is not supported */
export function decodeText(bytes: Buffer, file: string, isHarmless?: IsHarmless): string {
  const encoding = encodingOf(bytes)
  const refuse = (reason: string) => new ValueError(`${file}:1:1: the text is ${reason}: ${AS_UTF8}`)
  if (encoding === 'UTF-32') throw refuse('UTF-32')
  if (encoding === 'UTF-16 without a mark') throw refuse('UTF-16 without a byte-order mark')
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes)
  } catch {
    if (encoding !== 'utf-8') throw refuse('damaged UTF-16')
    const damaged = new TextDecoder().decode(bytes)
    if (isHarmless?.(damaged)) return damaged
    throw new ValueError(`${file}:${firstInvalid(bytes)}: ${AS_UTF8}`)
  }
}

/**
 * Splits a text at the line ends of any operating system. A byte-order mark at the start of a line is removed, because
 * files that were joined have such marks in the middle.
 */
export function linesOf(text: string): readonly string[] {
  return text.split(LINE_END).map((line) => line.replace(/^\ufeff/, ''))
}

function encodingOf(bytes: Buffer): 'utf-8' | 'utf-16le' | 'utf-16be' | 'UTF-32' | 'UTF-16 without a mark' {
  const start = bytes.toString('hex', 0, 4)
  if (start === 'fffe0000' || start === '0000feff') return 'UTF-32'
  if (start.startsWith('fffe')) return 'utf-16le'
  if (start.startsWith('feff')) return 'utf-16be'
  return /^(?:00(?!00)..00(?!00)..|(?!00)..00(?!00)..00)$/.test(start) ? 'UTF-16 without a mark' : 'utf-8'
}

/** Line and column of the first byte that is not UTF-8, and the character that the byte means in Windows-1252. */
function firstInvalid(bytes: Buffer): string {
  const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
  const isValid = (line: Buffer) => {
    try {
      decoder.decode(line)
      return true
    } catch {
      return false
    }
  }
  const lines = linesOf(bytes.toString('latin1'))
  const number = lines.findIndex((line) => /[\x80-\xff]/.test(line) && !isValid(Buffer.from(line, 'latin1')))
  const line = Buffer.from(lines[number] ?? '', 'latin1')
  const before = line.toString().split('\ufffd')[0] ?? ''
  const byte = line[Buffer.byteLength(before)] ?? 0
  const letter = byte < 0xa0 ? (WINDOWS_LETTERS[byte - 0x80] ?? ' ') : String.fromCharCode(byte)
  const hex = `0x${byte.toString(16).toUpperCase()}`
  const guess = letter === ' ' ? '' : `, ${quote(letter)} in Windows-1252`
  return `${number + 1}:${before.length + 1}: the text is not UTF-8 (byte ${hex}${guess})`
}
