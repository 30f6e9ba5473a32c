// The commands of `swarmctl cluster`, which work on the cluster's machines over ssh.

import type { Command } from '../../command.ts'
import { clusterReboot } from './rolling/reboot.ts'
import { clusterUpgrade } from './rolling/upgrade.ts'

export const clusterCommands: readonly Command[] = [clusterReboot, clusterUpgrade]
