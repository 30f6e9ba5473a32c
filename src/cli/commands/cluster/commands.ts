// The commands of `swarmctl cluster`, which work on the cluster's machines over ssh.

import type { Command } from '../../command.ts'
import { clusterDockerSocket } from './docker-socket.ts'
import { clusterRemove } from './remove/command.ts'
import { clusterReboot } from './rolling/reboot.ts'
import { clusterUpgrade } from './rolling/upgrade.ts'
import { clusterAdd, clusterCreate } from './setup/commands.ts'

export const clusterCommands: readonly Command[] = [
  clusterAdd,
  clusterCreate,
  clusterDockerSocket,
  clusterReboot,
  clusterRemove,
  clusterUpgrade,
]
