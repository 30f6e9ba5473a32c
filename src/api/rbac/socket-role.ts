// The labels that give a role to the tasks of a service that binds the Docker socket.

import type { Labels } from '../spec.ts'
import type { Rights, Role } from './rights.ts'
import { roleProblem, stacksProblem } from './user-json.ts'

export const SOCKET_ROLE_LABEL = 'io.swarmctl.docker-socket.role'
export const SOCKET_STACKS_LABEL = 'io.swarmctl.docker-socket.stacks'

/** The rights that the labels give the service's tasks; undefined if the labels give no role, or are invalid. */
export function socketRights(labels: Labels | undefined): Rights | undefined {
  const role = labels?.[SOCKET_ROLE_LABEL]
  if (role === undefined || roleProblem(role) !== undefined) return undefined
  const listed = labels?.[SOCKET_STACKS_LABEL]
  if (listed === undefined) return { role: role as Role }
  const stacks = stackList(listed)
  return role === 'admin' || stacksProblem(stacks) !== undefined ? undefined : { role: role as Role, stacks }
}

export function stackList(text: string): readonly string[] {
  return text.split(',').map((stack) => stack.trim())
}
