// Files with what a node has observed over time, so that it survives a restart and a reboot. They lie in the folder with the node's state
// (`directory`), which is deleted when the node leaves the cluster.

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { withChecksum } from '../../lib/encoding/checksum.ts'
import { unlessMissing } from '../../lib/errors.ts'
import { writeFileDurably } from '../../lib/files/durable-file.ts'
import type { CleanUpOptions } from '../../worker/docker/clean-up.ts'
import type { HistoryStorage } from '../../worker/usage/usage-monitor.ts'
import { readJson } from '../json-file.ts'

/** The history of the resources that this node's tasks have used. */
export function usageFile(directory: string): HistoryStorage {
  const path = join(directory, 'usage')
  return {
    read: () => readFile(path).catch(unlessMissing),
    write: (bytes) => writeFileDurably(path, bytes, 0o600),
  }
}

/** How long each image has been unused. Without this file, a node that restarts daily would never see an image unused for days. */
export function unusedImagesFile(directory: string): CleanUpOptions['memory'] {
  const path = join(directory, 'unused-images.json')
  return {
    // If the file cannot be read, images count as unused only from now on, and are removed later.
    read: () => readJson(path).catch(() => undefined),
    write: (value) => writeFileDurably(path, withChecksum(`${JSON.stringify(value)}\n`), 0o644),
  }
}
