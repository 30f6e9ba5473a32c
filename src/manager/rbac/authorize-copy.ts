// What a deployer may do with a copy (api/rbac/stack-copy.ts): change the mark in its stack's record, and delete its data. Pure.

import { isDeepStrictEqual } from 'node:util'
import type { Stack, Volume } from '../../api/objects.ts'
import { may, type Rights, sees } from '../../api/rbac/rights.ts'
import type { StackCopy } from '../../api/rbac/stack-copy.ts'
import type { StoreView } from '../store/types.ts'
import { goesWithCopy, volumesOfCopy } from '../tasks/copy-volumes.ts'
import { forbidden } from './rules/violation.ts'

/** Either record is undefined if the change creates or removes it. */
export function changesOnlyCopy(next: Stack | undefined, stored: Stack | undefined): boolean {
  const rest = (record: Stack | undefined): unknown =>
    Object.entries({ ...record?.exceptions, ...record?.movedIn }).filter(([, list]) => list?.length)
  if (next && stored && next.name !== stored.name) return false
  return (next?.copy ?? stored?.copy) !== undefined && isDeepStrictEqual(rest(next), rest(stored))
}

/**
 * Whoever brings a source's data into a copy, or lets it out, must have that source among his stacks.
 * @param view the whole store
 * @param next undefined if the change removes the mark
 * @throws {CodedError} FORBIDDEN
 */
export function authorizeCopy(view: StoreView, rights: Rights, stack: string, next: StackCopy | undefined): void {
  const object = { kind: 'stack', spec: { Name: stack } }
  const advice = `Your stacks: ${rights.stacks?.join(', ') || 'none'}`
  if (!sees(rights, stack)) throw forbidden(object, { rule: 'stack', does: 'is none of your stacks', advice })
  const hidden = neededSources(view, stack, next).find((source) => !sees(rights, source))
  if (hidden !== undefined)
    throw forbidden(object, { rule: 'stack', does: `is a copy of ${hidden}, which is none of your stacks`, advice })
}

/** The copy whose deployers may stop the volume's restore and remove its record, because its services are gone; undefined if there is none. */
export function endedCopyOf(view: StoreView, rights: Rights, volume: Volume): string | undefined {
  const stack = goesWithCopy(view, volume) ?? volume.restore?.forCopy
  const isEnded = stack !== undefined && view.servicesOfStack(stack).length === 0
  return isEnded && may(rights, 'deploy') && sees(rights, stack) ? stack : undefined
}

function neededSources(view: StoreView, stack: string, next: StackCopy | undefined): readonly string[] {
  const stored = view.byName('stack', stack)?.copy
  if (!stored) return next ? [next.Source] : []
  if (!next) return view.servicesOfStack(stack).length + volumesOfCopy(view, stack).length > 0 ? [stored.Source] : []
  const opens = next.AllowsOutside && !stored.AllowsOutside
  const fills = next.Fill.ID !== stored.Fill.ID || next.Source !== stored.Source
  return opens || fills ? [stored.Source, next.Source] : []
}
