// Makes the state through which a request reads and changes the cluster. Handlers have no other way to the store.

import { scopedView, visibleView } from '../../../manager/people/scoped-view.ts'
import type { ManagerState } from '../node-state.ts'
import type { Visit } from './visit.ts'

export function visitState(state: ManagerState, visit: Visit): ManagerState {
  const view = (['read', 'logs'].includes(visit.name.action) ? scopedView : visibleView)(state.view, visit.rights)
  const subscribe = state.subscribe
  const proposer = visit.trail.proposer(state)
  return { ...state, view, subscribe, proposer }
}
