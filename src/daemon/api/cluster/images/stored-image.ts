// Loads an image from a repository of backups into this machine's engine.

import type { Readable } from 'node:stream'
import type { StoredImage } from '../../../../api/backups/recovery.ts'
import { fingerprint } from '../../../../api/images/image-content.ts'
import { CodedError } from '../../../../lib/errors.ts'
import type { Engine } from '../../../engine/engine.ts'
import { engineImage, loadImage } from '../../engine/image-store.ts'
import { rewriteArchive } from './image-archive.ts'
import { imageContents } from './image-contents.ts'
import { copyImage, type ImageSource } from './image-copy.ts'

/**
 * The archive is read twice: first to compare it with the record, then for the layers that the engine lacks. It gets no other tag than the
 * record's name.
 * @param read starts a download of the archive; the stream fails if the download does
 * @throws {CodedError} FAILED_PRECONDITION if the archive has another image; the errors of the download and of the engine
 */
export async function loadStoredImage(engine: Engine, stored: StoredImage, read: () => Readable): Promise<void> {
  const { name, id } = stored
  const present = await engineImage(engine, name)
  if (present && present.isComplete !== false && fingerprint(present) === stored.fingerprint) return
  const contents = await imageContents(read(), id)
  const variant = contents.variants.find((one) => fingerprint(one) === stored.fingerprint)
  if (!variant) throw new CodedError('FAILED_PRECONDITION', 'its snapshot has another image than the state names')
  const source: ImageSource = {
    image: { ...variant, id, tags: [], isComplete: true },
    name,
    isBare: stored.isUnverified === true,
    contents: async () => ({ ...contents, variants: [variant] }),
    send: (plan, to) => loadImage(to, rewriteArchive(read(), plan)),
  }
  // No platform is given, because the image may be for other nodes of the cluster.
  await copyImage(source, engine, {}, () => {})
}
