// Exports an image for a backup. containerd's image store may leave out layers without an error (moby/moby#49473).

import { PassThrough, type Readable } from 'node:stream'
import { fingerprint } from '../../../../api/images/image-content.ts'
import { CodedError, errorMessage } from '../../../../lib/errors.ts'
import type { Engine } from '../../../engine/engine.ts'
import { engineImage, saveImage } from '../../engine/image-store.ts'
import { wholeVariants } from './image-contents.ts'

/** Like `docker save`, but the stream fails with IMAGE_MISSING instead of ending, unless `loadStoredImage` would accept it. */
export async function saveWholeImage(engine: Engine, name: string): Promise<Readable> {
  const image = await engineImage(engine, name)
  if (!image) throw new CodedError('IMAGE_MISSING', 'the node no longer has it')
  return wholeArchive(await saveImage(engine, name), image.id, fingerprint(image))
}

export function wholeArchive(archive: Readable, id: string, wanted: string): Readable {
  const result = new PassThrough().on('error', () => {})
  result.on('close', () => archive.destroy())
  archive.pipe(result, { end: false })
  const advice =
    'if a registry has it, name it by its digest; otherwise remove it from the node, and build or load it again'
  void wholeVariants(archive, id).then(
    (variants) =>
      variants.some((one) => fingerprint(one) === wanted)
        ? result.end()
        : result.destroy(new CodedError('IMAGE_MISSING', `the engine exports it without all its layers: ${advice}`)),
    (error: unknown) =>
      result.destroy(new CodedError('IMAGE_MISSING', `the engine could not export it: ${errorMessage(error)}`)),
  )
  return result
}
