// The versions of a secret or config that is used beyond its stack: which one is current, and how a service gets it. A deployment changes
// only the services of its own stack, so all others keep their version until a user updates them.

import { standInOf } from '../../api/hooks/step-job.ts'
import type { Config, Secret, Service } from '../../api/objects.ts'
import type { SecretReference, ServiceSpec } from '../../api/spec.ts'
import { STACK_LABEL, sharersOf, VERSION_OF_LABEL } from '../../api/stacks/stack-plan.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import { versionNumber } from '../../planner/plan-stack.ts'
import { wholeView } from '../rbac/scoped-view.ts'
import type { StoreView } from '../store/types.ts'

export type Payload = Secret | Config
type Kind = Payload['kind']

interface Mounted {
  readonly name: string
  readonly file: NonNullable<SecretReference['File']>
}

const DEFAULT_MODE = 0o444

/** The name that stack files use for all versions of the object. */
export function baseName({ spec }: Payload): string {
  return spec.Labels?.[VERSION_OF_LABEL] ?? spec.Name ?? ''
}

/** Newest first. */
export function versionsNamed(view: StoreView, kind: Kind, base: string): readonly Payload[] {
  const all: readonly Payload[] = view.list(kind)
  const numberOf = ({ spec }: Payload): number => versionNumber(base, spec.Name ?? '')
  return all.filter((one) => baseName(one) === base).sort((a, b) => numberOf(b) - numberOf(a))
}

export function usersOf(view: StoreView, { kind, id }: Payload): readonly Service[] {
  const users = kind === 'secret' ? view.servicesUsingSecret(id) : view.servicesUsingConfig(id)
  return users.filter((service) => !standInOf(service))
}

/** Whether the files of the service's stack state the contents of this version. Otherwise the service uses it as an external one. */
export function declares({ Labels }: ServiceSpec, { spec }: Payload): boolean {
  const stack = Labels?.[STACK_LABEL]
  return stack !== undefined && (spec.Labels?.[STACK_LABEL] === stack || sharersOf(spec.Labels).includes(stack))
}

/**
 * The newest version that a stack declares and uses, or else the newest of all. A newer one that its stack does not use was rolled back.
 * @param versions newest first
 */
export function currentVersion(view: StoreView, versions: readonly Payload[]): Payload | undefined {
  return versions.find((one) => usersOf(wholeView(view), one).some(({ spec }) => declares(spec, one))) ?? versions[0]
}

/** The docker CLI creates a removed first version again, with the contents of a later one. */
export function hasSameValue(view: StoreView, a: Payload, b: Payload): boolean {
  const [first, second] = [a, b].map(({ kind, id }) => wholeView(view).get(kind, id)?.spec.Data)
  return a.id === b.id || (Boolean(first) && first === second)
}

/** The secrets and configs that the spec mounts and that its stack declares. */
export function declaredIn(view: StoreView, spec: ServiceSpec): readonly Payload[] {
  return (['secret', 'config'] as const)
    .flatMap((kind) => mountedIn(spec, kind).flatMap(({ name }): Payload | [] => view.byName(kind, name) ?? []))
    .filter((one) => declares(spec, one))
}

function mountedIn({ TaskTemplate }: ServiceSpec, kind: Kind): readonly Mounted[] {
  const { Secrets = [], Configs = [] } = TaskTemplate?.ContainerSpec ?? {}
  return kind === 'secret'
    ? Secrets.flatMap(({ SecretName: name = '', File: file }) => (file ? { name, file } : []))
    : Configs.flatMap(({ ConfigName: name = '', File: file }) => (file ? { name, file } : []))
}

/**
 * A warning for each external secret or config of which the service does not have the current version.
 * @param areExternal whether the caller knows that the spec mounts only external ones; labels may be from an earlier Compose file
 */
export function oldValuesOf(view: StoreView, spec: ServiceSpec, areExternal = false): readonly string[] {
  return (['secret', 'config'] as const).flatMap((kind) =>
    [...new Set(mountedIn(spec, kind).map(({ name }) => name))].flatMap((name) => {
      const old = view.byName(kind, name)
      if (!old || (!areExternal && declares(spec, old))) return []
      // A deployer learns the name of a newer version that it may not use yet, because it has to ask an admin for that name.
      const current = currentVersion(view, versionsNamed(wholeView(view), kind, baseName(old)))
      return current && !hasSameValue(view, current, old) ? oldValueText(view, spec, old, current.spec.Name ?? '') : []
    }),
  )
}

/**
 * Says that the service has an old value, and which command gives it the version `next` with the same targets, owners and modes.
 * @param when at what time the command works
 */
export function oldValueText(
  view: StoreView,
  spec: ServiceSpec,
  old: Payload,
  next: string,
  when = 'To give it the new one',
): string {
  const {
    kind,
    spec: { Name: name = '' },
  } = old
  const additions = mountedIn(spec, kind).flatMap((one) =>
    one.name === name ? [`--${kind}-add`, flagValue(next, one)] : [],
  )
  const update = shellText(['swarmctl', 'service', 'update', `--${kind}-rm`, name, ...additions, spec.Name ?? ''])
  const stack = spec.Labels?.[STACK_LABEL] ?? ''
  const allowed = wholeView(view).byName('stack', stack)?.exceptions[`${kind}s`] ?? []
  const head = `service ${spec.Name} still has the old value of the ${kind} ${baseName(old)}. ${when}`
  // An exception covers one version only, so that no stack gets a new value without an admin's approval.
  if (!allowed.includes(name) || allowed.includes(next)) return `${head}, run: ${update}`
  return `${head}, an admin runs: ${shellText(['swarmctl', 'stack', 'allow', stack, `--${kind}`, next])} && ${update}`
}

function flagValue(
  source: string,
  { file: { Name = '', UID = '0', GID = '0', Mode = DEFAULT_MODE } }: Mounted,
): string {
  const fields = [
    `source=${source}`,
    `target=${Name}`,
    ...(UID === '0' ? [] : [`uid=${UID}`]),
    ...(GID === '0' ? [] : [`gid=${GID}`]),
    ...(Mode === DEFAULT_MODE ? [] : [`mode=0${Mode.toString(8)}`]),
  ]
  return fields.map((field) => (/[",\n]/.test(field) ? `"${field.replaceAll('"', '""')}"` : field)).join(',')
}
