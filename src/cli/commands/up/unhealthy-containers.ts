// Compose sends traffic to an unhealthy container, and a cluster does not. So a health check that has always failed takes the site down.
// Pure.

import { printable } from '../../../lib/text/escape-units.ts'
import type { ComposeModel } from '../../compose/model.ts'
import { scopedName } from '../../compose/names.ts'
import type { ComposeContainer } from './installation.ts'

/** Skips a service whose health check has since been changed in the file. */
export function unhealthyWarnings(
  stack: string,
  { services }: ComposeModel,
  containers: readonly ComposeContainer[],
): readonly string[] {
  return [...services].flatMap(([key, { healthcheck }]) => {
    const found = containers.find(({ service, failingCheck }) => service === scopedName(stack, key) && failingCheck)
    if (!found?.failingCheck || healthcheck?.disable) return []
    const { name, isRunning, failingCheck } = found
    if (healthcheck?.test && healthcheck.test.join('\0') !== failingCheck.join('\0')) return []
    return printable(
      `WARNING: ${name} ${isRunning ? 'is' : 'was'} unhealthy under Compose (${failingCheck.slice(1).join(' ')}). On a cluster, service ${key} gets no traffic until its health check passes: correct the check, or set healthcheck: {disable: true}`,
    )
  })
}
