// Compose may have run the project's folder under another name, from its flag -p. Without that flag, `up` would start a second project: on
// a copy of the data, with no guard, and with its ports open on every node.

import { resolve } from 'node:path'
import type { Labels } from '../../../api/spec.ts'
import { COMPOSE_PROJECT_LABEL } from '../../../api/stacks/stack-plan.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { Context } from '../../command.ts'
import { ignoreDaemonError } from '../../docker/client.ts'
import { CLUSTER_VIEW } from '../../docker/cluster-view.ts'
import { refuseAll } from '../../line/cli-error.ts'
import { anyOf, type Flags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import type { FoundProject } from './find-project.ts'
import type { Installation } from './installation.ts'

/**
 * For an admin's `up` of a project without services. A name on the command line is deliberate, but Compose has read that of the files too.
 * @param isNew whether the cluster has no data of the project either
 * @returns the warnings
 * @throws {CliError} if Compose has run these very files under another name
 */
export async function checkOtherNames(
  context: Context,
  flags: Flags,
  { name, files, settings }: FoundProject,
  { containers, local }: Installation,
  isNew: boolean,
): Promise<readonly string[]> {
  if (flags.text('project-name') || context.environment.COMPOSE_PROJECT_NAME || containers.length > 0) return []
  type Listed = { readonly Labels?: Labels | null }
  const filters = { label: anyOf([`${COMPOSE_PROJECT_LABEL}.working_dir=${settings.directory}`]) }
  const request = { headers: CLUSTER_VIEW, filters, query: { all: '1' } }
  const lists = [await context.client(), local].map(
    async (client) =>
      (await client?.json<readonly Listed[]>('GET', '/containers/json', request).catch(ignoreDaemonError)) ?? [],
  )
  const labels = (await Promise.all(lists)).flat().map(({ Labels }) => Labels ?? {})
  const others = [...groupBy(labels, (one) => one[COMPOSE_PROJECT_LABEL] ?? name)].filter(([other]) => other !== name)
  const paths = files.map(({ path }) => (path ? resolve(path) : '-')).join(',')
  const twins = others.flatMap(([other, all]) =>
    all.some((one) => one[`${COMPOSE_PROJECT_LABEL}.config_files`] === paths) ? printable(other) : [],
  )
  if (isNew && !flags.on('dry-run')) refuseAll(twins.map((other) => twinText(name, other)))
  return others.map(
    ([other]) =>
      `Compose knows this folder as the project ${printable(other)}. To take over its data, add -p ${printable(other)}`,
  )
}

function twinText(name: string, other: string): string {
  return [
    `Docker Compose has run these files as the project ${other}, but their name is now ${name}.`,
    `To take over that project and its data, stop it with \`docker compose -p ${other} stop\`, and run: ${PROGRAM} up -p ${other}`,
    `To deploy a second project beside it, run: ${PROGRAM} up -p ${name}`,
  ].join('\n')
}
