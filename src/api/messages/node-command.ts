// All commands that the leader sends to nodes, and all notes (out-of-band messages) on the commands' tunnels.

import type { ImageCommand } from '../images/commands.ts'
import type { FetchCommand } from '../images/next-image.ts'
import type { LinkCommand, LinkNote } from '../links/commands.ts'
import type { WrittenFilesCommand } from '../mounts/written-files.ts'
import type { VolumeCommand, VolumeNote } from '../volumes/commands.ts'
import type { BackupCommand } from './backup-commands.ts'

/** A node that does not know a command fails it with STREAM_UNKNOWN. */
export type NodeCommand =
  | VolumeCommand
  | ImageCommand
  | FetchCommand
  | LinkCommand
  | BackupCommand
  | WrittenFilesCommand

export type CommandNote = VolumeNote | LinkNote
