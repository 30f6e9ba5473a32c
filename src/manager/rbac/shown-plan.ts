// Hides the values that a restricted caller must not read in a finished stack plan. The plan has to be computed from the unredacted objects
// first, because otherwise every hidden value would show as a change.

import type { PlannedAction } from '../../api/stack-plan.ts'
import type { StoreView } from '../store/types.ts'
import { HIDDEN } from './hidden-values.ts'
import { readingView, wholeView } from './scoped-view.ts'

export function shownActions(view: StoreView, actions: readonly PlannedAction[]): readonly PlannedAction[] {
  const [whole, reading] = [wholeView(view), readingView(view)]
  if (reading === whole) return actions
  return actions.map((action) => {
    const { Kind, ID = '', Changes } = action
    if (Changes.length === 0) return action
    const hidden = textsIn(whole.get(Kind, ID)?.spec)
    for (const text of textsIn(reading.get(Kind, ID)?.spec)) hidden.delete(text)
    const shown = (before: unknown): unknown =>
      JSON.parse(JSON.stringify(before, (_, value: unknown) => (hidden.has(value) ? HIDDEN : value)))
    return {
      ...action,
      Changes: Changes.map((one) => (one.Before === undefined ? one : { ...one, Before: shown(one.Before) })),
    }
  })
}

function textsIn(value: unknown, texts = new Set<unknown>()): Set<unknown> {
  if (typeof value === 'string') texts.add(value)
  else if (typeof value === 'object' && value !== null) for (const inner of Object.values(value)) textsIn(inner, texts)
  return texts
}
