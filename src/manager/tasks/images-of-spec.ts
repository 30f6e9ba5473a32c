import { preStartSteps } from '../../api/hooks/pre-start.ts'
import type { ServiceSpec } from '../../api/spec.ts'

/** The images that a service's spec names: its own, and those of its `pre_start` steps. */
export function imagesOfSpec({ Labels, TaskTemplate }: ServiceSpec): readonly string[] {
  return [TaskTemplate?.ContainerSpec?.Image, ...preStartSteps(Labels).map(({ image }) => image)].flatMap(
    (image) => image || [],
  )
}
