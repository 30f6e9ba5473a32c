// The commands of `swarmctl compose` that only print: `config`, `logs` and `ps`.

import type { Command } from '../../command.ts'
import { listType, quietFlag, textType } from '../../line/flags.ts'
import { logsFlags, tailFlag } from '../service/logs-flags.ts'
import { accepted, composeCommand, each, indexFlag, SERVICES, switchFlag } from './flags.ts'

const FROM_COMPOSE = 'use `docker compose config` for that'

export const reportCommands: readonly Command[] = [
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
    name: 'logs',
    summary: 'Show the output of the services',
    examples: '  swarmctl compose logs -f --tail 20 web',
    flags: [
      ...logsFlags.filter(({ name }) => ['follow', 'since', 'timestamps', 'until'].includes(name)),
      switchFlag('earlier', 'Also show the versions that up has replaced or down has removed'),
      tailFlag('Number of lines to show from the end of the log of each replica'),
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
      switchFlag('orphans', 'Also show services of other files and profiles (default true)'),
      quietFlag('Only display container IDs'),
      switchFlag('services', 'Only display the services'),
      { name: 'status', type: listType, help: 'Show only this state: running, restarting, created, exited or dead' },
    ],
    hasDryRun: true,
    run: async (...given) => (await import('./ps.ts')).ps(...given),
  }),
]
