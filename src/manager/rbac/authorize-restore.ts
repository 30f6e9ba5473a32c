// The only change of a volume's record that a deployer may make: to begin or stop a restore of a volume that he could also mount. Pure.

import { isDeepStrictEqual } from 'node:util'
import type { Volume } from '../../api/objects.ts'
import { NO_EXCEPTIONS } from '../../api/rbac/records.ts'
import { type Rights, sees } from '../../api/rbac/rights.ts'
import { isClaimOf } from '../../api/volumes/record.ts'
import type { StoreView } from '../store/types.ts'
import { writerViolation } from './rules/mount-rules.ts'
import { OUTSIDE_STACKS, stackIn, whyNotOwned } from './rules/stack-names.ts'
import { forbidden, scopeOf } from './rules/violation.ts'
import { claimsOn } from './rules/volume-owner.ts'

const NOT_ALONE = 'is no plain volume of its stack alone'

/** @param stored undefined for a new record */
export function changesOnlyRestore(next: Volume, stored: Volume | undefined): boolean {
  if (!stored) return next.restore !== undefined && next.presence === 'missing' && next.storage === 'plain'
  if (Boolean(next.restore) === Boolean(stored.restore)) return false
  // Stopping a restore also ends its move, and records where the replaced data is.
  const rest = ({
    restore: _restore,
    problem: _problem,
    move,
    leftBehind,
    stoppedRestore,
    ...fields
  }: Volume): unknown => (stored.restore ? fields : { ...fields, move, leftBehind, stoppedRestore })
  return isDeepStrictEqual(rest(next), rest(stored))
}

/**
 * @param view the whole store
 * @returns the volume's stack
 * @throws {CodedError} FORBIDDEN
 */
export function authorizeRestore(view: StoreView, rights: Rights, volume: Volume, isNew: boolean): string {
  const { spec } = volume
  const claims = claimsOn(volume)
  const stack = stackIn(spec) ?? volume.owner ?? (claims[0]?.stack || undefined)
  if (stack === undefined) throw forbidden(volume, OUTSIDE_STACKS)
  if (!sees(rights, stack)) throw forbidden(volume, { rule: 'stack', does: 'belongs to none of your stacks' })
  // An exception lets a stack share a volume. It lets neither that stack nor the volume's own replace the data of the other.
  if (!claims.every((claim) => isClaimOf(stack, claim)))
    throw forbidden(volume, { rule: 'foreign-volume', does: NOT_ALONE })
  const scope = { ...scopeOf(view, stack), exceptions: NO_EXCEPTIONS }
  const violation = writerViolation(spec.Name, scope)
  // An admin may have given the stack a volume with any name. A deployer creates none under such a name.
  if (!violation || (violation.rule === 'name' && !isNew)) return stack
  const does = violation.rule === 'name' ? `has a name that ${whyNotOwned(scope, spec.Name)}` : NOT_ALONE
  throw forbidden(volume, { rule: violation.rule, does })
}
