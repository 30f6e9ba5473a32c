// Executes one command of the leader, and answers on its tunnel.

import type { Duplex } from 'node:stream'
import type { ImageCommand } from '../../api/images/commands.ts'
import type { FetchCommand } from '../../api/images/next-image.ts'
import type { NodeCommand } from '../../api/messages/node-command.ts'
import type { Tunnel } from '../../api/messages/tunnel.ts'
import { isFolder, pathOfFolder } from '../../api/mounts/stored-folders.ts'
import { ALIVE_EVERY_MS } from '../../api/volumes/commands.ts'
import { Scope } from '../../lib/async/scope.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { applyBackupCommand, isBackupCommand, type NodeBackups } from '../backups/node-backups.ts'
import type { FolderDisks } from '../disks/folder-disks.ts'
import { requireDisks } from '../disks/require-disks.ts'
import type { Executor } from '../executor.ts'
import type { NodeLinks } from '../links/node-links.ts'
import { applyVolumeCommand, type NodeVolumes, unknownCommand } from '../volumes/node-volumes.ts'

export type NodeImages = (command: ImageCommand, bytes: Duplex, signal: AbortSignal) => Promise<unknown>

/** The parts of the worker that execute commands. If one is undefined, the commands that need it are refused as unknown. */
export interface CommandParts {
  readonly volumes?: NodeVolumes | undefined
  readonly disks?: Pick<FolderDisks, 'findAbsent' | 'forget' | 'look' | 'writers'> | undefined
  readonly images?: NodeImages | undefined
  readonly backups?: NodeBackups | undefined
  readonly executor?: Pick<Executor, 'fetchImage' | 'taskCopies'> | undefined
  readonly links?: NodeLinks | undefined
  readonly clock: Clock
}

/** Resolves when the leader has closed the tunnel or `signal` has aborted. Never throws. */
export async function serveCommand(
  parts: CommandParts,
  command: NodeCommand,
  tunnel: Tunnel,
  signal: AbortSignal,
): Promise<void> {
  const scope = new Scope(signal)
  tunnel.once('close', () => void scope.close())
  scope.spawn('order', async (running) => {
    let link: Duplex | undefined
    try {
      link =
        'link' in command && command.link !== undefined ? known(parts.links).take(command.link, running) : undefined
      if (parts.disks) await requireDisks(parts.disks, command)
      const result = await apply(parts, command, tunnel, link ?? tunnel, running)
      // The folder may have to be renamed again before any task has run on it, which needs its disk.
      if (command.kind === 'install' && isFolder(command.volume.name))
        await parts.disks?.look([pathOfFolder(command.volume.name)])
      tunnel.sendNote({ kind: 'done', result })
    } catch (error) {
      // After an abort, just close the tunnel, so the leader retries. A clean end would make the other node accept partial data.
      if (running.aborted) return
      tunnel.sendNote({ kind: 'failed', code: errorCode(error) ?? 'VOLUME_FAILED', message: errorMessage(error) })
    }
    link?.end()
    tunnel.end()
  })
  // Check `isLost` too: a tunnel with unread data stays open after its connection is gone.
  while (!scope.signal.aborted && !tunnel.isLost) {
    await sleep(parts.clock, ALIVE_EVERY_MS, scope.signal)
    tunnel.sendNote({ kind: 'alive' })
  }
  tunnel.destroy()
  await scope.close()
}

async function apply(
  { volumes, disks, images, backups, executor, links }: CommandParts,
  command: NodeCommand,
  tunnel: Tunnel,
  bytes: Duplex,
  signal: AbortSignal,
): Promise<unknown> {
  if (command.kind === 'link') return known(links).keep(command, tunnel, signal)
  if (command.kind === 'fetch-image') return fetchImage(known(executor), command, signal)
  if (command.kind === 'written-files') return known(executor?.taskCopies).list(command.volumes)
  if (isImageCommand(command)) return known(images)(command, bytes, signal)
  if (command.kind === 'store-volumes') await executor?.taskCopies?.flush()
  if (isBackupCommand(command)) return applyBackupCommand(known(backups), command, tunnel, signal)
  if (command.kind === 'remove' && isFolder(command.name)) return known(disks).forget(command.name)
  if (command.kind === 'list' && command.history && disks)
    return known(volumes)
      .list(command)
      .then((inventory) => ({ ...inventory, folderWriters: disks.writers() }))
  return applyVolumeCommand(known(volumes), command, tunnel, bytes, signal)
}

function isImageCommand(command: NodeCommand): command is ImageCommand {
  return ['find-images', 'list-image', 'send-image', 'load-image'].includes(command.kind)
}

async function fetchImage(
  executor: Pick<Executor, 'fetchImage'>,
  { image }: FetchCommand,
  signal: AbortSignal,
): Promise<void> {
  const missing = await executor.fetchImage?.(image, signal)
  if (missing) throw new CodedError('IMAGE_MISSING', missing.problem)
}

function known<T>(part: T | undefined): T {
  if (part === undefined) throw unknownCommand()
  return part
}
