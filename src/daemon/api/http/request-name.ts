// What the authorizer, the audit log and the manual know about a kind of request.

import type { Action } from '../../../api/rbac/rights.ts'

/** `api` is the API itself (ping, version); `machine` is the node that answers, with its engine. */
type RequestObject =
  | 'api'
  | 'machine'
  | 'cluster'
  | 'node'
  | 'stack'
  | 'service'
  | 'task'
  | 'network'
  | 'secret'
  | 'config'
  | 'volume'
  | 'route'
  | 'container'
  | 'exec'
  | 'image'
  | 'event'
  | 'user'
  | 'audit'
  | 'channel'
  | 'backup'

/**
 * What docs/reference/api.md says about a request below `/swarmd/`. In `body` and `answer`, a capitalized word outside of braces names a
 * type, to which the page links: 'UserJson[]', 'lines of PushLine'. Braces list fields that have no type: '{ ID }'.
 */
export interface RequestDescription {
  /** A sentence or two, with the query's parameters in backquotes. Every route below `/swarmd/` needs it. */
  readonly purpose?: string
  readonly body?: string
  readonly answer?: string
}

/** One row of the table of requests. */
export interface RequestName extends RequestDescription {
  readonly method: string
  /** the path without the API version; `{id}` stands for the id or name of the object */
  readonly path: string
  /** The authorizer refuses a caller whose role lacks this action. Rules for individual objects apply in addition. */
  readonly action: Action
  readonly object: RequestObject
  /**
   * Whether the audit log records the request even if it changes nothing in the store. The default is true unless the request only reads.
   * Set it for a GET that returns keys or data, and clear it for a POST that only reads.
   */
  readonly recorded?: boolean
  /** The handler waits for another program or machine, so a follower waits longer for the leader's answer. */
  readonly isSlow?: boolean
}
