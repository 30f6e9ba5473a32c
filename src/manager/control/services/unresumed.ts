// Names the services that no node would resume after a boot without a leader, so that users learn it before the power cut. It gives the
// worker's rules the facts that the store has.

import { standInOf } from '../../../api/hooks/step-job.ts'
import type { Service, Task } from '../../../api/objects.ts'
import { resumesTasks } from '../../../api/settings/cluster-settings.ts'
import {
  EXCLUSIONS,
  type Exclusion,
  guardedVolumes,
  isHeldElsewhere,
  resumeExclusionOf,
  type UnresumedJson,
} from '../../../api/tasks/restart-exclusions.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { isLeftOut } from '../../dispatcher/unresumed-services.ts'
import { newTask } from '../../orchestrator/new-task.ts'
import { storedObject, wholeView } from '../../rbac/scoped-view.ts'
import type { StoreView } from '../../store/types.ts'
import { asJob } from '../../tasks/job-runs.ts'
import { isLive, isRunning } from '../../tasks/slots.ts'
import { lineageOf, settingsOf } from '../../volumes/records/volume-users.ts'

/** Sorted by name, and empty while the cluster resumes nothing. It leaves out the jobs that the cluster has made for itself. */
export function unresumedServices(view: StoreView): readonly UnresumedJson[] {
  return view
    .list('service')
    .filter((service) => !service.oneOff && !standInOf(service))
    .flatMap((service) => reasonsOf(view, service).map((Reason) => ({ Service: service.spec.Name ?? '', Reason })))
    .sort((a, b) => compareText(a.Service, b.Service))
}

/** The lines for `swarmctl why`. */
export function unresumedLines(view: StoreView, service: Service): readonly string[] {
  return reasonsOf(wholeView(view), storedObject(view, service)).map(
    (reason) => `after a boot without a leader, it would not be resumed: ${reason}`,
  )
}

/** Tasks of one service can differ, such as in the file system of a bind source. Without a running task, the next one is judged. */
function reasonsOf(view: StoreView, service: Service): readonly string[] {
  if (!resumesTasks(view.cluster()?.spec)) return []
  const running = view.tasksOfService(service.id).filter((task) => isLive(task) && isRunning(task))
  const tasks = running.length > 0 ? running : [nextTask(view, service)]
  return [...new Set(tasks.flatMap((task) => exclusionAtBoot(view, service, task) ?? []))].map((one) => EXCLUSIONS[one])
}

function nextTask(view: StoreView, service: Service): Task {
  const request = { id: '', slot: 1, nodeId: '', desiredState: 'running', origin: { kind: 'replica' } } as const
  return newTask(asJob(service), view.cluster(), request, 0)
}

function exclusionAtBoot(view: StoreView, service: Service, task: Task): Exclusion | undefined {
  const secrets = task.spec.ContainerSpec?.Secrets ?? []
  const exclusion = resumeExclusionOf(task, task.status, {
    label: isLeftOut(service) ? 'left-out' : 'on',
    secrets: secrets.some(({ SecretID = '' }) => view.get('secret', SecretID)?.spec.Driver) ? 'from-driver' : 'present',
    sources: view.get('node', task.nodeId)?.description.BindSources ?? {},
  })
  return exclusion ?? (getsCopies(view, task) ? 'copies' : undefined)
}

/** A copy that is only due counts too, because the worker will know of it by the time of the boot. */
function getsCopies(view: StoreView, task: Task): boolean {
  return guardedVolumes(task)
    .flatMap(({ name }) => view.volumeAt(task.nodeId, name) ?? [])
    .some((volume) => isHeldElsewhere(lineageOf(volume), task) || settingsOf(view, [volume]).copies > 0)
}
