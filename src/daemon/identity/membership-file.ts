// Stores what this machine needs after a restart, in addition to its identity: its addresses, the managers, and its membership of the
// consensus group.

import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type { ManagerAddress } from '../../api/networks/manager-address.ts'
import { Mutex } from '../../lib/async/mutex.ts'
import { parseChecked } from '../../lib/encoding/checksum.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Random } from '../../lib/random.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { NodeAddresses } from '../addresses.ts'
import { isOfNewerVersion, ofNewerVersion, readJson } from '../json-file.ts'
import { type MirroredFile, writeMirrored } from './mirrored-file.ts'

const FORMAT = 1

export interface Membership {
  /** host:port */
  readonly listenAddress: string
  readonly advertiseAddress: string
  /** IP address for the traffic between containers; '' means the advertised address */
  readonly dataPathAddress: string
  /** The cluster's managers. The worker's storage has such a list too, which may be newer than this one. */
  readonly managers: readonly ManagerAddress[]
  /** This manager's id in the consensus group; '' on a worker. */
  readonly raftId: string
  /** Whether this manager has become a member of the consensus group. If not, it continues to join after a restart. */
  readonly joined: boolean
}

/** The membership of a new node. `raftId` is set for a manager that starts a new consensus group, and '' for a node that joins. */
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
 * Creates an id for a node in the consensus group, a new one each time the node becomes a manager. A former manager has forgotten its
 * votes, so with its old id it could vote twice in a term.
 */
export function newRaftId(nodeId: string, random: Random): string {
  return `${nodeId}-${random.id().slice(0, 8)}`
}

export class MembershipFile implements MirroredFile {
  readonly path: string
  readonly #clock: Clock
  readonly #mutex = new Mutex()

  constructor(directory: string, clock: Clock) {
    this.path = join(directory, 'membership.json')
    this.#clock = clock
  }

  /** @throws {CodedError} STATE_UNREADABLE */
  async read(): Promise<Membership | undefined> {
    const value = await readJson(this.path)
    return value === undefined ? undefined : this.#membershipOf(value)
  }

  isValid(text: string): boolean {
    try {
      this.#membershipOf(parseChecked(text))
      return true
    } catch (error) {
      return isOfNewerVersion(error)
    }
  }

  write(membership: Membership): Promise<void> {
    return this.#mutex.run(() => this.#write(membership))
  }

  /** Stores the current managers. If the worker's storage is lost, the node needs them: the managers that it joined may all be gone. */
  noteManagers(managers: readonly ManagerAddress[]): Promise<void> {
    return this.#mutex.run(async () => {
      const stored = await this.read()
      if (stored && managers.length > 0 && !isDeepStrictEqual(stored.managers, managers))
        await this.#write({ ...stored, managers })
    })
  }

  #write(membership: Membership): Promise<void> {
    const text = `${JSON.stringify({ format: FORMAT, ...membership }, undefined, 2)}\n`
    return writeMirrored(this.path, text, this.#clock)
  }

  #membershipOf(value: unknown): Membership {
    // `check` (the file's checksum) is dropped, because an early version may have stored it as an ordinary field.
    const { format, check: _, ...fields } = (value ?? {}) as Readonly<Record<string, unknown>>
    if (typeof format === 'number' && format > FORMAT) throw ofNewerVersion('STATE_UNREADABLE', this.path)
    const { listenAddress, advertiseAddress, dataPathAddress, raftId, managers, joined } = fields
    const hasTexts = [listenAddress, advertiseAddress, dataPathAddress, raftId].every((one) => typeof one === 'string')
    if (format !== FORMAT || !hasTexts || !Array.isArray(managers) || typeof joined !== 'boolean')
      throw new CodedError('STATE_UNREADABLE', `${this.path} cannot be read: a field is missing`)
    return fields as unknown as Membership
  }
}
