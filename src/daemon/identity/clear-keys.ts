// Autolock seals the keys that are in use. Those that were set aside earlier stay as they are, so `status` names their folders.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/** @param directory the swarm directory under the data root */
export function foldersWithClearKeys(directory: string): readonly string[] {
  return namesIn(directory)
    .filter((name) => /^(damaged|earlier)-\d+$/.test(name))
    .map((name) => join(directory, name))
    .filter((folder) => namesIn(folder).some((name) => hasClearKey(name, join(folder, name))))
}

function hasClearKey(name: string, path: string): boolean {
  if (name.startsWith('identity.json')) return textOf(path).includes('PRIVATE KEY')
  return name.startsWith('raft.key') && /^[^{]/.test(textOf(path))
}

/** The user may be deleting the folder. */
function namesIn(folder: string): readonly string[] {
  try {
    return readdirSync(folder)
  } catch {
    return []
  }
}

function textOf(path: string): string {
  try {
    return readFileSync(path, 'latin1')
  } catch {
    return ''
  }
}
