// Who may restore the folder of a node, and what the user has to know first. Programs of the host may use such a folder too.

import type { Rights } from '../../../api/rbac/rights.ts'
import { BACKUPS } from '../../../api/settings/backups.ts'
import { CodedError } from '../../../lib/errors.ts'
import { someOf } from '../../../lib/text/some-of.ts'
import { labelOf } from '../../backups/choose-snapshots.ts'
import { isBackedUpNow, type Match } from '../../backups/match-snapshots.ts'
import type { StoreView } from '../../store/types.ts'
import { lacksDisk } from '../../volumes/restores/folder-targets.ts'

const NAMED = 5

/** Without the label, no admin has agreed that deployers read the folder. @throws {CodedError} FORBIDDEN */
export function requireReader({ role }: Rights, match: Match): void {
  if (role !== 'admin' && match.snapshot.isByDefault) throw forAdmins(match)
}

/**
 * Any node can write a snapshot with any path, so only a service makes a folder the target of a restore.
 * @throws {CodedError} FORBIDDEN, CONFLICT
 */
export function requireRestorable(view: StoreView, { role }: Rights, match: Match): void {
  if (role !== 'admin') throw forAdmins(match)
  if (isBackedUpNow(view, match)) return
  throw new CodedError(
    'CONFLICT',
    `no service has the folder ${match.snapshot.name} backed up now: deploy one that writes to it with the label ${BACKUPS.binds.label}=true, or restore it into a volume with --to`,
  )
}

/** For a request in which the user has agreed to nothing. @throws {CodedError} CONFLICT if there are such folders */
export function requireAgreement(view: StoreView, folders: readonly Match[]): void {
  if (folders.length === 0) return
  const names = folders.map((match) => labelOf(view, match))
  throw new CodedError(
    'CONFLICT',
    `nothing was restored, because this would also replace ${someOf(names, NAMED)}: confirm it at a terminal, or with --yes of swarmctl 0.10.0 or later; --only restores the volumes alone`,
  )
}

export function diskNote(view: StoreView, match: Match): readonly string[] {
  const { volume } = match
  if (!volume || !lacksDisk(view.get('node', volume.nodeId), volume.spec.Name)) return []
  return [
    `WARNING: the disk of ${labelOf(view, match)} is missing, so the snapshot goes to the disk that has this path now. If the former one is only unmounted, mount it instead.`,
  ]
}

function forAdmins({ snapshot: { name, isByDefault } }: Match): CodedError {
  const beside = isByDefault ? '' : '--to restores it into a volume, and '
  return new CodedError(
    'FORBIDDEN',
    `only an admin may restore the folder ${name} of a node (rule bind-mount): ${beside}--only restores a volume${isByDefault ? ' or stack' : ''} without it`,
    { details: { rule: 'bind-mount' } },
  )
}
