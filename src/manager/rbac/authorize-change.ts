// Decides whether a caller who is not an admin may make a change. The rules look at the object that would be stored, so it does not matter
// which request makes the change. Pure.

import { isDeepStrictEqual } from 'node:util'
import { namedVolumes } from '../../api/kinds/groups.ts'
import { writeChoices } from '../../api/mounts/written-files.ts'
import { isAttachment } from '../../api/object-facts.ts'
import type { Config, Network, Release, Revision, Secret, Service, Stack, StoreObject } from '../../api/objects.ts'
import { renamed } from '../../api/projects/stored-names.ts'
import type { Caller } from '../../api/rbac/caller.ts'
import { type Action, covers, may, type Rights, sees } from '../../api/rbac/rights.ts'
import { DEPLOYMENT, type Deployed, updateOf } from '../../api/revisions/update-of.ts'
import { isTerminal, type ServiceSpec } from '../../api/spec.ts'
import { withLaterLabelsOf } from '../../api/stacks/depends-on.ts'
import { OUTLIVES_LABEL, STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { CodedError } from '../../lib/errors.ts'
import { isGivingWay } from '../addresses/giving-way.ts'
import { servicesRoutingWith } from '../http/route-objects.ts'
import type { Change, StoreView } from '../store/types.ts'
import { authorizeCopy, changesOnlyCopy, endedCopyOf } from './authorize-copy.ts'
import { authorizeRestore, changesOnlyRestore } from './authorize-restore.ts'
import { requireAction } from './require-action.ts'
import { lostHostViolation } from './rules/external-rules.ts'
import { isPlain, isRemote } from './rules/mount-rules.ts'
import { networkViolations, payloadViolations } from './rules/object-rules.ts'
import { uncoveredHostViolation } from './rules/route-rules.ts'
import { serviceViolations } from './rules/service-rules.ts'
import { OUTSIDE_STACKS, stackIn } from './rules/stack-names.ts'
import { forbidden, isLocking, type Scope, scopeOf, type Violation, violationKey } from './rules/violation.ts'

export interface Asker {
  readonly caller: Caller
  readonly rights: Rights
}

/** The kinds of objects that a stack consists of. Apart from releases, revisions, restores and copies, only admins may change other kinds. */
type StackObject = Service | Network | Secret | Config

/** The parts of an object that the rules read. */
export type Wanted =
  | ({ readonly kind: 'service' } & Deployed)
  | Pick<Network, 'kind' | 'spec'>
  | Pick<Secret | Config, 'kind' | 'spec'>

const MAX_FIELDS_NAMED = 3
const MAX_FLAGS = 10

/**
 * @param view the whole store
 * @returns the stack that the change is in
 * @throws {CodedError} FORBIDDEN with the rule in its details; CONFLICT if another stack has an object of this name
 */
export function authorizeChange(view: StoreView, asker: Asker, change: Change): string | undefined {
  switch (change.kind) {
    case 'check':
      return undefined
    case 'create':
    case 'update': {
      if (isOfHistory(change.object)) {
        authorizeHistory(view, asker, change.kind, change.object)
        return change.object.stack
      }
      if (isGivingWay(view, change.object)) return undefined
      if (change.object.kind === 'stack')
        return authorizeRecord(view, asker, change.object, view.get('stack', change.object.id))
      const volume = change.object.kind === 'volume' ? change.object : undefined
      if (volume && changesOnlyRestore(volume, view.get('volume', volume.id))) {
        requireAction(asker.caller, asker.rights, 'deploy')
        const stopped = volume.restore ? undefined : view.get('volume', volume.id)
        const copy = stopped && endedCopyOf(view, asker.rights, stopped)
        return copy ?? authorizeRestore(view, asker.rights, volume, change.kind === 'create')
      }
      const object = ofStackKind(change.object)
      const stored = change.kind === 'update' ? view.get(object.kind, object.id) : undefined
      authorizeWanted(view, asker, object, stored, { origin: originOf(view, object) })
      return stackIn(object.spec)
    }
    case 'remove': {
      const stored = view.get(change.objectKind, change.id)
      if (!stored) throw new CodedError('NOT_FOUND', `${change.objectKind} ${change.id} not found`)
      if (isOfHistory(stored)) {
        authorizeHistory(view, asker, change.kind, stored)
        return stored.stack
      }
      if (stored.kind === 'stack') return authorizeRecord(view, asker, undefined, stored)
      const copy = stored.kind === 'volume' ? endedCopyOf(view, asker.rights, stored) : undefined
      if (copy !== undefined) return copy
      const object = ofStackKind(stored)
      authorizeRemoval(view, asker, object)
      return stackIn(object.spec)
    }
    case 'task-status':
      throw forAdmins('task')
  }
}

/** Either record is undefined if the change creates or removes it. @returns the stack's name */
function authorizeRecord(view: StoreView, asker: Asker, next: Stack | undefined, stored: Stack | undefined): string {
  const name = (next ?? stored)?.name ?? ''
  if (!changesOnlyCopy(next, stored)) throw forAdmins('stack')
  requireAction(asker.caller, asker.rights, 'deploy')
  authorizeCopy(view, asker.rights, name, next?.copy)
  return name
}

/**
 * @param stored undefined for a new object
 * @param options.origin the object whose settings `wanted` may keep, even those that only an admin could have given it
 * @param options.planned see `Scope.planned`
 * @throws {CodedError} as `authorizeChange`
 */
export function authorizeWanted(
  view: StoreView,
  asker: Asker,
  wanted: Wanted,
  stored: StackObject | undefined,
  { origin = stored, planned = [] }: { readonly origin?: StackObject | undefined } & Pick<Scope, 'planned'> = {},
): void {
  const stack = stackIn(wanted.spec)
  if (stored && stackIn(stored.spec) !== stack)
    throw forbidden(wanted, { rule: 'stack', does: `would change or lose its label ${STACK_LABEL}` })
  const update = stored?.kind === 'service' && wanted.kind === 'service' ? updateOf(stored, wanted) : DEPLOYMENT
  requireRight(asker, update.kind === 'deploy' ? 'deploy' : 'operate', stored ?? wanted, update.fields, !stored)
  if (update.kind === 'scale or restart') return
  if (stored && (changesOnlyMark(stored, wanted) || changesOnlyLaterLabels(stored, wanted))) return

  const scope = { ...scopeOf(view, stack ?? ''), planned }
  const violations = violationsOf(wanted, scope)
  const before = origin && violations.length > 0 ? violationsOf(origin, scope) : []
  const added = without(violations, before)
  if (added[0]) throw forbidden(wanted, added.find(({ flag }) => !flag) ?? withAllFlags(added[0], added))
  const lostHost = stored?.kind === 'service' ? lostHostViolation(stored.spec, wanted.spec) : undefined
  if (lostHost) throw forbidden(wanted, lostHost)
  const lock = violations.find(isLocking)
  // A rollback must not drop a label that only an admin may set. Such a label may restrict a privilege, as the role of a Docker socket
  // does.
  const losesLimit = without(before, violations).some(({ rule }) => rule === 'label')
  if (lock && (update.kind === 'deploy' || losesLimit))
    throw forbidden(wanted, withAllFlags(lock, violations.filter(isLocking)), {
      consequence:
        update.kind === 'deploy' ? ', so a deployer may not change it' : ', and the rollback changes its settings',
    })
  if (stored?.kind === 'service') requireDriversKept(stored, wanted.spec)
  if (!stored && view.byName(wanted.kind, wanted.spec.Name ?? ''))
    throw new CodedError('CONFLICT', `${wanted.kind} ${wanted.spec.Name}: the name is in use outside its stack`)
}

/** Whether a secret or config only gains or loses the label of an external one. That gives no access to it, so no rule locks it. */
function changesOnlyMark(stored: StackObject, wanted: Wanted): boolean {
  const unmarked = ({ spec }: StackObject | Wanted): unknown => ({
    ...spec,
    Labels: { ...spec.Labels, [OUTLIVES_LABEL]: '' },
  })
  return (stored.kind === 'secret' || stored.kind === 'config') && isDeepStrictEqual(unmarked(stored), unmarked(wanted))
}

/**
 * Whether the service is the same file, deployed by another version of `up`. A lock would refuse the deployment of its whole project.
 * A choice about written files is no such change.
 */
function changesOnlyLaterLabels(stored: StackObject, wanted: Wanted): boolean {
  return (
    stored.kind === 'service' &&
    wanted.kind === 'service' &&
    isDeepStrictEqual(writeChoices(stored.spec.Labels), writeChoices(wanted.spec.Labels)) &&
    updateOf(stored, { ...wanted, spec: withLaterLabelsOf(stored.spec, wanted.spec) }).kind === 'scale or restart'
  )
}

/** The service whose settings the job of a one-off command copies; undefined for any other object. */
function originOf(view: StoreView, object: StackObject): Service | undefined {
  return object.kind === 'service' && object.oneOff ? view.get('service', object.oneOff.standsFor.serviceId) : undefined
}

export function authorizeRemoval(view: StoreView, asker: Asker, object: StackObject): void {
  requireRight(asker, 'deploy', object)
  const stack = stackIn(object.spec)
  if (object.kind === 'network' && object.spec.Ingress)
    throw forbidden(object, { rule: 'network', does: 'is the ingress network' })
  if (object.kind === 'service' && !object.oneOff) requireDriversKept(object, {})
  const uncovered = object.kind === 'service' && uncoveredHostViolation(object, scopeOf(view, stack ?? ''))
  if (uncovered) throw forbidden(object, uncovered)
  if (usersOf(view, object).some((user) => user !== stack))
    throw new CodedError('FAILED_PRECONDITION', `${object.kind} ${object.spec.Name} is in use outside its stack`)
}

/**
 * Refuses an update that stops mounting a volume with a driver or options. The volume would stay on its nodes, but managers would no longer
 * know about its options, which they read only from the spec.
 */
function requireDriversKept({ kind, spec }: Service, next: ServiceSpec): void {
  const kept = new Set(namedVolumes(next).map(({ Source }) => Source))
  const dropped = namedVolumes(spec).find(
    ({ Source, VolumeOptions: { DriverConfig: driver } = {} }) =>
      !kept.has(Source) && !isPlain(driver) && !isRemote(driver),
  )
  if (!dropped) return
  const does = `would leave the volume ${dropped.Source} behind, which has a driver or options`
  throw forbidden({ kind, spec }, { rule: 'volume-driver', does })
}

/** The stacks of the services and containers that need the object. */
function usersOf(view: StoreView, object: StackObject): readonly (string | undefined)[] {
  const stacks = (services: readonly Service[]) => services.map(({ spec }) => stackIn(spec))
  switch (object.kind) {
    case 'service':
      return []
    case 'network': {
      const tasks = view.tasksUsingNetwork(object.id).filter(({ status }) => !isTerminal(status.state))
      return [
        ...stacks(view.servicesUsingNetwork(object.id)),
        ...tasks.map((task) => (isAttachment(task) ? undefined : task.serviceLabels[STACK_LABEL])),
      ]
    }
    case 'secret':
      return stacks([...view.servicesUsingSecret(object.id), ...servicesRoutingWith(view, object)])
    case 'config':
      return stacks([...view.servicesUsingConfig(object.id), ...servicesRoutingWith(view, object)])
  }
}

function violationsOf(wanted: Wanted, scope: Scope): readonly Violation[] {
  switch (wanted.kind) {
    case 'service':
      return serviceViolations(wanted.spec, scope)
    case 'network':
      return networkViolations(wanted.spec, scope)
    case 'secret':
    case 'config':
      return payloadViolations(wanted.kind, wanted.spec, scope)
  }
}

function without(violations: readonly Violation[], others: readonly Violation[]): readonly Violation[] {
  const keys = new Set(others.map(violationKey))
  return violations.filter((violation) => !keys.has(violationKey(violation)))
}

/** Collects the flags of all violations that an exception can allow, so that the admin needs only one command. */
function withAllFlags(first: Violation, all: readonly Violation[]): Violation {
  const flags = [...new Set(all.flatMap(({ flag }) => flag ?? []))].slice(0, MAX_FLAGS)
  return first.flag ? { ...first, flag: flags.join(' ') } : first
}

function requireRight(
  { caller, rights }: Asker,
  action: Action,
  object: Wanted | StackObject,
  fields: readonly string[] = [],
  isNew = false,
): void {
  const stack = stackIn(object.spec)
  const why = fields.length > 0 ? `the request changes ${fields.slice(0, MAX_FIELDS_NAMED).join(', ')}, but ` : ''
  requireAction(caller, rights, action, { why })
  if ('httpRole' in object && object.httpRole === 'proxy')
    throw forbidden(object, { rule: 'stack', does: 'is the proxy of all stacks' })
  const own = rights.stacks ?? []
  if (stack === undefined && isNew) {
    const advice = `Add --label ${STACK_LABEL}=${own.length === 1 ? own[0] : 'STACK'}`
    throw forbidden(object, { ...OUTSIDE_STACKS, advice })
  }
  if (stack === undefined && (action === 'deploy' || !sees(rights, stack))) throw forbidden(object, OUTSIDE_STACKS)
  if (!sees(rights, stack))
    throw forbidden(object, {
      rule: 'stack',
      does: 'belongs to none of your stacks',
      advice: `Your stacks: ${own.join(', ') || 'none'}`,
    })
}

function isOfHistory(object: StoreObject): object is Release | Revision {
  return object.kind === 'release' || object.kind === 'revision'
}

function ofStackKind(object: StoreObject): StackObject {
  const { kind } = object
  if (kind === 'service' || kind === 'network' || kind === 'secret' || kind === 'config') return object
  throw forAdmins(kind)
}

function forAdmins(kind: string): CodedError {
  return new CodedError('FORBIDDEN', `only an admin may change a ${kind}`, { details: { rule: 'role' } })
}

// Writes to a stack's history. When the leader applies a step, it checks the service again with the rights of the user who requested the
// release. So these rules mainly ensure that nobody stores a release in another user's name.

/**
 * @param view the whole store
 * @param object the new object; for a removal, the stored one
 * @throws {CodedError} FORBIDDEN
 */
function authorizeHistory(
  view: StoreView,
  asker: Asker,
  change: 'create' | 'update' | 'remove',
  object: Release | Revision,
): void {
  const { caller, rights } = asker
  const action: Action = change === 'remove' || (change === 'create' && isDeployment(object)) ? 'deploy' : 'operate'
  requireAction(caller, rights, action)
  if (!sees(rights, object.stack)) {
    const advice = `Your stacks: ${rights.stacks?.join(', ') || 'none'}`
    const stack = { kind: 'stack', spec: { Name: object.stack } }
    throw forbidden(stack, { rule: 'stack', does: 'is none of your stacks', advice })
  }
  const isAllowed =
    object.kind === 'revision'
      ? change === 'create' && mayAddRevision(view, asker, object)
      : change === 'remove' ||
        (change === 'create' ? mayAddRelease(view, asker, object) : mayUpdateRelease(view, asker, object))
  if (!isAllowed)
    throw new CodedError('FORBIDDEN', `only the leader may ${change} such a ${object.kind}`, {
      details: { rule: 'role' },
    })
}

function isDeployment(object: Release | Revision): boolean {
  return object.kind === 'release' && (object.cause === 'deploy' || object.cause === 'restore')
}

/** A deployer may store any spec of the stack as a revision. An operator may only record a spec that a service already has. */
function mayAddRevision(view: StoreView, { rights }: Asker, { stack, spec }: Revision): boolean {
  if (stackIn(spec) !== stack) return false
  return may(rights, 'deploy') || isDeepStrictEqual(view.byName('service', spec.Name ?? '')?.spec, spec)
}

function mayAddRelease(view: StoreView, { caller, rights }: Asker, release: Release): boolean {
  const { stack, cause, asker, steps, revisionIds, rollsBackOnFailure } = release
  // All revisions must belong to this stack. One that the store does not have yet is created and checked in the same transaction.
  if (revisionIds.some((id) => (view.get('revision', id)?.stack ?? stack) !== stack)) return false
  switch (cause) {
    case 'deploy':
    case 'rollback':
    case 'restore':
      return asker !== undefined && isDeepStrictEqual(asker.caller, caller) && covers(rights, asker.rights)
    case 'change':
    case 'scale':
    case 'found':
      // A release without a requesting user would be applied with admin rights, so it must have no steps left to apply.
      return asker === undefined && !rollsBackOnFailure && steps.every(({ state }) => state !== 'waiting')
    case 'take-back':
      return false
  }
}

/** A user may overtake a release, and a deployer may change the names of its containers. */
function mayUpdateRelease(view: StoreView, { rights }: Asker, next: Release): boolean {
  const stored = view.get('release', next.id)
  const { reason, endedAt, containerNames } = next
  if (!stored) return false
  if (may(rights, 'deploy') && isDeepStrictEqual(next, renamed(stored, containerNames))) return true
  return stored.state === 'running' && isDeepStrictEqual(next, { ...stored, state: 'overtaken', reason, endedAt })
}
