// Lists the containers that Docker Compose runs for the services of its projects.

import type { ComposeContainer } from '../executor.ts'
import { TASK_ID_LABEL } from './container-body.ts'
import { unlessRefused } from './docker-over.ts'
import type { EngineClient } from './engine-client.ts'

const LABEL = 'com.docker.compose'

export async function composeContainers(engine: EngineClient): Promise<readonly ComposeContainer[]> {
  const filters = { label: [`${LABEL}.config-hash`, `${LABEL}.oneoff=False`] }
  const listed = await engine.docker().listContainers({ filters }).catch(unlessRefused)
  // A task inherits all labels from an image that was committed from Compose's container.
  const ofCompose = (listed ?? []).filter(({ Labels }) => !(TASK_ID_LABEL in Labels))
  return ofCompose.map(({ Id, Names, Labels, Mounts }) => ({
    // The other names are links: /other/alias.
    name: Names?.find((name) => name.lastIndexOf('/') === 0)?.slice(1) ?? Id,
    project: Labels[`${LABEL}.project`] ?? '',
    service: Labels[`${LABEL}.service`] ?? '',
    written: (Mounts ?? []).flatMap(({ Name, Source, RW }) => (RW && (Name || Source)) || []),
  }))
}
