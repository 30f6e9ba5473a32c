// Makes the state through which a request reads and changes the cluster. Handlers have no other way to the store.

import type { ManagerState } from '../node-state.ts'
import type { Visit } from './visit.ts'

export function visitState(state: ManagerState, _visit: Visit): ManagerState {
  const view = state.view
  const subscribe = state.subscribe
  const proposer = state.proposer
  return { ...state, view, subscribe, proposer }
}
