// `swarmctl compose down`.

import type { VolumeJson } from '../../../api/volumes/json.ts'
import { anonymousVolume } from '../../../api/volumes/project-names.ts'
import { poll } from '../../../lib/async/poll.ts'
import type { Context } from '../../command.ts'
import { scopedName } from '../../compose/names.ts'
import { restrictedRole } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { INTERRUPTED_EXIT_CODE } from '../../line/interruption.ts'
import { PROGRAM } from '../../line/program.ts'
import { ProgressDisplay } from '../../output/progress-display.ts'
import { removeProject } from '../stack/remove.ts'
import { noteStillStopping, removeInOrder } from '../stack/remove-in-order.ts'
import { plannedFilters } from '../stack/stack-objects.ts'
import { clusterVolumes, deployedProject } from '../up/deployed-project.ts'
import { findProject, projectName } from '../up/find-project.ts'
import { loadProject } from '../up/load-project.ts'
import { volumePath } from '../volume/transfers.ts'
import { waitForStop } from '../wait-for-stop.ts'
import { deployedServices } from './services.ts'

/** A volume counts as in use until its last container is removed, shortly after the task has ended. */
const FREE = { everyMs: 200, withinMs: 10_000 }
const VOLUMES_KEPT = 'interrupted: the remaining volumes are kept. To delete them, run the command again'

export async function down(context: Context, flags: Flags, names: readonly string[]): Promise<void> {
  context.outliveSession()
  if (names.length > 0) return await removeServices(context, flags, names)
  const isDoomed = flags.on('volumes') ? await doomedVolumes(context, flags) : undefined
  await removeProject(context, await projectName(context, flags))
  if (isDoomed) await removeVolumes(context, isDoomed)
}

async function removeServices(context: Context, flags: Flags, names: readonly string[]): Promise<void> {
  if (flags.on('volumes'))
    throw new CliError(`--volumes works only for the whole project: leave it out, and see \`${PROGRAM} volume ls\``)
  const { stack, services: found } = await deployedServices(context, flags, names)
  const services = found.map(({ service }) => service)
  if (!(await removeInOrder(context, stack, services))) throw new CliError('failed to remove some services')
  const awaited = { of: 'service', services, filters: plannedFilters(stack) } as const
  const end = await waitForStop(context, awaited, new ProgressDisplay(context.stdout))
  if (end.kind === 'stuck') throw new CliError(end.message)
  if (end.kind === 'interrupted') await noteStillStopping(context, stack)
}

/** Compose deletes named and anonymous volumes. It never deletes a mounted folder, whose data is in a volume here. */
async function doomedVolumes(context: Context, flags: Flags): Promise<(name: string) => boolean> {
  const client = await context.client()
  if (await restrictedRole(client))
    throw new CliError('only an admin may remove volumes, so nothing is removed: leave out --volumes')
  const project = await findProject(context, flags)
  const { name: stack } = project
  const { model, paths } = loadProject(project, deployedProject(stack, [], await clusterVolumes(client)))
  const ofPaths = new Set(paths.flatMap(({ volume }) => volume?.name ?? []))
  const mounted = new Set(
    [...model.services.values()].flatMap(({ volumes = [] }) => volumes.map(({ source }) => source)),
  )
  const named = [...model.volumes].flatMap(([key, { name, external }]) =>
    external || ofPaths.has(key) || !mounted.has(key) ? [] : name || scopedName(stack, key),
  )
  const starts = [...model.services.keys()].map((key) =>
    scopedName(stack, anonymousVolume(key, '').replace(/\{\{.*/, '')),
  )
  return (name) => named.includes(name) || starts.some((start) => name.startsWith(start))
}

export async function removeVolumes(context: Context, isDoomed: (name: string) => boolean): Promise<void> {
  const client = await context.client()
  const list = async (): Promise<readonly VolumeJson[]> =>
    (await clusterVolumes(client, true)).filter(({ Name, State }) => isDoomed(Name) && State !== 'kept')
  const signal = context.interrupted()
  const failures: string[] = []
  const stopIfInterrupted = (): void => {
    if (signal.aborted) throw new CliError([...failures, VOLUMES_KEPT].join('\n'), INTERRUPTED_EXIT_CODE)
  }
  await poll(context.clock, { ...FREE, signal }, async () => (await list()).every(({ State }) => State !== 'in use'))
  stopIfInterrupted()
  for (const { ID, Name, Node } of await list()) {
    stopIfInterrupted()
    try {
      await client.text('DELETE', volumePath(ID))
      context.stdout.write(`Removing volume ${Name} on ${Node}\n`)
    } catch (error) {
      if (!(error instanceof CliError)) throw error
      failures.push(`Failed to remove volume ${Name} on ${Node}: ${error.message}`)
    }
  }
  const advice =
    "If Compose's stopped containers still have a volume, remove them with `docker compose down` on that node"
  if (failures.length > 0) throw new CliError([...failures, advice].join('\n'))
}
