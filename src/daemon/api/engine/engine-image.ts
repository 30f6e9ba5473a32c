// An image as an engine describes it. Engines with different image stores give the same image different ids: the classic store uses the
// digest of the configuration, containerd's the digest of the manifest. Layers and configuration are the same in both, so they identify
// the image.

import { isDeepStrictEqual } from 'node:util'
import { parseTime } from '../../../lib/clock.ts'
import type { Engine } from './engine.ts'
import { asList, asObject, asText, type JsonObject, parseJson } from './engine-json.ts'

/** An image for one platform. */
export interface ImageContent {
  readonly os: string
  /** in Go's words; for 32-bit Arm with its version: `arm/v7` */
  readonly architecture: string
  /** DiffIDs, lowest layer first */
  readonly layers: readonly string[]
  readonly created: string
  readonly config: JsonObject
}

export interface EngineImage extends ImageContent {
  readonly id: string
  readonly tags: readonly string[]
  /** Whether containerd's store has the file of each layer; undefined for the classic store, and before Engine 28, which do not say. */
  readonly isComplete: boolean | undefined
}

/** The fields that decide how a container of the image runs. */
const CONFIG_FIELDS = [
  ...['Env', 'Cmd', 'Entrypoint', 'WorkingDir', 'User', 'ExposedPorts', 'Volumes', 'Labels'],
  ...['StopSignal', 'Healthcheck', 'Shell', 'OnBuild'],
]
/** The first API version that lists an image's manifests. */
const MANIFESTS_MINOR = 48

/** undefined if the engine has no such image */
export async function engineImage(engine: Engine, reference: string): Promise<EngineImage | undefined> {
  const path = `/images/${encodeURIComponent(reference)}/json?manifests=1`
  const answer = await engine.get(await engine.versionedPath(MANIFESTS_MINOR, path))
  if (answer.status !== 200) return undefined
  const { Id, RepoTags, Os, Architecture, Variant, RootFS, Created, Config, Manifests } = asObject(
    parseJson(answer.body),
  )
  const content = imageContent({
    os: Os,
    architecture: Architecture,
    variant: Variant,
    created: Created,
    config: Config,
    rootfs: { diff_ids: asObject(RootFS).Layers },
  })
  const isOwn = ({ ImageData }: JsonObject): boolean =>
    asObject(asObject(ImageData).Platform).architecture === Architecture
  const manifests = asList(Manifests).map(asObject)
  const isComplete = manifests.length === 0 ? undefined : manifests.some((one) => isOwn(one) && one.Available === true)
  return { ...content, id: asText(Id), tags: asList(RepoTags).map(asText), isComplete }
}

/** Reads the configuration of an image, as an archive or a registry has it. */
export function imageContent({ os, architecture, variant, created, config, rootfs }: JsonObject): ImageContent {
  const fields = asObject(config)
  return {
    os: asText(os),
    architecture: architecture === 'arm' && variant ? `arm/${asText(variant)}` : asText(architecture),
    layers: asList(asObject(rootfs).diff_ids).map(asText),
    created: asText(created),
    config: Object.fromEntries(
      CONFIG_FIELDS.map((field) => [field, fields[field]] as const).filter(([, value]) => !isEmpty(value)),
    ),
  }
}

/** `id` is that of `wanted` on its own engine. It does not decide alone, because it stands for all platforms of an image. */
export function isSameImage(found: EngineImage, wanted: ImageContent, id: string): boolean {
  if (found.isComplete === false || !isDeepStrictEqual(found.layers, wanted.layers)) return false
  // Engines differ in how they write a missing time.
  const timeOf = ({ created }: ImageContent): number => Math.max(0, parseTime(created) || 0)
  const rest = (image: ImageContent) => [image.architecture, timeOf(image), image.config]
  return found.id === id || isDeepStrictEqual(rest(found), rest(wanted))
}

/** Engines write an unset field as null, as an empty value, or not at all. */
function isEmpty(value: unknown): boolean {
  return value === undefined || value === null || value === '' || Object.keys(Object(value)).length === 0
}

export async function hasContainerdStore(engine: Engine): Promise<boolean> {
  const { DriverStatus } = asObject(parseJson((await engine.get(await engine.versionedPath(41, '/info'))).body))
  return asList(DriverStatus).some((entry) => asText(asList(entry)[1]).startsWith('io.containerd.snapshotter'))
}
