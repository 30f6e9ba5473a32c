// Makes the state through which a request reads and changes the cluster. Handlers have no other way to the store.

import type { Clock } from '../../../lib/clock.ts'
import { adminProposer, guardedProposer } from '../../../manager/people/guarded-proposer.ts'
import { scopedView, visibleView } from '../../../manager/people/scoped-view.ts'
import type { Visit } from '../http/visit.ts'
import type { ManagerState } from '../node-state.ts'

export function visitState(state: ManagerState, visit: Visit, clock: Clock): ManagerState {
  const view = (['read', 'logs'].includes(visit.name.action) ? scopedView : visibleView)(state.view, visit.rights)
  const subscribe = state.subscribe
  const proposer = visit.trail.proposer(state, (audited) =>
    (visit.rights.role === 'admin' ? adminProposer : guardedProposer)(audited, state.view, visit.caller, clock),
  )
  return { ...state, view, subscribe, proposer }
}
