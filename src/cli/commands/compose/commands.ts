// The commands of `swarmctl compose`: Docker Compose's everyday commands for the project in this folder.

import { compareText } from '../../../lib/text/compare-text.ts'
import type { Command } from '../../command.ts'
import { CLUSTER_SOCKET } from '../../docker/address.ts'
import { PROGRAM } from '../../line/program.ts'
import { each } from './flags.ts'
import { reportCommands } from './report-commands.ts'
import { runCommands } from './run-commands.ts'
import { AS_ONE_OFF, serviceCommands } from './service-commands.ts'
import { toolCommands } from './tool-commands.ts'

export const composeCommands: readonly Command[] = [
  ...reportCommands,
  ...runCommands,
  ...serviceCommands,
  ...toolCommands,
].sort((a, b) => compareText(a.name, b.name))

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
