// What the store keeps for RBAC: users, and the exceptions of stacks.

import type { Rights } from './rights.ts'

export interface UserCertificate {
  /** in the format of node:crypto */
  readonly serial: string
  /** digest of the root that signed it, in the format of `RootCa.digest` */
  readonly root: string
  /** RFC 3339 */
  readonly until: string
  /** `tcp://host:port` at which the user reaches managers, whose own certificates name these hosts */
  readonly addresses: readonly string[]
}

export interface UserRecord {
  readonly name: string
  readonly rights: Rights
  /** undefined until a context is exported, and after it is revoked */
  readonly certificate?: UserCertificate | undefined
}

/** What an admin allows the deployers of a stack beyond the stack. */
export interface Exceptions {
  /** names of networks */
  readonly networks: readonly string[]
  /** host names of routes */
  readonly hosts: readonly string[]
  /** published ports or ranges, with their protocol */
  readonly ports: readonly string[]
  /** folders of the nodes that may be bound */
  readonly folders: readonly string[]
  /** names of secrets that services may use */
  readonly secrets: readonly string[]
  /** names of configs that services may use */
  readonly configs: readonly string[]
}

export interface StackRecord {
  readonly name: string
  readonly exceptions: Exceptions
}
