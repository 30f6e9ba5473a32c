// Classifies an update: it only scales, restarts or rolls back a service, or it deploys something new.

import { decodeLogin } from '../images/registry-login.ts'
import type { Service } from '../objects.ts'
import type { ServiceSpec } from '../spec.ts'
import { diffSpecs } from '../specs/spec-diff.ts'
import { isSameSpec, specsEqual } from '../specs/spec-equality.ts'
import { serviceSpecWithDefaults } from '../validation/defaults.ts'
import { registryOfImage, repositoryOfImage } from '../validation/image-reference.ts'
import { rollbackSpec } from './rollback-spec.ts'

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
  if (current.previousSpec && isSameSpec(rollbackSpec(current.previousSpec, current.spec), spec))
    return { kind: 'roll back', fields: [] }
  return { kind: 'deploy', fields: diffSpecs(before, after).map(({ Path }) => Path) }
}

/** Whether the specs differ at most by their scale and by forced updates. */
export function isSameVersion(a: ServiceSpec, b: ServiceSpec): boolean {
  return a === b || isSameSpec(comparable(a), comparable(b))
}

/** Normalizes what clients change when they post a spec back: defaults, and the image's name and tag. */
function comparable(spec: ServiceSpec): ServiceSpec {
  const { TaskTemplate = {}, Mode = {}, ...rest } = serviceSpecWithDefaults(spec)
  const container = TaskTemplate.ContainerSpec ?? {}
  return {
    ...rest,
    TaskTemplate: {
      ...TaskTemplate,
      ForceUpdate: 0,
      ContainerSpec: { ...container, Image: spelledOut(container.Image ?? '') },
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
