// The commands of `swarmctl compose`: Docker Compose's everyday commands for the project in this folder.

import type { Command } from '../../command.ts'
import { CLUSTER_SOCKET } from '../../docker/address.ts'
import { environmentType, type Flag, intType, listType, quietFlag, textType } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { logsFlags } from '../service/logs-flags.ts'
import { dataFlags } from '../up/project-flags.ts'
import { accepted, composeCommand, switchFlag } from './flags.ts'
import { toolCommands } from './tool-commands.ts'

const SERVICES = { usage: '[OPTIONS] [SERVICE...]', operands: { min: 0, max: undefined } } as const
const IN_THE_FILE = 'set that in the Compose file'
const AS_ONE_OFF = `run the service whose end you wait for with \`${PROGRAM} compose run\``
const ITS_LOGS = `add -d, and follow the services that you want with \`${PROGRAM} compose logs -f\``
const FROM_COMPOSE = 'use `docker compose config` for that'

const indexFlag: Flag = { name: 'index', type: intType, help: 'Number of the replica' }
const buildFlag = switchFlag('build', 'Build the images, also those that exist')
const noDepsFlag = switchFlag('no-deps', 'Leave out the services that these depend on')
const pullFlag: Flag = { name: 'pull', type: textType, help: 'Ask the registry ("always", "missing", "never")' }
const commandFlags: readonly Flag[] = [
  { name: 'env', short: 'e', type: environmentType, help: 'Set environment variables' },
  switchFlag('no-tty', 'Use no terminal, even if there is one', 'T'),
  { name: 'user', short: 'u', type: textType, help: 'Run the command as this user' },
  { name: 'workdir', short: 'w', type: textType, help: 'Working directory inside the container' },
  ...accepted('interactive/i', 'tty/t', 'no-TTY'),
]

const each = (names: string, advice: string): Record<string, string> =>
  Object.fromEntries(names.split(' ').map((name) => [name, advice]))

export const composeCommands: readonly Command[] = [
  composeCommand({
    ...SERVICES,
    name: 'config',
    summary: 'Print the project with its overrides and variables',
    examples: '  swarmctl compose config\n  swarmctl compose config --services',
    flags: [
      { name: 'format', type: textType, help: 'Print it as "yaml" or "json"' },
      ...['images', 'networks', 'profiles', 'services', 'volumes'].map((name) => switchFlag(name, `List the ${name}`)),
      switchFlag('no-interpolate', 'Leave variables as they are written'),
      { name: 'output', short: 'o', type: textType, help: 'Write to this file' },
      quietFlag('Only check the files'),
    ],
    instead: each(
      'environment hash= lock-image-digests models no-consistency no-env-resolution no-normalize no-path-resolution resolve-image-digests variables',
      FROM_COMPOSE,
    ),
    hasDryRun: true,
    run: async (...given) => (await import('./config.ts')).config(...given),
  }),
  composeCommand({
    ...SERVICES,
    name: 'down',
    summary: 'Remove the services, and keep their data',
    examples: '  swarmctl compose down\n  swarmctl compose down -v    # the data of mounted folders stays',
    flags: [
      switchFlag('volumes', 'Delete the named and anonymous volumes too', 'v'),
      ...accepted('remove-orphans', 'timeout=/t'),
    ],
    instead: {
      'rmi=': 'leave it out, because nodes clean up unused images by themselves',
    },
    run: async (...given) => (await import('./down.ts')).down(...given),
  }),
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
    ],
    operands: { min: 2, max: undefined },
    stopAtOperand: true,
    run: async (...given) => (await import('./run.ts')).exec(...given),
  }),
  composeCommand({
    ...SERVICES,
    name: 'kill',
    summary: 'Stop the services without a grace period, or send them a signal',
    examples: '  swarmctl compose kill web\n  swarmctl compose kill -s HUP web',
    flags: [
      { name: 'signal', short: 's', type: textType, help: 'Signal to send (default: SIGKILL)' },
      ...accepted('remove-orphans'),
    ],
    run: async (...given) => (await import('./kill.ts')).kill(...given),
  }),
  composeCommand({
    ...SERVICES,
    name: 'logs',
    summary: 'Show the output of the services',
    examples: '  swarmctl compose logs -f --tail 20 web',
    flags: [
      ...logsFlags.filter(({ name }) => ['follow', 'since', 'tail', 'timestamps', 'until'].includes(name)),
      indexFlag,
      switchFlag('no-log-prefix', 'Print only the lines themselves'),
      ...accepted('no-color'),
    ],
    hasDryRun: true,
    run: async (...given) => (await import('./logs.ts')).logs(...given),
  }),
  composeCommand({
    ...SERVICES,
    name: 'ps',
    summary: 'List the containers of the project',
    examples: "  swarmctl compose ps\n  swarmctl compose ps -a --format '{{.Service}} {{.State}} {{.Node}}'",
    flags: [
      switchFlag('all', 'Also show those that have ended', 'a'),
      { name: 'filter', type: listType, help: 'Show only those with status=STATE' },
      { name: 'format', type: textType, help: 'Print as "table", "json" or with a Go template' },
      switchFlag('no-trunc', 'Do not shorten ids'),
      quietFlag('Only display container IDs'),
      switchFlag('services', 'Only display the services'),
      { name: 'status', type: listType, help: 'Show only this state: running, restarting, created, exited or dead' },
      ...accepted('orphans'),
    ],
    hasDryRun: true,
    run: async (...given) => (await import('./ps.ts')).ps(...given),
  }),
  composeCommand({
    ...SERVICES,
    name: 'pull',
    summary: 'Find newer images, which the next "up" deploys',
    examples: '  swarmctl compose pull && swarmctl compose up -d',
    flags: [
      switchFlag('ignore-buildable', 'Leave out services that can be built'),
      switchFlag('ignore-pull-failures', 'Succeed even if an image is not found'),
      switchFlag('include-deps', 'Also ask for the images of dependencies'),
      { name: 'policy', type: textType, help: 'With "missing", leave out images that are deployed' },
      quietFlag('Print nothing but errors'),
    ],
    run: async (...given) => (await import('./pull.ts')).pull(...given),
  }),
  composeCommand({
    ...SERVICES,
    name: 'restart',
    summary: 'Replace the containers of the services with new ones',
    examples: '  swarmctl compose restart web',
    flags: accepted('no-deps', 'timeout=/t'),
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
    name: 'run',
    usage: '[OPTIONS] SERVICE [COMMAND] [ARG...]',
    summary: 'Run a command in a new container of a service, which is removed afterwards',
    examples: '  swarmctl compose run --rm web ./manage.py migrate',
    flags: [
      ...commandFlags,
      ...dataFlags,
      buildFlag,
      { name: 'entrypoint', type: textType, help: 'Overwrite the entrypoint of the service and its image' },
      noDepsFlag,
      pullFlag,
      { name: 'volume', short: 'v', type: listType, help: 'Mount a path of this machine, or a volume' },
      ...accepted('rm', 'quiet/q', 'quiet-build', 'quiet-pull', 'remove-orphans'),
    ],
    instead: {
      ...each('cap-add= cap-drop= env-from-file= label=/l name=', IN_THE_FILE),
      ...each('publish=/p service-ports/P use-aliases', `start the service with \`${PROGRAM} compose up -d\``),
      'detach/d': `make the service a job, and start it with \`${PROGRAM} job run -d\``,
    },
    operands: { min: 1, max: undefined },
    stopAtOperand: true,
    run: async (...given) => (await import('./run.ts')).run(...given),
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
    flags: [
      {
        name: 'timeout',
        short: 't',
        type: intType,
        help: 'Seconds until a task is killed (default: its stop_grace_period)',
      },
    ],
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
      switchFlag('force-recreate', 'Also replace containers that have not changed'),
      switchFlag('no-build', 'Build no image, even if it is missing'),
      noDepsFlag,
      switchFlag('no-recreate', 'Leave deployed services as they are'),
      pullFlag,
      switchFlag('remove-orphans', 'Remove services that the file no longer has'),
      { name: 'scale', type: listType, help: 'Run SERVICE=NUM replicas' },
      switchFlag('wait', 'The same as --detach'),
      { name: 'wait-timeout', type: intType, help: 'Give up waiting after this many seconds' },
      ...accepted(
        'menu',
        'no-color',
        'no-log-prefix',
        'quiet-build',
        'quiet-pull',
        'timeout=/t',
        'timestamps',
        'yes/y',
      ),
    ],
    instead: {
      ...each('abort-on-container-exit abort-on-container-failure exit-code-from=', AS_ONE_OFF),
      ...each('attach= attach-dependencies no-attach=', ITS_LOGS),
      'always-recreate-deps': 'name them too, and add --force-recreate',
      'no-start': 'add --scale SERVICE=0, or --dry-run for the plan',
      'renew-anon-volumes/V': `run \`${PROGRAM} compose down\`, and delete them with \`${PROGRAM} volume rm\``,
      'watch/w': `use \`${PROGRAM} stack watch\``,
    },
    hasDryRun: true,
    run: async (...given) => (await import('./up.ts')).up(...given),
  }),
  ...toolCommands,
]

/** What to do instead of Compose's other commands. */
export const COMPOSE_ADVICE: Readonly<Record<string, string>> = {
  ...each('attach', `use \`${PROGRAM} compose logs -f\` or \`${PROGRAM} compose exec\``),
  ...each('create', `use \`${PROGRAM} compose up -d\``),
  ...each('pause unpause', `use \`${PROGRAM} compose stop\` and \`${PROGRAM} compose start\``),
  ...each('commit events export', `run \`docker\` with the socket ${CLUSTER_SOCKET} of a manager`),
  ...each('images port', `use \`${PROGRAM} compose ps\``),
  ...each('ls', `use \`${PROGRAM} stack ls\``),
  ...each('bridge publish push', 'use `docker compose` for that; a cluster needs no registry for its builds'),
  ...each('scale', `use \`${PROGRAM} compose up -d --scale SERVICE=NUM\``),
  ...each('stats', `use \`${PROGRAM} stats\``),
  ...each('volumes', `use \`${PROGRAM} volume ls\``),
  ...each('wait', AS_ONE_OFF),
  ...each('watch', `use \`${PROGRAM} stack watch\``),
}
