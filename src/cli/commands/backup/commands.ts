// `swarmctl backup`: backups of the whole cluster to a restic repository.

import type { Command } from '../../command.ts'
import { initCommand, offCommand } from './init.ts'
import { listCommand } from './list.ts'
import { passwordCommand } from './password.ts'
import { recoverCommand } from './recover.ts'
import { repairCommand } from './repair.ts'
import { restoreCommand } from './restore.ts'
import { runCommand } from './run.ts'

export const backupCommands: readonly Command[] = [
  initCommand,
  listCommand,
  offCommand,
  passwordCommand,
  recoverCommand,
  repairCommand,
  restoreCommand,
  runCommand,
]
