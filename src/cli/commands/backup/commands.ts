// `swarmctl backup`: backups of the whole cluster to a restic repository.

import type { Command } from '../../command.ts'

export const backupCommands: readonly Command[] = []
