// A node's usage history of the last day: a track for each service that has run here, and one for each task that still runs. The usage
// of ended tasks remains only in their service's track, so a crash loop needs no more memory than a quiet service.
//
// Times are on the history's own axis, which never jumps (see UsageMonitor).

import { createHash } from 'node:crypto'
import { LIMITS } from '../../api/limits.ts'
import { USAGE_TIERS } from '../../api/observe/usage-report.ts'
import { decode, encodeTransient } from '../../lib/encoding/codec.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Use } from './task-sampler.ts'
import { type StoredTrack, stepBefore, Track } from './track.ts'

/** The service to which a task belongs. */
export interface Owner {
  readonly serviceId: string
  readonly name: string
  readonly stack: string
}

export interface OwnedTrack extends Owner {
  readonly track: Track
}

type StoredTracks = readonly (Owner & { readonly id: string; readonly track: StoredTrack })[]

export interface StoredHistory {
  readonly watched: StoredTrack
  readonly services: StoredTracks
  readonly tasks: StoredTracks
}

const [, COARSE] = USAGE_TIERS

export class UsageHistory {
  /**
   * A track whose `seconds` say how much of each time step is covered by samples. Without it, a time in which swarmd was stopped would look
   * as if the tasks had been idle.
   */
  readonly watched: Track
  readonly #services: Map<string, OwnedTrack>
  readonly #tasks: Map<string, OwnedTrack>

  constructor(nowMs: number, stored?: StoredHistory) {
    const restored = (tracks: StoredTracks = []): Map<string, OwnedTrack> =>
      new Map(tracks.map(({ id, track, ...owner }) => [id, { ...owner, track: Track.restored(track) }]))
    this.watched = stored ? Track.restored(stored.watched) : new Track(nowMs)
    this.#services = restored(stored?.services)
    this.#tasks = restored(stored?.tasks)
  }

  get services(): ReadonlyMap<string, OwnedTrack> {
    return this.#services
  }

  get tasks(): ReadonlyMap<string, OwnedTrack> {
    return this.#tasks
  }

  stored(): StoredHistory {
    const stored = (tracks: ReadonlyMap<string, OwnedTrack>): StoredTracks =>
      [...tracks].map(([id, owned]) => ({ ...owned, id, track: owned.track.stored() }))
    return { watched: this.watched.stored(), services: stored(this.#services), tasks: stored(this.#tasks) }
  }

  /** Records that the samples of all tasks cover this interval. */
  cover(fromMs: number, toMs: number): void {
    this.watched.add(fromMs, toMs, { seconds: (toMs - fromMs) / 1e3 })
  }

  /** @param serviceBytes the memory of all tasks of the service on this node at `toMs` */
  add(taskId: string, owner: Owner, use: Use, toMs: number, serviceBytes: number): void {
    const fromMs = toMs - use.durationMs
    const seconds = use.durationMs / 1e3
    const entry = { ...use, seconds, byteSeconds: use.memoryBytes * seconds, taskPeakBytes: use.memoryBytes }
    const addTo = (tracks: Map<string, OwnedTrack>, id: string, peakBytes: number): void => {
      const track = tracks.get(id)?.track ?? new Track(fromMs)
      track.add(fromMs, toMs, { ...entry, peakBytes })
      tracks.set(id, { ...owner, track })
    }
    addTo(this.#tasks, taskId, use.memoryBytes)
    addTo(this.#services, owner.serviceId, serviceBytes)
  }

  /**
   * Drops the tracks of ended tasks, and of services without a sample for a day. If more than LIMITS.usageServices services remain, it also
   * drops services that no longer have a task on this node.
   */
  trim(isUnfinished: (taskId: string) => boolean, nowMs: number): void {
    for (const taskId of this.#tasks.keys()) if (!isUnfinished(taskId)) this.#tasks.delete(taskId)
    for (const [id, { track }] of this.#services) if (nowMs - track.lastMs > COARSE.spanMs) this.#services.delete(id)
    if (this.#services.size <= LIMITS.usageServices) return
    const running = new Set([...this.#tasks.values()].map(({ serviceId }) => serviceId))
    const newest = stepBefore(nowMs, COARSE.stepMs)
    const oldest = newest - COARSE.spanMs / COARSE.stepMs
    // Drop those with the shortest run time first, so that many one-off jobs do not evict a service that has just moved away.
    const former = [...this.#services]
      .filter(([id]) => !running.has(id))
      .map(([id, { track }]) => ({ id, seconds: track.read('seconds', COARSE.stepMs, oldest, newest) }))
      .sort((a, b) => a.seconds - b.seconds)
    for (const { id } of former.slice(0, this.#services.size - LIMITS.usageServices)) this.#services.delete(id)
  }
}

interface SavedHistory {
  /** The time of saving, both on the history's own time axis (see usage-monitor.ts) and on the wall clock. */
  readonly axisMs: number
  readonly wallMs: number
  readonly history: StoredHistory
}

/** Raise this number when the tiers or fields of a Track change. */
const FORMAT = 1
const BODY_AT = 1 + 32

/** Encodes the file of a node's usage history: the format's number, a SHA-256 of the body, and the body in MessagePack. */
export function encodeHistory(saved: SavedHistory): Uint8Array {
  const body = encodeTransient(saved)
  return Buffer.concat([Uint8Array.of(FORMAT), digest(body), body])
}

/** @throws {CodedError} USAGE_HISTORY_UNREADABLE */
export function decodeHistory(bytes: Uint8Array): SavedHistory {
  const body = bytes.subarray(BODY_AT)
  if (!digest(body).equals(bytes.subarray(1, BODY_AT))) throw unreadable('the file is damaged')
  if (bytes[0] !== FORMAT) throw unreadable(`the file has format ${bytes[0]}, and this version knows ${FORMAT}`)
  return decode(body) as SavedHistory
}

function digest(body: Uint8Array): Buffer {
  return createHash('sha256').update(body).digest()
}

function unreadable(reason: string): CodedError {
  return new CodedError('USAGE_HISTORY_UNREADABLE', reason)
}
