// Checks a copy to or from a container that has ended. Unlike under Compose, that container never starts again, and its volumes may have
// moved to another node.

import type { VolumeJson } from '../../../api/volumes/json.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { CliError } from '../../line/cli-error.ts'
import { PROGRAM } from '../../line/program.ts'
import type { ProjectContainer } from './containers.ts'
import { isLasting } from './cp-mounts.ts'

type Ended = Pick<ProjectContainer, 'name' | 'task'>

/** @throws {CliError} unless the next container will find what is written at the path */
export function requireLastingPath({ task }: Ended, path: string): void {
  if (isLasting(task, path)) return
  throw new CliError(
    `it has ended, and the next container would lack ${quote(path)}, which is in no volume: start the service first`,
  )
}

/** @throws {CliError} if the container no longer has the present data of its volumes */
export function requireCurrentData({ name, task }: Ended, volumes: readonly VolumeJson[]): void {
  const sources = (task.Spec?.ContainerSpec?.Mounts ?? []).map(({ Source }) => Source)
  const own = volumes.filter(({ Name, Slots }) => Slots.includes(name) || (Slots.length > 0 && sources.includes(Name)))
  const isThere = ({ NodeID, State }: VolumeJson): boolean =>
    NodeID === task.NodeID && State !== 'moving' && State !== 'restoring'
  const left = own.find(({ Name }) => !own.some((one) => one.Name === Name && isThere(one)))
  if (!left) return
  throw new CliError(
    `it has ended, and its volume ${printable(left.Name)} has moved or is being replaced: use \`${PROGRAM} volume backup\` or \`${PROGRAM} volume restore\`, or start the service first`,
  )
}
