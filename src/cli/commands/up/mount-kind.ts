// Decides what a mounted path of a project counts as. If data is taken for files, its writes are lost; if files are taken for data,
// only a later edit does not arrive. So in doubt a path is data.

import type { MountKind } from '../../compose/compose-keys.ts'

export interface PathFacts {
  /** what the path is on this machine; `special` is a socket, pipe or device */
  readonly found: 'nothing' | 'empty file' | 'file' | 'empty folder' | 'folder' | 'special'
  readonly path: string
  /** where containers may write to it; empty if all its mounts are read-only */
  readonly writableAt: readonly string[]
  readonly isBuildContext: boolean
  /** whether a container writes data to a folder around this path, or to a path inside it */
  readonly overlapsData: boolean
}

export interface Verdict {
  readonly kind: MountKind
  readonly reason: string
}

/** Folders from which programs only read, though Compose files seldom mount them with `:ro`. */
const READ_FOLDER =
  /^\/docker-entrypoint[\w.-]*\.d(?:\/|$)|^\/etc\/(?:nginx|caddy|prometheus|grafana|mysql)(?:\/|$)|\/(?:conf|config)\.d$/
/** Files that programs write: databases, logs, and Traefik's certificates. */
const WRITTEN_FILE = /\.(?:db|sqlite3?|rdb|aof|log)$|acme[^/]*\.json$/i

export function mountKind({ found, path, writableAt, isBuildContext, overlapsData }: PathFacts): Verdict {
  const isReadOnly = writableAt.length === 0
  switch (found) {
    case 'special':
      return { kind: 'node', reason: 'a socket or device' }
    case 'nothing':
      return { kind: isReadOnly && !overlapsData ? 'files' : 'data', reason: 'does not exist here' }
    case 'empty file':
    case 'file':
      if (isReadOnly) return { kind: 'files', reason: 'read-only' }
      if (found === 'empty file') return { kind: 'data', reason: 'empty and writable' }
      return WRITTEN_FILE.test(path)
        ? { kind: 'data', reason: 'a file that programs write' }
        : { kind: 'files', reason: 'a single file' }
    case 'empty folder':
    case 'folder': {
      const isRead = (target: string): boolean =>
        READ_FOLDER.test(target) || (isBuildContext && target.startsWith('/etc/'))
      if (!isReadOnly && (found === 'empty folder' || !writableAt.every(isRead)))
        return { kind: 'data', reason: 'writable' }
      if (overlapsData) return { kind: 'data', reason: 'overlaps other data' }
      return { kind: 'files', reason: isReadOnly ? 'read-only' : 'configuration' }
    }
  }
}
