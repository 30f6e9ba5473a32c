// Filters events as lists are filtered.

import type { StoreObject } from '../../../api/objects.ts'
import { type Rights, sees } from '../../../api/rbac/rights.ts'
import { STACK_LABEL } from '../../../api/stack-plan.ts'
import { redactedText } from '../../rbac/scoped-view.ts'
import { shownOrderText, withoutValues } from '../../rbac/shown-texts.ts'
import type { StoreView } from '../../store/types.ts'
import type { ClusterEvent } from './events.ts'

/** An event outlives its object, so it keeps the stack that the object had. */
export interface OwnedEvent extends ClusterEvent {
  readonly owner: Pick<StoreObject, 'kind' | 'id'> & { readonly stack: string | undefined }
}

/** the attributes that say more than the object's name and state */
const TEXTS: ReadonlySet<string> = new Set(['error', 'issuer', 'choices', 'from'])

export function ownedEvent(view: StoreView, event: ClusterEvent, object: StoreObject): OwnedEvent {
  const labels =
    object.kind === 'task'
      ? (view.get('service', object.serviceId)?.spec.Labels ?? object.serviceLabels)
      : 'spec' in object
        ? object.spec.Labels
        : undefined
  const stack = object.kind === 'release' ? object.stack : labels?.[STACK_LABEL]
  // The spread stands last, because V8 makes a new hidden class each time it adds a field to the copy of a leading spread.
  return { owner: { kind: object.kind, id: object.id, stack }, ...event }
}

/**
 * The event as a restricted caller reads it; undefined if its object is hidden. Apply the caller's filters afterwards, or they would
 * match hidden values.
 * @param view the caller's
 */
export function shownEvent(view: StoreView, rights: Rights, { owner, ...event }: OwnedEvent): ClusterEvent | undefined {
  if (owner.kind !== 'node' && !sees(rights, owner.stack) && !view.get(owner.kind, owner.id)) return undefined
  const shown = ([name, value]: readonly [string, string]): readonly [string, string] => {
    if (!TEXTS.has(name)) return [name, value]
    return [
      name,
      redactedText(view, owner.kind === 'certificate' ? shownOrderText(value) : withoutValues(value, {}, rights)),
    ]
  }
  return { ...event, attributes: Object.fromEntries(Object.entries(event.attributes).map(shown)) }
}
