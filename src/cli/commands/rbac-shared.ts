// Texts and warnings about users and their rights, for `swarmctl user`, `swarmctl context` and the restore of a cluster.

import type { AccessState, RightsJson, UserJson } from '../../api/rbac/user-json.ts'
import type { NodeJson } from '../../api/responses/docker-json.ts'
import { humanDuration } from '../../lib/go-text/units.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import type { Context } from '../command.ts'
import type { ApiClient } from '../docker/client.ts'
import { CliError, ignoreCliError } from '../line/cli-error.ts'
import { PROGRAM } from '../line/program.ts'

/** A user's stacks as a table cell. "(all)" and "(none)" cannot be mistaken for stack names. */
export function stacksText({ AllStacks, Stacks }: RightsJson): string {
  return AllStacks ? '(all)' : Stacks.join(',') || '(none)'
}

/** A user's rights as part of a sentence: "a deployer of the stack shop". */
export function rightsText({ Role, AllStacks, Stacks, Logs }: RightsJson): string {
  if (Role === 'admin') return 'an admin'
  const listed = `the ${Stacks.length === 1 ? 'stack' : 'stacks'} ${Stacks.join(', ')}`
  const stacks = AllStacks ? 'all stacks' : Stacks.length === 0 ? 'no stack' : listed
  return `${Role === 'operator' ? 'an' : 'a'} ${Role} of ${stacks}${Logs ? ', with logs' : ''}`
}

export function accessText(state: AccessState, until: string, nowMs: number): string {
  const untilMs = parseTime(until)
  const day = formatTime(untilMs).slice(0, 10)
  if (state === 'valid') return `until ${day} (${humanDuration(untilMs - nowMs)})`
  return state === 'expired' ? `expired ${day}` : 'ended: the root certificate was replaced'
}

/** Warns about unreachable managers, which have not yet learned that a right was revoked. */
export async function warnOfUnreachableManagers(context: Context): Promise<void> {
  const client = await context.client()
  // An error is ignored, because the caller may have just revoked their own access.
  const nodes = await client.json<readonly NodeJson[]>('GET', '/nodes').catch(ignoreCliError)
  const names = (nodes ?? [])
    .filter(({ ManagerStatus }) => ManagerStatus?.Reachability === 'unreachable')
    .map(({ ID, Description }) => Description?.Hostname ?? ID)
  if (names.length === 0) return
  context.stderr.write(
    `WARNING: ${names.join(', ')} cannot be reached: there the access ends when the manager is back with the others.\n`,
  )
}

/**
 * Lists all users after a restore, so that the admin can check them: a restore makes access valid again that was revoked in the meantime.
 */
export async function warnOfRestoredUsers(context: Context, client: ApiClient): Promise<void> {
  const users = await client.json<readonly UserJson[]>('GET', '/swarmd/users').catch((error: unknown) => {
    // Not fatal: the cluster is already restored.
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
