// Starts a copy's new services on the images that have written their data. A tag such as `postgres` may stand for a newer major version by
// now, which could not read that data or would convert it. Pure.

import { parseBuiltImage } from '../../../../api/images/built-image.ts'
import { isImageId } from '../../../../api/images/image-id.ts'
import { imageVolumeMount, imageVolumePaths } from '../../../../api/mounts/image-volumes.ts'
import { externalHost } from '../../../../api/services/external-host.ts'
import { pullPolicy } from '../../../../api/services/service-labels.ts'
import type { ServiceSpec } from '../../../../api/spec.ts'
import { IMAGE_VOLUME_LABEL } from '../../../../api/stacks/project-files.ts'
import { STACK_IMAGE_LABEL } from '../../../../api/stacks/stack-plan.ts'
import { displayImage, withDefaultTag } from '../../../../api/validation/image-reference.ts'
import { type DesiredStack, withImage, withSpecs } from '../desired-stack.ts'
import { lastImage } from '../last-image.ts'
import { type CopySite, nameInSource, specInSource } from './copy-site.ts'

/** @param current the copy's services, which keep their images as in any deployment */
export function withSourceImages(site: CopySite, desired: DesiredStack, current: readonly ServiceSpec[]): DesiredStack {
  return withSpecs(desired, (spec) => {
    const { Name = '' } = spec
    const isNew = !current.some((one) => one.Name === Name)
    const image = isNew && !desired.alwaysResolved?.includes(Name) && sourceImage(site, spec)
    return image ? withImage(spec, image) : spec
  })
}

/** The exact image of the service in the source, if the file names the same one, and the copy's data is not from another. */
export function sourceImage(site: CopySite, spec: ServiceSpec): string | undefined {
  const tag = tagOf(spec)
  if (externalHost(spec) || parseBuiltImage(imageOf(spec)) || pullPolicy(spec.Labels) === 'never') return undefined
  if (tag.includes('@') || (!site.isFilling && lastImage(site.volumes, spec.Name ?? ''))) return undefined
  const running = specInSource(site, spec)
  const ran = lastImage(site.volumes, nameInSource(site, spec.Name)) ?? ''
  const isExact = (image: string): boolean =>
    isImageId(image)
      ? running !== undefined && tagOf(running) === tag
      : image.includes('@') && displayImage(image) === tag
  return [imageOf(running), ran].find(isExact)
}

/** The `VOLUME`s of its image in which the service has data in the source. After `up --detach` or `down`, only the volumes tell. */
export function sourceImageVolumes(site: CopySite, spec: ServiceSpec): readonly string[] {
  const listed = imageVolumePaths(specInSource(site, spec)?.TaskTemplate?.ContainerSpec)
  if (listed.length > 0) return listed
  const service = nameInSource(site, spec.Name)
  return site.volumes.flatMap(({ Labels, Targets }) =>
    Object.hasOwn(Targets, service) ? (Labels[IMAGE_VOLUME_LABEL] ?? []) : [],
  )
}

/** A service that has those `VOLUME`s as volumes of the copy. */
export function asInSource(site: CopySite, spec: ServiceSpec): ServiceSpec {
  const Mounts = sourceImageVolumes(site, spec).map((path) => imageVolumeMount(site.stack, spec.Name ?? '', path))
  return { TaskTemplate: { ContainerSpec: { Mounts } } }
}

function tagOf({ Labels }: ServiceSpec): string {
  return withDefaultTag(Labels?.[STACK_IMAGE_LABEL] ?? '')
}

function imageOf(spec: ServiceSpec | undefined): string {
  return spec?.TaskTemplate?.ContainerSpec?.Image ?? ''
}
