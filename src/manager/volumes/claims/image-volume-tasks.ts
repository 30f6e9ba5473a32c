// Decides which tasks get the mounts for their image's `VOLUME`s afterwards. A task can start before its service lists them
// (api/mounts/image-volumes.ts), and a drain would then leave their data behind. Pure.

import { isImageVolume, withImageVolumes } from '../../../api/mounts/image-volumes.ts'
import type { Task } from '../../../api/objects.ts'
import { SERVICE } from '../../../api/settings/services.ts'
import { settingValue } from '../../../api/settings/setting.ts'
import { specsEqual } from '../../../api/specs/spec-equality.ts'
import type { StoreView } from '../../store/types.ts'
import { hasEnded } from '../../tasks/slots.ts'

/** The node's tasks that lack such mounts in their records, with these mounts. */
export function withKnownImageVolumes(view: StoreView, nodeId: string): readonly Task[] {
  return view.tasksOfNode(nodeId).flatMap((task) => {
    const { ContainerSpec: own } = task.spec
    if (!own || hasEnded(task) || settingValue(SERVICE.imageVolumes, task.serviceLabels) !== 'keep') return []
    const wanted = view.get('service', task.serviceId)?.spec.TaskTemplate?.ContainerSpec
    const mounts = wanted?.Image === own.Image ? (wanted?.Mounts ?? []).filter(isImageVolume) : []
    const next = { ...task, spec: { ...task.spec, ContainerSpec: withImageVolumes(own, mounts) } }
    return mounts.length === 0 || specsEqual(next.spec, task.spec) ? [] : [next]
  })
}
