// Gives the exported copy of mounted files what a replica has written to them.

import { chmodSync, copyFileSync, lchownSync, lstatSync, mkdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { join, posix } from 'node:path'
import { CHANGES_FILE, type ExportedChange } from '../../../api/projects/export-json.ts'
import { MODE_BITS } from '../../../api/stacks/file-pack.ts'
import { fsPath } from '../../../lib/files/byte-names.ts'
import { pathIn } from './draft.ts'
import type { PlacedChanges } from './layout.ts'
import { plainTarget } from './mount-origins.ts'

/** @param received what the node has sent for the volume of written files */
export function applyChanges(received: string, { target, place }: PlacedChanges, folder: string): void {
  const all = JSON.parse(readFileSync(join(received, CHANGES_FILE), 'utf8')) as readonly ExportedChange[]
  // A folder comes before its files.
  const own = [...all.entries()]
    .filter(([, change]) => plainTarget(change.target) === target)
    .sort(([, a], [, b]) => a.path.length - b.path.length)
  const gone: string[] = []
  for (const [at, { path: inside, kind, mode, uid, gid, link }] of own) {
    if (gone.some((parent) => inside.startsWith(`${parent}/`))) continue
    const path = fsPath(pathIn(folder, `${place}/${posix.normalize(`/${inside}`)}`))
    const isFolder = lstatSync(path, { throwIfNoEntry: false })?.isDirectory() === true
    if (kind !== 'folder' || !isFolder) rmSync(path, { recursive: true, force: true })
    if (kind !== 'folder') gone.push(inside)
    if (kind === 'deleted') continue
    if (kind === 'link') symlinkSync(fsPath(link), path)
    else if (kind === 'file') copyFileSync(join(received, String(at)), path)
    else if (!isFolder) mkdirSync(path)
    lchownSync(path, uid, gid)
    if (kind !== 'link') chmodSync(path, mode & MODE_BITS)
  }
}
