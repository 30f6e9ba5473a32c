// A request as the authorizer receives it: who sent it, and whether it came directly, forwarded or through a tunnel.

import { AS_HEADER, type Caller } from '../../../api/rbac/caller.ts'
import { parseTarget } from '../../engine/api-version.ts'
import type { IncomingRequest, Origin } from '../http/authorized-request.ts'
import { CALLER_HEADER, parseCaller } from '../http/passed-headers.ts'
import { decodePart } from '../http/router.ts'

const MAX_NAME_CHARACTERS = 256
const VIEW_HEADER = 'x-swarmd-view'

/** Headers that only this node's authorizer reads. They are removed before a request is passed on. */
export const AUTHORIZER_HEADERS: readonly string[] = [CALLER_HEADER, AS_HEADER, VIEW_HEADER]

/** @throws {CodedError} FORBIDDEN */
export function incomingRequestOf(
  origin: Origin,
  { method = 'GET', url = '/' }: { readonly method?: string | undefined; readonly url?: string | undefined },
  header: (name: string) => string | undefined,
): IncomingRequest {
  const { connection, via } = origin
  return {
    connection,
    caller: callerOf(origin, header),
    via,
    seesCluster: origin.seesCluster || (via !== 'forwarded' && header(VIEW_HEADER) === 'cluster'),
    method,
    target: parseTarget(url),
  }
}

function callerOf({ caller, via }: Origin, header: (name: string) => string | undefined): Caller {
  if (via === 'client') {
    const as = header(AS_HEADER)
    return as === undefined ? caller : { ...caller, as: userName(as) }
  }
  const named = header(CALLER_HEADER)
  // A forwarded request must name its caller, or it would get the rights of the manager that has passed it on.
  return via === 'tunnel' && named === undefined ? caller : parseCaller(named ?? '')
}

/** Truncates a name that is longer than any valid user name, because the name is written to logs. */
function userName(header: string): string {
  return decodePart(header).slice(0, MAX_NAME_CHARACTERS)
}
