// The commands of `swarmctl compose` that start, stop and remove services.

import type { Command } from '../../command.ts'
import { type Flag, intType, listType, textType } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { firstStartFlag } from '../up/first-start-flag.ts'
import { dataFlags, liftGuardFlag } from '../up/project-flags.ts'
import { accepted, buildFlag, composeCommand, each, noDepsFlag, pullFlag, SERVICES, switchFlag } from './flags.ts'

export const AS_ONE_OFF = `run the service whose end you wait for with \`${PROGRAM} compose run\``
const ITS_LOGS = `add -d, and follow the services that you want with \`${PROGRAM} compose logs -f\``

const orphansFlag = switchFlag('remove-orphans', 'Remove the services that the files do not have')
const timeoutFlag: Flag = {
  name: 'timeout',
  short: 't',
  type: intType,
  help: 'Seconds until a task is killed (default: its stop_grace_period)',
}

export const serviceCommands: readonly Command[] = [
  composeCommand({
    ...SERVICES,
    name: 'down',
    summary: 'Remove the services, and keep their data',
    examples: '  swarmctl compose down\n  swarmctl compose down -v    # the data of mounted folders stays',
    flags: [
      switchFlag('volumes', 'Delete the named and anonymous volumes too', 'v'),
      liftGuardFlag,
      orphansFlag,
      timeoutFlag,
      ...accepted('volume'),
    ],
    instead: {
      'rmi=': 'leave it out, because nodes clean up unused images by themselves',
    },
    run: async (...given) => (await import('./down.ts')).down(...given),
  }),
  composeCommand({
    ...SERVICES,
    name: 'kill',
    summary: 'Stop the services without a grace period, or send them a signal',
    examples: '  swarmctl compose kill web\n  swarmctl compose kill -s HUP web',
    flags: [
      { name: 'signal', short: 's', type: textType, help: 'Signal to send (default: SIGKILL)' },
      switchFlag('remove-orphans', 'Also kill the services of other files and profiles'),
    ],
    run: async (...given) => (await import('./kill.ts')).kill(...given),
  }),
  composeCommand({
    ...SERVICES,
    name: 'restart',
    summary: 'Replace the containers of the services with new ones',
    examples: '  swarmctl compose restart web',
    flags: [timeoutFlag, switchFlag('no-deps', 'Leave out the services that restart with these')],
    run: async (...given) => (await import('./restart.ts')).restart(...given),
  }),
  composeCommand({
    ...SERVICES,
    name: 'rm',
    summary: 'Remove the services that are stopped',
    examples: '  swarmctl compose rm -sf web',
    flags: [
      switchFlag('force', 'Do not ask for confirmation', 'f'),
      switchFlag('stop', 'Stop the services first', 's'),
      switchFlag('volumes', 'Delete their anonymous volumes too', 'v'),
      ...accepted('all/a'),
    ],
    run: async (...given) => (await import('./rm.ts')).rm(...given),
  }),
  composeCommand({
    ...SERVICES,
    name: 'start',
    summary: 'Start stopped services as they were, whatever the file says now',
    examples: '  swarmctl compose start db',
    flags: [
      switchFlag('wait', 'Wait until the services run, which is the default'),
      { name: 'wait-timeout', type: intType, help: 'Give up waiting after this many seconds' },
    ],
    run: async (...given) => (await import('./start.ts')).start(...given),
  }),
  composeCommand({
    ...SERVICES,
    name: 'stop',
    summary: 'Stop the services until "start" or "up"',
    examples: '  swarmctl compose stop\n  swarmctl compose stop -t 60 db',
    flags: [timeoutFlag],
    run: async (...given) => (await import('./stop.ts')).stop(...given),
  }),
  composeCommand({
    ...SERVICES,
    name: 'up',
    summary: 'Start or update the services, and follow their logs',
    examples: '  swarmctl compose up -d\n  swarmctl compose up -d --build web',
    flags: [
      ...dataFlags,
      buildFlag,
      switchFlag('detach', 'End when the services run', 'd'),
      firstStartFlag,
      switchFlag('force-recreate', 'Also replace containers that have not changed'),
      switchFlag('no-build', 'Build no image, even if it is missing'),
      noDepsFlag,
      switchFlag('no-log-prefix', 'Print only the lines themselves'),
      switchFlag('no-recreate', 'Leave deployed services as they are'),
      pullFlag,
      switchFlag('quiet-build', 'Print no progress of the builds'),
      orphansFlag,
      { name: 'scale', type: listType, help: 'Run SERVICE=NUM replicas' },
      timeoutFlag,
      switchFlag('timestamps', 'Show timestamps'),
      switchFlag('wait', 'The same as --detach'),
      { name: 'wait-timeout', type: intType, help: 'Give up waiting after this many seconds' },
      // Logs have no colours, nodes print no progress of a pull, and `up` asks no question.
      ...accepted('no-color', 'quiet-pull', 'yes/y'),
    ],
    instead: {
      ...each('abort-on-container-exit abort-on-container-failure exit-code-from=', AS_ONE_OFF),
      ...each('attach= attach-dependencies no-attach=', ITS_LOGS),
      'always-recreate-deps': 'name them too, and add --force-recreate',
      menu: 'leave it out, because there are no keyboard shortcuts',
      'no-start': 'add --scale SERVICE=0, or --dry-run for the plan',
      'renew-anon-volumes/V': `run \`${PROGRAM} compose down\`, and delete them with \`${PROGRAM} volume rm\``,
      'watch/w': `use \`${PROGRAM} stack watch\``,
    },
    hasDryRun: true,
    run: async (...given) => (await import('./up.ts')).up(...given),
  }),
]
