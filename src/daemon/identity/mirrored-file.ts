// Keeps a copy beside each small, irreplaceable file, such as a key. Each write gives both files a checksum and the next serial number. If
// one is missing, damaged or older, swarmd repairs it from the other at startup, so readers need not know about the copy.

import { readFile, rm } from 'node:fs/promises'
import { checked, withChecksum } from '../../lib/encoding/checksum.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import { writeFileDurably } from '../../lib/files/durable-file.ts'
import { setAside } from '../../lib/files/set-aside.ts'
import type { Log } from '../../lib/log.ts'
import type { Clock } from '../../lib/time/clock.ts'

export interface MirroredFile {
  readonly path: string
  /** Whether a text without a checksum is valid. A file has no checksum if an older version or a person has written it. */
  isValid(text: string): boolean
}

interface Version {
  readonly path: string
  /** the file's contents; undefined if the file is missing */
  readonly text: string | undefined
  /** the serial number of the write that produced the file; undefined if the checksum is missing or wrong */
  readonly serial: number | undefined
}

export function withCopy(path: string): readonly [string, string] {
  return [path, `${path}.copy`]
}

export async function writeMirrored(path: string, text: string, clock: Clock): Promise<void> {
  const last = Math.max(...(await versionsOf(path)).map(({ serial = 0 }) => serial))
  await writeAfter(last, path, text, clock)
}

/** Writes the file and its copy with the next serial number. `last` is the highest one so far, or 0 if there is none. */
async function writeAfter(last: number, path: string, text: string, clock: Clock): Promise<void> {
  // A new file starts with the current time as its serial number, so that it wins over a file of an earlier membership.
  const stored = withChecksum(text, last > 0 ? last + 1 : Math.floor(clock.wallMs()))
  for (const each of withCopy(path)) await writeFileDurably(each, stored, 0o600)
}

export async function removeMirrored(path: string): Promise<void> {
  for (const each of withCopy(path).flatMap((one) => [one, `${one}.new`])) await rm(each, { force: true })
}

/**
 * Repairs the file from its copy, or the copy from the file. Call this before the file is read or written. A full disk is an error only if
 * the file itself, not its copy, needs repair.
 * @returns false, and changes nothing, if neither the file nor its copy is usable
 */
export async function repairMirrored(file: MirroredFile, clock: Clock, log: Log): Promise<boolean> {
  const [own, copy] = await versionsOf(file.path)
  const { text = '' } = own
  const isForeign = checked(text).kind === 'unchecked' && file.isValid(text)
  const [newer, other] = (copy.serial ?? -1) > (own.serial ?? -1) ? [copy, own] : [own, copy]
  if (!isForeign && newer.serial === undefined) return false
  try {
    if (isForeign) {
      // The file has no checksum, so an older swarmd has written it or somebody has restored an old file. In the second case the copy has
      // the newer contents, so the copy is set aside before it is overwritten.
      if (copy.serial !== undefined) await setAside([copy.path], clock.wallMs())
      await writeAfter(copy.serial ?? 0, file.path, text, clock)
    } else if (newer.text !== undefined && newer.text !== other.text) {
      // If the last write updated the file but not its copy, the old copy is overwritten and not set aside. With autolock, it may contain
      // in clear text a key that this write has encrypted.
      const isInterrupted = other === copy && copy.serial !== undefined && own.serial === copy.serial + 1
      const folder = isInterrupted ? undefined : await setAside([other.path], clock.wallMs())
      await writeFileDurably(other.path, newer.text, 0o600)
      log.warn({ path: other.path, from: newer.path, folder }, 'replaced a missing, damaged or outdated file')
    }
  } catch (error) {
    if (!isForeign && other === own) throw error
    log.warn({ path: file.path, reason: errorMessage(error) }, 'could not write the copy of a file')
  }
  return true
}

function versionsOf(path: string): Promise<readonly [Version, Version]> {
  const [own, copy] = withCopy(path)
  return Promise.all([versionAt(own), versionAt(copy)])
}

async function versionAt(path: string): Promise<Version> {
  const text = await readFile(path, 'utf8').catch((error: unknown) => {
    if (errorCode(error) === 'ENOENT') return undefined
    if (errorCode(error) === 'EIO') return ''
    throw error
  })
  const found = checked(text ?? '')
  return { path, text, serial: found.kind === 'intact' ? found.serial : undefined }
}
