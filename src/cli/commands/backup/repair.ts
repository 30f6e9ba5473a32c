// `swarmctl backup repair` asks for a run that first takes the damaged data out of the repository, and follows it.

import type { Command, Context } from '../../command.ts'
import { type Flags, noWaitFlag, switchType } from '../../line/flags.ts'
import { askBackups } from './ask-backups.ts'
import { awaitRun } from './run.ts'

async function repair(context: Context, flags: Flags): Promise<void> {
  const options = { body: { Forget: flags.on('forget') } }
  const { ID } = await askBackups<{ readonly ID: string }>(context, 'POST', 'repair', options)
  if (flags.on('detach')) return void context.stdout.write('The repair runs in the background.\n')
  context.stdout.write('Reading the whole repository, and then every volume. This may take long.\n')
  await awaitRun(context, ID)
}

export const repairCommand: Command = {
  name: 'repair',
  usage: '[OPTIONS]',
  summary: 'Find the damaged data in the repository, and store it again',
  examples: '  swarmctl backup repair',
  flags: [
    noWaitFlag('the repair to end'),
    { name: 'forget', type: switchType, help: 'Remove the snapshots whose damaged data no volume has any more' },
  ],
  operands: { min: 0, max: 0 },
  run: repair,
}
