// The file in which the witness lists the tasks that exited on their own while swarmd was stopped. After a restart of the engine, only this
// file distinguishes them from containers that the engine stopped, which may also have exit code 0.

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { writeFileDurably } from '../../lib/files/durable-file.ts'

const FILE = 'ended-tasks.json'
const FORMAT = 1

export function writeEndedTasks(stateDirectory: string, taskIds: readonly string[]): Promise<void> {
  return writeFileDurably(join(stateDirectory, FILE), JSON.stringify({ format: FORMAT, taskIds }), 0o600)
}

/** Empty if the file is missing or unreadable: the tasks then run once more. */
export async function readEndedTasks(stateDirectory: string): Promise<readonly string[]> {
  try {
    const { format, taskIds } = JSON.parse(await readFile(join(stateDirectory, FILE), 'utf8')) as Record<
      string,
      unknown
    >
    return format === FORMAT && Array.isArray(taskIds) ? taskIds : []
  } catch {
    return []
  }
}
