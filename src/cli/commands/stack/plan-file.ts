// Saves a plan to a file: the wanted objects, and the current versions of the cluster's objects. The file has digests
// instead of the contents of secrets. Only its owner can read the file, because the environment variables of services
// may contain passwords.

import { LIMITS } from '../../../api/limits.ts'
import type { SecretSpec } from '../../../api/spec.ts'
import { isRecord } from '../../../api/specs/spec-equality.ts'
import type { BaseObject, PlannedAction, StackPlan } from '../../../api/stacks/stack-plan.ts'
import { errorMessage } from '../../../lib/errors.ts'
import { writeInPlace } from '../../../lib/files/durable-file.ts'
import { readFileWithin } from '../../../lib/files/read-file.ts'
import { CliError } from '../../line/cli-error.ts'
import { PROGRAM } from '../../line/program.ts'
import { decodeText } from '../../line/text-file.ts'
import { type DesiredStack, type DigestedSecret, digested } from './desired-stack.ts'

/** The format version of plan files. Files of format 1 contained the contents of secrets, and are refused. */
const FORMAT = 2

export interface KeptPlan {
  readonly desired: Omit<DesiredStack, 'secrets'> & { readonly secrets: readonly DigestedSecret[] }
  readonly plan: StackPlan
}

export async function writePlan(
  path: string,
  { desired, plan }: { readonly desired: DesiredStack; readonly plan: StackPlan },
): Promise<void> {
  const kept = { ...desired, secrets: desired.secrets.map(digested) }
  try {
    await writeInPlace(path, `${JSON.stringify({ Format: FORMAT, Desired: kept, Plan: plan }, undefined, 1)}\n`, 0o600)
  } catch (error) {
    throw new CliError(`cannot write the plan: ${errorMessage(error)}`)
  }
}

/** @throws {CliError} */
export function readPlan(path: string): KeptPlan {
  let parsed: { Format?: number; Desired?: KeptPlan['desired']; Plan?: StackPlan } | null
  try {
    parsed = JSON.parse(decodeText(readFileWithin(path, LIMITS.planFileBytes), path)) as typeof parsed
  } catch (error) {
    throw new CliError(`cannot read the plan ${path}: ${errorMessage(error)}`)
  }
  if (parsed?.Format !== FORMAT || !parsed.Desired || !parsed.Plan || !hasLists(parsed.Desired, parsed.Plan)) {
    throw new CliError(
      `${path} is not a plan that this ${PROGRAM} can read: make one with "${PROGRAM} stack plan --out FILE"`,
    )
  }
  return { desired: parsed.Desired, plan: parsed.Plan }
}

function hasLists({ networks, secrets, configs, services }: KeptPlan['desired'], { Base }: StackPlan): boolean {
  const isObjects = (list: unknown) => Array.isArray(list) && list.every(isRecord)
  return [networks?.own, secrets, configs, services, Base].every(isObjects)
}

/**
 * Adds the contents of the secrets that the plan creates or changes.
 * @param given reads the secrets from the Compose files; undefined if the user named no files
 * @throws {CliError} if a needed secret is missing or has changed since the plan was made
 */
export async function withContents(
  { desired, plan }: KeptPlan,
  given: (() => Promise<readonly SecretSpec[]>) | undefined,
): Promise<readonly SecretSpec[]> {
  // On a Docker Engine (no `StoreVersion`), the plan cannot tell whether a secret's contents have changed. So the contents are also sent
  // with an update, and the engine refuses the update if they differ.
  const sent = plan.StoreVersion === undefined ? ['create', 'rotate', 'update'] : ['create', 'rotate']
  const isNew = ({ Kind, Action }: PlannedAction) => Kind === 'secret' && sent.includes(Action)
  const needed = new Set(plan.Actions.filter(isNew).map(({ Base }) => Base))
  const wanted = desired.secrets.filter(({ Name, Digest }) => Digest !== '' && needed.has(Name))
  if (wanted.length > 0 && !given) {
    const names = wanted.map(({ Name }) => Name).join(', ')
    throw new CliError(
      `the plan creates secrets (${names}), but a plan does not store their contents: name the Compose files again with --compose-file. Nothing was changed.`,
    )
  }
  const now = wanted.length > 0 && given ? await given() : []
  return desired.secrets.map(({ Digest, ...spec }) => {
    if (!wanted.some(({ Name }) => Name === spec.Name)) return spec
    const found = now.find(({ Name }) => Name === spec.Name)
    if (found?.Data !== undefined && digested(found).Digest === Digest) return { ...spec, Data: found.Data }
    const how = found ? 'has changed since the plan was made' : 'is not in the Compose files'
    throw new CliError(`secret ${spec.Name} ${how}. Nothing was changed.`)
  })
}

/** @throws {CliError} with the name of each object that has changed since the plan was made */
export function requireUnchanged(stack: string, then: StackPlan, now: StackPlan): void {
  const key = ({ Kind, Name }: BaseObject) => `${Kind} ${Name}`
  const before = new Map(then.Base.map((each) => [key(each), each]))
  const after = new Map(now.Base.map((each) => [key(each), each]))
  const moved = [
    ...[...before].flatMap(([name, { ID, Version }]) => {
      const current = after.get(name)
      if (!current) return [`${name} is gone`]
      return current.ID === ID && current.Version === Version ? [] : [`${name} has changed`]
    }),
    ...[...after.keys()].filter((name) => !before.has(name)).map((name) => `${name} is new`),
  ]
  if (moved.length === 0) return
  throw new CliError(
    `the stack has changed since the plan was made:\n  ${moved.join('\n  ')}\nNothing was changed. Make a new plan with "${PROGRAM} stack plan ${stack}".`,
  )
}
