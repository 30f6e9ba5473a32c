// During an update, the nodes of a service's outdated tasks fetch the new image before those tasks are replaced.

import type { ProjectService } from '../mounts/moved-image-volumes.ts'
import type { Node, Service, Task } from '../objects.ts'
import { externalHost } from '../services/external-host.ts'
import { type PullPolicy, pullPolicy } from '../services/service-labels.ts'
import { isToRun } from '../spec.ts'

/** All that a node needs to get the image of a service. */
export interface WantedImage {
  readonly serviceId: string
  readonly image: string
  /** the registry login, in the format of the header X-Registry-Auth; it is never written to a worker's disk */
  readonly registryAuth: string
  readonly policy: PullPolicy
}

/** The leader's command to fetch an image. */
export interface NextImage extends WantedImage {
  readonly specVersion: number
  /** the task that will be replaced; the node gives this id when it requests the image from another node */
  readonly taskId: string
  /**
   * Ids of the outdated tasks in whose status the node must report whether it has got the image. The list is usually empty, because a
   * successor that reaches the state `ready` already shows that the image is there.
   */
  readonly reportIn: readonly string[]
  /** If set, the node also reports an error if the image would leave the data of one of these replicas behind. */
  readonly replicas?: ProjectService & { readonly slots: readonly number[] }
}

/**
 * Tells a node to fetch an image, and to answer when it has it. When a volume moves, its target node gets this command before the volume's
 * tasks stop.
 */
export interface FetchCommand {
  readonly kind: 'fetch-image'
  readonly image: NextImage
}

export type NextImageState = 'present' | 'fetching' | { readonly failed: string } | 'unknown'

/**
 * Whether the node of an outdated task has the service's new image. The node reports this only while the task's successor is waiting for an
 * address or a node; without a report, the result is 'fetching'. 'unknown' means that no report will come, because the image is unchanged,
 * the task does not run, or the node is not ready.
 */
export function nextImageOn(oldTask: Task, service: Service, node: Node | undefined): NextImageState {
  if (node?.status.state !== 'ready' || nextImageOf(oldTask, service) === undefined) return 'unknown'
  const report = oldTask.status.nextImage
  if (report?.specVersion !== service.specVersion) return 'fetching'
  return report.error === '' ? 'present' : { failed: report.error }
}

/** The image that will replace that of the running task; undefined if it is the same, or no update is under way. */
export function nextImageOf({ spec, status, desiredState }: Task, service: Service): string | undefined {
  if (!isBeingUpdated(service) || status.state !== 'running' || !isToRun(desiredState)) return undefined
  if (externalHost(service.spec)) return undefined
  const image = service.spec.TaskTemplate?.ContainerSpec?.Image
  return image === spec.ContainerSpec?.Image ? undefined : image
}

/** Builds the command to prefetch the image in the service's current spec, which the successor of `task` will run. */
export function successorImage({ id, specVersion, spec, registryAuth }: Service, task: Task): NextImage {
  const image = spec.TaskTemplate?.ContainerSpec?.Image ?? ''
  const wanted = { serviceId: id, image, registryAuth, policy: pullPolicy(spec.Labels) }
  return { ...wanted, specVersion, taskId: task.id, reportIn: [] }
}

export function isBeingUpdated({ updateStatus }: Service): boolean {
  return updateStatus?.State === 'updating' || updateStatus?.State === 'rollback_started'
}
