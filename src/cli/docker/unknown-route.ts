// Docker's API has no codes for errors, so only the text tells an unknown route from a missing object.

import { DaemonError } from './client.ts'

/** Whether the daemon or its leader is too old for the request, or is a Docker Engine. */
export function isUnknownRoute(error: unknown): boolean {
  return error instanceof DaemonError && error.message.endsWith('page not found')
}

/** The same for a request that every role may send. A daemon refuses unknown requests to non-admins with "may not administer". */
export function isUnknownOpenRoute(error: unknown): boolean {
  return isUnknownRoute(error) || (error instanceof DaemonError && error.message.includes('may not administer'))
}
