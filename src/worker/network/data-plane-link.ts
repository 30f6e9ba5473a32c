// Passes the managers' data plane records to this node's data plane, and tells the managers which records it has applied. The records are
// kept only in memory: swarmd-net has its own copy on disk, and uses it until a manager has sent a complete set. So no record is removed
// while no manager can be reached. A node that resumes its tasks reads that copy back, to tell the data plane which of them serve.

import { isDeepStrictEqual } from 'node:util'
import { sectionOf } from '../../api/messages/resumption.ts'
import {
  type DataPlaneKey,
  type DataPlaneRecord,
  dataPlaneKey,
  hasServed,
  type OverlayEndpoint,
  type Peer,
} from '../../api/networks/data-plane.ts'
import { completeRanges, DEFAULT_NODE_RANGES, type NodeRanges } from '../../api/networks/node-ranges.ts'
import { withPortsOn } from '../../api/networks/ports-on-node.ts'
import type { Task, TaskStatus } from '../../api/objects.ts'
import { isTerminal } from '../../api/spec.ts'
import { DEFAULT_DATA_PATH_PORT } from '../../api/validation/defaults.ts'
import { backoffMs } from '../../lib/async/backoff.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import type { DataPlane } from '../../overlay/control/client.ts'
import { type DesiredChange, type DesiredState, DesiredStore, type Self } from '../../overlay/records/desired-state.ts'

export interface RecordChange {
  /** If true, the records in `set` replace all earlier records. */
  readonly complete: boolean
  /** if given, a complete set replaces only the records in these sections of the assignments (see api/messages/resumption.ts) */
  readonly outdated?: ReadonlySet<string> | undefined
  readonly set: readonly DataPlaneRecord[]
  readonly removed: readonly DataPlaneKey[]
}

export interface DataPlaneLinkOptions {
  readonly nodeId: string
  readonly dataPlane: Pick<DataPlane, 'apply' | 'records'> | undefined
  readonly clock: Clock
  readonly log: Log
  /**
   * Called when the kernel has the records of all assignment messages of this session up to `sequence`, but only if `answer` has asked for
   * this confirmation.
   */
  readonly onProgrammed: (sequence: number) => void
  /**
   * Returns a function that checks whether another task's container on this node still uses an end point's address. Such an end point is
   * held back until that container has ended. The function reflects the current state only.
   */
  readonly occupancy: () => (endpoint: OverlayEndpoint) => boolean
}

export interface LinkSettings {
  /** the cluster's VXLAN port */
  readonly dataPathPort: number
  readonly ranges: NodeRanges
  /** see `Self.resumes` */
  readonly resumes: boolean
}

const DEFAULT_SETTINGS: LinkSettings = {
  dataPathPort: DEFAULT_DATA_PATH_PORT,
  ranges: DEFAULT_NODE_RANGES,
  resumes: false,
}
const RETRY_MS = { first: 100, max: 5_000 }

export class DataPlaneLink {
  readonly #options: DataPlaneLinkOptions
  readonly #wanted = new DesiredStore()
  /** keys of the records that have changed since the data plane was last updated, by their id, which is unique across all kinds */
  readonly #dirty = new Map<string, DataPlaneKey>()
  /** new end points whose address is still used by another container on this node */
  readonly #held = new Map<string, DataPlaneKey>()
  /** end points that serve by their records, although their task on this node has failed */
  readonly #failed = new Set<string>()
  /** undefined until a leader or the data plane has told them */
  #settings: LinkSettings | undefined
  #everythingKnown = false
  #sendComplete = true
  #revision: number
  /** Sequence numbers in this session: of the last accepted message, and of the last one whose records the data plane has applied. */
  #sequence = 0
  #programmed = 0
  /** the sequence number of the last message whose records the manager wants to have confirmed */
  #asked = 0
  #session = 0
  #wake = (): void => {}

  constructor(options: DataPlaneLinkOptions) {
    this.#options = options
    // Start with the wall time, so that revisions are higher than those of earlier runs of this worker.
    this.#revision = options.clock.wallMs()
  }

  get records(): DesiredState {
    return this.#wanted.state
  }

  /** After a change, the data plane gets the complete state again. */
  setSettings(settings: LinkSettings): void {
    const before = this.#settings ?? DEFAULT_SETTINGS
    this.#settings = settings
    if (isDeepStrictEqual(settings, before)) return
    this.#sendComplete = true
    this.#wake()
  }

  /**
   * Continues with the records that the data plane has saved, unless a leader sends its own first. Without records, `statusChanged` could
   * neither keep traffic from a resumed task that is not ready, nor lift the doubt about one that had failed before the boot.
   * @param statuses returns this node's tasks with their current statuses
   */
  async takeOver(statuses: () => Iterable<readonly [Task, TaskStatus]>, signal: AbortSignal): Promise<void> {
    const { nodeId, dataPlane, clock, log } = this.#options
    for (let failures = 0; dataPlane && !this.#everythingKnown && !signal.aborted; ) {
      try {
        const saved = await unlessAborted(dataPlane.records(), signal)
        if (saved?.self?.nodeId !== nodeId || this.#everythingKnown) return
        const { dataPathPort, ranges } = saved.self
        this.#settings ??= { dataPathPort, ranges: completeRanges(ranges), resumes: true }
        // The clock may have been set back by the boot.
        this.#revision = Math.max(this.#revision, saved.revision)
        this.accept({ ...saved, set: saved.set.map(withoutDoubt) }, this.#sequence)
        for (const [task, status] of statuses()) this.statusChanged(task, status)
      } catch (error) {
        if (failures === 0 && !signal.aborted)
          log.warn({ err: errorMessage(error) }, 'could not read the records of the data plane, will try again')
        await sleep(clock, backoffMs(RETRY_MS, failures++), signal)
      }
    }
  }

  /** Starts a new session, in which sequence numbers begin again. */
  beginSession(): void {
    this.#session++
    this.#sequence = 0
    this.#programmed = 0
    this.#asked = 0
  }

  /** Processes the records of the assignment message `sequence`. */
  accept(change: RecordChange, sequence: number): void {
    const { complete, set, removed } = change
    if (!complete && !this.#everythingKnown) return
    if (!complete && set.length === 0 && removed.length === 0) return
    const changes = complete ? this.#differenceTo(change) : change
    const waited = this.#ownPeer?.awaitsEncryption
    for (const key of this.#wanted.apply({ self: undefined, revision: 0, ...changes })) this.#dirty.set(key.id, key)
    // The records of services are the same as before, but other ports of them are open here.
    if (waited !== this.#ownPeer?.awaitsEncryption) this.#sendComplete = true
    this.#everythingKnown = true
    this.#sequence = sequence
    if (complete) this.#programmed = 0
    this.#wake()
  }

  /** Calls `onProgrammed` when the kernel has all records that were accepted so far. */
  answer(): void {
    this.#asked = this.#sequence
    this.#wake()
  }

  /** Call this when a container has ended: the addresses of held end points may be free now. */
  released(): void {
    if (this.#held.size === 0) return
    for (const [id, key] of this.#held) this.#dirty.set(id, key)
    this.#held.clear()
    this.#wake()
  }

  /** Tells the data plane directly when a task cannot serve, because there may be no leader to withdraw its end points. */
  statusChanged({ id: taskId, attachments }: Task, { state, error, isNotReady }: TaskStatus): void {
    const hasFailed = state === 'running' ? error !== '' || isNotReady === true : isTerminal(state)
    for (const id of attachments.map(({ networkId }) => `${taskId}/${networkId}`)) {
      const endpoint = this.records.endpoints.get(id)
      if (hasFailed === this.#failed.has(id) || !endpoint || !hasServed(endpoint)) continue
      if (!this.#failed.delete(id)) this.#failed.add(id)
      this.#dirty.set(id, { kind: 'end-point', id })
      this.#wake()
    }
  }

  /** Runs until `signal` aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const stop = (): void => this.#wake()
    signal.addEventListener('abort', stop, { once: true })
    for (let failures = 0; !signal.aborted; ) {
      const self = this.#self()
      const session = this.#session
      const sequence = this.#sequence
      if (!self || !this.#everythingKnown || !(this.#sendComplete || this.#dirty.size > 0)) {
        if (self && this.#everythingKnown) this.#tell(session, sequence)
        await new Promise<void>((resolve) => {
          this.#wake = resolve
          if (signal.aborted) resolve()
        })
        continue
      }
      const change = this.#take(self)
      try {
        // `apply` waits until the data plane runs, which may take forever. So an abort must end the wait.
        await unlessAborted(this.#options.dataPlane?.apply(change) ?? Promise.resolve(), signal)
        if (signal.aborted) return
        failures = 0
        this.#tell(session, sequence)
      } catch (error) {
        // It is unknown which records were applied before the error, so send the complete state next.
        this.#sendComplete = true
        if (signal.aborted) return
        if (failures % 20 === 0)
          this.#options.log.warn(
            { err: errorMessage(error) },
            'could not send changes to the data plane, will try again',
          )
        // Managers wait until no node sends traffic to a withdrawn end point. A node whose data plane is unavailable sends none, so it
        // confirms the records at once.
        if (errorCode(error) === 'DATA_PLANE_UNAVAILABLE') this.#tell(session, sequence)
        await sleep(this.#options.clock, backoffMs(RETRY_MS, failures++), signal)
      }
    }
  }

  #tell(session: number, sequence: number): void {
    if (session !== this.#session || sequence <= this.#programmed || this.#asked <= this.#programmed) return
    this.#programmed = sequence
    this.#options.onProgrammed(sequence)
  }

  get #ownPeer(): Peer | undefined {
    return this.#wanted.state.peers.get(this.#options.nodeId)
  }

  #self(): Self | undefined {
    const { nodeId } = this.#options
    const peer = this.#ownPeer
    const { dataPathPort, ranges, resumes } = this.#settings ?? DEFAULT_SETTINGS
    const unusual = { ...(!isDeepStrictEqual(ranges, DEFAULT_NODE_RANGES) && { ranges }), ...(resumes && { resumes }) }
    return peer && { nodeId, number: peer.number, address: peer.address, dataPathPort, ...unusual }
  }

  #take(self: Self): DesiredChange {
    const complete = this.#sendComplete
    this.#sendComplete = false
    const set: DataPlaneRecord[] = []
    const removed: DataPlaneKey[] = []
    if (complete) this.#held.clear()
    const isOccupied = this.#options.occupancy()
    for (const key of complete ? this.#keys() : this.#dirty.values()) {
      const record = this.#get(key)
      if (record?.kind !== 'end-point' || !hasServed(record.endpoint)) this.#failed.delete(key.id)
      if (!record) removed.push(key)
      else if (record.kind === 'end-point' && isOccupied(record.endpoint)) {
        this.#held.set(key.id, key)
        removed.push(key)
      } else if (record.kind === 'end-point' && this.#failed.has(key.id))
        set.push({ ...record, endpoint: { ...record.endpoint, doubt: 'dead' } })
      else if (record.kind === 'overlay-service')
        set.push({ ...record, service: withPortsOn(this.#ownPeer ?? self, record.service) })
      else set.push(record)
      if (!record) this.#held.delete(key.id)
    }
    this.#dirty.clear()
    return { self, revision: ++this.#revision, complete, set, removed: complete ? [] : removed }
  }

  #get({ kind, id }: DataPlaneKey): DataPlaneRecord | undefined {
    const { peers, networks, endpoints, services } = this.#wanted.state
    switch (kind) {
      case 'peer': {
        const peer = peers.get(id)
        return peer && { kind, peer }
      }
      case 'overlay-network': {
        const network = networks.get(id)
        return network && { kind, network }
      }
      case 'end-point': {
        const endpoint = endpoints.get(id)
        return endpoint && { kind, endpoint }
      }
      case 'overlay-service': {
        const service = services.get(id)
        return service && { kind, service }
      }
    }
  }

  /** Turns a complete set into an increment: most of its records are usually known already. */
  #differenceTo({ set: all, outdated }: RecordChange): RecordChange {
    const isReplaced = (record: DataPlaneRecord): boolean => outdated?.has(sectionOf(record)) ?? true
    const replaced = outdated?.size === 0 ? [] : this.#wanted.records().filter(isReplaced)
    const gone = new Map(replaced.map(dataPlaneKey).map((key) => [key.id, key]))
    const set = all.filter((record) => {
      const key = dataPlaneKey(record)
      return !gone.delete(key.id) || !isDeepStrictEqual(this.#get(key), record)
    })
    return { complete: false, set, removed: [...gone.values()] }
  }

  #keys(): readonly DataPlaneKey[] {
    return this.#wanted.records().map(dataPlaneKey)
  }
}

function withoutDoubt(record: DataPlaneRecord): DataPlaneRecord {
  if (record.kind !== 'end-point') return record
  const { doubt: _doubt, ...endpoint } = record.endpoint
  return { ...record, endpoint }
}

/** Waits for `work`, but only until `signal` aborts. */
async function unlessAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T | undefined> {
  let leave = (): void => {}
  const left = new Promise<undefined>((resolve) => {
    leave = () => resolve(undefined)
    signal.addEventListener('abort', leave, { once: true })
  })
  try {
    return await Promise.race([work, left])
  } finally {
    signal.removeEventListener('abort', leave)
  }
}
