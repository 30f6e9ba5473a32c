// Decides whether a caller who is no admin may make a change. It judges the object that would be stored, so the kind of request does not
// matter. Pure.

import { isAttachment } from '../../api/object-facts.ts'
import type { Config, Network, Secret, Service, StoreObject } from '../../api/objects.ts'
import { ACTIONS, type Action, may, type Rights, sees } from '../../api/people/rights.ts'
import { isTerminal } from '../../api/spec.ts'
import { STACK_LABEL } from '../../api/stack-plan.ts'
import { CodedError } from '../../lib/errors.ts'
import { servicesRoutingWith } from '../control/route-checks.ts'
import type { Change, StoreView } from '../store/types.ts'
import { type Breach, breachKey, forbidden, isLocking, type Scope, scopeOf } from './rules/breach.ts'
import { networkBreaches, payloadBreaches } from './rules/object-rules.ts'
import { serviceBreaches } from './rules/service-rules.ts'
import { OUTSIDE_STACKS, stackIn } from './rules/stack-names.ts'
import { DEPLOYMENT, type Deployed, updateOf } from './update-of.ts'

/** The kinds that stacks consist of. Only admins change objects of other kinds. */
export type StackObject = Service | Network | Secret | Config

/** As much of an object as the rules read. */
export type Wanted =
  | ({ readonly kind: 'service' } & Deployed)
  | Pick<Network, 'kind' | 'spec'>
  | Pick<Secret | Config, 'kind' | 'spec'>

const MAX_FIELDS_NAMED = 3
const MAX_FLAGS = 10

/**
 * @param view the whole store
 * @returns the stack that the change is in
 * @throws {CodedError} FORBIDDEN with the rule in its details; CONFLICT with an object of another stack, which it does not name
 */
export function judgeChange(view: StoreView, rights: Rights, change: Change): string | undefined {
  switch (change.kind) {
    case 'check':
      return undefined
    case 'create':
    case 'update': {
      const object = ofStackKind(change.object)
      const stored = change.kind === 'update' ? view.get(object.kind, object.id) : undefined
      judgeWanted(view, rights, object, stored)
      return stackIn(object.spec)
    }
    case 'remove': {
      const stored = view.get(change.objectKind, change.id)
      if (!stored) throw new CodedError('NOT_FOUND', `${change.objectKind} ${change.id} not found`)
      const object = ofStackKind(stored)
      judgeRemoval(view, rights, object)
      return stackIn(object.spec)
    }
    case 'task-status':
      throw forAdmins('task')
  }
}

/**
 * @param stored undefined for a new object
 * @throws {CodedError} as `judgeChange`
 */
export function judgeWanted(view: StoreView, rights: Rights, wanted: Wanted, stored: StackObject | undefined): void {
  const subject = `${wanted.kind} ${wanted.spec.Name}`
  const stack = stackIn(wanted.spec)
  if (stored && stackIn(stored.spec) !== stack)
    throw forbidden(subject, stack, { rule: 'stack', does: `would change or lose its label ${STACK_LABEL}` })
  const update = stored?.kind === 'service' && wanted.kind === 'service' ? updateOf(stored, wanted) : DEPLOYMENT
  requireRight(rights, update.kind === 'deploy' ? 'deploy' : 'operate', stored ?? wanted, update.fields)
  if (update.kind === 'scale or restart') return

  const scope = scopeOf(view, stack ?? '')
  const breaches = breachesOf(wanted, scope)
  const known = new Set((stored && breaches.length > 0 ? breachesOf(stored, scope) : []).map(breachKey))
  const added = breaches.filter((breach) => !known.has(breachKey(breach)))
  if (added[0]) throw forbidden(subject, stack, withAllFlags(added[0], added))
  const lock = update.kind === 'deploy' && breaches.find(isLocking)
  if (lock) throw forbidden(subject, stack, lock, ', so a deployer may not change it')
  if (!stored && view.byName(wanted.kind, wanted.spec.Name ?? ''))
    throw new CodedError('CONFLICT', `${subject}: the name is in use outside its stack`)
}

export function judgeRemoval(view: StoreView, rights: Rights, object: StackObject): void {
  requireRight(rights, 'deploy', object)
  const [subject, stack] = [`${object.kind} ${object.spec.Name}`, stackIn(object.spec)]
  if (object.kind === 'network' && object.spec.Ingress)
    throw forbidden(subject, stack, { rule: 'network', does: 'is the ingress network' })
  if (usersOf(view, object).some((user) => user !== stack))
    throw new CodedError('FAILED_PRECONDITION', `${subject} is in use outside its stack`)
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

function breachesOf(wanted: Wanted, scope: Scope): readonly Breach[] {
  switch (wanted.kind) {
    case 'service':
      return serviceBreaches(wanted.spec, scope)
    case 'network':
      return networkBreaches(wanted.spec, scope)
    case 'secret':
    case 'config':
      return payloadBreaches(wanted.kind, wanted.spec, scope)
  }
}

/** One command for all that an exception can allow spares the admin a round for each. */
function withAllFlags(first: Breach, all: readonly Breach[]): Breach {
  const flags = [...new Set(all.flatMap(({ flag }) => flag ?? []))].slice(0, MAX_FLAGS)
  return first.flag ? { ...first, flag: flags.join(' ') } : first
}

function requireRight(
  rights: Rights,
  action: Action,
  object: Wanted | StackObject,
  fields: readonly string[] = [],
): void {
  const [subject, stack] = [`${object.kind} ${object.spec.Name}`, stackIn(object.spec)]
  if (!may(rights, action)) {
    const changed = fields.length > 0 ? `, and the request changes ${fields.slice(0, MAX_FIELDS_NAMED).join(', ')}` : ''
    const message = `${subject}: the role ${rights.role} may not ${ACTIONS[action].verb}${changed}: that needs the role ${ACTIONS[action].role}`
    throw new CodedError('FORBIDDEN', message, { details: { rule: 'role' } })
  }
  if ('httpRole' in object && object.httpRole === 'proxy')
    throw forbidden(subject, stack, { rule: 'stack', does: 'is the proxy of all stacks' })
  if (stack === undefined && (action === 'deploy' || !sees(rights, stack)))
    throw forbidden(subject, stack, OUTSIDE_STACKS)
  if (!sees(rights, stack)) throw forbidden(subject, stack, { rule: 'stack', does: 'belongs to none of your stacks' })
}

function ofStackKind(object: StoreObject): StackObject {
  const { kind } = object
  if (kind === 'service' || kind === 'network' || kind === 'secret' || kind === 'config') return object
  throw forAdmins(kind)
}

function forAdmins(kind: string): CodedError {
  return new CodedError('FORBIDDEN', `only an admin may change a ${kind}`, { details: { rule: 'role' } })
}
