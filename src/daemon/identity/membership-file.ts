// Stores what this machine needs after a restart, in addition to its identity: its addresses, the managers, and its membership of the
// consensus group.

import { join } from 'node:path'
import type { ManagerAddress } from '../../api/dispatcher.ts'
import { writeFileDurably } from '../../lib/durable-file.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Random } from '../../lib/random.ts'
import type { NodeAddresses } from '../addresses.ts'
import { readJson } from '../json-file.ts'

const FORMAT = 1

export interface Membership {
  /** host:port */
  readonly listenAddress: string
  readonly advertiseAddress: string
  /** IP address for the traffic between containers; '' means the advertised address */
  readonly dataPathAddress: string
  /** The managers when the file was written. The worker's storage has a newer list. */
  readonly managers: readonly ManagerAddress[]
  /** This manager's id in the consensus group; '' on a worker. */
  readonly raftId: string
  /** Whether this manager has become a member of the consensus group. If not, it continues to join after a restart. */
  readonly joined: boolean
}

/** @param raftId the id of a manager that starts a new consensus group; '' on a node that joins a cluster */
export function newMembership(
  addresses: NodeAddresses,
  managers: readonly ManagerAddress[],
  raftId: string,
): Membership {
  return {
    listenAddress: addresses.listen,
    advertiseAddress: addresses.advertise,
    dataPathAddress: addresses.dataPath,
    managers,
    raftId,
    joined: raftId !== '',
  }
}

/**
 * Creates an id for a node in the consensus group, a new one each time the node becomes a manager. The node no longer knows its earlier
 * votes, so with its old id it could vote twice in a term.
 */
export function newRaftId(nodeId: string, random: Random): string {
  return `${nodeId}-${random.id().slice(0, 8)}`
}

export class MembershipFile {
  readonly path: string

  constructor(directory: string) {
    this.path = join(directory, 'membership.json')
  }

  /** @throws {CodedError} STATE_UNREADABLE */
  async read(): Promise<Membership | undefined> {
    const value = await readJson(this.path)
    if (value === undefined) return undefined
    if (typeof value !== 'object' || value === null || !('format' in value) || value.format !== FORMAT) {
      throw new CodedError('STATE_UNREADABLE', `${this.path} has a format that this version of swarmd does not know`)
    }
    return value as unknown as Membership
  }

  async write(membership: Membership): Promise<void> {
    await writeFileDurably(this.path, `${JSON.stringify({ format: FORMAT, ...membership }, undefined, 2)}\n`, 0o600)
  }
}
