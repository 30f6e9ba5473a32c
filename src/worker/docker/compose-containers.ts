// Lists the containers that Docker Compose runs for the services of its projects.

import type { ComposeContainer } from '../executor.ts'
import { unlessRefused } from './docker-over.ts'
import type { EngineClient } from './engine-client.ts'

const LABEL = 'com.docker.compose'

export async function composeContainers(engine: EngineClient): Promise<readonly ComposeContainer[]> {
  // A task can inherit project and service from an image that Compose has built, but not these labels.
  const filters = { label: [`${LABEL}.config-hash`, `${LABEL}.oneoff=False`] }
  const listed = await engine.docker().listContainers({ filters }).catch(unlessRefused)
  return (listed ?? []).map(({ Id, Names, Labels, Mounts }) => ({
    // The other names are links: /other/alias.
    name: Names?.find((name) => name.lastIndexOf('/') === 0)?.slice(1) ?? Id,
    project: Labels[`${LABEL}.project`] ?? '',
    service: Labels[`${LABEL}.service`] ?? '',
    written: (Mounts ?? []).flatMap(({ Name, Source, RW }) => (RW && (Name || Source)) || []),
  }))
}
