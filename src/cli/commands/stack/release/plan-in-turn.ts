// The service of `compose run` makes no release, so the leader does not queue it. It must still wait as a release would, or its command
// would run the new code amid a migration.

import type { ReleaseJson } from '../../../../api/releases/json.ts'
import type { StackPlan } from '../../../../api/stacks/stack-plan.ts'
import { printable } from '../../../../lib/text/escape-units.ts'
import type { Context } from '../../../command.ts'
import { CliError } from '../../../line/cli-error.ts'
import { INTERRUPTED_EXIT_CODE } from '../../../line/interruption.ts'
import { type DesiredStack, wantedStack } from '../desired-stack.ts'
import { makePlan } from '../make-plan.ts'
import type { WaitOptions } from '../wait.ts'
import { ReleaseWatch } from './release-watch.ts'
import { StackReleases } from './stack-releases.ts'

const MOST_CAUSES = 3

/**
 * Returns a plan that no running release of the stack holds back. Warns if a release that it has waited for has failed.
 * @throws {CliError} after Ctrl-C
 */
export async function planInTurn(
  context: Context,
  stack: string,
  desired: DesiredStack,
  options: WaitOptions,
): Promise<StackPlan> {
  const client = await context.client()
  // `compose run` holds its other progress back, but a wait must name its cause at once.
  const aside = Object.create(context, { stdout: { value: context.stderr } }) as Context
  const watch = new ReleaseWatch(aside, new StackReleases(client, context.clock, stack), options)
  let failed: ReleaseJson | undefined
  for (;;) {
    const plan = await makePlan(client, stack, wantedStack(desired))
    const { Outcome, Running } = plan.Release ?? {}
    if (Outcome !== 'busy' || Running === undefined) {
      if (failed)
        context.stderr.write(
          `Warning: release ${failed.Number} of stack ${stack} has failed. The command runs anyway, as the Compose file defines it\n`,
        )
      return plan
    }
    const signal = context.interrupted()
    const cause = waitCause(await watch.find(Running))
    const ended = await watch.untilEnded({ Stack: stack, Number: Running }, { signal, cause })
    if (signal.aborted) throw new CliError('the command was not started', INTERRUPTED_EXIT_CODE)
    if (ended?.State === 'failed') failed ??= ended
  }
}

/** "shop_web: waiting for service shop_db"; empty if no open step has a reason yet. */
function waitCause(release: ReleaseJson | undefined): string {
  return (release?.Steps ?? [])
    .filter(({ State }) => State === 'waiting' || State === 'applied')
    .flatMap(({ Service, Reason }) => (Reason ? `${Service}: ${printable(Reason)}` : []))
    .slice(0, MOST_CAUSES)
    .join('; ')
}
