// A deployment ends when a user stops a service that it has yet to finish with. Its step would start the service again, or wait for ever.

import type { ReleaseStep } from '../../api/releases/records.ts'
import { inState, type Observation } from './evaluate-steps.ts'

/** The steps with which the release fails; undefined if it goes on. A rollback starts nothing, so it always does. */
export function stepsCutByStop({ release, services }: Observation): readonly ReleaseStep[] | undefined {
  const { state, cause, steps, baseIndex } = release
  if (state !== 'running' || (cause !== 'deploy' && cause !== 'restore')) return undefined
  const isCut = ({ service, action, state }: ReleaseStep): boolean =>
    (action === 'create' || action === 'update') &&
    state !== 'done' &&
    (services.get(service)?.stopped?.index ?? 0) > baseIndex
  const cut = steps.find(isCut)
  if (!cut) return undefined
  // A step that fails before it is applied never resumes, so a later start deploys nothing.
  const reason = `service ${cut.service} was stopped during the release`
  return steps.map((step) => (isCut(step) || step.state === 'waiting' ? inState(step, 'failed', reason) : step))
}
