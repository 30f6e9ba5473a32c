// The state that the worker keeps across restarts: its assignments, the last reported statuses and the known managers. Secret payloads and
// registry credentials are never written to it: `durable` removes them.

import type { Assigned, AssignedKey } from '../../api/messages/dispatcher.ts'
import type { ManagerAddress } from '../../api/networks/manager-address.ts'
import type { NodeDescription } from '../../api/spec.ts'
import type { WorkerStatus } from '../../api/worker-task.ts'
import { decode, encode } from '../../lib/encoding/codec.ts'
import { CodedError } from '../../lib/errors.ts'

export interface KnownStatus {
  readonly status: WorkerStatus
  readonly unhealthy: boolean
}

export interface WorkerState {
  readonly assigned: readonly Assigned[]
  readonly statuses: ReadonlyMap<string, KnownStatus>
  readonly managers: readonly ManagerAddress[]
  readonly sessionId: string
  /** the engine's last description, with its problem if it had one */
  readonly engine?: NodeDescription
}

export type WorkerChange =
  | { readonly kind: 'assigned'; readonly assigned: Assigned }
  /** Removes an assigned object. For a task, this also removes its status. */
  | { readonly kind: 'removed'; readonly key: AssignedKey }
  | { readonly kind: 'status'; readonly taskId: string; readonly known: KnownStatus }
  | { readonly kind: 'managers'; readonly managers: readonly ManagerAddress[] }
  | { readonly kind: 'session'; readonly sessionId: string }
  | { readonly kind: 'engine'; readonly description: NodeDescription }

/**
 * Stores the worker's state. LevelWorkerStorage and MemoryWorkerStorage implement this interface; both pass
 * test/worker/worker-storage.test.ts.
 */
export interface WorkerStorage {
  /** @throws {CodedError} WORKER_STORAGE_LOCKED, WORKER_STORAGE_FAILED, WORKER_STORAGE_UNKNOWN_FORMAT */
  open(): Promise<WorkerState>
  /** Writes all changes or none, in the order of the calls. With `sync`, the changes survive a power loss once the promise has resolved. */
  write(changes: readonly WorkerChange[], options: { readonly sync: boolean }): Promise<void>
  close(): Promise<void>
  /** Makes a write that waits for free disk space fail instead. Call this before `close`. */
  giveUp?(): void
}

const WORKER_FORMAT = 1
/** Existing stores have these two keys, although neither holds a task's status. Only 0.9.0 reads the second one. */
const ENGINE_KEY = 'status/engine'
const FOLDERS_KEY = 'status/folders'

export type RecordChange =
  | { readonly kind: 'put'; readonly key: string; readonly value: Uint8Array }
  | { readonly kind: 'delete'; readonly key: string }

/** Turns changes into key-value records. Values are encode([WORKER_FORMAT, value]). */
export function toRecords(changes: readonly WorkerChange[]): readonly RecordChange[] {
  return changes.flatMap(recordsOf)
}

function recordsOf(change: WorkerChange): readonly RecordChange[] {
  switch (change.kind) {
    case 'assigned': {
      const kept = durable(change.assigned)
      return kept ? [put(`assigned/${kept.key.kind}/${kept.key.id}`, kept.assigned)] : []
    }
    case 'removed': {
      const gone: RecordChange = { kind: 'delete', key: `assigned/${change.key.kind}/${change.key.id}` }
      return change.key.kind === 'task' ? [gone, { kind: 'delete', key: `status/${change.key.id}` }] : [gone]
    }
    case 'status':
      return [put(`status/${change.taskId}`, change.known)]
    case 'managers':
      return [put('managers', change.managers)]
    case 'session':
      return [put('session', change.sessionId)]
    case 'engine':
      return [put(ENGINE_KEY, change.description)]
  }
}

/** @throws {CodedError} WORKER_STORAGE_UNKNOWN_FORMAT if a newer version wrote a record */
export function fromRecords(records: Iterable<readonly [key: string, value: Uint8Array]>): WorkerState {
  const assigned: Assigned[] = []
  const statuses = new Map<string, KnownStatus>()
  let managers: readonly ManagerAddress[] = []
  let sessionId = ''
  let engine: NodeDescription | undefined
  for (const [key, bytes] of records) {
    const value = unwrap(key, bytes)
    if (key.startsWith('assigned/')) assigned.push(value as Assigned)
    else if (key === ENGINE_KEY) engine = value as NodeDescription
    else if (key === FOLDERS_KEY) continue
    else if (key.startsWith('status/')) statuses.set(key.slice('status/'.length), value as KnownStatus)
    else if (key === 'managers') managers = value as readonly ManagerAddress[]
    else if (key === 'session') sessionId = value as string
    else throw unknownFormat(key)
  }
  return { assigned, statuses, managers, sessionId, ...(engine && { engine }) }
}

/**
 * What the storage keeps of an assigned object; undefined: nothing. A secret is kept without its payload and a registry
 * login without its credentials, so they count as missing after a restart. Data plane records are not kept, because there
 * are many and the data plane stores them itself.
 */
function durable(assigned: Assigned): { readonly key: AssignedKey; readonly assigned: Assigned } | undefined {
  switch (assigned.kind) {
    case 'registry-auth':
      return { key: { kind: 'registry-auth', id: assigned.serviceId }, assigned: { ...assigned, auth: '' } }
    case 'peer':
    case 'overlay-network':
    case 'end-point':
    case 'overlay-service':
      return undefined
    case 'secret': {
      const { Data: _payload, ...spec } = assigned.secret.spec
      return {
        key: { kind: 'secret', id: assigned.secret.id },
        assigned: { ...assigned, secret: { ...assigned.secret, spec } },
      }
    }
    case 'task':
      return { key: { kind: 'task', id: assigned.task.id }, assigned }
    case 'config':
      return { key: { kind: 'config', id: assigned.config.id }, assigned }
    case 'network':
      return { key: { kind: 'network', id: assigned.network.id }, assigned }
  }
}

function put(key: string, value: unknown): RecordChange {
  return { kind: 'put', key, value: encode([WORKER_FORMAT, value]) }
}

function unwrap(key: string, bytes: Uint8Array): unknown {
  const record = decode(bytes)
  if (!Array.isArray(record) || record.length !== 2 || record[0] !== WORKER_FORMAT) throw unknownFormat(key)
  return record[1]
}

function unknownFormat(key: string): CodedError {
  return new CodedError(
    'WORKER_STORAGE_UNKNOWN_FORMAT',
    `a newer version of swarmd wrote the worker's record ${key}: use that version, or remove the worker's directory`,
  )
}
