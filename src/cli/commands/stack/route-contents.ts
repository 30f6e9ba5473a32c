// Refuses a file that a route of the stack cannot use. The leader checks that too when it gets the contents, but a plan sends only digests,
// and `up` must refuse before it takes over any data.

import { labelRoutes } from '../../../api/http/route-labels.ts'
import { faultOf, kindOf, meantNames, type RouteUse, usesOf } from '../../../api/http/route-uses.ts'
import type { StackPlan } from '../../../api/stacks/stack-plan.ts'
import { CliError } from '../../line/cli-error.ts'
import type { DesiredStack } from './desired-stack.ts'

/** Checks only new contents, so that a route that is broken already holds up no unrelated deployment. @throws {CliError} */
export function checkRouteContents(desired: DesiredStack, { Stack, StoreVersion, Actions }: StackPlan): void {
  // A Docker Engine has no routes.
  if (StoreVersion === undefined) return
  const newFault = (use: RouteUse): string | undefined => {
    const kind = kindOf(use)
    const declared = kind === 'secret' ? desired.secrets : desired.configs
    const [contents] = meantNames(Stack, use.name).flatMap((name) => declared.filter(({ Name }) => Name === name))
    const action = contents && Actions.find(({ Kind, Base }) => Kind === kind && Base === contents.Name)
    return contents && (action?.Action === 'create' || action?.Action === 'rotate') ? faultOf(use, contents) : undefined
  }
  for (const { Spec } of desired.services)
    for (const use of labelRoutes(Spec.Labels).routes.flatMap(usesOf)) {
      const fault = newFault(use)
      if (fault) throw new CliError(`a route of service ${Spec.Name} cannot use the ${fault}. Nothing was changed.`)
    }
}
