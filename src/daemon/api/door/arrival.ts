// A request as it comes to the door: who sends it, and by which way.

import type { Duplex } from 'node:stream'
import { AS_HEADER, type Caller } from '../../../api/people/caller.ts'
import { forbidden } from '../../../manager/people/rights-of.ts'
import { parseTarget, type Target } from '../http/api-version.ts'
import { decodePart } from '../http/router.ts'
import { CALLER_HEADER, parseCaller } from './caller-header.ts'

/** `forwarded` and `tunnel`: the request has passed the door of a manager before, and comes from there. */
export type Via = 'client' | 'forwarded' | 'tunnel'

/** What is known of a connection from the moment it is accepted. */
export interface Origin {
  readonly connection: Duplex
  readonly caller: Caller
  readonly via: Via
  /** The client sees the containers of all nodes, not only those of this machine. */
  readonly seesCluster: boolean
}

export interface Arrival extends Origin {
  /** Whether a manager has named the caller. One that is older than roles does not. */
  readonly isNamed: boolean
  readonly method: string
  readonly target: Target
}

const MAX_NAME_CHARACTERS = 256
const VIEW_HEADER = 'x-swarmd-view'

/** These headers are for this door alone, and must not be passed on. */
export const DOOR_HEADERS: readonly string[] = [CALLER_HEADER, AS_HEADER, VIEW_HEADER]

/** @throws {CodedError} FORBIDDEN */
export function arrivalOf(
  origin: Origin,
  { method = 'GET', url = '/' }: { readonly method?: string | undefined; readonly url?: string | undefined },
  header: (name: string) => string | undefined,
): Arrival {
  const { connection, caller, via } = origin
  const as = header(AS_HEADER)
  // A manager that knows this header turns it into a part of the caller.
  if (as !== undefined && via !== 'client') throw forbidden('as', 'the manager that you asked is too old for --as')
  const named = via === 'client' ? undefined : header(CALLER_HEADER)
  return {
    connection,
    caller: named !== undefined ? parseCaller(named) : as === undefined ? caller : { ...caller, as: userName(as) },
    isNamed: named !== undefined,
    via,
    seesCluster: origin.seesCluster || (via !== 'forwarded' && header(VIEW_HEADER) === 'cluster'),
    method,
    target: parseTarget(url),
  }
}

/** A name that is too long for any user is cut, because logs keep it. */
function userName(header: string): string {
  return decodePart(header).slice(0, MAX_NAME_CHARACTERS)
}
