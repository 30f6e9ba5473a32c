import { lstat, readlink, realpath } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'
import { orIfAbsent } from './or-if-absent.ts'

const MAX_LINKS = 8

/** The real path, also of a missing file. It follows a link that leads nowhere, as after a move has renamed its folder. */
export async function resolved(path: string, links = 0): Promise<string> {
  const real = await orIfAbsent(realpath(path), undefined)
  if (real) return real
  const parent = await resolved(dirname(path), links)
  const link = links < MAX_LINKS ? await orIfAbsent(readlink(path), undefined) : undefined
  return link === undefined ? join(parent, basename(path)) : resolved(resolve(parent, link), links + 1)
}

/** The path itself or the nearest folder above it that is a symbolic link; undefined if none is. */
export async function lastLink(path: string): Promise<string | undefined> {
  if ((await orIfAbsent(lstat(path), undefined))?.isSymbolicLink()) return path
  return dirname(path) === path ? undefined : lastLink(dirname(path))
}
