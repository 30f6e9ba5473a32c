// The commands of `swarmctl compose` that run a command in a container: `exec` and `run`.

import type { Command } from '../../command.ts'
import { environmentType, type Flag, listType, quietFlag, textType } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { dataFlags } from '../up/project-flags.ts'
import { accepted, buildFlag, composeCommand, each, indexFlag, noDepsFlag, pullFlag, switchFlag } from './flags.ts'

const IN_THE_FILE = 'set that in the Compose file'

const commandFlags: readonly Flag[] = [
  { name: 'env', short: 'e', type: environmentType, help: 'Set environment variables' },
  switchFlag('no-tty', 'Use no terminal, even if there is one', 'T'),
  { name: 'user', short: 'u', type: textType, help: 'Run the command as this user' },
  { name: 'workdir', short: 'w', type: textType, help: 'Working directory inside the container' },
  { ...switchFlag('interactive', 'Pass the input on, which is the default', 'i'), isHidden: true },
  { ...switchFlag('no-TTY', 'The former spelling of --no-tty'), isHidden: true },
]

export const runCommands: readonly Command[] = [
  composeCommand({
    name: 'exec',
    usage: '[OPTIONS] SERVICE COMMAND [ARG...]',
    summary: 'Run a command in a running container of a service',
    examples: '  swarmctl compose exec web sh\n  swarmctl compose exec -T db pg_dump shop > shop.sql',
    flags: [
      ...commandFlags,
      switchFlag('detach', 'Run the command in the background', 'd'),
      indexFlag,
      switchFlag('privileged', 'Give extended privileges to the command'),
      { ...switchFlag('tty', 'Use a terminal if there is one, which is the default', 't'), isHidden: true },
    ],
    operands: { min: 2, max: undefined },
    stopAtOperand: true,
    run: async (...given) => (await import('./run.ts')).exec(...given),
  }),
  composeCommand({
    name: 'run',
    usage: '[OPTIONS] SERVICE [COMMAND] [ARG...]',
    summary: 'Run a command in a new container of a service, which is removed afterwards',
    examples: '  swarmctl compose run --rm web ./manage.py migrate',
    flags: [
      ...commandFlags,
      ...dataFlags,
      buildFlag,
      { name: 'entrypoint', type: textType, help: 'Overwrite the entrypoint of the service and its image' },
      { name: 'env-from-file', type: listType, help: 'Set environment variables from a file' },
      noDepsFlag,
      pullFlag,
      quietFlag('Print no progress, even on a terminal'),
      switchFlag('remove-orphans', 'First remove the services that the files do not have'),
      { ...switchFlag('tty', 'Use a terminal, even if the output is none', 't'), isHidden: true },
      { name: 'volume', short: 'v', type: listType, help: 'Mount a path of this machine, or a volume' },
      { name: 'volumes', type: listType, help: 'Another spelling of --volume', isHidden: true },
      // The container is always removed, and neither a build nor a pull prints its progress.
      ...accepted('rm', 'quiet-build', 'quiet-pull'),
    ],
    instead: {
      ...each('cap-add= cap-drop= label=/l labels= name=', IN_THE_FILE),
      ...each('publish=/p service-ports/P use-aliases', `start the service with \`${PROGRAM} compose up -d\``),
      'detach/d': `make the service a job, and start it with \`${PROGRAM} job run -d\``,
    },
    operands: { min: 1, max: undefined },
    stopAtOperand: true,
    run: async (...given) => (await import('./run.ts')).run(...given),
  }),
]
