// What the store keeps for RBAC: users, and the resources outside a stack that its deployers may use (exceptions).

import type { MovedIn } from './moved-in.ts'
import type { Rights } from './rights.ts'
import type { StackCopy } from './stack-copy.ts'

export interface UserCertificate {
  /** the certificate's serial number, in the format of node:crypto */
  readonly serial: string
  /** digest of the root that signed it, in the format of `RootCa.digest` */
  readonly root: string
  /** when the certificate expires (RFC 3339) */
  readonly until: string
  /** `tcp://host:port` addresses at which the user reaches managers; the managers' certificates include these hosts */
  readonly addresses: readonly string[]
}

export interface UserRecord {
  readonly name: string
  readonly rights: Rights
  /** the user's client certificate; undefined until a context is exported for the user, and after the certificate is revoked */
  readonly certificate?: UserCertificate | undefined
}

/** Resources outside a stack that an admin allows the stack's deployers to use. */
export interface Exceptions {
  /** names of networks */
  readonly networks: readonly string[]
  /** host names of routes */
  readonly hosts: readonly string[]
  /** published ports or ranges, with their protocol */
  readonly ports: readonly string[]
  /** host folders that may be bind-mounted */
  readonly folders: readonly string[]
  /** names of secrets that services may use */
  readonly secrets: readonly string[]
  /** names of configs that services may use */
  readonly configs: readonly string[]
  /** names of volumes that services may mount */
  readonly volumes: readonly string[]
}

export const NO_EXCEPTIONS: Exceptions = {
  networks: [],
  hosts: [],
  ports: [],
  folders: [],
  secrets: [],
  configs: [],
  volumes: [],
}

export interface StackRecord {
  readonly name: string
  readonly exceptions: Exceptions
  readonly movedIn?: MovedIn
  readonly copy?: StackCopy | undefined
}
