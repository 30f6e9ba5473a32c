// Sends a request below /swarmd/backups.

import type { Context } from '../../command.ts'
import type { RequestOptions } from '../../docker/daemon-link.ts'

export async function askBackups<T>(
  context: Context,
  method: string,
  path: string,
  options?: RequestOptions,
): Promise<T> {
  const client = await context.client()
  return client.json<T>(method, `/swarmd/backups/${path}`, options)
}
