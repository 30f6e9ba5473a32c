// Tries `compose up` without a change, so that it refuses bad input before it removes orphans.

import { Writable } from 'node:stream'
import type { Context } from '../../command.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { type ProjectChoice, planProject } from '../up/plan-project.ts'
import { upPlanned } from '../up/up.ts'
import { withFlags } from './flags.ts'
import { withHeldOutput } from './held-output.ts'

/**
 * Builds the images too, which the real plan then takes from the builder's cache.
 * @throws {CliError} what `up` would refuse, unless only an orphan is in its way, as with the port of a renamed service
 */
export async function trialUp(context: Context, flags: Flags, choice: ProjectChoice): Promise<void> {
  const nowhere = { value: new Writable({ write: (_chunk, _encoding, done) => done() }) }
  try {
    await dryRun(Object.create(context, { stdout: nowhere, stderr: nowhere }) as Context, flags, choice)
  } catch (error) {
    if (!(error instanceof CliError) || context.interrupted().aborted) throw error
    await withHeldOutput(context, false, (held) =>
      dryRun(Object.create(held, { stderr: { value: held.stdout } }) as Context, flags, { ...choice, isAlone: true }),
    )
  }
}

async function dryRun(context: Context, flags: Flags, choice: ProjectChoice): Promise<void> {
  const planned = await planProject(context, flags, choice)
  if (planned) await upPlanned(context, { ...planned, flags: withFlags(planned.flags, { 'dry-run': true }) })
}
