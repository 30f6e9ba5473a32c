// Finds the data that a task would leave because its image has a `VOLUME` at another path than its spec lists. `up` refuses that itself if
// a node has the image. Otherwise it lists the `VOLUME`s of the previous image, and the node judges after its pull. Pure.

import { SERVICE } from '../settings/services.ts'
import type { ContainerSpec, Labels } from '../spec.ts'
import { STACK_LABEL } from '../stacks/stack-plan.ts'
import { leavingLine, namingLine, type Place, switchSentence } from '../volumes/data-places.ts'
import { firstVolumeName } from '../volumes/project-names.ts'
import { imageVolumeMount, imageVolumePaths, unmountedVolumes } from './image-volumes.ts'

/** What a node must know of a service to judge its image. */
export interface ProjectService {
  readonly serviceName: string
  readonly serviceLabels: Labels
  readonly container: ContainerSpec
}

/** Whether `up` has deployed the service, and expects its image to have certain `VOLUME`s. */
export function expectsImageVolumes({ serviceLabels, container }: ProjectService): boolean {
  const isKept = serviceLabels[SERVICE.imageVolumes.label] === 'keep'
  return isKept && SERVICE.firstStart.label in serviceLabels && imageVolumePaths(container).length > 0
}

/**
 * @param declared the `VOLUME`s of the new image
 * @param holdsData whether the replica has files in its volume at that path
 * @returns the refusal; undefined if the task may start
 */
export async function movedVolumesText(
  service: ProjectService,
  declared: readonly string[],
  holdsData: (path: string) => Promise<boolean>,
): Promise<string | undefined> {
  const listed = imageVolumePaths(service.container)
  const actual = unmountedVolumes(service.container, service.serviceLabels, declared)
  const empty: string[] = []
  for (const path of actual) if (!listed.includes(path) && !(await holdsData(path))) empty.push(path)
  const [added] = empty
  if (added === undefined) return undefined
  const texts: string[] = []
  for (const path of listed)
    if (!actual.includes(path) && (await holdsData(path))) texts.push(switchText(service, path, added))
  return texts.join('\n\n') || undefined
}

function switchText({ serviceName, serviceLabels }: ProjectService, from: string, to: string): string {
  const placeAt = (target: string): Place => {
    const { Source = '' } = imageVolumeMount(serviceLabels[STACK_LABEL] ?? '', serviceName, target)
    return { target, kind: 'volume', source: firstVolumeName(Source), isWritten: true, isWhole: true }
  }
  const old = placeAt(from)
  return [
    switchSentence(serviceName, [old, placeAt(to)], 'would now get'),
    namingLine(old.source),
    leavingLine(old.source),
  ].join('\n')
}
