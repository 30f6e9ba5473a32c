// Decides whether a task is out of date, because the service's spec has changed in a relevant way since the task was created.

import { sameTaskHooks } from '../../api/hooks/task-hooks.ts'
import { withoutNotedVolumes } from '../../api/mounts/database-volumes.ts'
import { withoutImageVolumes } from '../../api/mounts/image-volumes.ts'
import { hasSocketRole } from '../../api/mounts/socket-checks.ts'
import { hasNewChoice, keptMounts } from '../../api/mounts/written-files.ts'
import { hasWrittenVolume } from '../../api/mounts/written-volume.ts'
import { sameHostAddresses } from '../../api/networks/publish-addresses.ts'
import type { Node, Service, Task } from '../../api/objects.ts'
import { sameProjectNode } from '../../api/projects/node-pin.ts'
import { sameContainerOptions } from '../../api/services/container-labels.ts'
import { checksReadiness, networkOwnerName } from '../../api/services/service-labels.ts'
import type { TaskSpec } from '../../api/spec.ts'
import { specsEqual } from '../../api/specs/spec-equality.ts'
import { WRITERS_LABEL } from '../../api/volumes/labels.ts'
import { nodeSuitsService } from './constraint.ts'

/**
 * How an earlier version of the spec differs from the current version: not at all, only in the placement, or in
 * something else.
 */
type Difference = 'none' | 'placement' | 'other'

/**
 * Checks the tasks of one service in one pass. All tasks with the same spec version have the same spec, so each version is compared only
 * once.
 */
export class DirtyTasks {
  readonly #service: Service
  readonly #differences = new Map<number, Difference>()

  constructor(service: Service) {
    this.#service = service
  }

  /**
   * Returns whether the task is out of date. A task is up to date in three cases: its spec version is current; its task spec, endpoint
   * spec, container options, hooks and host-mode addresses are the same as the service's; or only the placement has changed and the task's
   * node still meets the constraints. A task is always out of date if its service limits the mounted Docker socket to a role and the task
   * may still have a socket with admin rights.
   */
  has(task: Task, node: Node | undefined): boolean {
    if (mayHaveAdminSocket(this.#service, task)) return true
    if (this.#service.specVersion === task.specVersion) return false
    if (waitsByOldLabel(this.#service, task)) return true
    let difference = this.#differences.get(task.specVersion)
    if (difference === undefined) {
      difference = differenceOf(this.#service, task)
      this.#differences.set(task.specVersion, difference)
    }
    // Registry credentials are not part of the spec. New credentials matter only to tasks that could not pull their image.
    if (difference === 'none') return task.status.state === 'rejected' && hasNewCredentials(this.#service)
    if (difference === 'other') return true
    return !node || !nodeSuitsService(node, this.#service.spec)
  }
}

function mayHaveAdminSocket({ spec }: Service, { hasRoleSocket, status }: Task): boolean {
  // A completed task is exempt: it has no socket, and must not run again.
  return !hasRoleSocket && status.state !== 'complete' && hasSocketRole(spec.Labels)
}

/** A node reads the label from the task, so only a new task can stop waiting for another database server. */
function waitsByOldLabel({ spec }: Service, { status, serviceLabels, nodeId, spec: own }: Task): boolean {
  const waitsForFiles = nodeId === '' && hasWrittenVolume(own.ContainerSpec)
  if (waitsForFiles && keptMounts(spec.TaskTemplate?.ContainerSpec, spec.Labels).length === 0) return true
  return status.cause?.OtherServer?.IsAwaited === true && spec.Labels?.[WRITERS_LABEL] !== serviceLabels[WRITERS_LABEL]
}

function hasNewCredentials({ registryAuth, previousRegistryAuth, previousSpec }: Service): boolean {
  return previousSpec !== undefined && registryAuth !== '' && registryAuth !== previousRegistryAuth
}

export function differenceOf({ spec, httpRole }: Service, task: Task): Difference {
  // The proxy cannot reach a task that was created before the service's first route.
  if (httpRole && !task.httpRole) return 'other'
  if (!sameContainerOptions(spec.Labels, task.serviceLabels)) return 'other'
  if (networkOwnerName(spec.Labels) !== networkOwnerName(task.serviceLabels)) return 'other'
  if (!sameTaskHooks(spec.Labels, task.serviceLabels)) return 'other'
  if (checksReadiness(spec.Labels) !== checksReadiness(task.serviceLabels)) return 'other'
  // A running container keeps the Docker socket that it has mounted, so adding or removing the socket's role needs a new task. Changing the
  // role does not, because it is read at each request.
  if (hasSocketRole(spec.Labels) !== hasSocketRole(task.serviceLabels)) return 'other'
  if (!sameHostAddresses(spec.EndpointSpec?.Ports, spec.Labels, task.serviceLabels)) return 'other'
  if (!specsEqual(spec.EndpointSpec, task.endpoint?.spec)) return 'other'
  if (hasNewChoice(spec.Labels, task.serviceLabels)) return 'other'
  const plain = (template: TaskSpec): TaskSpec => withoutImageVolumes(withoutNotedVolumes(template))
  const [wanted, own] = [plain(spec.TaskTemplate ?? {}), plain(task.spec)]
  if (specsEqual(wanted, own)) return sameProjectNode(spec.Labels, task.serviceLabels) ? 'none' : 'placement'
  return specsEqual(withoutPlacement(wanted), withoutPlacement(own)) ? 'placement' : 'other'
}

function withoutPlacement({ Placement: _placement, ...rest }: TaskSpec): TaskSpec {
  return rest
}
