// The commands of `swarmctl cluster`, which work on the cluster's machines over ssh.

import type { Command } from '../../command.ts'

export const clusterCommands: readonly Command[] = []
