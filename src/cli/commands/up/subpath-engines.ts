// Refuses a mount of a part of a volume if the engine that would get it cannot mount one. The release would stop the old task and fail.

import type { NodeJson } from '../../../api/responses/docker-json.ts'
import { SUBPATH_ENGINE } from '../../../api/stacks/project-files.ts'
import { firstVolumeName } from '../../../api/volumes/project-names.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { ApiClient } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'
import { PROGRAM } from '../../line/program.ts'
import type { DataChange } from './data-switches.ts'

/** @throws {CliError} */
export async function requireSubpathEngines(client: ApiClient, { wanted, volumes }: DataChange): Promise<void> {
  const parts = wanted.flatMap(({ Name: service, TaskTemplate }) =>
    (TaskTemplate?.ContainerSpec?.Mounts ?? []).flatMap((mount) =>
      mount.VolumeOptions?.Subpath ? { service, ...mount } : [],
    ),
  )
  if (parts.length === 0) return
  const nodes = await client.json<readonly NodeJson[]>('GET', '/nodes')
  const versionOf = ({ Description }: NodeJson): string => Description?.Engine?.EngineVersion ?? ''
  for (const { service, Source = '', Target = '' } of parts) {
    const name = firstVolumeName(Source)
    const homes = nodes.filter(({ ID }) => volumes.some(({ Name, NodeID }) => Name === name && NodeID === ID))
    const possible = homes.length > 0 ? homes : nodes
    const [node] = possible
    if (!node || !possible.every((one) => Number.parseInt(versionOf(one), 10) < SUBPATH_ENGINE)) continue
    const move = homes.length > 0 ? `, move the volume with \`${PROGRAM} volume move\`,` : ','
    throw new CliError(
      `${printable(Target)} of service ${service} is a part of the volume ${name}, which needs Docker Engine ${SUBPATH_ENGINE}, but node ${node.Description?.Hostname} has ${versionOf(node)}. Nothing was changed. Upgrade the engine${move} or mount a whole folder`,
    )
  }
}
