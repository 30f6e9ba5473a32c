// What a caller may do: the roles, the actions, and the minimum role for each action.

/** Each role may do all that the roles before it may. */
export const ROLES = ['viewer', 'operator', 'deployer', 'admin'] as const
export type Role = (typeof ROLES)[number]

export interface Rights {
  readonly role: Role
  /** the stacks to which the rights apply; undefined means all stacks, which is always the case for an admin */
  readonly stacks?: readonly string[] | undefined
  /** lets a viewer read logs */
  readonly logs?: boolean | undefined
}

export const ADMIN: Rights = { role: 'admin' }

/** The minimum role for each action, and the verb that names the action in error messages. */
export const ACTIONS = {
  read: { role: 'viewer', verb: 'list or inspect' },
  logs: { role: 'operator', verb: 'read logs' },
  operate: { role: 'operator', verb: 'scale, restart or roll back' },
  deploy: { role: 'deployer', verb: 'deploy or remove' },
  exec: { role: 'deployer', verb: 'run commands in tasks' },
  administer: { role: 'admin', verb: 'administer the cluster or its machines' },
} as const satisfies Record<string, { readonly role: Role; readonly verb: string }>
export type Action = keyof typeof ACTIONS

export function hasRole({ role }: Rights, least: Role): boolean {
  return ROLES.indexOf(role) >= ROLES.indexOf(least)
}

export function may(rights: Rights, action: Action): boolean {
  return hasRole(rights, ACTIONS[action].role) || (action === 'logs' && rights.logs === true)
}

/** Whether the rights cover `stack`. For an object outside any stack, pass undefined: only callers with access to all stacks see it. */
export function sees({ stacks }: Rights, stack: string | undefined): boolean {
  return stacks === undefined || (stack !== undefined && stacks.includes(stack))
}

/** Whether `rights` allow all that `other` allow. */
export function covers(rights: Rights, other: Rights): boolean {
  const hasStacks =
    other.stacks === undefined ? rights.stacks === undefined : other.stacks.every((stack) => sees(rights, stack))
  return hasStacks && hasRole(rights, other.role) && (may(rights, 'logs') || !may(other, 'logs'))
}
