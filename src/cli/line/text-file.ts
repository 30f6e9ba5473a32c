// Reads text files as editors save them: UTF-8, or UTF-16 with a byte-order mark. Files in other encodings are refused,
// because the cluster would receive other characters than the user sees in the editor. Comments may have any encoding.

import { existsSync, statSync } from 'node:fs'
import { resolve } from 'node:path'
import { LIMITS } from '../../api/limits.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import { readFileWithin } from '../../lib/files/read-file.ts'
import { ValueError } from '../../lib/go-text/strconv.ts'

const LINE_END = /\r\n|\n|\r/
/** A text without one of these byte-order marks is UTF-8. */
const MARKED: Readonly<Record<string, string>> = { fffe: 'utf-16le', feff: 'utf-16be' }
/** These paths continue where the last read has ended; on macOS even if they stand for a regular file. */
const DESCRIPTOR = /^\/(dev\/stdin|(dev|proc\/\w+)\/fd\/)/
/** What pipes have given, by absolute path and reader. */
const PIPED = new Map<string, Buffer>()

/** Stands for each byte that is no text. */
export const DAMAGE = '\ufffd'

/** Knows the comments of a kind of file. Returns the index of the first line with DAMAGE outside of them, or -1. */
export type FindDamage = (lines: readonly string[]) => number

/** For files in which a line that begins with # is a comment. */
export const damageOutsideCommentLines: FindDamage = (lines) =>
  lines.findIndex((line) => line.includes(DAMAGE) && !line.trimStart().startsWith('#'))

/** In a PEM file, all text around the blocks is a comment. */
export const damageInPem: FindDamage = (lines) => {
  let isInBlock = !lines.some((line) => line.includes('-----BEGIN '))
  return lines.findIndex((line) => {
    if (line.includes('-----BEGIN ')) isInBlock = true
    if (line.includes('-----END ')) isInBlock = false
    return isInBlock && line.includes(DAMAGE)
  })
}

/** @returns the index of the first line with DAMAGE at or after the index `from`, or -1 */
export function firstDamage(lines: readonly string[], from = 0): number {
  return lines.findIndex((line, at) => at >= from && line.includes(DAMAGE))
}

/** @throws {ValueError} with Go's text for the reason, or like `decodeText` */
export function readText(path: string, findDamage?: FindDamage): string {
  return decodeText(readRepeatably(path, 'text'), path, findDamage)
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

/**
 * Removes a byte-order mark. A zero byte is no text either: otherwise ASCII letters in any wider encoding would pass as UTF-8.
 * @param findDamage the default is for files without comments
 * @throws {ValueError} with file, line and column of what is no text
 */
export function decodeText(bytes: Buffer, file: string, findDamage: FindDamage = firstDamage): string {
  const encoding = MARKED[bytes.toString('hex', 0, 2)] ?? 'utf-8'
  const text = new TextDecoder(encoding).decode(bytes).replaceAll('\0', DAMAGE)
  // A valid file may itself contain the character of DAMAGE.
  if (!text.includes(DAMAGE) || isValid(bytes, encoding)) return text
  const lines = linesOf(text)
  const at = findDamage(lines)
  if (at < 0) return text
  throw new ValueError(
    `${file}:${at + 1}:${lines[at]!.indexOf(DAMAGE) + 1}: the text is not UTF-8: save the file as UTF-8`,
  )
}

/**
 * Splits a text at the line ends of any operating system. A byte-order mark at the start of a line is removed, because
 * files that were joined have such marks in the middle.
 */
export function linesOf(text: string): readonly string[] {
  return text.split(LINE_END).map((line) => line.replace(/^\ufeff/, ''))
}

function isValid(bytes: Buffer, encoding: string): boolean {
  try {
    return !new TextDecoder(encoding, { fatal: true }).decode(bytes).includes('\0')
  } catch {
    return false
  }
}
