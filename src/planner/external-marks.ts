// Keeps a label on those secrets and configs of a stack that its files call external. The files are not at hand when the stack is removed,
// and the stack's label must stay, because its deployers see the object only by that label.

import type { Labels } from '../api/spec.ts'
import { diffSpecs } from '../api/specs/spec-diff.ts'
import {
  OUTLIVES_LABEL,
  outlivesStack,
  type PlannedAction,
  STACK_LABEL,
  VERSION_OF_LABEL,
  type WantedStack,
} from '../api/stacks/stack-plan.ts'

type Kind = 'secret' | 'config'

interface Named {
  readonly Name?: string
  readonly Labels?: Labels
}

/** Whether the object is external after this deployment. Files that do not mention it change nothing, because they may be only a part. */
export function isExternal(kind: Kind, wanted: WantedStack, { Name = '', Labels }: Named): boolean {
  const list = kind === 'secret' ? 'Secrets' : 'Configs'
  const base = Labels?.[VERSION_OF_LABEL] ?? Name
  if (wanted.External?.[list].some((name) => name === Name || name === base)) return true
  return outlivesStack(Labels) && !wanted[list].some((declared) => declared.Name === base)
}

/**
 * The updates that set or remove the label. They have no `Base`, because the files give these objects no contents.
 * @param kept the ids of the objects that get their labels from the files
 */
export function planExternalMarks(
  kind: Kind,
  stack: string,
  wanted: WantedStack,
  current: readonly (Named & { readonly ID: string; readonly Version: number })[],
  kept: ReadonlySet<string>,
): readonly PlannedAction[] {
  if (!wanted.External) return []
  return current.flatMap((object): readonly PlannedAction[] => {
    const { ID, Name = '', Version, Labels: before = {} } = object
    const isMarked = isExternal(kind, wanted, object)
    if (before[STACK_LABEL] !== stack || kept.has(ID) || isMarked === outlivesStack(before)) return []
    const { [OUTLIVES_LABEL]: _mark, ...rest } = before
    const Labels = isMarked ? { ...rest, [OUTLIVES_LABEL]: 'true' } : rest
    const Changes = diffSpecs({ Labels: before }, { Labels })
    return [{ Kind: kind, Name, ID, Version, Action: 'update', Labels, Changes }]
  })
}
