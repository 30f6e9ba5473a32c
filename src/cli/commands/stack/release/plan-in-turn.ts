// The service of `compose run` makes no release, so the leader does not queue it. It must still wait as a release would, or its command
// would run the new code amid a migration.

import type { StackPlan } from '../../../../api/stack-plan.ts'
import type { Context } from '../../../command.ts'
import { CliError } from '../../../line/cli-error.ts'
import { INTERRUPTED_EXIT_CODE } from '../../../line/interruption.ts'
import { type DesiredStack, wantedStack } from '../desired-stack.ts'
import { makePlan } from '../make-plan.ts'
import type { WaitOptions } from '../wait.ts'
import { ReleaseWatch } from './release-watch.ts'
import { StackReleases } from './stack-releases.ts'

/**
 * Returns a plan that no running release of the stack holds back.
 * @throws {CliError} after Ctrl-C
 */
export async function planInTurn(
  context: Context,
  stack: string,
  desired: DesiredStack,
  options: WaitOptions,
): Promise<StackPlan> {
  const client = await context.client()
  const watch = new ReleaseWatch(context, new StackReleases(client, context.clock, stack), options)
  for (;;) {
    const plan = await makePlan(client, stack, wantedStack(desired))
    const { Outcome, Running } = plan.Release ?? {}
    if (Outcome !== 'busy' || Running === undefined) return plan
    const interrupted = context.interrupted()
    await watch.untilEnded({ Stack: stack, Number: Running }, interrupted)
    if (interrupted.aborted) throw new CliError('the command was not started', INTERRUPTED_EXIT_CODE)
  }
}
