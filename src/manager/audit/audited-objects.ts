// Describes stored objects and their changes for the audit log.

import type { AuditedObject } from '../../api/audit.ts'
import type { Release, Revision, Service, StoreObject, Task } from '../../api/objects.ts'
import { STACK_LABEL } from '../../api/stack-plan.ts'
import { findOptional, nameOf } from '../store/lookup.ts'
import type { Change, StoreView, Transaction } from '../store/types.ts'
import { changedFields, newValues } from './changed-fields.ts'

const FINDABLE = ['node', 'service', 'task', 'network', 'secret', 'config', 'volume', 'user'] as const

/**
 * The objects that a transaction changes, for its audit record. Tasks are sorted last, because a record that is too long is cut at the end,
 * and task changes matter least: they only follow from the other changes.
 */
export function changedObjects(view: StoreView, transaction: Transaction): readonly AuditedObject[] {
  const objects: AuditedObject[] = []
  for (const change of transaction) {
    if (isBookkeeping(change)) continue
    if (change.kind === 'create' && change.object.kind === 'release')
      objects.push(...releaseObjects(view, change.object, transaction))
    else if (change.kind === 'create')
      objects.push(withValues(auditedObject(view, change.object, 'create'), undefined, change.object))
    else if (change.kind === 'update') {
      const old = view.get(change.object.kind, change.object.id)
      const Fields = old && changedFields(old, change.object)
      const [was, is] = [
        auditedObject(view, old ?? change.object, 'update'),
        auditedObject(view, change.object, 'update'),
      ]
      objects.push(withValues({ ...is, Fields }, old, change.object))
      // If an object moves to another stack, the record must appear in the audit log of both stacks.
      if (was.Stack !== undefined && was.Stack !== is.Stack) objects.push(was)
    } else if (change.kind === 'remove') {
      const old = view.get(change.objectKind, change.id)
      objects.push(
        old
          ? withValues(auditedObject(view, old, 'remove'), old, undefined)
          : { Kind: change.objectKind, ID: change.id, Change: 'remove' },
      )
    }
  }
  return objects.sort((a, b) => Number(a.Kind === 'task') - Number(b.Kind === 'task'))
}

/**
 * Whether the change only maintains a stack's history: it writes a revision, updates a release, or creates a release that no user has
 * requested.
 */
export function isBookkeeping(change: Change): boolean {
  if (change.kind !== 'create' && change.kind !== 'update') return false
  const { object } = change
  return object.kind === 'revision' || (object.kind === 'release' && (change.kind === 'update' || !object.asker))
}

function releaseObjects(view: StoreView, release: Release, transaction: Transaction): readonly AuditedObject[] {
  const { stack, cause, restores, revisionIds, steps } = release
  const revisions: readonly Revision[] = [
    ...revisionIds.flatMap((id) => view.get('revision', id) ?? []),
    ...transaction.flatMap((one) => (one.kind === 'create' && one.object.kind === 'revision' ? [one.object] : [])),
  ]
  const specs = new Map(revisions.map(({ spec }) => [spec.Name, spec]))
  const planned = steps.flatMap(({ service: Name, action: Planned }): readonly AuditedObject[] => {
    if (Planned === 'keep') return []
    const [current, spec] = [view.byName('service', Name), specs.get(Name)]
    const object = { Kind: 'service', Name, Stack: stack, Planned }
    if (!current || !spec) return [object]
    const next: Service = { ...current, spec }
    return [withValues({ ...object, Fields: changedFields(current, next) }, current, next)]
  })
  const Values = { cause, ...(restores !== undefined && { restores: String(restores) }) }
  return [{ ...auditedObject(view, release, 'create'), Values }, ...planned]
}

/** Completes an object that a client's request names with its id, name and stack from the store. For a container, adds its task. */
export function identified(view: StoreView, named: AuditedObject): readonly AuditedObject[] {
  const { Kind, Change } = named
  const reference = named.ID ?? named.Name
  if (Change !== undefined || reference === undefined) return [named]
  if (Kind === 'stack') return [{ ...named, Stack: reference }]
  if (Kind === 'container') {
    const task = taskOf(view, reference)
    if (task) return [{ ...named, ID: task.status.container?.ContainerID }, auditedObject(view, task)]
    // A client may name a task by its service, or by its service and slot.
    const service = view.byName('service', reference.split('.')[0] ?? '')
    return service ? [named, auditedObject(view, service)] : [named]
  }
  const kind = FINDABLE.find((each) => each === Kind)
  const object = kind && findOptional(view, kind, reference)
  return [object ? auditedObject(view, object) : named]
}

function withValues(
  object: AuditedObject,
  before: StoreObject | undefined,
  after: StoreObject | undefined,
): AuditedObject {
  const Values = newValues(before, after)
  return Values ? { ...object, Values } : object
}

function taskOf(view: StoreView, container: string): Task | undefined {
  const named = view.get('task', container.slice(container.lastIndexOf('.') + 1))
  if (named) return named
  const found = view.list('task').filter(({ status }) => status.container?.ContainerID?.startsWith(container))
  return found.length === 1 ? found[0] : undefined
}

function auditedObject(view: StoreView, object: StoreObject, Change?: AuditedObject['Change']): AuditedObject {
  return {
    Kind: object.kind,
    ID: object.id,
    Name: object.kind === 'cluster' ? object.spec.Name : nameOf(object),
    Stack: stackOf(view, object),
    Change,
  }
}

function stackOf(view: StoreView, object: StoreObject): string | undefined {
  if (object.kind === 'stack') return object.name
  if (object.kind === 'release') return object.stack
  if (object.kind === 'task') return view.get('service', object.serviceId)?.spec.Labels?.[STACK_LABEL]
  return 'spec' in object ? object.spec.Labels?.[STACK_LABEL] : undefined
}
