// `POST /swarmd/stacks/{name}/plan`: lists what a deployment would change, without changing anything.
// `POST /swarmd/plan`: the same for objects of any stack.

import { hasFeature } from '../../../../api/feature-levels.ts'
import { wantedStackDecoder } from '../../../../api/stack-decoder.ts'
import { ANY_STACK } from '../../../../api/stack-plan.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import { withRelease } from '../../../../manager/control/stacks/release-plan.ts'
import { planStackDeployment } from '../../../../manager/control/stacks/stack-plan.ts'
import { authorizePlan } from '../../../../manager/rbac/authorize-plan.ts'
import { surplusObjects } from '../../../../manager/releases/clean-up.ts'
import type { StoreView } from '../../../../manager/store/types.ts'
import { type Call, decodeJson, sendJson } from '../../http/call.ts'
import { managerRoute, type Route } from '../../http/router.ts'

export function stackRoutes(): readonly Route[] {
  return [
    managerRoute(
      'POST',
      '/swarmd/stacks/{id}/plan',
      { action: 'deploy', object: 'stack', recorded: false },
      async (call, state) => {
        if (call.id === '') throw refusal('invalid stack name: ""')
        sendPlan(call, state.view, call.id)
      },
    ),
    managerRoute('POST', '/swarmd/plan', { action: 'deploy', object: 'stack', recorded: false }, async (call, state) =>
      sendPlan(call, state.view, ANY_STACK),
    ),
  ]
}

function sendPlan(call: Call, view: StoreView, stack: string): void {
  const wanted = decodeJson(call, wantedStackDecoder)
  const plan = planStackDeployment(view, stack, wanted)
  if (call.rights.role !== 'admin') authorizePlan(view, call, wanted, plan.Actions)
  const surplus = stack !== ANY_STACK &&
    hasFeature(view.cluster(), 'releaseObjects') && { Surplus: surplusObjects(view, wanted, plan) }
  sendJson(call, 200, { ...(stack === ANY_STACK ? plan : withRelease(view, call.rights, wanted, plan)), ...surplus })
}
