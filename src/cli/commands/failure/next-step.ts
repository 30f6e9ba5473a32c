// Chooses the command that a user should run after a failed deployment. It offers only a rollback that has something to return to. Pure.

import type { ReleaseJson } from '../../../api/releases/json.ts'
import type { ServiceJson } from '../../../api/responses/docker-json.ts'
import { PROGRAM } from '../../line/program.ts'
import type { NextStep } from './failure-block.ts'

/** @param releases the history of the services' stack, the oldest first; undefined if the command is not about a release */
export function nextStep(
  services: readonly ServiceJson[],
  releases: readonly ReleaseJson[] | undefined,
): NextStep | undefined {
  const migrating = services.find(({ UpdateOverdue }) => UpdateOverdue)
  if (migrating) return { purpose: 'To see what it does', command: `${PROGRAM} service logs ${migrating.Spec.Name}` }
  const last = services.at(-1)
  const back = releases ? stackRollback(releases) : last && serviceRollback(last)
  // A service whose first `pre_start` step has failed does not exist.
  const stack = releases?.at(-1)?.Stack
  const details = last ? `why ${last.Spec.Name}` : stack && `stack ps --no-trunc ${stack}`
  if (back || !details) return back
  return { purpose: 'Correct the cause and deploy again. For details', command: `${PROGRAM} ${details}` }
}

/** Whether the managers should have rolled the update back, and could not. */
export function hasFailedToRollBack({ Spec, UpdateStatus: { State } = {} }: ServiceJson): boolean {
  return State === 'rollback_paused' || (State === 'paused' && Spec.UpdateConfig?.FailureAction === 'rollback')
}

/** Whether the user has already asked for a rollback, should the service's update fail. An overdue update is not rolled back. */
export function rollsBackByItself(service: ServiceJson, release: ReleaseJson | undefined): boolean {
  const { Spec, UpdateStatus: { State } = {}, UpdateOverdue } = service
  const isOfService =
    State === 'rollback_started' || (State === 'updating' && Spec.UpdateConfig?.FailureAction === 'rollback')
  return !UpdateOverdue && (release?.RollbackOnFailure === true || isOfService)
}

function stackRollback(releases: readonly ReleaseJson[]): NextStep | undefined {
  const good = releases.findLast(({ State }) => State === 'live' || State === 'superseded')
  const newest = releases.at(-1)
  if (!good || good === newest || newest?.Restores === good.Number) return undefined
  return {
    purpose: `To return to release ${good.Number}`,
    command: `${PROGRAM} stack rollback ${good.Stack}`,
    warning: good.RollbackWarning,
  }
}

function serviceRollback(service: ServiceJson): NextStep | undefined {
  const { Spec, PreviousSpec, UpdateStatus: { State } = {} } = service
  if (!PreviousSpec || !State || State.startsWith('rollback') || hasFailedToRollBack(service)) return undefined
  return {
    purpose: 'To undo the last change',
    command: `${PROGRAM} service rollback ${Spec.Name}`,
    warning: service.RollbackWarning,
  }
}
