// `POST /swarmd/stacks/{name}/plan`: lists what a deployment would change, without changing anything.
// `POST /swarmd/plan`: the same for objects of any stack.

import { ANY_STACK } from '../../../api/stack-plan.ts'
import { refusal } from '../../../api/validation/refusal.ts'
import { wantedStackDecoder } from '../../../api/validation/stack-decoder.ts'
import { planStackDeployment } from '../../../manager/control/stack-plan.ts'
import { decodeJson, sendJson } from '../http/call.ts'
import type { Route } from '../http/router.ts'

export function stackRoutes(): readonly Route[] {
  return [
    {
      place: 'manager',
      method: 'POST',
      path: '/swarmd/stacks/{id}/plan',
      action: 'deploy',
      object: 'stack',
      recorded: false,
      handle: async (call, state) => {
        if (call.id === '') throw refusal('invalid stack name: ""')
        sendJson(call, 200, planStackDeployment(state.view, call.id, decodeJson(call, wantedStackDecoder)))
      },
    },
    {
      place: 'manager',
      method: 'POST',
      path: '/swarmd/plan',
      action: 'deploy',
      object: 'stack',
      recorded: false,
      handle: async (call, state) =>
        sendJson(call, 200, planStackDeployment(state.view, ANY_STACK, decodeJson(call, wantedStackDecoder))),
    },
  ]
}
