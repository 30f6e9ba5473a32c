// Removes those fields of a service's spec that the client's API version does not have, as dockerd does. An old client that reads a spec,
// changes it and writes it back must not set fields that it cannot show.

import type { ContainerSpec, Placement, ResourceRequirements, ServiceSpec } from '../../../../api/spec.ts'

function without<T extends object>(object: T, ...names: readonly (keyof T)[]): T {
  const kept = { ...object }
  for (const name of names) delete kept[name]
  return kept
}

function container(spec: ContainerSpec, minor: number): ContainerSpec {
  let kept = spec
  if (minor < 40) {
    kept = without(kept, 'Sysctls')
    const privileges = kept.Privileges
    if (privileges?.CredentialSpec?.Config !== undefined) {
      kept = { ...kept, Privileges: { ...privileges, CredentialSpec: without(privileges.CredentialSpec, 'Config') } }
    }
    if (kept.Configs !== undefined) kept = { ...kept, Configs: kept.Configs.map((each) => without(each, 'Runtime')) }
  }
  if (minor < 41) kept = without(kept, 'CapabilityAdd', 'CapabilityDrop', 'Ulimits')
  if (minor < 44) {
    if (kept.Privileges !== undefined) {
      kept = { ...kept, Privileges: without(kept.Privileges, 'Seccomp', 'AppArmor', 'NoNewPrivileges') }
    }
    if (kept.Healthcheck !== undefined) kept = { ...kept, Healthcheck: without(kept.Healthcheck, 'StartInterval') }
  }
  if (minor < 46) {
    kept = without(kept, 'OomScoreAdj')
    if (kept.Mounts !== undefined) {
      kept = {
        ...kept,
        Mounts: kept.Mounts.map((mount) =>
          mount.TmpfsOptions === undefined ? mount : { ...mount, TmpfsOptions: without(mount.TmpfsOptions, 'Options') },
        ),
      }
    }
  }
  return kept
}

function resources(spec: ResourceRequirements, minor: number): ResourceRequirements {
  return minor < 41 && spec.Limits !== undefined ? { ...spec, Limits: without(spec.Limits, 'Pids') } : spec
}

function placement(spec: Placement, minor: number): Placement {
  return minor < 40 ? without(spec, 'MaxReplicas') : spec
}

export function specForVersion(spec: ServiceSpec, minor: number): ServiceSpec {
  // Up to API version 1.43, networks could also be in the service's spec instead of its task template.
  const placed = minor >= 44 ? without(spec, 'Networks') : spec
  if (minor >= 46 || placed.TaskTemplate === undefined) return placed
  const task = placed.TaskTemplate
  return {
    ...placed,
    TaskTemplate: {
      ...task,
      ...(task.ContainerSpec === undefined ? {} : { ContainerSpec: container(task.ContainerSpec, minor) }),
      ...(task.Resources === undefined ? {} : { Resources: resources(task.Resources, minor) }),
      ...(task.Placement === undefined ? {} : { Placement: placement(task.Placement, minor) }),
    },
    ...(minor < 41 && placed.Mode !== undefined ? { Mode: without(placed.Mode, 'ReplicatedJob', 'GlobalJob') } : {}),
  }
}

/** The keys of a Compose file that need a newer API than 1.41, with the first engine that has it. */
const NEWER_KEYS: readonly (readonly [key: string, engine: number, read: (spec: ContainerSpec) => unknown])[] = [
  ['start_interval', 25, ({ Healthcheck }) => Healthcheck?.StartInterval],
  ['security_opt', 25, ({ Privileges }) => Privileges?.Seccomp ?? Privileges?.AppArmor ?? Privileges?.NoNewPrivileges],
  ['oom_score_adj', 27, ({ OomScoreAdj }) => OomScoreAdj],
]

/** Names the keys that a deployment with this API version leaves out. */
export function droppedKeyWarnings({ Name, TaskTemplate }: ServiceSpec, minor: number): readonly string[] {
  const given = TaskTemplate?.ContainerSpec ?? {}
  const kept = container(given, minor)
  return NEWER_KEYS.filter(([, , read]) => read(given) && !read(kept)).map(
    ([key, engine]) =>
      `service ${Name}: ignoring ${key}, which needs Docker Engine ${engine} on the manager (the API version in use is 1.${minor})`,
  )
}
