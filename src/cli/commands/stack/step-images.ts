// Pins the images of `pre_start` steps to their digests, as image-digest.ts does for the service's own image.

import { PRE_START_LABEL, type PreStartJson, preStartSteps } from '../../../api/hooks/pre-start.ts'
import { hasCredentials } from '../../../api/registry-login.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { registryOfImage } from '../../../api/validation/image-reference.ts'
import type { Context } from '../../command.ts'
import type { ApiClient } from '../../docker/client.ts'
import { withDefaultTag } from '../../docker/reference.ts'
import { registryAuth } from '../../docker/registry-auth.ts'
import { type ImageOptions, resolveImage } from '../service/image-digest.ts'

interface StepImageOptions extends Omit<ImageOptions, 'query' | 'registryAuth'> {
  readonly resolve: 'always' | 'changed' | 'never'
  readonly sendAuth: boolean
}

/**
 * Returns the spec with a digest for each step's image. If the registry is not asked or does not answer, a step keeps its deployed digest,
 * so that deploying an unchanged Compose file does not run the step again.
 */
export async function pinStepImages(
  context: Context,
  client: ApiClient,
  spec: ServiceSpec,
  { resolve, sendAuth, deployed: current, ...shared }: StepImageOptions,
): Promise<{ readonly spec: ServiceSpec; readonly warning: string }> {
  const { Labels: labels = {}, TaskTemplate: task } = spec
  const images = new Set(preStartSteps(labels).flatMap(({ image }) => image ?? []))
  if (images.size === 0) return { spec, warning: '' }
  const deployed = preStartSteps(current?.Labels).flatMap(({ image }) => image ?? [])
  const pinned = new Map<string | undefined, string>()
  let warning = ''
  for (const image of images) {
    const kept = deployed.find((one) => [one, one.split('@')[0]].includes(withDefaultTag(image)))
    const query = resolve === 'always' || (resolve === 'changed' && kept === undefined)
    const login = sendAuth ? await registryAuth(context, image) : ''
    const specOf = (Image: string): ServiceSpec => ({ Labels: labels, TaskTemplate: { ContainerSpec: { Image } } })
    const options = { ...shared, query, registryAuth: login, deployed: kept === undefined ? undefined : specOf(kept) }
    const found = await resolveImage(context, client, specOf(query ? image : (kept ?? image)), options)
    pinned.set(image, found.spec.TaskTemplate?.ContainerSpec?.Image ?? image)
    warning += found.warning ?? ''
    if (hasCredentials(login) && registryOfImage(image) !== registryOfImage(task?.ContainerSpec?.Image ?? ''))
      warning += `image ${image} of a pre_start step is pulled without a login:\nthe nodes get only the login for the registry of the service's image.\n`
  }
  const steps = (JSON.parse(labels[PRE_START_LABEL]!) as readonly PreStartJson[]).map((step) =>
    pinned.has(step.image) ? { ...step, image: pinned.get(step.image) } : step,
  )
  return { spec: { ...spec, Labels: { ...labels, [PRE_START_LABEL]: JSON.stringify(steps) } }, warning }
}
