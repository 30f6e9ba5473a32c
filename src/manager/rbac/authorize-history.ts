// Decides which writes to a stack's history a non-admin may make. When the leader applies a step, it checks the service again with the
// rights of the user who requested the release. So this file mainly ensures that nobody stores a release in another user's name.

import { isDeepStrictEqual } from 'node:util'
import type { Release, Revision } from '../../api/objects.ts'
import { type Action, covers, may, sees } from '../../api/rbac/rights.ts'
import { CodedError } from '../../lib/errors.ts'
import type { StoreView } from '../store/types.ts'
import type { Asker } from './authorize-change.ts'
import { requireAction } from './require-action.ts'
import { stackIn } from './rules/stack-names.ts'
import { forbidden } from './rules/violation.ts'

/**
 * @param view the whole store
 * @param object the new object; for a removal, the stored one
 * @throws {CodedError} FORBIDDEN
 */
export function authorizeHistory(
  view: StoreView,
  asker: Asker,
  change: 'create' | 'update' | 'remove',
  object: Release | Revision,
): void {
  const { caller, rights } = asker
  const action: Action = change === 'remove' || (change === 'create' && isDeployment(object)) ? 'deploy' : 'operate'
  requireAction(caller, rights, action)
  if (!sees(rights, object.stack)) {
    const advice = `Your stacks: ${rights.stacks?.join(', ') || 'none'}`
    const stack = { kind: 'stack', spec: { Name: object.stack } }
    throw forbidden(stack, { rule: 'stack', does: 'is none of your stacks', advice })
  }
  const isAllowed =
    object.kind === 'revision'
      ? change === 'create' && mayAddRevision(view, asker, object)
      : change === 'remove' || (change === 'create' ? mayAddRelease(view, asker, object) : onlyOvertakes(view, object))
  if (!isAllowed)
    throw new CodedError('FORBIDDEN', `only the leader may ${change} such a ${object.kind}`, {
      details: { rule: 'role' },
    })
}

function isDeployment(object: Release | Revision): boolean {
  return object.kind === 'release' && (object.cause === 'deploy' || object.cause === 'restore')
}

/** A deployer may store any spec of the stack as a revision. An operator may only record a spec that a service already has. */
function mayAddRevision(view: StoreView, { rights }: Asker, { stack, spec }: Revision): boolean {
  if (stackIn(spec) !== stack) return false
  return may(rights, 'deploy') || isDeepStrictEqual(view.byName('service', spec.Name ?? '')?.spec, spec)
}

function mayAddRelease(view: StoreView, { caller, rights }: Asker, release: Release): boolean {
  const { stack, cause, asker, steps, revisionIds, rollsBackOnFailure } = release
  // All revisions must belong to this stack. One that the store does not have yet is created and checked in the same transaction.
  if (revisionIds.some((id) => (view.get('revision', id)?.stack ?? stack) !== stack)) return false
  switch (cause) {
    case 'deploy':
    case 'rollback':
    case 'restore':
      return asker !== undefined && isDeepStrictEqual(asker.caller, caller) && covers(rights, asker.rights)
    case 'change':
    case 'scale':
    case 'found':
      // A release without a requesting user would be applied with admin rights, so it must have no steps left to apply.
      return asker === undefined && !rollsBackOnFailure && steps.every(({ state }) => state !== 'waiting')
    case 'take-back':
      return false
  }
}

function onlyOvertakes(view: StoreView, next: Release): boolean {
  const stored = view.get('release', next.id)
  const { reason, endedAt } = next
  return stored?.state === 'running' && isDeepStrictEqual(next, { ...stored, state: 'overtaken', reason, endedAt })
}
