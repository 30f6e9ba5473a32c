// Warns that a rollback restores specs but not data, if the release that it undoes may have migrated a database.

import { preStartSteps } from '../../../../api/hooks/pre-start.ts'
import type { ReleaseJson } from '../../../../api/releases/json.ts'
import { SCHEDULE } from '../../../../api/settings/schedules.ts'
import { CliError } from '../../../line/cli-error.ts'
import type { StackReleases } from './stack-releases.ts'

const NOTE = 'A migration is not undone'

/** Returns the warning for the manual or automatic rollback `back`. Empty if no job and no hook has run since the restored release. */
export async function migrationNote(releases: StackReleases, back: ReleaseJson): Promise<readonly string[]> {
  const names = new Set<string>()
  try {
    for (const { Number: number, Cause } of await releases.list()) {
      const isLeft = number > (back.Restores ?? 0) && number < back.Number
      if (!isLeft || (Cause !== 'deploy' && Cause !== 'change')) continue
      const release = await releases.get(number, { withSpecs: true })
      for (const name of release ? migrators(release) : []) names.add(name)
    }
  } catch (error) {
    if (!(error instanceof CliError)) throw error
    return [`${NOTE}: what jobs and hooks have changed stays.`]
  }
  return names.size === 0 ? [] : [`${NOTE}: what the jobs and hooks of ${[...names].join(', ')} have changed stays.`]
}

/** The services that may have run a migration. A step is `waiting` while its hooks run, so a waiting step with hooks counts too. */
function migrators({ Steps, Services = [] }: ReleaseJson): readonly string[] {
  const specs = new Map(Services.map(({ Name, Spec }) => [Name, Spec]))
  return Steps.filter(({ Service, Action, State }) => {
    const { Mode = {}, Labels } = specs.get(Service) ?? {}
    const isJob = Mode.ReplicatedJob !== undefined || Mode.GlobalJob !== undefined
    const isRun = isJob && State !== 'waiting' && Labels?.[SCHEDULE.expression.label] === undefined
    return Action !== 'keep' && (isRun || preStartSteps(Labels).length > 0)
  }).map(({ Service }) => Service)
}
