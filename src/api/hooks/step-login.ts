import { registryOfImage } from '../validation/image-reference.ts'
import type { PreStartStep } from './pre-start.ts'

/** The X-Registry-Auth header for the step's image: the service's header if both images are in the same registry, otherwise none. */
export function stepLogin(step: PreStartStep, serviceImage: string, serviceLogin: string): string {
  return registryOfImage(step.image ?? serviceImage) === registryOfImage(serviceImage) ? serviceLogin : ''
}
