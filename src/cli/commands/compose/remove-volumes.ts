// Deletes the volumes of services that `compose down` or `rm` has removed.

import type { ServiceJson } from '../../../api/responses/docker-json.ts'
import type { VolumeJson } from '../../../api/volumes/json.ts'
import { poll } from '../../../lib/async/poll.ts'
import type { Context } from '../../command.ts'
import { restrictedRole } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'
import { INTERRUPTED_EXIT_CODE } from '../../line/interruption.ts'
import { clusterVolumes } from '../up/deployed-project.ts'
import { volumePath } from '../volume/transfers.ts'
import { type IsDoomed, isMountOf, mountsOf } from './doomed-volumes.ts'

/** A volume counts as in use until its last container is removed, shortly after the task has ended. */
const FREE = { everyMs: 200, withinMs: 10_000 }
const VOLUMES_KEPT = 'interrupted: the remaining volumes are kept. To delete them, run the command again'

export async function requireVolumeRights(context: Context): Promise<void> {
  if (await restrictedRole(await context.client()))
    throw new CliError('only an admin may remove volumes, so nothing is removed: leave out --volumes')
}

/** As in Compose, a volume stays if a remaining service has it, also a stopped one, and that is no error. */
export async function removeVolumes(context: Context, isDoomed: IsDoomed): Promise<void> {
  const client = await context.client()
  const services = await client.json<readonly ServiceJson[]>('GET', '/services')
  const userOf = (volume: VolumeJson): ServiceJson | undefined =>
    services.find((service) => mountsOf(service).some(isMountOf(volume)))
  const list = async (): Promise<readonly VolumeJson[]> =>
    (await clusterVolumes(client, true)).filter((volume) => isDoomed(volume) && volume.State !== 'kept')
  const signal = context.interrupted()
  const failures: string[] = []
  const stopIfInterrupted = (): void => {
    if (signal.aborted) throw new CliError([...failures, VOLUMES_KEPT].join('\n'), INTERRUPTED_EXIT_CODE)
  }
  const isSettled = (volume: VolumeJson): boolean => volume.State !== 'in use' || userOf(volume) !== undefined
  await poll(context.clock, { ...FREE, signal }, async () => (await list()).every(isSettled))
  stopIfInterrupted()
  for (const volume of await list()) {
    stopIfInterrupted()
    const { ID, Name, Node } = volume
    const user = userOf(volume)
    if (user) {
      context.stderr.write(`Keeping volume ${Name} on ${Node}: service ${user.Spec.Name} uses it\n`)
      continue
    }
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
