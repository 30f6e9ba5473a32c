// The warnings that only a deployed project gets, because the nodes may have had none of its images before.

import type { ApiClient } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Prepared } from '../stack/deploy.ts'
import { wantedStack } from '../stack/desired-stack.ts'
import { makePlan } from '../stack/make-plan.ts'

/** The deployment has succeeded by now, so a plan that fails only means that there are no further warnings. */
export async function lateWarnings(client: ApiClient, { stack, desired, plan }: Prepared): Promise<readonly string[]> {
  if (plan.Release?.Outcome === 'unchanged') return []
  try {
    const { Warnings = [] } = await makePlan(client, stack, wantedStack(desired))
    return Warnings.filter((text) => !plan.Warnings?.includes(text))
  } catch (error) {
    if (error instanceof CliError) return []
    throw error
  }
}
