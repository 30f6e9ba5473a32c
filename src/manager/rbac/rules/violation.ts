// The rules that confine a deployer to a stack, and the error that names a violated rule. docs/reference/roles.md lists them.

import type { Exceptions } from '../../../api/rbac/records.ts'
import { NO_EXCEPTIONS } from '../../../api/rbac/records.ts'
import type { Annotations } from '../../../api/spec.ts'
import { isRecord } from '../../../api/specs/spec-equality.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { CodedError } from '../../../lib/errors.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { StoreView } from '../../store/types.ts'

/**
 * For each rule: what a deployer may still do with a service that an admin has configured against the rule. With `locks`, the service's
 * programs reach beyond the stack, so the deployer may neither change the service nor run commands in it. With `stays`, the admin's setting
 * may stay, and the deployer may change the rest of the service.
 */
const RULES = {
  stack: 'locks',
  name: 'stays',
  privileges: 'locks',
  'bind-mount': 'locks',
  'volume-driver': 'locks',
  'remote-volume': 'stays',
  'foreign-volume': 'locks',
  'foreign-secret': 'locks',
  'secret-driver': 'locks',
  network: 'locks',
  'network-option': 'stays',
  alias: 'stays',
  port: 'stays',
  host: 'stays',
  route: 'stays',
  label: 'stays',
  'log-driver': 'stays',
  device: 'stays',
  image: 'stays',
  'unknown-field': 'locks',
} as const satisfies Record<string, 'locks' | 'stays'>
export type Rule = keyof typeof RULES

export interface Violation {
  readonly rule: Rule
  /** What the object does, as in "binds /srv". It never names an object of another stack that the spec does not name. */
  readonly does: string
  /** Values that matter for the violation but are not in `does`. If they change, the violation counts as a new one. */
  readonly detail?: unknown
  /** the flag of `swarmctl stack allow` that would permit the violation */
  readonly flag?: string | undefined
  /** what the user can do without an admin, as a sentence */
  readonly advice?: string | undefined
}

/** What the rules check an object against. */
export interface Scope {
  /** the whole store, with the objects of other stacks */
  readonly view: StoreView
  readonly stack: string
  readonly exceptions: Exceptions
  /** the names of the services that a deployment will create. Only a plan gives them: each write is checked again without them. */
  readonly planned?: readonly string[]
}

export function scopeOf(view: StoreView, stack: string): Scope {
  return { view, stack, exceptions: view.byName('stack', stack)?.exceptions ?? NO_EXCEPTIONS }
}

const ALLOW = 'An admin can allow it: swarmctl stack allow'

/** Whether a stack exception would allow the refused request. */
export function isAllowable(error: unknown): error is CodedError {
  return error instanceof CodedError && error.message.includes(ALLOW)
}

export function isLocking({ rule }: Violation): boolean {
  return RULES[rule] === 'locks'
}

/** A key that is equal for equivalent violations. */
export function violationKey({ rule, does, detail }: Violation): string {
  return JSON.stringify([rule, does, detail], (_, value: unknown) =>
    isRecord(value) ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))) : value,
  )
}

/**
 * The FORBIDDEN error for a violation. Its details contain the rule and the object's kind and name.
 * @param options.subject how the message names the object; by default by kind and name, as in "service shop_web"
 * @param options.consequence a clause that says what the violation forbids, as in ", so a deployer may not change it"
 */
export function forbidden(
  { kind, spec }: { readonly kind: string; readonly spec: Annotations },
  violation: Violation,
  { subject = `${kind} ${spec.Name}`, consequence = '' } = {},
): CodedError {
  const { rule, does, flag, advice = 'Only an admin may do that' } = violation
  const remedy = flag ? `${ALLOW} ${spec.Labels?.[STACK_LABEL]} ${flag}` : advice
  return new CodedError('FORBIDDEN', printable(`${subject} ${does} (rule ${rule})${consequence}. ${remedy}`), {
    details: { rule, kind, name: spec.Name },
  })
}
