// Nodes that answer the commands about a repository from memory, for tests of what the leader decides. A test can hold or fail a command.

import { createHash } from 'node:crypto'
import { PassThrough } from 'node:stream'
import type { FolderLook } from '../../../src/api/backups/folder-look.ts'
import { type ListedSnapshot, tagsOf } from '../../../src/api/backups/snapshot-tags.ts'
import type { FailedVolume, StoredSnapshot } from '../../../src/api/messages/backup-commands.ts'
import type { NodeCommand } from '../../../src/api/messages/node-command.ts'
import { unlessAborted } from '../../../src/lib/async/scope.ts'
import { type Clock, formatTime } from '../../../src/lib/time/clock.ts'
import { NodeCommands, type OpenCommand } from '../../../src/manager/links/node-commands.ts'

const idOf = (text: string): string => createHash('sha256').update(text).digest('hex')

export class ScriptedNodes extends NodeCommands {
  readonly sent: { readonly nodeId: string; readonly command: NodeCommand }[] = []
  readonly snapshots: ListedSnapshot[] = []
  readonly unreadable: string[] = []
  /** the names of the volumes that get a marked snapshot */
  readonly inconsistent = new Set<string>()
  /** what the nodes find in folders, by path; any other folder has a little data */
  readonly looks = new Map<string, FolderLook>()
  /** runs before each command, which fails if this throws */
  before: (nodeId: string, command: NodeCommand) => unknown = () => undefined

  constructor(clock: Clock) {
    super(() => Promise.reject(new Error('no tunnel is needed')), clock)
  }

  /** Each command that has stored volumes, such as "n1 data,logs". */
  get stores(): readonly string[] {
    return this.sent.flatMap(({ nodeId, command }) =>
      command.kind === 'store-volumes' ? `${nodeId} ${command.volumes.map(({ source }) => source.name).sort()}` : [],
    )
  }

  override async during<T>(
    nodeId: string,
    command: NodeCommand,
    signal: AbortSignal,
    talk: (open: OpenCommand) => Promise<T>,
  ): Promise<T> {
    this.sent.push({ nodeId, command })
    await unlessAborted(Promise.resolve(this.before(nodeId, command)), signal)
    signal.throwIfAborted()
    const lines = command.kind === 'list-snapshots' ? this.snapshots.map((one) => `${JSON.stringify(one)}\n`) : []
    const done = { kind: 'done', result: this.#answer(command) }
    return talk({ tunnel: new PassThrough().end(lines.join('')), expect: async () => done } as unknown as OpenCommand)
  }

  #answer(command: NodeCommand): unknown {
    if (command.kind === 'open-repository') {
      const { access, addedPassword } = command
      return { id: idOf(access.address), isNew: true, keyId: addedPassword && idOf(addedPassword) }
    }
    if (command.kind === 'list-snapshots') return this.unreadable
    if (command.kind === 'list-anonymous-volumes') return []
    if (command.kind === 'measure-folders')
      return command.paths.map((path) => this.looks.get(path) ?? { kind: 'data', sizeBytes: 2048 })
    if (command.kind !== 'store-volumes') return undefined
    const snapshots = command.volumes.map(({ identity }): StoredSnapshot | FailedVolume => {
      const snapshotId = idOf(String(this.snapshots.length))
      if (this.inconsistent.has(identity.name)) return { failure: 'it was written', markedId: 'f'.repeat(64) }
      const tags = tagsOf(command.origin, { ...identity, kind: 'volume', sizeBytes: 2048, isEmpty: false })
      this.snapshots.push({ id: snapshotId, time: formatTime(command.nowMs), tags })
      return { snapshotId, timeMs: command.nowMs, sizeBytes: 2048, addedBytes: 512 }
    })
    return { pauseMs: 7, snapshots }
  }
}
