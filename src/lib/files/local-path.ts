// Paths and files of the client's machine, which may run Windows. The cluster and its containers know only those of Linux.

import { posix, resolve, sep } from 'node:path'

export const IS_WINDOWS: boolean = sep === '\\'

/** The path with slashes. On other systems than Windows, a backslash is a character of a name. */
export function slashed(path: string): string {
  return IS_WINDOWS ? path.replaceAll('\\', '/') : path
}

/** Makes the source of a bind mount absolute. One that begins with a slash gets no drive, because it is a path of the nodes. */
export function resolveSource(path: string): string {
  return path.startsWith('/') ? posix.resolve(path) : resolve(path)
}

/** `path` relative to `folder`, with slashes: '' for the folder itself, undefined for a path outside. Both are absolute and normalized. */
export function pathBelow(folder: string, path: string): string | undefined {
  const isSame = (a: string, b: string): boolean => a === b || (IS_WINDOWS && a.toLowerCase() === b.toLowerCase())
  if (isSame(path, folder)) return ''
  const start = folder.endsWith(sep) ? folder : `${folder}${sep}`
  return isSame(path.slice(0, start.length), start) ? slashed(path.slice(start.length)) : undefined
}

/** Whether `path` is `folder` or lies in it. */
export function isInFolder(folder: string, path: string): boolean {
  return pathBelow(folder, path) !== undefined
}

/** Whether the paths are the same, or one lies in the other. */
export function areNested(one: string, other: string): boolean {
  return isInFolder(one, other) || isInFolder(other, one)
}

/** A file's mode in a container. Windows knows no right to execute, so everything gets it, as with `docker build`. */
export function containerMode(mode: number): number {
  return IS_WINDOWS ? (mode & 0o755) | 0o111 : mode
}
