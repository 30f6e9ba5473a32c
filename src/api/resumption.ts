// How a worker's session continues an earlier one. A node's assignments fall into sections: its objects, its peers, and the records of
// each network. With each update, the leader sends a digest of every section that has changed. The worker keeps the digests in memory and
// shows them to the next leader, which leaves out the sections whose digest is still right.

import { hash } from 'node:crypto'
import type { DataPlaneRecord } from './data-plane.ts'
import type { TaskStatus } from './objects.ts'

/** tasks, secrets, configs, networks and registry logins */
export const OBJECTS = '/objects'
export const PEERS = '/peers'

/** Sections with their digests, which only managers compute. 0 stands for an empty section. */
export type Digests = readonly (readonly [section: string, digest: number])[]

/** What a worker has when it opens a session. */
export interface Holdings {
  readonly digests: Digests
  /** `statusDigest` of its tasks, as it knows them */
  readonly statuses: number
}

/** The end of an update, for a worker that has told its holdings. */
export interface UpdateSummary {
  /** of the sections that the update has changed */
  readonly digests: Digests
  /** In a complete set: the sections that it leaves out, and that the worker keeps as they are. */
  readonly kept?: readonly string[]
}

export function sectionOf(record: DataPlaneRecord): string {
  switch (record.kind) {
    case 'peer':
      return PEERS
    case 'overlay-network':
      return record.network.id
    case 'end-point':
      return record.endpoint.networkId
    case 'overlay-service':
      return record.service.networkId
  }
}

/** Digests have 52 bits, so that the sum of two is an exact number. */
const MODULUS = 2 ** 52
const HEX_DIGITS = 13

export function digestOf(content: string | Uint8Array): number {
  return Number.parseInt(hash('sha256', content).slice(0, HEX_DIGITS), 16)
}

/** The digest of a set is the sum of its members' digests, so a change costs the same in a set of any size. */
export function withMember(sum: number, added: number, removed = 0): number {
  return (((sum + added) % MODULUS) + MODULUS - removed) % MODULUS
}

/** Equal on a worker and its leader if neither has a status that the other lacks. @param tasks sorted by id */
export function statusDigest(tasks: readonly { readonly id: string; readonly status: TaskStatus }[]): number {
  return digestOf(tasks.map(({ id, status }) => `${id} ${status.state} ${status.timestamp}`).join('\n'))
}
