// Changes what a stack's record says about its folders from Compose.

import { isDeepStrictEqual } from 'node:util'
import type { ComposeFolder } from '../../../api/rbac/moved-in.ts'
import type { ReconcileContext } from '../../loop/controller.ts'
import { scopeOf } from '../../rbac/rules/violation.ts'
import { storingStack } from '../../store/stack-record.ts'
import type { StoreView, Transaction } from '../../store/types.ts'

export function foldersOfStack(view: StoreView, stack: string): readonly ComposeFolder[] {
  return view.byName('stack', stack)?.movedIn?.Folders ?? []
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
  if (isDeepStrictEqual(Folders, before)) return []
  const movedIn = { ...view.byName('stack', stack)?.movedIn, Folders }
  return storingStack(view, { name: stack, exceptions: scopeOf(view, stack).exceptions, movedIn }, random.id(), nowMs)
}

export function withoutLeftover({ Leftover: _gone, ...folder }: ComposeFolder): ComposeFolder {
  return folder
}
