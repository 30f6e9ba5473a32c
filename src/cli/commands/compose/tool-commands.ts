// The commands of `swarmctl compose` that change no service: `build`, `cp`, `pull`, `top` and `version`.

import { quote } from '../../../lib/go-text/fmt.ts'
import { VERSION } from '../../../lib/version.ts'
import type { Command, Context } from '../../command.ts'
import { CliError } from '../../line/cli-error.ts'
import {
  environmentType,
  type Flag,
  type Flags,
  intType,
  listType,
  quietFlag,
  switchType,
  textType,
} from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { accepted, composeCommand, SERVICES, switchFlag } from './flags.ts'

const WITH_COMPOSE = 'use `docker compose build` for that'

/** A switch after these commands. The global flag of that name arrives here too, with its number. Neither changes the result. */
const parallelSwitch: Flag = {
  name: 'parallel',
  type: {
    ...switchType,
    accept: (text, environment) => (/^-?\d+$/.test(text) ? text : switchType.accept(text, environment)),
  },
  help: '',
  isHidden: true,
}

export const toolCommands: readonly Command[] = [
  composeCommand({
    ...SERVICES,
    name: 'build',
    summary: 'Build the images, which the next "up" deploys',
    examples: '  swarmctl compose build --pull && swarmctl compose up -d',
    flags: [
      { name: 'build-arg', type: environmentType, help: 'Set a variable of the build' },
      switchFlag('no-cache', 'Run every step of the build again'),
      switchFlag('pull', 'Ask the registry for newer base images'),
      quietFlag('Print nothing but errors'),
      { name: 'ssh', type: listType, help: 'Give the build an SSH agent or key ("default" or ID=PATH)' },
      switchFlag('with-dependencies', 'Also build the services that these depend on'),
      ...accepted('compress', 'force-rm', 'no-rm', 'memory=/m'),
      parallelSwitch,
    ],
    instead: {
      'builder=': 'set the variable BUILDX_BUILDER, also for the next up',
      push: `leave it out, because \`${PROGRAM} compose up\` sends the images to the nodes`,
      ...Object.fromEntries(['check', 'print', 'provenance=', 'sbom='].map((name) => [name, WITH_COMPOSE])),
    },
    // Only this command needs the code of src/cli/images/.
    run: async (...given) => (await import('./build.ts')).build(...given),
  }),
  composeCommand({
    name: 'cp',
    usage: '[OPTIONS] SERVICE:SRC_PATH DEST_PATH|- | SRC_PATH|- SERVICE:DEST_PATH',
    summary: 'Copy files or folders between this machine and the containers of a service',
    examples: '  swarmctl compose cp db:/tmp/shop.dump .\n  swarmctl compose cp site/. web:/srv    # to every replica',
    flags: [
      switchFlag('all', 'Also copy to the containers of "run"'),
      switchFlag('archive', "Give the copies in a container to the container's user", 'a'),
      switchFlag('follow-link', 'If SRC_PATH is a symbolic link, copy what it leads to', 'L'),
      { name: 'index', type: intType, help: 'Number of the replica' },
    ],
    operands: { min: 2, max: 2 },
    run: async (...given) => (await import('./cp.ts')).cp(...given),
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
      ...accepted('no-parallel'),
      parallelSwitch,
    ],
    run: async (...given) => (await import('./pull.ts')).pull(...given),
  }),
  composeCommand({
    ...SERVICES,
    name: 'top',
    summary: 'List the processes of the services',
    examples: '  swarmctl compose top web',
    flags: [],
    hasDryRun: true,
    run: async (...given) => (await import('./top.ts')).top(...given),
  }),
  composeCommand({
    name: 'version',
    usage: '[OPTIONS]',
    summary: 'Show the version of swarmctl',
    examples: '  swarmctl compose version --short',
    flags: [
      { name: 'format', short: 'f', type: textType, help: 'Print it as "pretty" or "json"' },
      switchFlag('short', 'Print only the number'),
    ],
    operands: { min: 0, max: 0 },
    hasDryRun: true,
    run: async (context, flags) => printVersion(context, flags),
  }),
]

function printVersion({ stdout }: Context, flags: Flags): void {
  const format = flags.text('format') || 'pretty'
  if (format !== 'pretty' && format !== 'json')
    throw new CliError(`unknown format ${quote(format)}: use pretty or json`)
  const whole = format === 'json' ? JSON.stringify({ version: VERSION }) : `${PROGRAM} compose version ${VERSION}`
  stdout.write(`${flags.on('short') ? VERSION : whole}\n`)
}
