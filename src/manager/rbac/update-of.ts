// Classifies an update: it only scales, restarts or rolls back a service, or it deploys something new.

import { serviceSpecWithDefaults } from '../../api/defaults.ts'
import type { Service } from '../../api/objects.ts'
import { decodeLogin } from '../../api/registry-login.ts'
import type { MountSpec, ServiceSpec } from '../../api/spec.ts'
import { diffSpecs } from '../../api/spec-diff.ts'
import { isRecord, specsEqual } from '../../api/spec-equality.ts'
import { registryOfImage, repositoryOfImage } from '../../api/validation/image-reference.ts'
import { compareText } from '../../lib/text/compare-text.ts'

/** The parts of a service that an update can change. If `registryAuth` is absent, the stored registry login stays. */
export type Deployed = Pick<Service, 'spec'> & Partial<Pick<Service, 'registryAuth'>>

export interface Update {
  readonly kind: 'scale or restart' | 'roll back' | 'deploy'
  /** for the kind `deploy`: the paths of the changed fields */
  readonly fields: readonly string[]
}

export const DEPLOYMENT: Update = { kind: 'deploy', fields: [] }

export function updateOf(current: Service, { spec, registryAuth }: Deployed): Update {
  const isKnownLogin =
    registryAuth === undefined ||
    [current.registryAuth, current.previousRegistryAuth].some((one) =>
      specsEqual(decodeLogin(one), decodeLogin(registryAuth)),
    )
  if (!isKnownLogin) return { kind: 'deploy', fields: ['the registry login'] }
  const [before, after] = [comparable(current.spec), comparable(spec)]
  if (isSameSpec(before, after)) return { kind: 'scale or restart', fields: [] }
  if (current.previousSpec && isSameSpec(current.previousSpec, spec)) return { kind: 'roll back', fields: [] }
  return { kind: 'deploy', fields: diffSpecs(before, after).map(({ Path }) => Path) }
}

/** Whether the specs differ at most by their scale and by forced updates. */
export function isSameVersion(a: ServiceSpec, b: ServiceSpec): boolean {
  return a === b || isSameSpec(comparable(a), comparable(b))
}

export function isSameSpec(a: ServiceSpec, b: ServiceSpec): boolean {
  return a === b || (specsEqual(a, b) && specsEqual(exact(a), exact(b)))
}

/**
 * If the update only scales or restarts the service, restores the stored order of mounts and ulimits, which `service update` sorts.
 * Otherwise the new order would replace all tasks, now and again at the next deployment.
 */
export function withStoredOrder(current: Service, spec: ServiceSpec): ServiceSpec {
  const { TaskTemplate: task, Mode } = current.spec
  const { Mounts, Ulimits } = task?.ContainerSpec ?? {}
  const isAsked = !specsEqual(Mode, spec.Mode) || (task?.ForceUpdate ?? 0) !== (spec.TaskTemplate?.ForceUpdate ?? 0)
  if (!isAsked || !(Mounts || Ulimits) || updateOf(current, { spec }).kind !== 'scale or restart') return spec
  const ContainerSpec = { ...spec.TaskTemplate?.ContainerSpec, ...(Mounts && { Mounts }), ...(Ulimits && { Ulimits }) }
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec } }
}

function byTarget(mounts: readonly MountSpec[]): readonly MountSpec[] {
  return mounts.toSorted((a, b) => compareText(a.Target ?? '', b.Target ?? ''))
}

/** Normalizes what clients change when they post a spec back: defaults, the order of ulimits and mounts, and the image's name and tag. */
function comparable(spec: ServiceSpec): ServiceSpec {
  const { TaskTemplate = {}, Mode = {}, ...rest } = serviceSpecWithDefaults(spec)
  const { Ulimits = [], Mounts = [], ...container } = TaskTemplate.ContainerSpec ?? {}
  const sorted = Ulimits.toSorted((a, b) => compareText(a.Name ?? '', b.Name ?? ''))
  return {
    ...rest,
    TaskTemplate: {
      ...TaskTemplate,
      ForceUpdate: 0,
      ContainerSpec: {
        ...container,
        Image: spelledOut(container.Image ?? ''),
        Ulimits: sorted,
        Mounts: byTarget(Mounts),
      },
    },
    Mode: {
      ...Mode,
      ...(Mode.Replicated && { Replicated: {} }),
      ...(Mode.ReplicatedJob && { ReplicatedJob: { ...Mode.ReplicatedJob, TotalCompletions: 0 } }),
    },
  }
}

/** The same text for `nginx`, `nginx:latest` and `docker.io/library/nginx`. */
function spelledOut(image: string): string {
  const tagged = repositoryOfImage(image) === image ? `${image}:latest` : image
  return `${registryOfImage(image)} ${tagged.replace(/^(docker\.io\/)?(library\/(?!.*\/))?/, '')}`
}

/**
 * Prefixes the values of labels and options, so that none is empty. `specsEqual` treats an empty value as absent, but a label or an option
 * can have an effect even with an empty value.
 */
function exact(value: unknown, field = ''): unknown {
  if (Array.isArray(value)) return value.map((item) => exact(item))
  if (!isRecord(value)) return value
  const isMap = ['Labels', 'Options', 'Sysctls', 'DriverOpts'].includes(field)
  return Object.fromEntries(
    Object.entries(value).map(([name, one]) => [name, isMap ? `=${String(one)}` : exact(one, name)]),
  )
}
