// How a worker resumes a session. A node's assignments are divided into sections: its objects, its peers, and the records of each network.
// With each update, the leader sends a digest of every section that has changed. The worker keeps the digests in memory and sends them to
// the next leader, which omits the sections whose digest still matches.

import { hash } from 'node:crypto'
import type { DataPlaneRecord } from '../networks/data-plane.ts'
import type { TaskStatus } from '../objects.ts'

/** The name of the section that contains tasks, secrets, configs, networks and registry logins. */
export const OBJECTS = '/objects'
export const PEERS = '/peers'

/** Sections with their digests, which only managers compute. 0 stands for an empty section. */
export type Digests = readonly (readonly [section: string, digest: number])[]

/** The state that a worker already has when it opens a session. */
export interface Holdings {
  readonly digests: Digests
  /** the `statusDigest` of the task statuses that the worker has */
  readonly statuses: number
}

/** Sent at the end of an update, to a worker that has reported its `Holdings`. */
export interface UpdateSummary {
  /** digests of the sections that the update has changed */
  readonly digests: Digests
  /** Only in a complete set of assignments: the omitted sections, which the worker keeps unchanged. */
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

/**
 * A digest of the tasks' statuses. A worker and its leader get the same digest if neither has a status that the other lacks.
 * @param tasks the worker's tasks, sorted by id
 */
export function statusDigest(tasks: readonly { readonly id: string; readonly status: TaskStatus }[]): number {
  return digestOf(tasks.map(({ id, status }) => `${id} ${status.state} ${status.timestamp}`).join('\n'))
}
