// Describes stored objects and their changes for the audit log: the changed fields, with their new values unless those may be secret.

import type { AuditedObject } from '../../api/cluster/audit.ts'
import type { Release, Revision, Service, StoreObject, Task, User } from '../../api/objects.ts'
import { isRecord, specsEqual } from '../../api/specs/spec-equality.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { isGivingWay } from '../addresses/giving-way.ts'
import { findOptional, objectName } from '../store/lookup.ts'
import type { Change, StoreView, Transaction } from '../store/types.ts'

const FINDABLE = ['node', 'service', 'task', 'network', 'secret', 'config', 'volume', 'user'] as const

/**
 * The objects that a transaction changes, for its audit record. Tasks are sorted last, because a record that is too long is cut at the end,
 * and task changes matter least: they only follow from the other changes.
 */
export function changedObjects(view: StoreView, transaction: Transaction): readonly AuditedObject[] {
  const objects: AuditedObject[] = []
  for (const change of transaction) {
    if (isBookkeeping(change) || (change.kind === 'update' && isGivingWay(view, change.object))) continue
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
  // Whoever reads the log of a stack must learn that its data was copied.
  const sources = objects.flatMap(({ Values }) => Values?.['data-from'] ?? [])
  objects.push(...sources.map((Name) => ({ Kind: 'stack', Name, Stack: Name })))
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

/**
 * Looks up an object that a client's request names, and returns it with its id, name and stack. For a container, its task is returned too.
 */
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
    Name: object.kind === 'cluster' ? object.spec.Name : objectName(object),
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

// A field's path includes map keys and the names of environment variables. Any other list counts as one field, because its elements are
// values and may be secret.

type Fields = Readonly<Record<string, unknown>>

/** Returns paths such as `TaskTemplate.ContainerSpec.Env[PASSWORD]`, `Labels[a.b]` or `rootCa.joinTokens.worker`. */
export function changedFields(before: StoreObject, after: StoreObject): readonly string[] {
  const paths: string[] = []
  compare(auditedFields(before), auditedFields(after), '', paths)
  return paths
}

function auditedFields(object: StoreObject): Fields {
  if (object.kind === 'service') return { ...object.spec, RegistryAuth: object.registryAuth }
  const { meta: _, spec, ...rest } = { spec: {}, ...object }
  return { ...spec, ...rest }
}

function compare(before: Fields, after: Fields, path: string, paths: string[]): void {
  const isMap = /(?:^|\.)(?:Labels|Options|Sysctls|DriverOpts)$/.test(path)
  for (const field of new Set([...Object.keys(before), ...Object.keys(after)])) {
    const [old, next] = [own(before, field), own(after, field)]
    if (old === next) continue
    const place = isMap || !/^\w+$/.test(field) ? `${path}[${field}]` : path === '' ? field : `${path}.${field}`
    // `specsEqual` is not used for a map's entries, because there an empty value differs from an absent one.
    if (isMap) paths.push(place)
    else if (field === 'Env') compareVariables(old, next, place, paths)
    else if (isRecord(old) || isRecord(next))
      compare(isRecord(old) ? old : {}, isRecord(next) ? next : {}, place, paths)
    else if (!specsEqual({ [field]: old }, { [field]: next })) paths.push(place)
  }
}

function own(fields: Fields, name: string): unknown {
  return Object.hasOwn(fields, name) ? fields[name] : undefined
}

function compareVariables(before: unknown, after: unknown, path: string, paths: string[]): void {
  if (specsEqual(before, after)) return
  const [old, next] = [variables(before), variables(after)]
  const changed = [...new Set([...old.keys(), ...next.keys()])].filter((name) => old.get(name) !== next.get(name))
  for (const name of changed) paths.push(name === '' ? path : `${path}[${name}]`)
}

/** Groups environment entries by variable name. An entry without a normal `NAME=` may be a pasted secret, so it gets the name ''. */
function variables(list: unknown): ReadonlyMap<string, string> {
  const byName = new Map<string, string>()
  for (const item of Array.isArray(list) ? list.map(String) : []) {
    const name = /^[\w.-]+(?==)/.exec(item)?.[0] ?? ''
    byName.set(name, `${byName.get(name) ?? ''}\0${item}`)
  }
  return byName
}

// Values for an audit record, by name. Only the fields that `listed` selects are recorded, because any other may hold a secret.

type Values = Readonly<Record<string, string>>

/**
 * The recorded values that differ between the two versions of an object; undefined if none does.
 * @param before undefined for a new object
 * @param after undefined for a removed object
 */
function newValues(before: StoreObject | undefined, after: StoreObject | undefined): Values | undefined {
  const kind = (after ?? before)?.kind
  if (kind === 'stack') return { ...exceptionValues(flagsOf(before), flagsOf(after)), ...copyValues(before, after) }
  if (!after || (!before && kind !== 'user' && !(after.kind === 'volume' && after.restore))) return undefined
  const old = before ? listed(before) : {}
  const changed = Object.entries(listed(after)).filter(([name, value]) => value !== old[name])
  if (after.kind === 'user') changed.push(...contextChange(before?.kind === 'user' ? before : undefined, after))
  return changed.length > 0 ? Object.fromEntries(changed) : undefined
}

function listed(object: StoreObject): Values {
  if (object.kind === 'user') {
    const { role, stacks, logs } = object.rights
    return { role, stacks: typeof stacks === 'object' ? stacks.join() : '*', logs: String(logs === true) }
  }
  if (object.kind === 'node') return { Role: object.spec.Role ?? '', Availability: object.spec.Availability ?? '' }
  if (object.kind === 'volume') return { Snapshot: object.restore?.snapshotId ?? '' }
  if (object.kind !== 'service') return {}
  const { TaskTemplate, Mode } = object.spec
  return { Image: TaskTemplate?.ContainerSpec?.Image ?? '', Replicas: String(Mode?.Replicated?.Replicas ?? '') }
}

function contextChange(before: User | undefined, { certificate }: User): [string, string][] {
  if (certificate?.serial === before?.certificate?.serial) return []
  return [['context', certificate ? 'export' : 'revoke']]
}

function exceptionValues(before: readonly string[], after: readonly string[]): Values {
  const allow = after.filter((flag) => !before.includes(flag)).join(' ')
  const disallow = before.filter((flag) => !after.includes(flag)).join(' ')
  return { ...(allow && { allow }), ...(disallow && { disallow }) }
}

function copyValues(before: StoreObject | undefined, after: StoreObject | undefined): Values {
  const [was, is] = [before, after].map((object) => (object?.kind === 'stack' ? object.copy : undefined))
  if (is && is.Fill.ID !== was?.Fill.ID) return { 'data-from': is.Source }
  // `down --volumes` removes the mark too, but only from a copy without data.
  return was?.Fill.HasData && !is ? { promote: `(a copy of ${was.Source})` } : {}
}

function flagsOf(object: StoreObject | undefined): readonly string[] {
  if (object?.kind !== 'stack') return []
  const { networks, hosts, ports, folders, volumes } = object.exceptions
  return Object.entries({ network: networks, host: hosts, port: ports, folder: folders, volume: volumes }).flatMap(
    ([flag, values]) => values.map((value) => `--${flag} ${value}`),
  )
}
