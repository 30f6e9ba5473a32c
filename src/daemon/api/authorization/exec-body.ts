// Reads the body of a request that creates an exec, because the audit log records the exec's program.

import type { IncomingMessage } from 'node:http'
import { parseJson } from '../../engine/engine-json.ts'
import type { AuthorizedRequest } from '../http/authorized-request.ts'
import { readBody } from '../http/call.ts'

/** Returns the body if the request creates an exec. For any other request, returns undefined and leaves the body unread. */
export async function readExecBody(
  { name, trail }: AuthorizedRequest,
  request: IncomingMessage,
): Promise<Buffer | undefined> {
  if (name.path !== '/containers/{id}/exec') return undefined
  const body = await readBody(request)
  trail.runs(parseJson(body.toString('utf8')))
  return body
}
