// Finds out whether the user has a restricted role, so that messages do not advise something that the role forbids.

import type { WhoamiJson } from '../../api/rbac/user-json.ts'
import { type ApiClient, DaemonError } from './client.ts'

/** The user's role; undefined for an admin, and for a daemon that has no roles. */
export async function restrictedRole(client: ApiClient): Promise<string | undefined> {
  try {
    const { Role } = await client.json<WhoamiJson>('GET', '/swarmd/whoami')
    return Role === 'admin' ? undefined : Role
  } catch (error) {
    if (error instanceof DaemonError) return undefined
    throw error
  }
}
