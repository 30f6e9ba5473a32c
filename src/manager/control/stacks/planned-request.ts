// Builds the request that a client would send for a plan, so that the deployment's own checks can judge the plan.

import { createHash } from 'node:crypto'
import type { DeployRequest, ReleasedPayload } from '../../../api/releases/json.ts'
import {
  type PlannedAction,
  STACK_LABEL,
  type StackPlan,
  type WantedPayload,
  type WantedStack,
} from '../../../api/stacks/stack-plan.ts'
import { networkCreateDecoder } from '../../../api/validation/object-decoders.ts'
import { payloadLabels, withKept, withReferences } from '../../../planner/plan-stack.ts'
import type { StoreView } from '../../store/types.ts'
import { isRelease } from './claim-checks.ts'

const DIGEST_OF_NOTHING = createHash('sha256').digest('hex')
/** A plan has only the digests of new secrets and configs, so one letter stands for their contents. */
const SOME_DATA = Buffer.from('x').toString('base64')

/** A client sends no release for a plan with missing objects. Services without the stack's label can only be created one by one. */
export function isSentAsRelease(view: StoreView, wanted: WantedStack, { Stack, Missing }: StackPlan): boolean {
  const areOfStack = wanted.Services.every(({ Spec }) => Spec.Labels?.[STACK_LABEL] === Stack)
  return wanted.Services.length > 0 && areOfStack && Missing.length === 0 && isRelease(view, Stack, wanted)
}

export function plannedRequest(view: StoreView, wanted: WantedStack, { Actions }: StackPlan): DeployRequest {
  // The removal of a first version has the same name as the action that replaces it.
  const staying = Actions.filter(({ Action }) => Action !== 'remove')
  const actions = new Map(staying.map((action) => [`${action.Kind} ${action.Base ?? action.Name}`, action]))
  const objectOf = (kind: 'secret' | 'config', base = ''): { readonly name: string; readonly id: string } => {
    const name = actions.get(`${kind} ${base}`)?.Name ?? base
    return { name, id: view.byName(kind, name)?.id ?? '' }
  }
  const payloads = (kind: 'secret' | 'config', all: readonly WantedPayload[]): readonly ReleasedPayload[] =>
    all.flatMap((payload) => sentPayload(payload, actions.get(`${kind} ${payload.Name}`)))
  return {
    Networks: wanted.Networks.filter(({ Name }) => actions.get(`network ${Name}`)?.Action === 'create').map(
      (network) => networkCreateDecoder(network, '')!,
    ),
    Secrets: payloads('secret', wanted.Secrets),
    Configs: payloads('config', wanted.Configs),
    Services: wanted.Services.map(({ Spec, Secrets, Configs }) => {
      const secrets = Secrets.map((reference) => {
        const { name, id } = objectOf('secret', reference.SecretName)
        return { ...reference, SecretName: name, SecretID: id }
      })
      const configs = Configs.map((reference) => {
        const { name, id } = objectOf('config', reference.ConfigName)
        return { ...reference, ConfigName: name, ConfigID: id }
      })
      return { Spec: withReferences(withKept(Spec, actions.get(`service ${Spec.Name}`)?.Kept), { secrets, configs }) }
    }),
    Prune: wanted.Prune,
  }
}

function sentPayload(
  { Digest, ...payload }: WantedPayload,
  action: PlannedAction | undefined,
): readonly ReleasedPayload[] {
  if (action?.Action !== 'create' && action?.Action !== 'rotate') return []
  const hasData = !payload.Driver && Digest !== DIGEST_OF_NOTHING
  const Labels = payloadLabels(payload, action.Name)
  return [{ Spec: { ...payload, Name: action.Name, Labels, ...(hasData && { Data: SOME_DATA }) } }]
}
