// What each step of a backup run works with.

import type { BackupRun } from '../../api/backups/records.ts'
import type { Repository } from '../../api/objects.ts'
import type { Links } from '../links/links.ts'
import type { NodeCommands } from '../links/node-commands.ts'
import type { LoopOptions } from '../loop/loop-options.ts'

export interface StepContext extends Omit<LoopOptions, 'subscribe'> {
  readonly commands: NodeCommands
  readonly links: Links
  readonly repository: Repository
  readonly run: BackupRun
  readonly signal: AbortSignal
}
