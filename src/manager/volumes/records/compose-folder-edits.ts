// Changes what a stack's record says about its folders from Compose.

import { isDeepStrictEqual } from 'node:util'
import type { ComposeFolder, MovedIn } from '../../../api/rbac/moved-in.ts'
import type { ReconcileContext } from '../../loop/controller.ts'
import { scopeOf } from '../../rbac/rules/violation.ts'
import { storingStack } from '../../store/stack-record.ts'
import type { StoreView, Transaction } from '../../store/types.ts'
import { foldersOfStack } from '../../tasks/compose-folders.ts'

/** Replaces the given fields of the record. Empty if that changes nothing. @param id for a new record */
export function storingMovedIn(view: StoreView, stack: string, given: MovedIn, id: string, nowMs: number): Transaction {
  const before = view.byName('stack', stack)?.movedIn ?? {}
  const movedIn = { ...before, ...given }
  if (isDeepStrictEqual(movedIn, before)) return []
  return storingStack(view, { name: stack, exceptions: scopeOf(view, stack).exceptions, movedIn }, id, nowMs)
}

/** Replaces the entries of the same names, and adds the others. Empty if that changes nothing. */
export function storingFolders(
  view: StoreView,
  stack: string,
  changed: readonly ComposeFolder[],
  { nowMs, random }: ReconcileContext,
): Transaction {
  const before = foldersOfStack(view, stack)
  const Folders = [...new Map([...before, ...changed].map((one) => [one.Name, one])).values()]
  return changed.length > 0 ? storingMovedIn(view, stack, { Folders }, random.id(), nowMs) : []
}

export function withoutLeftover({ Leftover: _gone, ...folder }: ComposeFolder): ComposeFolder {
  return folder
}
