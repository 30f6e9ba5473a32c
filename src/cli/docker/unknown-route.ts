// Docker's API has no codes for errors, so only the text tells an unknown route from a missing object.

import { DaemonError } from './client.ts'

/** Whether the daemon or its leader is too old for the request, or is a Docker Engine. */
export function isUnknownRoute(error: unknown): boolean {
  return error instanceof DaemonError && error.message.endsWith('page not found')
}

/**
 * Like `isUnknownRoute`, for a request that every role may send. There, "may not administer" also means an unknown route, because a daemon
 * refuses unknown requests of non-admins with this text.
 */
export function isUnknownOpenRoute(error: unknown): boolean {
  return isUnknownRoute(error) || (error instanceof DaemonError && error.message.includes('may not administer'))
}
