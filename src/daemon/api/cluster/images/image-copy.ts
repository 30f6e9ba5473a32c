// Copies an image from one engine to another, without the layers that the other has. The copy is tagged only when it is complete and
// matches the original.

import { parseBuiltImage } from '../../../../api/images/built-image.ts'
import { fingerprint, type ImageContent } from '../../../../api/images/image-content.ts'
import type { PushLine } from '../../../../api/images/json.ts'
import type { Platform } from '../../../../api/spec.ts'
import { CodedError, errorCode } from '../../../../lib/errors.ts'
import type { Engine } from '../../../engine/engine.ts'
import {
  commonLayers,
  completeImages,
  type EngineImage,
  engineImage,
  isSameImage,
  loadImage,
  NOT_LOADED,
  saveImage,
  tagImage,
} from '../../engine/image-store.ts'
import { type ArchivePlan, planArchive, planBareArchive, rewriteArchive } from './image-archive.ts'
import { type ImageContents, type ImageVariant, imageContents } from './image-contents.ts'
import { isNative, variantFor } from './image-platform.ts'

export interface ImageSource {
  readonly image: EngineImage
  /** the name that the copy gets */
  readonly name: string
  /**
   * If true, only the image's configuration and layers are sent, because the source is not trusted. Built images are always sent this way.
   */
  readonly isBare?: boolean
  /** Returns the platforms and files in the image's archive. The first call reads the image. */
  readonly contents: () => Promise<ImageContents>
  /** Loads the planned archive into the engine `to`, and returns the names and ids of the loaded images. */
  readonly send: (plan: ArchivePlan, to: Engine, onBytes: (count: number) => void) => Promise<readonly string[]>
}

export function imageSource(engine: Engine, image: EngineImage, name: string): ImageSource {
  const saved = savedName(image, name)
  let read: Promise<ImageContents> | undefined
  const contents = (): Promise<ImageContents> => {
    read ??= saveImage(engine, saved).then((archive) => imageContents(archive, image.id))
    return read
  }
  const send: ImageSource['send'] = async (plan, to, onBytes) => {
    const archive = rewriteArchive(await saveImage(engine, saved), plan).pause()
    archive.on('data', (chunk: Buffer) => onBytes(chunk.length))
    return loadImage(to, archive)
  }
  return { image, name, contents, send }
}

/**
 * Returns the reference by which to export the image. This is its id, because a build may move a tag between two exports. But a name with a
 * digest is used as it is, because the receiving engine can get such a name only from the archive.
 */
export function savedName(image: EngineImage, name: string): string {
  return name.includes('@') ? name : image.id
}

/** Copies the image to `engine`, and reports progress to `say`. Refuses a built image whose name does not match its content. */
export async function copyImage(
  source: ImageSource,
  engine: Engine,
  platform: Platform,
  say: (line: Omit<PushLine, 'Node'>) => void,
): Promise<void> {
  const { image, name } = source
  const variant = async (): Promise<ImageVariant> => variantFor((await source.contents()).variants, platform)
  // The engine describes only one platform of an image; to see the others, the whole image must be read.
  const wanted: ImageContent = isNative(image, platform) ? image : await variant()
  const built = parseBuiltImage(name)
  if (built && !built.fingerprints.includes(fingerprint(wanted))) {
    throw new CodedError('FAILED_PRECONDITION', `not sent: the image is not the one that was built as ${name}`)
  }
  const isBare = built !== undefined || source.isBare === true
  const isWanted = (found: EngineImage): boolean =>
    isBare
      ? found.isComplete !== false && fingerprint(found) === fingerprint(wanted)
      : isSameImage(found, wanted, image.id)
  const find = async (names: readonly string[]): Promise<EngineImage | undefined> => {
    for (const one of names) {
      const found = await engineImage(engine, one)
      if (found && isWanted(found)) return found
    }
    return undefined
  }
  const giveName = async ({ id }: EngineImage): Promise<void> => {
    if (isTag(source)) await tagImage(engine, id, name)
    if (await find([name])) return
    throw new CodedError('UNKNOWN', `the node has the image as ${id}, but not by this name: push it with a tag`)
  }
  if (isBare && (await find([name]))) return say({ State: 'present' })
  const present = await find([image.id, name])
  if (present) {
    await giveName(present)
    return say({ State: 'present' })
  }
  const Total = wanted.layers.length
  let Bytes = 0
  const send = async (common: number): Promise<{ readonly loaded: EngineImage; readonly Layers: number }> => {
    const plan = isBare
      ? planBareArchive(await variant(), common)
      : planArchive(await source.contents(), await variant(), common)
    say({ State: 'sending', Layers: plan.layers, Total })
    const names = await source.send(plan, engine, (count) => {
      Bytes += count
    })
    const loaded = await find([image.id, ...names])
    if (loaded) return { loaded, Layers: plan.layers }
    throw new CodedError(NOT_LOADED, `the engine loaded the archive, but does not have image ${image.id}`)
  }
  const common = await commonLayers(completeImages(engine), wanted.layers)
  // If the load fails, all layers are sent. containerd's store may have an omitted layer only in another compression, and the engine's API
  // does not show that beforehand.
  const { loaded, Layers } = await send(common).catch((error: unknown) => {
    if (common > 0 && errorCode(error) === NOT_LOADED) return send(0)
    throw error
  })
  await giveName(loaded)
  say({ State: 'loaded', Layers, Total, Bytes })
}

/** Whether the name is a tag, and not a digest, an id or a prefix of an id. */
function isTag({ image: { id, tags }, name }: ImageSource): boolean {
  if (tags.includes(`${name}:latest`)) return true
  return !name.includes('@') && !name.startsWith('sha256:') && !id.startsWith(`sha256:${name}`)
}
