// Sends a request below /swarmd/backups.

import type { Context } from '../../command.ts'
import type { RequestOptions } from '../../docker/daemon-link.ts'
import { withUpgradeAdvice } from '../rbac-shared.ts'

export async function askBackups<T>(
  context: Context,
  method: string,
  path: string,
  options?: RequestOptions,
  lack = 'has no backups to a repository',
): Promise<T> {
  const client = await context.client()
  return withUpgradeAdvice(lack, client.json<T>(method, `/swarmd/backups/${path}`, options))
}
