// The part of a plan that concerns secrets and configs beyond the stack: which version of an external one the stack gets, and who is left
// with an old value.

import type { Service } from '../../../api/objects.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import {
  ANY_STACK,
  STACK_LABEL,
  type StackPlan,
  type WantedService,
  type WantedStack,
} from '../../../api/stacks/stack-plan.ts'
import { countText } from '../../../lib/text/count-text.ts'
import { versionNumber, withReferences } from '../../../planner/plan-stack.ts'
import { wholeView } from '../../rbac/scoped-view.ts'
import {
  baseName,
  currentVersion,
  declaredIn,
  declares,
  hasSameValue,
  oldValuesOf,
  oldValueText,
  type Payload,
  usersOf,
  versionsNamed,
} from '../../specs/payload-versions.ts'
import type { StoreView } from '../../store/types.ts'

/** The most services of other stacks that a plan names for one secret or config. */
const MAX_NAMED = 20

/**
 * Chooses a version for each external secret and config. A stack keeps the version that it has, so that no other stack's deployment
 * restarts it. It gets the current one if it has none, or if a user has given that to one of its services.
 * @returns the names in the Compose file, by the ids of the chosen versions that have another name
 */
export function externalVersions(view: StoreView, stack: string, wanted: WantedStack): ReadonlyMap<string, string> {
  const chosen = new Map<string, string>()
  if (stack === ANY_STACK) return chosen
  const isUsed = (version: Payload): boolean => usersOf(view, version).some((service) => stackOf(service) === stack)
  for (const kind of ['secret', 'config'] as const) {
    const names = new Set(wanted.Services.flatMap((service) => namesIn(service, kind)))
    const declared = new Set(wanted[kind === 'secret' ? 'Secrets' : 'Configs'].map(({ Name }) => Name))
    for (const name of [...names].filter((one) => !declared.has(one))) {
      const all = versionsNamed(wholeView(view), kind, name)
      const current = currentVersion(view, all)
      // A version that the files also name directly is not a candidate: the stack wants both.
      const versions = all.filter(
        ({ id, spec: { Name = '' } }) => view.get(kind, id) && (Name === name || !names.has(Name)),
      )
      const used = versions.filter(isUsed)
      const candidates = used.length > 0 ? used : versions
      const version = candidates.find(({ id }) => id === current?.id) ?? used[0]
      if (version && version.spec.Name !== name) chosen.set(version.id, name)
    }
  }
  return chosen
}

/** Whether the object is the stack's, and only other services use it. No service of the stack then shows which version is current. */
export function isOnlyForOthers(view: StoreView, stack: string, { Services }: WantedStack, object: Payload): boolean {
  if (object.spec.Labels?.[STACK_LABEL] !== stack) return false
  if (!usersOf(wholeView(view), object).some((service) => !declares(service.spec, object))) return false
  return !Services.some((service) => namesIn(service, object.kind).includes(baseName(object)))
}

function namesIn({ Secrets, Configs }: WantedService, kind: Payload['kind']): readonly string[] {
  return kind === 'secret'
    ? Secrets.map(({ SecretName = '' }) => SecretName)
    : Configs.map(({ ConfigName = '' }) => ConfigName)
}

function stackOf({ spec }: Service): string | undefined {
  return spec.Labels?.[STACK_LABEL]
}

/** Names the services that have an old value after the deployment: those of the stack, and others that use what the stack declares. */
export function oldValueWarnings(
  view: StoreView,
  wanted: WantedStack,
  { Stack, Actions }: StackPlan,
): readonly string[] {
  if (Stack === ANY_STACK) return []
  const declared = new Set([
    ...wanted.Secrets.map(({ Name }) => `secret/${Name}`),
    ...wanted.Configs.map(({ Name }) => `config/${Name}`),
  ])
  const versions = new Map(Actions.map(({ Kind, Base, Name }) => [`${Kind}/${Base}`, Name]))
  const external = (kind: Payload['kind'], name = ''): readonly string[] =>
    declared.has(`${kind}/${name}`) ? [] : [versions.get(`${kind}/${name}`) ?? name]
  const own = wanted.Services.flatMap(({ Spec, Secrets, Configs }) => {
    const secrets = Secrets.flatMap((one) =>
      external('secret', one.SecretName).map((SecretName) => ({ ...one, SecretName })),
    )
    const configs = Configs.flatMap((one) =>
      external('config', one.ConfigName).map((ConfigName) => ({ ...one, ConfigName })),
    )
    return oldValuesOf(view, withReferences(Spec, { secrets, configs }), true)
  })
  const written = new Set(Actions.flatMap(({ Kind, Name }) => (Kind === 'service' ? Name : [])))
  const others = Actions.flatMap(({ Kind, Name, Base = '', Action }) =>
    (Kind === 'secret' || Kind === 'config') && declared.has(`${Kind}/${Base}`)
      ? leftBehind(view, Stack, written, { Kind, Name, Base, isNew: Action === 'rotate' || Action === 'create' })
      : [],
  )
  return [...own, ...others]
}

/** Names the services of other stacks that keep another value when the stack returns to these specs. */
export function rollbackWarnings(view: StoreView, stack: string, specs: readonly ServiceSpec[]): readonly string[] {
  const written = new Set(view.servicesOfStack(stack).map(({ spec }) => spec.Name ?? ''))
  return [...new Set(specs.flatMap((spec) => declaredIn(wholeView(view), spec)))].flatMap((one) =>
    leftBehind(view, stack, written, { Kind: one.kind, Name: one.spec.Name ?? '', Base: baseName(one), isNew: false }),
  )
}

/** The version of a secret or config that a stack is about to use. */
interface Chosen {
  readonly Kind: Payload['kind']
  readonly Name: string
  readonly Base: string
  /** whether the deployment has yet to create it */
  readonly isNew: boolean
}

/** @param written the services that get this version, or are removed */
function leftBehind(
  view: StoreView,
  stack: string,
  written: ReadonlySet<string>,
  { Kind, Name, Base, isNew }: Chosen,
): readonly string[] {
  const whole = wholeView(view)
  const chosen = whole.byName(Kind, Name)
  const others = versionsNamed(whole, Kind, Base)
    .filter((version) => !chosen || !hasSameValue(view, chosen, version))
    .flatMap((version) =>
      usersOf(whole, version).map((service) => {
        const isDeclared = stackOf(service) !== stack && declares(service.spec, version)
        const isAhead = isDeclared && versionNumber(Base, version.spec.Name ?? '') > versionNumber(Base, Name)
        return { version, service, isDeclared, isAhead }
      }),
    )
    .filter(({ service }) => !written.has(service.spec.Name ?? ''))
  const isVisible = ({ service }: { readonly service: Service }): boolean =>
    view.get('service', service.id) !== undefined
  // If another stack has a newer version, do not advise anyone to switch to this stack's.
  const ahead = others.filter(({ isAhead }) => isAhead)
  if (ahead.length > 0)
    return [...new Set(ahead.map((one) => (isVisible(one) ? `the stack ${stackOf(one.service)}` : 'another stack')))]
      .slice(0, MAX_NAMED)
      .map(
        (other) =>
          `${other} declares the ${Kind} ${Base} too, and has a newer value. To have one value, deploy both stacks with the same contents`,
      )
  const visible = others.filter(isVisible)
  const old = `the old value of the ${Kind} ${Base}`
  const when = isNew ? 'To give it the new one after this deployment' : undefined
  const named = visible
    .slice(0, MAX_NAMED)
    .map(({ version, service, isDeclared }) =>
      isDeclared
        ? `service ${service.spec.Name} still has ${old}, which its stack declares too. To give it the new one, deploy the stack ${stackOf(service)} with the same contents`
        : oldValueText(view, service.spec, version, Name, when),
    )
  const [more, hidden] = [visible.length - named.length, others.length - visible.length]
  return [
    ...named,
    ...(more > 0
      ? [`${old} also stays with ${countText(more, 'other service')}; later deployments will list them`]
      : []),
    ...(hidden > 0
      ? [
          `${old} stays with ${countText(hidden, 'service')} that you may not see. Ask an admin to run "swarmctl stack plan" for this stack, which shows how to update them`,
        ]
      : []),
  ]
}
