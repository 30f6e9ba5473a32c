// The interface to restic on a node, and the code that executes the leader's commands with it. ResticBackups runs the real program; the
// simulator has a model. api/messages/backup-commands.ts says what each command does.

import type { Readable, Writable } from 'node:stream'
import type { FolderLook } from '../../api/backups/folder-look.ts'
import type { ListedSnapshot } from '../../api/backups/snapshot-tags.ts'
import type {
  AnonymousVolume,
  BackupCommand,
  BackupCommandOf,
  Download,
  OpenedRepository,
  StoredSnapshot,
  StoredVolumes,
} from '../../api/messages/backup-commands.ts'
import type { Tunnel } from '../../api/messages/tunnel.ts'
import type { Progress } from '../../api/volumes/commands.ts'

export interface NodeBackups {
  /** Why the node cannot run restic; empty if it can. */
  problem(): Promise<string>
  open(command: BackupCommandOf<'open-repository'>, signal: AbortSignal): Promise<OpenedRepository>
  probe(command: BackupCommandOf<'probe-repository'>, signal: AbortSignal): Promise<void>
  list(
    command: BackupCommandOf<'list-snapshots'>,
    signal: AbortSignal,
    onUnreadable?: (ids: readonly string[]) => void,
  ): Promise<readonly ListedSnapshot[]>
  storeVolumes(command: BackupCommandOf<'store-volumes'>, signal: AbortSignal): Promise<StoredVolumes>
  storeFiles(command: BackupCommandOf<'store-files'>, input: Readable, signal: AbortSignal): Promise<StoredSnapshot>
  storeImage(command: BackupCommandOf<'store-image'>, signal: AbortSignal): Promise<StoredSnapshot>
  /** Leaves `output` open, so that the caller can still abort it after an error. */
  fetchFile(command: BackupCommandOf<'fetch-file'>, output: Writable, signal: AbortSignal): Promise<void>
  download(
    command: BackupCommandOf<'download-volume'>,
    onProgress: (progress: Progress) => void,
    signal: AbortSignal,
  ): Promise<Download>
  forget(command: BackupCommandOf<'forget-snapshots'>, signal: AbortSignal): Promise<void>
  prune(command: BackupCommandOf<'prune-repository'>, signal: AbortSignal): Promise<void>
  check(command: BackupCommandOf<'check-repository'>, signal: AbortSignal): Promise<void>
  repair(command: BackupCommandOf<'repair-repository'>, signal: AbortSignal): Promise<void>
  broken(command: BackupCommandOf<'list-broken-snapshots'>, signal: AbortSignal): Promise<readonly string[]>
  keys(command: BackupCommandOf<'list-keys'>, signal: AbortSignal): Promise<readonly string[]>
  removeKey(command: BackupCommandOf<'remove-key'>, signal: AbortSignal): Promise<void>
  locks(command: BackupCommandOf<'list-locks'>, signal: AbortSignal): Promise<readonly string[]>
  unlock(command: BackupCommandOf<'unlock-repository'>, signal: AbortSignal): Promise<void>
  measureFolders(command: BackupCommandOf<'measure-folders'>, signal: AbortSignal): Promise<readonly FolderLook[]>
  anonymousVolumes(signal: AbortSignal): Promise<readonly AnonymousVolume[]>
  trimLocalCopies(command: BackupCommandOf<'trim-local-copies'>): Promise<void>
}

/** The ids must fit into one message. */
const MAX_UNREADABLE = 1_000

type Handlers = {
  readonly [K in BackupCommand['kind']]: (
    backups: NodeBackups,
    command: BackupCommandOf<K>,
    signal: AbortSignal,
    tunnel: Tunnel,
  ) => Promise<unknown>
}

const HANDLERS: Handlers = {
  'open-repository': (backups, command, signal) => backups.open(command, signal),
  'probe-repository': (backups, command, signal) => backups.probe(command, signal),
  'list-snapshots': async (backups, command, signal, tunnel) => {
    let unreadable: readonly string[] = []
    const listed = await backups.list(command, signal, (ids) => {
      unreadable = ids.slice(0, MAX_UNREADABLE)
    })
    for (const snapshot of listed) tunnel.write(`${JSON.stringify(snapshot)}\n`)
    return unreadable
  },
  'store-volumes': (backups, command, signal) => backups.storeVolumes(command, signal),
  'store-files': (backups, command, signal, tunnel) => backups.storeFiles(command, tunnel, signal),
  'store-image': (backups, command, signal) => backups.storeImage(command, signal),
  'fetch-file': (backups, command, signal, tunnel) => backups.fetchFile(command, tunnel, signal),
  'download-volume': (backups, command, signal, tunnel) =>
    backups.download(command, (progress) => tunnel.sendNote({ kind: 'progress', ...progress }), signal),
  'forget-snapshots': (backups, command, signal) => backups.forget(command, signal),
  'prune-repository': (backups, command, signal) => backups.prune(command, signal),
  'check-repository': (backups, command, signal) => backups.check(command, signal),
  'repair-repository': (backups, command, signal) => backups.repair(command, signal),
  'list-broken-snapshots': (backups, command, signal) => backups.broken(command, signal),
  'list-keys': (backups, command, signal) => backups.keys(command, signal),
  'remove-key': (backups, command, signal) => backups.removeKey(command, signal),
  'list-locks': (backups, command, signal) => backups.locks(command, signal),
  'unlock-repository': (backups, command, signal) => backups.unlock(command, signal),
  'measure-folders': (backups, command, signal) => backups.measureFolders(command, signal),
  'list-anonymous-volumes': (backups, _, signal) => backups.anonymousVolumes(signal),
  'trim-local-copies': (backups, command) => backups.trimLocalCopies(command),
}

export function isBackupCommand(command: { readonly kind: string }): command is BackupCommand {
  return Object.hasOwn(HANDLERS, command.kind)
}

export function applyBackupCommand<K extends BackupCommand['kind']>(
  backups: NodeBackups,
  command: BackupCommandOf<K> & { readonly kind: K },
  tunnel: Tunnel,
  signal: AbortSignal,
): Promise<unknown> {
  const handler: Handlers[K] = HANDLERS[command.kind]
  return handler(backups, command, signal, tunnel)
}
