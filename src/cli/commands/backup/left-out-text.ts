// What `backup init` and `backup run` say about data that is in no backup.

import type { RunVolumeJson } from '../../../api/backups/json.ts'
import { isFolder } from '../../../api/mounts/stored-folders.ts'
import { BACKUPS } from '../../../api/settings/backups.ts'

/** One warning for each entry, followed by advice on how to include bind mounts. */
export function leftOutText(leftOut: readonly RunVolumeJson[]): string {
  const lines = leftOut.map((one) => `WARNING: the backups leave out ${volumeReference(one)}: ${one.Reason}\n`)
  return `${lines.join('')}${bindAdvice(leftOut)}`
}

/** One line of advice; empty if no bind mount is left out. */
export function bindAdvice(volumes: readonly RunVolumeJson[]): string {
  const hasBind = volumes.some(({ Name, State }) => State === 'skipped' && isFolder(Name))
  return hasBind ? `A service's label ${BACKUPS.binds.label}=true includes the local folders that it writes to.\n` : ''
}

export function volumeReference({ Node, Name }: RunVolumeJson): string {
  return isFolder(Name) ? `${Node}:${Name}` : `${Node}/${Name}`
}
