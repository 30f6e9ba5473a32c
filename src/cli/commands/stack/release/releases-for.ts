// Decides whether a deployment uses a release. Refuses a deployment that needs a release if none is possible.

import { preStartSteps, releaseSteps } from '../../../../api/hooks/pre-start.ts'
import { LIMITS } from '../../../../api/limits.ts'
import type { StackPlan } from '../../../../api/stack-plan.ts'
import type { Context } from '../../../command.ts'
import { CliError } from '../../../line/cli-error.ts'
import type { DesiredStack } from '../desired-stack.ts'
import { NEEDS_RELEASES, StackReleases } from './stack-releases.ts'

/**
 * @returns undefined if swarmctl must send the requests itself
 * @throws {CliError}
 */
export async function releasesFor(
  context: Context,
  { desired: { services }, plan }: { readonly desired: DesiredStack; readonly plan: StackPlan },
  { message, rollsBackOnFailure }: { readonly message: string; readonly rollsBackOnFailure: boolean },
): Promise<StackReleases | undefined> {
  const releases = new StackReleases(await context.client(), context.clock, plan.Stack)
  const isSwarmd = plan.StoreVersion !== undefined
  const areKept = isSwarmd && (await releases.areKept())
  const others = plan.Base.filter(({ Kind }) => Kind === 'service').map(({ Name }) => Name)
  const count = new Set([...others, ...services.map(({ Spec }) => Spec.Name)]).size
  if (areKept && services.length > 0 && count <= LIMITS.releaseServices) return releases
  // `pre_start` steps need a release, except those with `per_replica`. If the daemon has no releases, those are refused too, because it
  // would store their label and ignore it.
  const hooked = services.find(({ Spec }) => (areKept ? releaseSteps : preStartSteps)(Spec.Labels).length > 0)
  const needs = [
    ...(rollsBackOnFailure && services.length > 0 ? ['rollback on failure'] : []),
    ...(message !== '' && services.length > 0 ? ['--message'] : []),
    ...(hooked ? [`pre_start of ${hooked.Spec.Name}`] : []),
    // An older swarmd ignores `KeepScale` in its plan, and would reset the number of replicas.
    ...(isSwarmd && !areKept && services.some(({ KeepScale }) => KeepScale) ? ['keeping the scale'] : []),
  ]
  if (needs.length === 0) return undefined
  const lack = areKept ? `a stack of at most ${LIMITS.releaseServices} services` : NEEDS_RELEASES
  throw new CliError(`${needs.join(' and ')} ${needs.length === 1 ? 'needs' : 'need'} ${lack}. Nothing was changed.`)
}
