// The label that says, for each writable mount of project files, what becomes of the tasks' changes (api/mounts/written-files.ts).

import { tryJson } from '../../lib/encoding/try-json.ts'

/**
 * - `drop`: they end with the task.
 * - `send`: where the project brings another version of a changed file, the project's replaces it.
 * - `keep`: there, the changed file stays.
 */
export type WriteChoice = (typeof CHOICES)[number]

const CHOICES = ['drop', 'send', 'keep'] as const
export const WRITTEN_FILES_LABEL = 'io.swarmctl.written-files'
export const MAX_WRITE_CHOICES = 200

/** By the mount's path in the container; undefined if the text is invalid. */
export function parseWriteChoices(text: string): ReadonlyMap<string, WriteChoice> | undefined {
  const value = tryJson(text)
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return undefined
  const entries = Object.entries(value)
  const isValid = entries.every(([path, choice]) => path.startsWith('/') && CHOICES.includes(choice))
  return isValid && entries.length <= MAX_WRITE_CHOICES ? new Map(entries) : undefined
}
