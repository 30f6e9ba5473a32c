// Sends a node the commands about a repository that have an answer or carry bytes, and validates the answers. The other commands of
// api/messages/backup-commands.ts need only `NodeCommands.call`.

import type { FolderLook } from '../../api/backups/folder-look.ts'
import { parseSnapshot, SNAPSHOT_ID, type Snapshot } from '../../api/backups/snapshot-tags.ts'
import type {
  AnonymousVolume,
  BackupCommand,
  BackupCommandOf,
  Download,
  FailedVolume,
  OpenedRepository,
  StoredSnapshot,
  StoredVolumes,
} from '../../api/messages/backup-commands.ts'
import type { Progress } from '../../api/volumes/commands.ts'
import { CodedError } from '../../lib/errors.ts'
import { printable } from '../../lib/text/escape-units.ts'
import type { NodeCommands } from './node-commands.ts'

const MAX_LIST_BYTES = 128 * 1024 * 1024
const MAX_IDS = 100_000
const MAX_PATH_LENGTH = 255
const MAX_FAILURE_LENGTH = 1_000
const FOLDER_PATH = /^\/[^\p{C}]{1,4095}$/u

type Fields<K extends BackupCommand['kind']> = Omit<BackupCommandOf<K>, 'kind'>

/** Each method throws the node's CodedError, STREAM_LOST, or MALFORMED if the answer is invalid. */
export class BackupCommands {
  readonly #commands: NodeCommands
  readonly #nodeId: string
  readonly #signal: AbortSignal

  constructor(commands: NodeCommands, nodeId: string, signal: AbortSignal) {
    this.#commands = commands
    this.#nodeId = nodeId
    this.#signal = signal
  }

  async open(fields: Fields<'open-repository'>): Promise<OpenedRepository> {
    const answer = await this.#call({ kind: 'open-repository', ...fields })
    const { id, isNew, keyId, passwordKeyId, sshHostKeys } = (answer ?? {}) as OpenedRepository
    const hasKey = typeof keyId === 'string' && /^[0-9a-f]{8,64}$/.test(keyId)
    if (!isId(id) || hasKey !== (fields.addedPassword !== undefined) || typeof (sshHostKeys ?? '') !== 'string')
      throw malformed()
    return {
      id,
      isNew: isNew === true,
      ...(hasKey && { keyId }),
      ...(isId(passwordKeyId) && { passwordKeyId }),
      ...(sshHostKeys && { sshHostKeys }),
    }
  }

  /** The snapshots of all clusters whose tags are valid, and the ids of those that cannot be read. */
  async list(
    fields: Fields<'list-snapshots'>,
  ): Promise<{ readonly snapshots: readonly Snapshot[]; readonly unreadable: readonly string[] }> {
    const snapshots: Snapshot[] = []
    let rest = ''
    let sizeBytes = 0
    const answer = await this.#read({ kind: 'list-snapshots', ...fields }, (chunk) => {
      sizeBytes += chunk.length
      if (sizeBytes > MAX_LIST_BYTES)
        throw new CodedError(
          'RESOURCE_EXHAUSTED',
          'the list of snapshots exceeds 128 MiB: remove some with "restic forget"',
        )
      // Valid tags are ASCII, so a character that is split between two chunks does no harm.
      const lines = (rest + chunk.toString('latin1')).split('\n')
      rest = lines.pop() ?? ''
      snapshots.push(...lines.flatMap((line) => parseSnapshot(parseLine(line)) ?? []))
    })
    return { snapshots, unreadable: parseIds(answer ?? []) }
  }

  async storeVolumes(fields: Fields<'store-volumes'>): Promise<StoredVolumes> {
    const { pauseMs, snapshots } = ((await this.#call({ kind: 'store-volumes', ...fields })) ?? {}) as StoredVolumes
    if (!isCount(pauseMs) || !Array.isArray(snapshots) || snapshots.length !== fields.volumes.length) throw malformed()
    return { pauseMs, snapshots: snapshots.map((one) => parseFailed(one) ?? parseStored(one)) }
  }

  storeFiles(fields: Fields<'store-files'>, bytes: Uint8Array): Promise<StoredSnapshot> {
    return this.#commands.during(this.#nodeId, { kind: 'store-files', ...fields }, this.#signal, async (open) => {
      open.tunnel.end(bytes)
      return parseStored((await open.expect('done')).result)
    })
  }

  async storeImage(fields: Fields<'store-image'>): Promise<StoredSnapshot> {
    return parseStored(await this.#call({ kind: 'store-image', ...fields }))
  }

  download(fields: Fields<'download-volume'>, onProgress: (progress: Progress) => void): Promise<Download> {
    return this.#commands.during(this.#nodeId, { kind: 'download-volume', ...fields }, this.#signal, async (open) => {
      const { result } = await open.expect('done', onProgress)
      const { needsRoom, path, hasFiles } = (result ?? {}) as Partial<Download>
      const hasPath = fields.folder !== undefined && typeof path === 'string' && FOLDER_PATH.test(path)
      return {
        needsRoom: fields.mayReplace !== undefined && needsRoom === true,
        ...(hasPath && { path }),
        ...(fields.spares && hasFiles === true && { hasFiles }),
      }
    })
  }

  /** Resolves if the node could read the whole file, with its size. */
  async readFile(fields: Fields<'fetch-file'>): Promise<number> {
    let sizeBytes = 0
    await this.#read({ kind: 'fetch-file', ...fields }, (chunk) => {
      sizeBytes += chunk.length
    })
    return sizeBytes
  }

  async ids(
    command: BackupCommandOf<'list-locks' | 'list-keys' | 'list-broken-snapshots'>,
  ): Promise<readonly string[]> {
    return parseIds(await this.#call(command))
  }

  async anonymousVolumes(): Promise<readonly AnonymousVolume[]> {
    const listed = await this.#call({ kind: 'list-anonymous-volumes' })
    if (!Array.isArray(listed)) throw malformed()
    return listed.map((one: unknown) => {
      const { taskId, path } = (one ?? {}) as AnonymousVolume
      if (typeof taskId !== 'string' || typeof path !== 'string') throw malformed()
      return { taskId, path: printable(path).slice(0, MAX_PATH_LENGTH) }
    })
  }

  async measureFolders(fields: Fields<'measure-folders'>): Promise<readonly FolderLook[]> {
    const looks = await this.#call({ kind: 'measure-folders', ...fields })
    if (!Array.isArray(looks) || looks.length !== fields.paths.length) throw malformed()
    return looks.map(parseLook)
  }

  #call(command: BackupCommand): Promise<unknown> {
    return this.#commands.call(this.#nodeId, command, this.#signal)
  }

  #read(command: BackupCommand, take: (chunk: Buffer) => void): Promise<unknown> {
    return this.#commands.during(this.#nodeId, command, this.#signal, async ({ tunnel, expect }) => {
      const read = async (): Promise<void> => {
        for await (const chunk of tunnel.iterator({ destroyOnReturn: false })) take(chunk as Buffer)
      }
      const [done] = await Promise.all([expect('done'), read()])
      return done.result
    })
  }
}

function parseIds(ids: unknown): readonly string[] {
  if (!Array.isArray(ids) || ids.length > MAX_IDS || !ids.every(isId)) throw malformed()
  return ids
}

function parseStored(value: unknown): StoredSnapshot {
  const { snapshotId, timeMs, sizeBytes, addedBytes } = (value ?? {}) as StoredSnapshot
  if (!isId(snapshotId) || ![timeMs, sizeBytes, addedBytes].every(isCount)) throw malformed()
  return { snapshotId, timeMs, sizeBytes, addedBytes }
}

function parseFailed(value: unknown): FailedVolume | undefined {
  const { failure, markedId } = (value ?? {}) as Partial<FailedVolume>
  if (failure === undefined) return undefined
  if (typeof failure !== 'string' || (markedId !== undefined && !isId(markedId))) throw malformed()
  return { failure: printable(failure).slice(0, MAX_FAILURE_LENGTH), markedId }
}

function parseLook(value: unknown): FolderLook {
  const look = (value ?? {}) as FolderLook
  if (look.kind === 'empty') return { kind: look.kind }
  if ((look.kind === 'data' || look.kind === 'unfinished') && isCount(look.sizeBytes))
    return { kind: look.kind, sizeBytes: look.sizeBytes }
  if ((look.kind === 'unstorable' || look.kind === 'failed') && typeof look.reason === 'string')
    return { kind: look.kind, reason: printable(look.reason).slice(0, MAX_FAILURE_LENGTH) }
  throw malformed()
}

function parseLine(line: string): unknown {
  try {
    return JSON.parse(line)
  } catch {
    throw malformed()
  }
}

function isId(value: unknown): value is string {
  return typeof value === 'string' && SNAPSHOT_ID.test(value)
}

function isCount(value: number): boolean {
  return Number.isSafeInteger(value) && value >= 0
}

function malformed(): CodedError {
  return new CodedError('MALFORMED', "the node's answer about the repository is invalid")
}
