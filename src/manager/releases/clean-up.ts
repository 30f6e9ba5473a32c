// Removes the networks, secrets and configs that a deployment has left unused, in the name of the requesting user. The request lists the
// candidates. Each is removed only if no service and no kept release needs it once the release is live.

import { LIMITS } from '../../api/limits.ts'
import type { Release } from '../../api/objects.ts'
import type { CleanedObject } from '../../api/releases/records.ts'
import { PROJECT_PATH_LABEL } from '../../api/stacks/project-files.ts'
import {
  outlivesStack,
  STACK_LABEL,
  type StackPlan,
  VERSION_OF_LABEL,
  type WantedStack,
} from '../../api/stacks/stack-plan.ts'
import { withoutGrpcPrefix } from '../../api/validation/refusal.ts'
import { CodedError } from '../../lib/errors.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { withStepRecord } from '../audit/step-record.ts'
import { servicesReading } from '../http/route-objects.ts'
import { type Decision, NOTHING, type ReconcileContext } from '../loop/controller.ts'
import { type Asker, authorizeRemoval } from '../rbac/authorize-change.ts'
import { checkUnused, requireUnused } from '../specs/in-use.ts'
import { objectsOf, specsOfReleases } from '../specs/release-needs.ts'
import type { StackObject } from '../store/assumed-view.ts'
import { type Change, type StoreView, updateTo } from '../store/types.ts'
import { actingRights } from './step-writes.ts'

const KINDS = ['secret', 'config', 'network'] as const
/** Limited so that the removals fit into one transaction, even after the rbac check has added a version check to each of them. */
const REMOVALS_PER_TRANSACTION = 80
const REASON_CHARACTERS = 200

/**
 * The ids for `DeployRequest.CleanUp`, oldest first: replaced versions, project files that are no longer mounted and, with `Prune`, all
 * objects that are not in the files.
 */
export function surplusObjects(view: StoreView, wanted: WantedStack, { Stack, Actions }: StackPlan): readonly string[] {
  const stays = new Set(Actions.flatMap(({ Action, ID }) => (Action === 'remove' ? [] : (ID ?? []))))
  const named = new Set([
    ...wanted.Secrets.map(({ Name }) => `secret/${Name}`),
    ...wanted.Configs.map(({ Name }) => `config/${Name}`),
  ])
  return KINDS.flatMap((kind): readonly StackObject[] => view.list(kind))
    .filter(({ id, spec }) => spec.Labels?.[STACK_LABEL] === Stack && !stays.has(id) && !outlivesStack(spec.Labels))
    .filter(
      ({ kind, spec }) =>
        wanted.Prune ||
        spec.Labels?.[PROJECT_PATH_LABEL] !== undefined ||
        named.has(`${kind}/${spec.Labels?.[VERSION_OF_LABEL] ?? spec.Name}`),
    )
    .sort((a, b) => compareText(a.meta.createdAt, b.meta.createdAt))
    .slice(0, LIMITS.cleanedObjects)
    .map(({ id }) => id)
}

/** Turns the ids of `DeployRequest.CleanUp` into the release's `cleanUp` list. Objects that are gone, or not the stack's, are left out. */
export function cleanUpOf(view: StoreView, stack: string, ids: readonly string[] = []): Pick<Release, 'cleanUp'> {
  const cleanUp = KINDS.flatMap((kind) =>
    [...new Set(ids)].sort(compareText).flatMap((id): readonly CleanedObject[] => {
      const { Name: name = '', Labels } = view.get(kind, id)?.spec ?? {}
      return Labels?.[STACK_LABEL] === stack ? [{ kind, id, name, state: 'waiting' }] : []
    }),
  )
  return cleanUp.length > 0 ? { cleanUp } : {}
}

/**
 * Removes the objects that a live release has left unused. Only the stack's newest release does so, because a later one may need them
 * again.
 */
export function cleanUpRelease(view: StoreView, stack: string, context: ReconcileContext): Decision {
  const release = view.releasesOf(stack).at(-1)
  if (release?.state !== 'live' || !release.asker || !release.cleanUp?.some(isWaiting)) return NOTHING
  const { caller } = release.asker
  const asker = (): Asker => ({ caller, rights: actingRights(view, release, context.nowMs) })
  const { cleanUp, removals } = nextRemovals(view, stack, release.cleanUp, asker)
  const transaction = [updateTo({ ...release, cleanUp }), ...removals]
  return { transactions: [removals.length > 0 ? withStepRecord(view, release, transaction, context) : transaction] }
}

/**
 * Builds the next batch of removals.
 * @returns the `removals`, and in `cleanUp` the updated `objects`, without those that the stack or a release still needs
 */
export function nextRemovals(
  view: StoreView,
  stack: string,
  objects: readonly CleanedObject[],
  asker: () => Asker,
): { readonly cleanUp: readonly CleanedObject[]; readonly removals: readonly Change[] } {
  const running = view.servicesOfStack(stack).flatMap(({ spec, previousSpec }) => [spec, previousSpec ?? spec])
  const needed = objectsOf(view, [...specsOfReleases(view), ...running])
  const removals: Change[] = []
  const cleanUp = objects.flatMap((entry): readonly CleanedObject[] => {
    if (!isWaiting(entry) || removals.length >= REMOVALS_PER_TRANSACTION) return [entry]
    const object = view.get(entry.kind, entry.id)
    if (object?.spec.Labels?.[STACK_LABEL] !== stack || needed.has(object.id)) return []
    // A later deployment that makes no release may have called it external.
    if (outlivesStack(object.spec.Labels)) return []
    try {
      requireRemovable(view, asker(), object)
    } catch (error) {
      if (!(error instanceof CodedError)) throw error
      return [{ ...entry, state: 'kept', reason: withoutGrpcPrefix(error.message).slice(0, REASON_CHARACTERS) }]
    }
    removals.push({ kind: 'remove', objectKind: object.kind, id: object.id, expectedVersion: object.meta.version })
    return [{ ...entry, state: 'removed' }]
  })
  return { cleanUp, removals }
}

function requireRemovable(view: StoreView, asker: Asker, object: StackObject): void {
  if (asker.rights.role !== 'admin') authorizeRemoval(view, asker, object)
  if (object.kind === 'network') checkUnused(view, object, new Set())
  // A route cannot fall back on an older version, because that may go in the same transaction.
  else requireUnused(view, object, servicesReading(view, object))
}

export function isWaiting({ state }: CleanedObject): boolean {
  return state === 'waiting'
}
