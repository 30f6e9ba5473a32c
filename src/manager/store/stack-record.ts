// A stack has a record only while there is something to remember, because every record reserves its stack's name.

import type { Stack } from '../../api/objects.ts'
import { NO_EXCEPTIONS, type StackRecord } from '../../api/rbac/records.ts'
import type { StackCopy } from '../../api/rbac/stack-copy.ts'
import { formatTime } from '../../lib/time/clock.ts'
import type { StoreView, Transaction } from './types.ts'

/** The transaction that stores `record`, or removes the stored one if nothing is left in it. @param id for a new record */
export function storingStack(view: StoreView, record: StackRecord, id: string, nowMs: number): Transaction {
  const current = view.byName('stack', record.name)
  const lists: readonly (readonly unknown[] | undefined)[] = Object.values({ ...record.exceptions, ...record.movedIn })
  const isEmpty = lists.every((list) => !list?.length) && !{ ...current, ...record }.copy
  if (!current) {
    const meta = { version: 0, createdAt: formatTime(nowMs), updatedAt: formatTime(nowMs) }
    return isEmpty ? [] : [{ kind: 'create', object: { ...record, kind: 'stack', id, meta } satisfies Stack }]
  }
  const expectedVersion = current.meta.version
  return isEmpty
    ? [{ kind: 'remove', objectKind: 'stack', id: current.id, expectedVersion }]
    : [{ kind: 'update', object: { ...current, ...record }, expectedVersion }]
}

/** Marks the stack as a copy, or with undefined as an ordinary stack. @param id for a new record */
export function storingCopy(
  view: StoreView,
  name: string,
  copy: StackCopy | undefined,
  id: string,
  nowMs: number,
): Transaction {
  return storingStack(view, { exceptions: NO_EXCEPTIONS, ...view.byName('stack', name), name, copy }, id, nowMs)
}
