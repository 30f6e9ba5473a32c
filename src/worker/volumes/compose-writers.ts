// Finds the containers that Docker Compose runs again for a service that has moved to the cluster, on the data of that service's task.
// Other containers may share the data on purpose, as a backup does.

import { LIMITS } from '../../api/limits.ts'
import { overlaps } from '../../api/mounts/bind-sources.ts'
import { dataMounts } from '../../api/mounts/data-mounts.ts'
import { isFolder } from '../../api/mounts/stored-folders.ts'
import { writtenPlaces } from '../../api/mounts/written-places.ts'
import type { ComposeWriter } from '../../api/nodes/node-troubles.ts'
import type { Task } from '../../api/objects.ts'
import { validKey } from '../../api/projects/compose-key.ts'
import { compareTaskStates, isTerminal, type NodeDescription } from '../../api/spec.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import type { ComposeContainer } from '../executor.ts'

/** @param running is called only if a task of a stack writes to data */
export async function describeComposeWriters(
  tasks: readonly Task[],
  running: () => Promise<readonly ComposeContainer[]>,
): Promise<Pick<NodeDescription, 'ComposeWriters'>> {
  const writers = tasks.filter(
    (task) => STACK_LABEL in task.serviceLabels && isWanted(task) && placesOf(task).length > 0,
  )
  if (writers.length === 0) return {}
  const found = (await running())
    .flatMap((container) => writerOf(container, writers) ?? [])
    .sort((a, b) => compareText(a.Container, b.Container))
  return found.length > 0 ? { ComposeWriters: found.slice(0, LIMITS.composeWriters) } : {}
}

/** A task that waits for its restart counts, because the other writer's lock may be why it fails. */
function isWanted({ desiredState, status }: Task): boolean {
  return compareTaskStates(desiredState, 'complete') <= 0 && !isTerminal(status.state)
}

function placesOf(task: Task): readonly string[] {
  const volumes = dataMounts(task).flatMap(({ name, writes }) => (writes && !isFolder(name) ? name : []))
  return [...volumes, ...writtenPlaces(task)]
}

function writerOf(
  { name, project, service, written }: ComposeContainer,
  tasks: readonly Task[],
): ComposeWriter | undefined {
  const Service = `${project}_${validKey(project, service)}`
  const Data = tasks
    .filter(({ serviceName, serviceLabels }) => serviceName === Service && serviceLabels[STACK_LABEL] === project)
    .flatMap(placesOf)
    .find((place) => written.some((one) => overlaps(one, place)))
  return Data === undefined ? undefined : { Container: name, Service, Data }
}
