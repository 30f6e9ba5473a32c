// The flag with which `backup ls` and `backup restore` take the snapshots of another cluster.

import { CliError } from '../../line/cli-error.ts'
import { type Flag, type Flags, textType } from '../../line/flags.ts'

export const clusterFlag: Flag = {
  name: 'cluster',
  type: textType,
  help: 'Take the snapshots of the other cluster with this ID, which "backup ls" shows',
}

/** Returns '' for the cluster's own snapshots. An empty value is refused, because it may come from an unset variable in a script. */
export function clusterOf(flags: Flags): string {
  if (flags.changed('cluster') && !flags.text('cluster')) throw new CliError('--cluster needs the ID of a cluster')
  return flags.text('cluster')
}
