// Users in the API: `/swarmd/users` and `/swarmd/whoami`.

import { LIMITS } from '../limits.ts'
import { type Decoder, flag, object, text, texts } from '../validation/decode.ts'
import { refusal } from '../validation/refusal.ts'
import type { Identity } from './caller.ts'
import { type Action, ADMIN, may, type Rights, ROLES, type Role } from './rights.ts'

/** `AllStacks` is a separate field, so that an empty or omitted list never grants access to all stacks. */
export interface RightsJson {
  readonly Role: Role
  readonly AllStacks: boolean
  readonly Stacks: readonly string[]
  /** whether a viewer may read logs; the other roles always may */
  readonly Logs: boolean
}

/** The body of `create` and `update`. */
export interface UserSpecJson extends Partial<Omit<RightsJson, 'Role'>> {
  readonly Name?: string
  readonly Role?: string
}

export const userSpecDecoder: Decoder<UserSpecJson> = object<UserSpecJson>({
  Name: text,
  Role: text,
  AllStacks: flag,
  Stacks: texts,
  Logs: flag,
})

export type AccessState = 'valid' | 'expired' | 'root rotated'

export interface UserJson {
  readonly Version: { readonly Index: number }
  readonly CreatedAt: string
  readonly UpdatedAt: string
  readonly Spec: RightsJson & { readonly Name: string }
  readonly Certificate?: { readonly Until: string; readonly State: AccessState; readonly Addresses: readonly string[] }
}

export interface WhoamiJson extends RightsJson {
  readonly Kind: Identity['kind']
  readonly Name: string
  /** the user whom an admin impersonates */
  readonly As?: string
  readonly Actions: readonly Action[]
  /** when the caller's certificate expires, in RFC 3339 */
  readonly Until?: string
}

export function rightsJson({ role, stacks, logs }: Rights): RightsJson {
  return { Role: role, AllStacks: stacks === undefined, Stacks: stacks ?? [], Logs: logs === true }
}

/** @throws {CodedError} INVALID_PARAMETER */
export function rightsFromJson({ Role = '', AllStacks = false, Stacks = [], Logs = false }: UserSpecJson): Rights {
  const problem = roleProblem(Role) ?? stacksProblem(Stacks)
  if (problem !== undefined) throw refusal(problem)
  if (AllStacks && Stacks.length > 0) throw refusal('a user has either all stacks or a list of stacks')
  const role = Role as Role
  if (role === 'admin') {
    if (Stacks.length > 0) throw refusal('an admin cannot be confined to stacks: use the role deployer')
    return ADMIN
  }
  const logs = Logs && !may({ role }, 'logs')
  return { role, ...(!AllStacks && { stacks: [...new Set(Stacks)].sort() }), ...(logs && { logs }) }
}

export function roleProblem(role: string): string | undefined {
  if (ROLES.some((known) => known === role)) return undefined
  return `invalid role ${JSON.stringify(role.slice(0, 64))}: must be one of ${ROLES.join(', ')}`
}

export function stacksProblem(stacks: readonly string[]): string | undefined {
  const { grantedStacks, stackNameCharacters } = LIMITS
  if (stacks.length > grantedStacks) return `${stacks.length} stacks are too many: the limit is ${grantedStacks}`
  if (stacks.some(({ length }) => length > stackNameCharacters)) {
    return `the name of a stack may have at most ${stackNameCharacters} characters`
  }
  const invalid = stacks.find((stack) => !/^[a-zA-Z0-9][\w.-]*$/.test(stack))
  if (invalid === undefined) return undefined
  return `invalid stack name ${JSON.stringify(invalid)}: use letters, digits, "_", "." and "-"; there are no patterns`
}
