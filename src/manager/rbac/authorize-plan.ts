// Applies a caller's rights to the plan of a deployment. All steps are authorized before the first is applied, so that a stack that breaks
// a rule changes nothing.

import type { Rights } from '../../api/rbac/rights.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import type { PlannedAction, WantedService, WantedStack } from '../../api/stacks/stack-plan.ts'
import { storedServiceSpec } from '../../api/validation/defaults.ts'
import { networkCreateDecoder, networkSpecOf } from '../../api/validation/object-decoders.ts'
import { payloadLabels, withKept, withReferences } from '../../planner/plan-stack.ts'
import { findOptional } from '../store/lookup.ts'
import type { StoreView } from '../store/types.ts'
import { type Asker, authorizeRemoval, authorizeWanted, type Wanted } from './authorize-change.ts'
import { HIDDEN, withHiddenValues } from './hidden-values.ts'
import { isAllowable } from './rules/violation.ts'
import { readingView, wholeView } from './scoped-view.ts'

/**
 * @param view what the caller sees, so that a hidden object counts as one that does not exist yet
 * @throws {CodedError} as `authorizeChange`
 */
export function authorizePlan(
  view: StoreView,
  asker: Asker,
  stack: WantedStack,
  actions: readonly PlannedAction[],
): void {
  const whole = wholeView(view)
  const wanted = wantedObjects(view, asker.rights, stack, actions)
  const planned = actions.flatMap(({ Kind, Action, Name }) => (Kind === 'service' && Action === 'create' ? Name : []))
  const check = (action: PlannedAction): void => {
    const { Kind, Action, ID = '' } = action
    const stored = Action === 'rotate' ? undefined : view.get(Kind, ID)
    // Removals are checked only for services. A client that may not remove an unused network, secret or config skips that removal.
    if (Action === 'remove' && stored?.kind === 'service') authorizeRemoval(whole, asker, stored)
    if (Action === 'create' || Action === 'update' || Action === 'rotate')
      authorizeWanted(whole, asker, wanted(action), stored, { planned })
  }
  // Refusals that a stack exception could lift are reported last, so that no admin grants an exception to a stack that would fail anyway.
  let allowable: Error | undefined
  for (const action of actions) {
    try {
      check(action)
    } catch (error) {
      if (!isAllowable(error)) throw error
      allowable ??= error
    }
  }
  if (allowable) throw allowable
}

/** Returns a function that gives the object which an action would store. A reference to an object that does not exist yet has no id. */
export function wantedObjects(
  view: StoreView,
  rights: Rights,
  { Networks, Secrets, Configs, Services }: WantedStack,
  actions: readonly PlannedAction[],
): (action: PlannedAction) => Wanted {
  const byName = <T extends { readonly Name: string }>(all: readonly T[]) => new Map(all.map((one) => [one.Name, one]))
  const [networks, payloads] = [byName(Networks), { secret: byName(Secrets), config: byName(Configs) }]
  const services = new Map(Services.map((service) => [service.Spec.Name, service]))
  const versions = new Map(actions.map(({ Kind, Base, Name }) => [`${Kind}/${Base}`, Name]))
  const payloadOf: PayloadOf = (kind, base = '') => {
    const name = versions.get(`${kind}/${base}`) ?? base
    return { name, id: view.byName(kind, name)?.id ?? '' }
  }
  return ({ Kind: kind, Name, Base = '', Kept, ID = '', Labels }) => {
    if (kind === 'network') return { kind, spec: networkSpecOf(networkCreateDecoder(networks.get(Name), '')!) }
    if (kind === 'service') {
      const sent = withKept(resolvedSpec(view, services.get(Name)!, payloadOf), Kept)
      return { kind, spec: storedServiceSpec(withHiddenValues(sent, view.get(kind, ID)?.spec, rights), Name) }
    }
    if (Base === '') return { kind, spec: { Name, Labels: Labels ?? {} } }
    const { Digest: _digest, ...payload } = payloads[kind].get(Base)!
    return { kind, spec: { ...payload, Name, Labels: Labels ?? payloadLabels(payload, Name) } }
  }
}

type PayloadOf = (kind: 'secret' | 'config', base: string | undefined) => { readonly name: string; readonly id: string }

/** The service's spec with the ids of those of its networks, secrets and configs that exist already. */
function resolvedSpec(view: StoreView, { Spec, Secrets, Configs }: WantedService, payloadOf: PayloadOf): ServiceSpec {
  const spec = withReferences(Spec, {
    secrets: Secrets.map((reference) => {
      const { name, id } = payloadOf('secret', reference.SecretName)
      return { ...reference, SecretName: name, SecretID: id }
    }),
    configs: Configs.map((reference) => {
      const { name, id } = payloadOf('config', reference.ConfigName)
      return { ...reference, ConfigName: name, ConfigID: id }
    }),
  })
  const Networks = (spec.TaskTemplate?.Networks ?? spec.Networks ?? []).map(({ Target = '', ...attachment }) => {
    const isOfNode = ['host', 'bridge', 'none'].includes(Target)
    return { ...attachment, Target: findOptional(view, 'network', Target)?.id ?? (isOfNode ? Target : '') }
  })
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, Networks } }
}

export function shownActions(view: StoreView, actions: readonly PlannedAction[]): readonly PlannedAction[] {
  const [whole, reading] = [wholeView(view), readingView(view)]
  if (reading === whole) return actions
  return actions.map((action) => {
    const { Kind, ID = '', Changes } = action
    if (Changes.length === 0) return action
    const hidden = textsIn(whole.get(Kind, ID)?.spec)
    for (const text of textsIn(reading.get(Kind, ID)?.spec)) hidden.delete(text)
    const shown = (before: unknown): unknown =>
      JSON.parse(JSON.stringify(before, (_, value: unknown) => (hidden.has(value) ? HIDDEN : value)))
    return {
      ...action,
      Changes: Changes.map((one) => (one.Before === undefined ? one : { ...one, Before: shown(one.Before) })),
    }
  })
}

function textsIn(value: unknown, texts = new Set<unknown>()): Set<unknown> {
  if (typeof value === 'string') texts.add(value)
  else if (typeof value === 'object' && value !== null) for (const inner of Object.values(value)) textsIn(inner, texts)
  return texts
}
