// Lists the folders that backups include, with their sizes.

import { MAX_DEFAULT_BYTES } from '../../../api/backups/folder-look.ts'
import type { FolderJson } from '../../../api/backups/json.ts'
import { BACKUPS } from '../../../api/settings/backups.ts'
import { bytesSize } from '../../../lib/go-text/units.ts'

/** One indented line for each folder. */
export function folderLines(folders: readonly FolderJson[]): readonly string[] {
  return folders.map(
    (folder) => `  ${folder.Node}/${folder.Name} of ${folder.Services.join(', ')}: ${sizeText(folder)}`,
  )
}

function sizeText({ SizeBytes, IsLowerBound, NeedsChoice }: FolderJson): string {
  const { label } = BACKUPS.binds
  if (SizeBytes === undefined) return 'its node has not told its size'
  const choice = `; above ${bytesSize(MAX_DEFAULT_BYTES)}, runs fail until you choose with ${label}=true or ${label}=false`
  return `${IsLowerBound ? 'at least ' : ''}${bytesSize(SizeBytes)}${NeedsChoice ? choice : ''}`
}
