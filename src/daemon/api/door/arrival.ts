// A request as it comes to the door: who sends it, and by which way.

import type { Caller } from '../../../api/people/caller.ts'
import { parseTarget, type Target } from '../http/api-version.ts'
import { CALLER_HEADER, parseCaller } from './caller-header.ts'

/** `forwarded` and `tunnel`: the request has passed the door of a manager before, and comes from there. */
export type Via = 'client' | 'forwarded' | 'tunnel'

/** What is known of a connection from the moment it is accepted. */
export interface Origin {
  readonly caller: Caller
  readonly via: Via
  /** The client sees the containers of all nodes, not only those of this machine. */
  readonly seesCluster: boolean
}

export interface Arrival extends Origin {
  readonly method: string
  readonly target: Target
}

const VIEW_HEADER = 'x-swarmd-view'

/** These headers are for this door alone, and must not be passed on. */
export const DOOR_HEADERS: readonly string[] = [CALLER_HEADER, VIEW_HEADER]

/** @throws {CodedError} FORBIDDEN */
export function arrivalOf(
  origin: Origin,
  { method = 'GET', url = '/' }: { readonly method?: string | undefined; readonly url?: string | undefined },
  header: (name: string) => string | undefined,
): Arrival {
  const { via } = origin
  // A manager that names no caller asks for itself, or is so old that all its clients are admins.
  const named = via === 'client' ? undefined : header(CALLER_HEADER)
  return {
    caller: named === undefined ? origin.caller : parseCaller(named),
    via,
    seesCluster: origin.seesCluster || (via !== 'forwarded' && header(VIEW_HEADER) === 'cluster'),
    method,
    target: parseTarget(url),
  }
}
