// Finds out before a deployment what the cluster would refuse halfway through it, so that a refused stack changes nothing.

import { LIMITS } from '../../../api/limits.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import type { PlannedAction, WantedStack } from '../../../api/stacks/stack-plan.ts'
import { storedServiceSpec } from '../../../api/validation/defaults.ts'
import { validateFileName } from '../../../api/validation/names.ts'
import { validateNetworkSpec } from '../../../api/validation/object-checks.ts'
import { networkCreateDecoder, networkSpecOf } from '../../../api/validation/object-decoders.ts'
import { invalidArgument, withoutGrpcPrefix } from '../../../api/validation/refusal.ts'
import { checkCount, validateLabelSize, validateServiceSize } from '../../../api/validation/sizes.ts'
import { CodedError } from '../../../lib/errors.ts'
import { TemplateBudget } from '../../../lib/go-text/template/template-budget.ts'
import { withReferences } from '../../../planner/plan-stack.ts'
import { checkIngress } from '../../addresses/port-checks.ts'
import { checkExternal } from '../../specs/external-checks.ts'
import { validateServiceRequest, validateServiceSpec } from '../../specs/service-spec.ts'
import { checkSharing } from '../../specs/sharing-checks.ts'
import { checkStart } from '../../specs/start-checks.ts'
import type { StoreView } from '../../store/types.ts'
import { checkScaleUp } from '../services/check-scale-up.ts'

/** Checks the stack's size. Call this before planning, whose cost grows with the size. @throws {CodedError} INVALID_ARGUMENT */
export function checkStackSize(view: StoreView, { Networks, Secrets, Configs, Services }: WantedStack): void {
  const lists = { networks: Networks, secrets: Secrets, configs: Configs, services: Services }
  for (const [kind, { length }] of Object.entries(lists)) checkCount(`${kind} in a stack`, LIMITS.stackObjects, length)
  for (const { Spec } of Services) {
    naming('service', Spec.Name, () => validateServiceSize(Spec, view.byName('service', Spec.Name ?? '')?.spec))
  }
}

/** @throws {CodedError} INVALID_ARGUMENT with the first object that would be refused */
export function checkSteps(view: StoreView, wanted: WantedStack, actions: readonly PlannedAction[]): void {
  const networks = new Map(wanted.Networks.map((network) => [network.Name, network]))
  const byName = (payloads: WantedStack['Secrets']) => new Map(payloads.map((payload) => [payload.Name, payload]))
  const payloads = { secret: byName(wanted.Secrets), config: byName(wanted.Configs) }
  const specs = new Map(wanted.Services.map((service) => [service.Spec.Name, sentSpec(service)]))
  const all = [...specs.values()]
  const keepingScale = new Set(wanted.Services.flatMap(({ Spec, KeepScale }) => (KeepScale ? [Spec.Name] : [])))
  const newNetworks = actions
    .filter(({ Kind, Action }) => Kind === 'network' && Action === 'create')
    .flatMap(({ Name }) => naming('network', Name, () => networkCreateDecoder(networks.get(Name), '')) ?? [])
    .map(networkSpecOf)
  const budget = new TemplateBudget(LIMITS.serviceTemplateCharacters)
  for (const { Kind, Name, Action, Base = '' } of actions) {
    naming(Kind, Name, () => {
      if (Kind === 'service') {
        const spec = specs.get(Name)
        if (!spec) return
        validateServiceRequest(spec)
        const [stored, before] = [storedServiceSpec(spec, Name), view.byName('service', Name)?.spec]
        validateServiceSpec(stored, { budget, before })
        checkStart(view, stored, before)
        checkExternal(view, stored, view.byName('service', Name), newNetworks)
        checkIngress(view, spec)
        const scaled = before && keepingScale.has(Name) ? { ...stored, Mode: before.Mode ?? {} } : stored
        checkSharing(view, scaled, all)
        checkScaleUp(view, scaled)
      } else if (Action !== 'create' && Action !== 'rotate') return
      else if (Kind === 'network') {
        // The engine creates networks of other drivers, by its own rules.
        const body = networkCreateDecoder(networks.get(Name), '')
        if (body && (body.Driver || 'overlay') === 'overlay') validateNetworkSpec(networkSpecOf(body))
      } else {
        validateFileName(Name)
        validateLabelSize(payloads[Kind].get(Base)?.Labels)
      }
    })
  }
}

/** The spec as the client will send it, with invented ids for secrets and configs. */
function sentSpec({ Spec, Secrets, Configs }: WantedStack['Services'][number]): ServiceSpec {
  return withReferences(Spec, {
    secrets: Secrets.map((reference) => ({ ...reference, SecretID: reference.SecretName ?? '' })),
    configs: Configs.map((reference) => ({ ...reference, ConfigID: reference.ConfigName ?? '' })),
  })
}

/** Runs `check`, and prefixes its refusal with the object's kind and name. */
export function naming<T>(kind: string, name: string | undefined, check: () => T): T {
  try {
    return check()
  } catch (error) {
    if (!(error instanceof CodedError)) throw error
    throw invalidArgument(`${kind} ${name}: ${withoutGrpcPrefix(error.message)}`)
  }
}
