// Lists all users after a restore, so that the admin can check them: a restore makes access valid again that was revoked in the meantime.

import type { UserJson } from '../../../api/rbac/user-json.ts'
import type { Context } from '../../command.ts'
import type { ApiClient } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'
import { PROGRAM } from '../../line/program.ts'
import { rightsText } from '../rbac-shared.ts'

export async function warnOfRestoredUsers(context: Context, client: ApiClient): Promise<void> {
  const users = await client.json<readonly UserJson[]>('GET', '/swarmd/users').catch((error: unknown) => {
    // Not fatal: the cluster is already restored, and an older swarmd has no users.
    if (!(error instanceof CliError)) throw error
    context.stderr.write(`WARNING: access that was revoked since is valid again: see "${PROGRAM} context ls".\n`)
    return []
  })
  if (users.length === 0) return
  const lines = users.map(({ Spec, Certificate }) => {
    const certificate =
      Certificate?.State === 'valid' ? `until ${Certificate.Until.slice(0, 10)}` : 'no valid certificate'
    return `    ${Spec.Name}: ${rightsText(Spec)} (${certificate})\n`
  })
  context.stderr.write(
    `WARNING: these users have the rights and certificates of the restored state, even if they were removed or restricted since:

${lines.join('')}
Repeat such changes with "${PROGRAM} user rm", "user update", "context revoke" and "stack disallow".

`,
  )
}
