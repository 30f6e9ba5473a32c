// The networks, secrets and configs that go to the leader with a release.

import { LIMITS } from '../../../../api/limits.ts'
import type { DeployRequest, ReleasedPayload } from '../../../../api/releases/json.ts'
import type { PlannedAction, StackPlan } from '../../../../api/stack-plan.ts'
import { payloadSpec } from '../created-objects.ts'
import type { DesiredStack } from '../desired-stack.ts'

/** A deploy request as swarmctl sends it. Its networks are bodies of `POST /networks/create`, in which any field may be missing. */
export type SentRequest = Omit<DeployRequest, 'Networks'> & { readonly Networks?: readonly object[] }

/** The part of the request size limit that is left free for the request's options, and for the ids that the client adds. */
const SPARE_BYTES = 64 * 1024

export const isNewObject = ({ Kind, Action }: PlannedAction): boolean =>
  Kind !== 'service' && (Action === 'create' || Action === 'rotate')

export function sentObjects(
  desired: DesiredStack,
  { Actions }: StackPlan,
): Pick<SentRequest, 'Networks' | 'Secrets' | 'Configs'> {
  const payloads = (kind: 'secret' | 'config'): readonly ReleasedPayload[] =>
    Actions.filter(({ Kind }) => Kind === kind).flatMap((action): readonly ReleasedPayload[] => {
      if (isNewObject(action)) return [{ Spec: payloadSpec(desired, action) }]
      if (action.Action !== 'update') return []
      const { Data: _same, ...Spec } = payloadSpec(desired, action)
      return [{ Spec, Version: action.Version ?? 0 }]
    })
  const networks = new Set(Actions.filter((one) => one.Kind === 'network' && isNewObject(one)).map(({ Name }) => Name))
  return {
    Networks: desired.networks.own.filter(({ Name }) => networks.has(Name)),
    Secrets: payloads('secret'),
    Configs: payloads('config'),
  }
}

/** Whether the request is within the daemon's size limit. A stack's secrets and configs together may be far larger. */
export function fitsOneRequest(request: SentRequest): boolean {
  return Buffer.byteLength(JSON.stringify(request)) <= LIMITS.requestBytes - SPARE_BYTES
}
