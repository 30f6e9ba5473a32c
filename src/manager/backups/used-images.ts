// Lists the images that the cluster's services, and rollbacks of them, may need.

import { preStartSteps } from '../../api/hooks/pre-start.ts'
import { externalHost } from '../../api/services/external-host.ts'
import { pullPolicy } from '../../api/services/service-labels.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { specsOfReleases } from '../specs/release-needs.ts'
import type { StoreView } from '../store/types.ts'

export interface ImageUse {
  readonly name: string
  /** the service's stack, or else its id */
  readonly owner: string
  /** Whether the service's present spec names the image. */
  readonly isCurrent: boolean
  readonly isNeverPulled: boolean
}

/** Leaves out images that are named by a digest, which only a registry gives. */
export function usedImages(view: StoreView): readonly ImageUse[] {
  const ofServices = view
    .list('service')
    .flatMap(({ id, spec, previousSpec, schedule }) => [
      ...usesOf(spec, id, true),
      ...[previousSpec, schedule?.runTemplate?.spec].flatMap((other) => (other ? usesOf(other, id, false) : [])),
    ])
  return [...ofServices, ...specsOfReleases(view).flatMap((spec) => usesOf(spec, '', false))]
}

function usesOf(spec: ServiceSpec, id: string, isCurrent: boolean): readonly ImageUse[] {
  if (externalHost(spec)) return []
  const { Labels, TaskTemplate } = spec
  const names = [TaskTemplate?.ContainerSpec?.Image, ...preStartSteps(Labels).map(({ image }) => image)]
  const use = { owner: Labels?.[STACK_LABEL] || id, isCurrent, isNeverPulled: pullPolicy(Labels) === 'never' }
  return names.flatMap((name) => (name && !name.includes('@') ? { name, ...use } : []))
}
