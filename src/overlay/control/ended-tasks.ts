// The file that lists the tasks which exited on their own while swarmd was stopped. The witness (../witness/witness.ts) writes it. After a
// restart of the engine, only this file distinguishes these tasks from those that the engine stopped: both may have exit code 0.

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { writeFileDurably } from '../../lib/files/durable-file.ts'

const FILE = 'ended-tasks.json'
const FORMAT = 1

export function writeEndedTasks(stateDirectory: string, taskIds: readonly string[]): Promise<void> {
  return writeFileDurably(join(stateDirectory, FILE), JSON.stringify({ format: FORMAT, taskIds }), 0o600)
}

/** Reads the ids of the ended tasks; none if the file is missing or unreadable. Tasks that had exited on their own then run once more. */
export async function readEndedTasks(stateDirectory: string): Promise<readonly string[]> {
  try {
    const text = await readFile(join(stateDirectory, FILE), 'utf8')
    const { format, taskIds } = JSON.parse(text) as Record<string, unknown>
    return format === FORMAT && Array.isArray(taskIds) ? taskIds : []
  } catch {
    return []
  }
}
