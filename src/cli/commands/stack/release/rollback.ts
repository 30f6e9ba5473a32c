// `stack rollback` makes a new release with the specs of an earlier one.

import type { Context } from '../../../command.ts'
import type { Flags } from '../../../line/flags.ts'
import { PROGRAM } from '../../../line/program.ts'
import { serviceLine, warnOfService } from '../planned-services.ts'
import { awaitRelease } from './await-release.ts'
import { keptNumber, readHistory } from './history.ts'
import { migrationNote } from './migration-note.ts'
import { releaseFlags } from './release-flags.ts'
import { ReleaseWatch } from './release-watch.ts'

export async function rollBackStack(context: Context, flags: Flags, operands: readonly string[]): Promise<void> {
  const [stack = '', target] = operands
  const choice = releaseFlags(flags)
  const history = await readHistory(context, stack)
  const { releases } = history
  const asked = { ...(target !== undefined && { Number: keptNumber(history, target) }), Message: choice.message }
  const { State } = history.kept.find((one) => one.Number === asked.Number) ?? {}
  if (State === 'failed' || State === 'overtaken')
    context.stderr.write(
      `Release ${asked.Number} was never live. Its jobs and pre_start steps may not have run, and a rollback runs none.\n`,
    )
  const watch = new ReleaseWatch(context, releases, choice)
  const answer = await watch.whenFree(() =>
    releases.rollBack({ ...asked, Detach: choice.detach, TimeoutMs: watch.timeoutMs }),
  )
  const { Outcome, Release: release, Warnings } = answer
  if (Outcome === 'new') {
    context.stdout.write(`Rolling back: release ${release.Number} restores release ${release.Restores ?? 0}\n`)
    if (release.UndoesOnlyScale) context.stdout.write(`${scaleNote(stack, release.UndoesOnlyScale.EarlierVersion)}\n`)
    for (const { Service, ServiceID, Action } of release.Steps) {
      if (Action === 'remove') context.stdout.write(`Removing service ${Service}\n`)
      else if (Action !== 'keep')
        context.stdout.write(serviceLine(Service, Action === 'create' ? undefined : ServiceID))
    }
    for (const [name, texts] of Object.entries(Warnings)) warnOfService(context, name, texts, { warnings: new Map() })
    for (const line of await migrationNote(releases, release)) context.stderr.write(`${line}\n`)
  }
  await awaitRelease(context, answer, () => true, { ...choice, releases, watch })
}

function scaleNote(stack: string, earlier: number | undefined): string {
  if (earlier === undefined) return 'This only undoes a scale. The history has no earlier version that was live.'
  return `This only undoes a scale. The earlier version is release ${earlier}: another \`${PROGRAM} stack rollback ${stack}\` returns to it.`
}
