// Stores how long each image has been unused. Without this file, a node that restarts every day would never find an
// image that has been unused for several days.

import { join } from 'node:path'
import { withChecksum } from '../../lib/encoding/checksum.ts'
import { writeFileDurably } from '../../lib/files/durable-file.ts'
import type { CleanUpOptions } from '../../worker/docker/clean-up.ts'
import { readJson } from '../json-file.ts'

const FILE = 'unused-images.json'

/** Stores the file in `directory`, the folder with this node's state, so that it is deleted when the node leaves the cluster. */
export function unusedImagesFile(directory: string): CleanUpOptions['memory'] {
  const path = join(directory, FILE)
  return {
    // If the file cannot be read, images count as unused only from now on, and are removed later.
    read: () => readJson(path).catch(() => undefined),
    write: (value) => writeFileDurably(path, withChecksum(`${JSON.stringify(value)}\n`), 0o644),
  }
}
