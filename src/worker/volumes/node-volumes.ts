// The interface to a node's volumes, and the code that executes the leader's commands with it. EngineVolumes uses a real engine and disk;
// the simulator has its own. api/volumes/commands.ts says what each command does.

import type { Duplex } from 'node:stream'
import type { CommandNote } from '../../api/messages/node-command.ts'
import type { Tunnel } from '../../api/messages/tunnel.ts'
import type { Task } from '../../api/objects.ts'
import type { CarryCommand } from '../../api/volumes/carry.ts'
import type {
  Changes,
  Command,
  Inventory,
  MeasuredData,
  Progress,
  VolumeCommand,
  VolumeNote,
} from '../../api/volumes/commands.ts'
import type { FoundFolder } from '../../api/volumes/folder-moves.ts'
import { branchOf, installed, type Lineage } from '../../api/volumes/lineage.ts'
import type { RequiredVolume } from '../../api/volumes/record.ts'
import { CodedError } from '../../lib/errors.ts'

/** What the receiving node of a transfer uses to talk to the sending node. */
export interface Sender {
  readonly bytes: Duplex
  /** @param copied the lineages of the receiver's complete copies of the volume */
  changesSince(sinceMs: number, copied: readonly Lineage[]): Promise<Changes>
  onProgress(progress: Progress): void
}

/** What the sending node of a transfer uses to talk to the receiving node. */
export interface Receiver {
  readonly bytes: Duplex
  onChanges(changes: Changes): void
}

export interface NodeVolumes {
  /** Why the node cannot send or receive volumes; empty if it can. */
  problem(): Promise<string>
  /** Why the node does not have the volume's data; undefined if it has. */
  absence(volume: RequiredVolume): Promise<Absence | undefined>
  /** Records in the lineage of each of the task's volumes that the task is about to write to it. */
  beginWriting(task: Task): Promise<void>
  /** Whether another node may have a copy of a volume that the task writes to. The lineage records that before the copy is sent. */
  hasCopies(task: Task): Promise<boolean>
  list(command: Command<'list'>): Promise<Inventory>
  checkFolders(command: Command<'check-folders'>): Promise<readonly FoundFolder[]>
  hook(command: Command<'hook'>, signal: AbortSignal): Promise<void>
  measure(command: Command<'measure'>): Promise<readonly MeasuredData[]>
  /**
   * Executes the command `hold`: freezes the volumes until `whileFrozen` resolves.
   * @param beforePause only for a joint hold: resolves when the other nodes are ready too
   */
  freeze(
    command: Command<'hold'>,
    whileFrozen: () => Promise<unknown>,
    signal: AbortSignal,
    beforePause?: () => Promise<unknown>,
  ): Promise<number>
  send(command: Command<'send'>, receiver: Receiver, signal: AbortSignal): Promise<void>
  receive(command: Command<'receive'>, sender: Sender, signal: AbortSignal): Promise<void>
  seal(command: Command<'seal'>): Promise<boolean>
  install(command: Command<'install'>): Promise<Lineage | undefined>
  choose(command: Command<'choose'>): Promise<void>
  rename(command: Command<'rename'>): Promise<void>
  remove(command: Command<'remove'>): Promise<void>
  drop(command: Command<'drop'>): Promise<void>
  carry?(command: CarryCommand, signal: AbortSignal): Promise<unknown>
}

export type Absence = keyof typeof ABSENCES

/** A damaged stamp or lineage is made anew, so the volume then looks like other or older data. */
const ABSENCES = {
  removed: 'was removed from this node',
  directory: 'has lost its folder _data on this node',
  other: 'was replaced by another one on this node, or has lost its file swarmd-stamp',
  older: 'has older data on this node than the cluster knows, or its file swarmd-lineage was damaged',
} as const

export function volumeGone(name: string, absence: Absence): CodedError {
  return new CodedError('VOLUME_MISSING', `the volume ${name} ${ABSENCES[absence]}`)
}

/** The lineage of the volume that an `install` command creates from a copy. */
export function lineageAfter(command: Command<'install'>, copy: Lineage | undefined, stillAt: string): Lineage {
  const { volume, isKept, replaces = [], history = '' } = command
  const { name, stamp } = volume
  if (isKept && copy) return { ...copy, stamp, stillAt }
  return installed(name, copy, { branch: branchOf(name, stamp), stamp, replaces, history, stillAt })
}

export function unknownCommand(): CodedError {
  return new CodedError('STREAM_UNKNOWN', 'this node does not know this order: upgrade its swarmd')
}

/** @param bytes the stream to the other node of a transfer */
export function applyVolumeCommand(
  volumes: NodeVolumes,
  command: VolumeCommand,
  tunnel: Tunnel,
  bytes: Duplex,
  signal: AbortSignal,
): Promise<unknown> {
  const ask = (note: VolumeNote): Promise<CommandNote> => {
    tunnel.sendNote(note)
    return tunnel.nextNote()
  }
  switch (command.kind) {
    case 'list':
      return volumes.list(command)
    case 'check-folders':
      return volumes.checkFolders(command)
    case 'hook':
      return volumes.hook(command, signal)
    case 'measure':
      return volumes.measure(command)
    case 'hold': {
      const beforePause = command.isJoint ? (): Promise<unknown> => ask({ kind: 'locked' }) : undefined
      return volumes.freeze(command, () => ask({ kind: 'held' }), signal, beforePause)
    }
    case 'send':
      return volumes.send(
        command,
        { bytes, onChanges: (changes) => tunnel.sendNote({ kind: 'changes', ...changes }) },
        signal,
      )
    case 'receive': {
      const sender: Sender = {
        bytes,
        changesSince: async (sinceMs, copied) => (await ask({ kind: 'ready', sinceMs, copied })) as Changes,
        onProgress: (progress) => tunnel.sendNote({ kind: 'progress', ...progress }),
      }
      return volumes.receive(command, sender, signal)
    }
    case 'seal':
      return volumes.seal(command)
    case 'install':
      return volumes.install(command)
    case 'choose':
      return volumes.choose(command)
    case 'rename':
      return volumes.rename(command)
    case 'remove':
      return volumes.remove(command)
    case 'drop':
      return volumes.drop(command)
    case 'check-carry':
    case 'carry':
    case 'find-sources':
      return volumes.carry?.(command, signal) ?? Promise.reject(unknownCommand())
    default:
      throw unknownCommand()
  }
}
