// Tells a stack that is empty from one that the user may not see. Lists are empty for both.

import type { WhoamiJson } from '../../../api/rbac/user-json.ts'
import { type ApiClient, ignoreDaemonError } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'

/** The answer rests on the user's own rights alone, so it does not reveal whether the stack exists. @throws {CliError} */
export async function requireVisible(client: ApiClient, stack: string): Promise<void> {
  const who = await client.json<WhoamiJson>('GET', '/swarmd/whoami').catch(ignoreDaemonError)
  if (who?.AllStacks !== false || who.Stacks.includes(stack)) return
  const own = who.Stacks.length > 0 ? `only for ${who.Stacks.join(', ')}` : 'for no stack'
  throw new CliError(`you have no rights for stack ${stack}, but ${own}: check the name, or ask an admin`)
}
