// Checks a spec against a table with a rule for each field, so that a new field does not compile until it has a rule.

import { isBlank } from '../../../api/specs/spec-equality.ts'
import type { Rule, Scope, Violation } from './violation.ts'

/** The rule for a field that is harmless with any value, or that the enclosing object's check covers. */
export const ANY = 'any'

type FieldCheck<Value> = (value: Value, scope: Scope) => readonly Violation[]

/** The rule for a field. A field with named subfields cannot be ANY: it needs a rule for each of them. */
type FieldRule<Value> = Value extends readonly (infer Item)[]
  ? FieldRule<Item>
  : Value extends object
    ? string extends keyof Value
      ? typeof ANY
      : Fields<Value>
    : typeof ANY

export type Fields<Spec> = {
  readonly [Name in keyof Spec]-?: FieldCheck<NonNullable<Spec[Name]>> | FieldRule<NonNullable<Spec[Name]>>
}

type AnyFieldRule = typeof ANY | FieldCheck<unknown> | { readonly [name: string]: AnyFieldRule }

export function checkFields<Spec>(fields: Fields<Spec>, spec: Spec, scope: Scope): readonly Violation[] {
  return check(fields as AnyFieldRule, spec, scope)
}

function check(fieldRule: AnyFieldRule, value: unknown, scope: Scope): readonly Violation[] {
  if (fieldRule === ANY) return []
  if (typeof fieldRule === 'function') return fieldRule(value, scope)
  if (Array.isArray(value)) return value.flatMap((item) => check(fieldRule, item, scope))
  return Object.entries(value ?? {}).flatMap(([name, field]): readonly Violation[] => {
    if (field === undefined || field === null) return []
    if (Object.hasOwn(fieldRule, name)) return check(fieldRule[name]!, field, scope)
    return isBlank(field, name) ? [] : [{ rule: 'unknown-field', does: `has the field ${name}`, detail: field }]
  })
}

/** The rule for a field that only admins may set, unless it is empty or has one of the `harmless` values. */
export function only(rule: Rule, does: string, ...harmless: readonly unknown[]): FieldCheck<unknown> {
  return (value) => (isBlank(value, '') || harmless.includes(value) ? [] : [{ rule, does, detail: value }])
}
