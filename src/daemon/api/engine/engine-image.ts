// An image as an engine describes it.

import { isDeepStrictEqual } from 'node:util'
import { type ImageContent, inspectedContent } from '../../../api/images/image-content.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import { unlessRefused } from '../../../worker/docker/docker-over.ts'
import type { Engine } from '../../engine/engine.ts'
import { asList, asObject, asText, type JsonObject } from '../../engine/engine-json.ts'

export interface EngineImage extends ImageContent {
  readonly id: string
  readonly tags: readonly string[]
  /**
   * Whether containerd's image store has the files of all layers. undefined if the engine does not report this: with the classic image
   * store, and before Engine 28.
   */
  readonly isComplete: boolean | undefined
}

/** The first API version that lists an image's manifests. */
const MANIFESTS_MINOR = 48

/** Inspects an image on the engine; undefined if the engine has no such image. */
export async function engineImage(engine: Engine, reference: string): Promise<EngineImage | undefined> {
  const image = engine.docker(undefined, MANIFESTS_MINOR).getImage(encodeURIComponent(reference))
  const found = await image.inspect({ manifests: true }).catch(unlessRefused)
  if (!found) return undefined
  const inspected = asObject(found)
  const { Id, RepoTags, Architecture, Manifests } = inspected
  const isOwn = ({ ImageData }: JsonObject): boolean =>
    asObject(asObject(ImageData).Platform).architecture === Architecture
  const manifests = asList(Manifests).map(asObject)
  const isComplete = manifests.length === 0 ? undefined : manifests.some((one) => isOwn(one) && one.Available === true)
  return { ...inspectedContent(inspected), id: asText(Id), tags: asList(RepoTags).map(asText), isComplete }
}

/**
 * Whether `found` is the same image as `wanted`. The layers are compared even if the ids are equal, because one id covers all platforms of
 * an image.
 * @param id the id that `wanted` has on the engine that it comes from
 */
export function isSameImage(found: EngineImage, wanted: ImageContent, id: string): boolean {
  if (found.isComplete === false || !isDeepStrictEqual(found.layers, wanted.layers)) return false
  // Engines differ in how they write a missing time.
  const timeOf = ({ created }: ImageContent): number => Math.max(0, parseTime(created) || 0)
  const rest = (image: ImageContent) => [image.architecture, timeOf(image), image.config]
  return found.id === id || isDeepStrictEqual(rest(found), rest(wanted))
}

export async function hasContainerdStore(engine: Engine): Promise<boolean> {
  const { DriverStatus } = asObject(await engine.docker().info().catch(unlessRefused))
  return asList(DriverStatus).some((entry) => asText(asList(entry)[1]).startsWith('io.containerd.snapshotter'))
}
