// The flags with which `up` and `stack deploy` make a stack a copy of another.

import type { DataFromRequest } from '../../../../api/rbac/stack-copy.ts'
import { localZone } from '../../../../lib/time/time-zone.ts'
import type { Context } from '../../../command.ts'
import { CliError } from '../../../line/cli-error.ts'
import { type Flag, type Flags, switchType, textType } from '../../../line/flags.ts'
import { parseMoment } from '../../volume/parse-moment.ts'
import { checkStackName } from '../stack-objects.ts'

export const copyFlags: readonly Flag[] = [
  { name: 'allow-outside', type: switchType, help: "Let a copy's tasks reach what is outside the copy, from now on" },
  {
    name: 'at',
    type: textType,
    help: 'With --data-from, take the last backup up to this time or age, or the snapshot with this ID',
  },
  { name: 'data-from', type: textType, help: "Start as a copy, on this stack's data", complete: 'stack' },
  { name: 'replace-data', type: switchType, help: 'With --data-from, fill a copy anew, and keep its former data' },
]

/** What the flags ask for. Without `Source`, that is at most a change of `AllowsOutside`. */
export type CopyChoice = Omit<DataFromRequest, 'Services' | 'DryRun'>

/** These bring data from this machine, or deploy what was planned without the source. */
const NOT_WITH_SOURCE = ['plan', 'send', 'take-volumes']

/**
 * @param services those that the user has named
 * @throws {CliError}
 */
export function copyChoice(
  { clock, environment }: Pick<Context, 'clock' | 'environment'>,
  flags: Flags,
  services: readonly string[] = [],
): CopyChoice {
  const outside = flags.changed('allow-outside') ? { AllowsOutside: flags.on('allow-outside') } : {}
  const Source = flags.maybe('data-from')
  if (Source === undefined) {
    const idle = flags.changed('at') ? 'at' : flags.on('replace-data') && 'replace-data'
    if (idle) throw new CliError(`--${idle} needs --data-from`)
    return outside
  }
  if (Source === '') throw new CliError('--data-from needs the name of a stack')
  checkStackName(Source)
  // Compose takes an empty name for none. But the folder's name is most likely that of production.
  if (flags.maybe('project-name') === '')
    throw new CliError('--project-name is empty: with --data-from, it must name the copy')
  if (services.length > 0)
    throw new CliError('--data-from cannot be combined with names of services, because all data comes from one moment')
  const other = NOT_WITH_SOURCE.find((name) => flags.changed(name))
  if (other) throw new CliError(`--${other} cannot be combined with --data-from`)
  const at = flags.maybe('at')
  const moment = at === undefined ? {} : parseMoment(at, clock.wallMs(), localZone(environment.TZ))
  return {
    Source,
    // Without a time, the request would take the live data in place of the latest backup.
    ...(at !== undefined && Object.keys(moment).length === 0 ? { AgoMs: 0 } : moment),
    ...(flags.on('replace-data') && { Replace: true }),
    ...outside,
  }
}
