// Refuses a release whose `pre_start` steps could not run, or could not use the service's data.

import { type DataMount, dataMounts, writtenMounts } from '../../../api/data-mounts.ts'
import { releaseSteps } from '../../../api/hooks/pre-start.ts'
import { stepContainer } from '../../../api/hooks/step-container.ts'
import type { Service } from '../../../api/objects.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { invalidArgument } from '../../../api/validation/refusal.ts'
import { WRITERS_LABEL } from '../../../api/volumes/labels.ts'
import { triedContainerSpec } from '../../specs/tried-templates.ts'
import type { StoreView } from '../../store/types.ts'
import { mountSettings } from '../../tasks/mount-settings.ts'
import { isGlobal } from '../../tasks/service-settings.ts'
import { isLive } from '../../tasks/slots.ts'

const IN_EACH_TASK = 'With per_replica: true, the step runs in each new task instead'

/**
 * @param current undefined if the release creates the service
 * @throws {CodedError} INVALID_ARGUMENT
 */
export function checkPreStart(view: StoreView, spec: ServiceSpec, current: Service | undefined): void {
  const { Labels: serviceLabels = {}, TaskTemplate: task = {} } = spec
  for (const step of releaseSteps(serviceLabels))
    triedContainerSpec({ ...spec, TaskTemplate: { ContainerSpec: stepContainer(task.ContainerSpec ?? {}, step) } }, {})
  const named = task.ContainerSpec?.Mounts?.find(({ Source = '' }) => /\{\{.*\.Service\.ID\b/.test(Source))
  if (named && !current)
    throw invalidArgument(`pre_start cannot find ${named.Source}: the service has no id yet. ${IN_EACH_TASK}`)
  for (const mount of writtenMounts(spec, current?.id)) {
    if (isGlobal(spec))
      throw invalidArgument(
        `pre_start runs once, but a global service has a volume ${mount.source} on every node. ${IN_EACH_TASK}`,
      )
    if (current && hasItsWriter(view, current, mount))
      throw invalidArgument(
        `pre_start runs beside the old tasks, but the volume ${mount.source} allows one writer (${WRITERS_LABEL}=1). ${IN_EACH_TASK}, after the old one has stopped; or scale the service to 0 first`,
      )
  }
}

function hasItsWriter(view: StoreView, service: Service, mount: DataMount): boolean {
  return view.tasksOfService(service.id).some((task) => {
    const old = isLive(task) && dataMounts(task).find(({ source, writes }) => writes && source === mount.source)
    if (!old || task.status.state === 'complete') return false
    const { hasOneWriter } = mountSettings(view, service.id, mount, view.volumeAt(task.nodeId, old.name))
    return hasOneWriter || task.soleWriterOf?.includes(old.name) === true
  })
}
