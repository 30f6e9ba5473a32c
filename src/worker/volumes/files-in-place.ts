// Looks at what a machine already has at the path to which a recovery brings a folder.

import { existsSync } from 'node:fs'
import { mayBeOfMachine } from '../../api/mounts/machine-folders.ts'
import { pathOfFolder } from '../../api/mounts/stored-folders.ts'
import type { Spared } from '../../api/volumes/restore.ts'
import { CodedError } from '../../lib/errors.ts'
import { resolved } from '../../lib/files/resolved.ts'
import { mountWithin } from './host-folders.ts'
import { hasOwnFiles } from './mount-point.ts'

export type FilesInPlace =
  | { readonly kind: 'none' | 'replaceable' }
  | { readonly kind: 'fixed'; readonly reason: string }

export async function filesInPlace(name: string, spares: Spared): Promise<FilesInPlace> {
  const path = await resolved(pathOfFolder(name))
  if (!existsSync(path) || !(await hasOwnFiles(path))) return { kind: 'none' }
  const mount = await mountWithin(path)
  if (mount) return { kind: 'fixed', reason: `a disk is mounted at ${mount}` }
  if (spares === 'system' && (mayBeOfMachine(name) || mayBeOfMachine(path)))
    return { kind: 'fixed', reason: "they may belong to the machine's system" }
  return { kind: 'replaceable' }
}

/** Whether the snapshot would take the place of files. @throws {CodedError} FOLDER_FIXED if they must stay */
export async function replacesFiles(name: string, spares: Spared): Promise<boolean> {
  const found = await filesInPlace(name, spares)
  if (found.kind === 'fixed') throw new CodedError('FOLDER_FIXED', found.reason)
  return found.kind === 'replaceable'
}
