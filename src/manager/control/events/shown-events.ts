// Applies the caller's rights to events, with the same rules as for lists of objects.

import type { StoreObject } from '../../../api/objects.ts'
import { type Rights, sees } from '../../../api/rbac/rights.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { redactedText } from '../../rbac/scoped-view.ts'
import { redactedAcmeText, withoutValues } from '../../rbac/shown-texts.ts'
import type { StoreView } from '../../store/types.ts'
import type { ClusterEvent } from './events.ts'

/** An event may be read after its object is removed, so the event records the object's stack. */
export interface OwnedEvent extends ClusterEvent {
  readonly owner: Pick<StoreObject, 'kind' | 'id'> & { readonly stack: string | undefined }
}

/** The event attributes that contain free text, which must be redacted. */
const TEXTS: ReadonlySet<string> = new Set(['error', 'issuer', 'choices', 'from'])

export function ownedEvent(view: StoreView, event: ClusterEvent, object: StoreObject): OwnedEvent {
  const labels =
    object.kind === 'task'
      ? (view.get('service', object.serviceId)?.spec.Labels ?? object.serviceLabels)
      : 'spec' in object
        ? object.spec.Labels
        : undefined
  const stack = object.kind === 'release' ? object.stack : labels?.[STACK_LABEL]
  // Keep the spread last: V8 creates a new hidden class each time a field is added after a leading spread.
  return { owner: { kind: object.kind, id: object.id, stack }, ...event }
}

/**
 * The event as a restricted caller may see it; undefined if its object is hidden. Apply the caller's filters to the result, because filters
 * on the original event could match hidden values.
 * @param view the caller's scoped view
 */
export function shownEvent(view: StoreView, rights: Rights, { owner, ...event }: OwnedEvent): ClusterEvent | undefined {
  if (owner.kind !== 'node' && !sees(rights, owner.stack) && !view.get(owner.kind, owner.id)) return undefined
  const shown = ([name, value]: readonly [string, string]): readonly [string, string] => {
    if (!TEXTS.has(name)) return [name, value]
    return [
      name,
      redactedText(view, owner.kind === 'certificate' ? redactedAcmeText(value) : withoutValues(value, {}, rights)),
    ]
  }
  return { ...event, attributes: Object.fromEntries(Object.entries(event.attributes).map(shown)) }
}
