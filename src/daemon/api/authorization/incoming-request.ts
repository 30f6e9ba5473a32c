// A request as the authorizer receives it: who sent it, and whether it came directly, forwarded or through a tunnel.

import { AS_HEADER } from '../../../api/rbac/caller.ts'
import { forbidden } from '../../../manager/rbac/rights-of.ts'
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
  const { connection, caller, via } = origin
  const as = header(AS_HEADER)
  // A manager that supports `--as` passes the user on in CALLER_HEADER. So a manager that sends AS_HEADER is too old for `--as`.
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

/** Truncates a name that is longer than any valid user name, because the name is written to logs. */
function userName(header: string): string {
  return decodePart(header).slice(0, MAX_NAME_CHARACTERS)
}
