// Builds the state through which a request reads and changes the cluster. Handlers have no other access to the store.

import type { Clock } from '../../../lib/time/clock.ts'
import { adminProposer, guardedProposer } from '../../../manager/rbac/guarded-proposer.ts'
import { scopedView, visibleView } from '../../../manager/rbac/scoped-view.ts'
import type { AuthorizedRequest } from '../http/authorized-request.ts'
import type { ManagerState } from '../node-state.ts'

export function requestState(state: ManagerState, request: AuthorizedRequest, clock: Clock): ManagerState {
  const view = (['read', 'logs'].includes(request.name.action) ? scopedView : visibleView)(state.view, request.rights)
  const subscribe = state.subscribe
  const proposer = request.trail.proposer(state, (audited) =>
    (request.rights.role === 'admin' ? adminProposer : guardedProposer)(audited, state.view, request.caller, clock),
  )
  return { ...state, view, subscribe, proposer }
}
