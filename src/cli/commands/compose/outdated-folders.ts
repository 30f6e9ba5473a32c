// A script that stops a project to archive its folders would save the data of the day of the move, because that data is in volumes now.

import type { ServiceJson } from '../../../api/responses/docker-json.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { Context } from '../../command.ts'
import { scopedName } from '../../compose/names.ts'
import { readCopy } from '../../docker/stack-copy.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { deployedProject } from '../up/deployed-project.ts'
import { findProject } from '../up/find-project.ts'
import { loadProject } from '../up/load-project.ts'

/** One warning for each path of the project whose data these services have in a volume. */
export async function outdatedFolderWarnings(
  context: Context,
  flags: Flags,
  stack: string,
  services: readonly ServiceJson[],
): Promise<readonly string[]> {
  const mounts = services.flatMap(({ Spec }) => Spec.TaskTemplate?.ContainerSpec?.Mounts ?? [])
  const starts = ['dir-', 'file-'].map((start) => scopedName(stack, start))
  const volumes = new Set(
    mounts.flatMap(({ Source = '' }) => (starts.some((start) => Source.startsWith(start)) ? Source : [])),
  )
  // The folders of a copy's checkout have never had its data, and may have that of the source.
  if (volumes.size === 0 || (await readCopy(await context.client(), stack))) return []
  const paths = await pathsByVolume(context, flags, stack, services)
  return [...volumes].sort().map((volume) => {
    const path =
      paths.get(volume) ??
      `./${volume
        .slice(stack.length)
        .replace(/^_\w+-/, '')
        .replaceAll('.', '/')}`
    return [
      `${printable(path)} is outdated: its data is in the volume ${volume}, so do not archive or replace the path.`,
      `  To save the data:    ${PROGRAM} volume backup -o ${volume}.tar ${volume}`,
      `  To restore the data: ${PROGRAM} volume restore -i ${volume}.tar ${volume}`,
    ].join('\n')
  })
}

/** Empty if the files cannot be read, as under cron without their variables. A volume's name then tells its path, or nearly so. */
async function pathsByVolume(
  context: Context,
  flags: Flags,
  stack: string,
  services: readonly ServiceJson[],
): Promise<ReadonlyMap<string, string>> {
  try {
    const specs = services.map(({ Spec }) => Spec)
    const { paths } = loadProject(await findProject(context, flags), deployedProject(stack, specs, []))
    // Paths inside a folder share its volume, so the shortest comes last and wins.
    const longestFirst = paths.toSorted((a, b) => b.name.length - a.name.length)
    return new Map(longestFirst.flatMap(({ name, volume }) => (volume ? [[scopedName(stack, volume.name), name]] : [])))
  } catch (error) {
    if (error instanceof CliError) return new Map()
    throw error
  }
}
