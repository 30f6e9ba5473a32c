// The files that a node needs to start: its identity, its membership, and on a manager the keys of the Raft records. At startup, each is
// repaired from its copy. If that fails, no node runs, so nothing touches containers, volumes or the Raft log.

import { existsSync } from 'node:fs'
import { CodedError, errorCode, errorMessage } from '../lib/errors.ts'
import { setAside } from '../lib/files/set-aside.ts'
import type { Log } from '../lib/log.ts'
import type { Clock } from '../lib/time/clock.ts'
import type { Identity } from './identity/identity.ts'
import type { IdentityFile } from './identity/identity-file.ts'
import type { Membership, MembershipFile } from './identity/membership-file.ts'
import { repairMirrored, withCopy } from './identity/mirrored-file.ts'
import type { RecordKeyFile } from './identity/record-key-file.ts'
import { isOfNewerVersion } from './json-file.ts'

export interface NodeFiles {
  readonly identityFile: IdentityFile
  readonly membershipFile: MembershipFile
  readonly recordKeyFile: RecordKeyFile
}

export type StoredNode =
  | { readonly kind: 'none' }
  | { readonly kind: 'locked'; readonly nodeId: string }
  | { readonly kind: 'ready'; readonly identity: Identity; readonly membership: Membership }
  /** `message` tells users which file is damaged and what they can do. */
  | { readonly kind: 'damaged'; readonly message: string }

const ADVICE = [
  'Its copy is not usable either. Containers and volumes are untouched.',
  'If you have a backup of the file, put it back and restart swarmd.',
  'Otherwise join again with the command that "docker swarm join-token worker" or "manager" shows on a manager,',
  'or run "swarmctl swarm init --from-backup FILE" if this was the only manager. Both keep the volumes, but may replace the containers.',
  'After a join, check with "node ls" which entry is the former one, then demote it if it is a manager, and remove it with "node rm --force".',
].join(' ')

export function hasNodeFiles({ identityFile, membershipFile }: NodeFiles): boolean {
  return [identityFile.path, membershipFile.path].flatMap(withCopy).some((path) => existsSync(path))
}

/** @throws {CodedError} IDENTITY_UNREADABLE, STATE_UNREADABLE if a newer version has written a file */
export async function openNodeFiles(files: NodeFiles, clock: Clock, log: Log): Promise<StoredNode> {
  const { identityFile, membershipFile, recordKeyFile } = files
  if (!hasNodeFiles(files)) return { kind: 'none' }
  await repairMirrored(identityFile, clock, log)
  await repairMirrored(membershipFile, clock, log)
  const node = await readNode(files).catch((error: unknown): StoredNode => {
    const isDamage = errorCode(error) === 'IDENTITY_UNREADABLE' || errorCode(error) === 'STATE_UNREADABLE'
    if (!isDamage || isOfNewerVersion(error)) throw error
    return { kind: 'damaged', message: `${errorMessage(error)}. ${ADVICE}` }
  })
  if (!(await repairMirrored(recordKeyFile, clock, log)) && node.kind !== 'damaged') {
    // The damaged key file is set aside. The manager then finds its Raft log unreadable, and can get the state from the other managers.
    const folder = await setAside(withCopy(recordKeyFile.path), clock.wallMs())
    if (folder) log.error({ path: recordKeyFile.path, folder }, 'set aside the damaged keys of the Raft log')
  }
  return node
}

async function readNode({ identityFile, membershipFile }: NodeFiles): Promise<StoredNode> {
  const stored = await identityFile.read()
  if (!stored) throw missing(identityFile.path)
  const membership = await membershipFile.read()
  if (!membership) throw missing(membershipFile.path)
  if (stored.key.kind === 'sealed') return { kind: 'locked', nodeId: stored.nodeId }
  const identity = await identityFile.load()
  if (!identity) throw missing(identityFile.path)
  return { kind: 'ready', identity, membership }
}

function missing(path: string): CodedError {
  return new CodedError('STATE_UNREADABLE', `${path} is missing`)
}
