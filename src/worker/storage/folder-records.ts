// The digests of the folders in which database servers have stopped on this node (tasks/folder-guard.ts). The node reports them together
// with its bind sources, so the leader never sees a missing folder beside a record that was erased before.

import { isDeepStrictEqual } from 'node:util'
import { MAX_COMPARED_SOURCES } from '../../api/mounts/bind-sources.ts'
import type { NodeDescription } from '../../api/spec.ts'
import type { StorageWriter } from './storage-writer.ts'
import type { FolderRecord, WorkerState } from './worker-storage.ts'

export class FolderRecords {
  readonly #writer: StorageWriter
  readonly #onChange: () => void
  /** the oldest first */
  #records: readonly FolderRecord[] = []
  #sessionId = ''

  constructor(writer: StorageWriter, onChange: () => void) {
    this.#writer = writer
    this.#onChange = onChange
  }

  get all(): readonly FolderRecord[] {
    return this.#records
  }

  get facts(): Pick<NodeDescription, 'StoppedFolders'> {
    const digests = this.#records.map(({ directory, digest }) => [directory, digest] as const)
    return digests.length > 0 ? { StoppedFolders: Object.fromEntries(digests) } : {}
  }

  /** A store may come from a downgrade to a version that erases no record. That version may have started a server in its session. */
  restore({ folders, sessionId }: WorkerState): void {
    this.#sessionId = sessionId
    this.#records = folders?.sessionId === sessionId ? folders.records : []
  }

  sessionBegan(sessionId: string): void {
    this.#sessionId = sessionId
    if (this.#records.length > 0)
      this.#writer.add([{ kind: 'folders', folders: { sessionId, records: this.#records } }])
  }

  of(directory: string): FolderRecord | undefined {
    return this.#records.find((record) => record.directory === directory)
  }

  put(record: FolderRecord): void {
    if (isDeepStrictEqual(record, this.of(record.directory))) return
    void this.#replace([...this.#without([record.directory]), record].slice(-MAX_COMPARED_SOURCES))
  }

  /** Resolves when no power cut can bring the records back. */
  async erase(directories: readonly string[]): Promise<void> {
    const rest = this.#without(directories)
    if (rest.length < this.#records.length) await this.#replace(rest)
  }

  #without(directories: readonly string[]): readonly FolderRecord[] {
    return this.#records.filter(({ directory }) => !directories.includes(directory))
  }

  #replace(records: readonly FolderRecord[]): Promise<void> {
    this.#records = records
    this.#onChange()
    return new Promise((written) =>
      this.#writer.addDurable([{ kind: 'folders', folders: { sessionId: this.#sessionId, records } }], written),
    )
  }
}
