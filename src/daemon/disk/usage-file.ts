// Stores the node's history of usage, so that it survives a restart and a reboot.

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { unlessMissing } from '../../lib/errors.ts'
import { writeFileDurably } from '../../lib/files/durable-file.ts'
import type { HistoryStorage } from '../../worker/usage/usage-monitor.ts'

/** Stores the file in `directory`, the folder with this node's state, so that it is deleted when the node leaves the cluster. */
export function usageFile(directory: string): HistoryStorage {
  const path = join(directory, 'usage')
  return {
    read: () => readFile(path).catch(unlessMissing),
    write: (bytes) => writeFileDurably(path, bytes, 0o600),
  }
}
