// What `backup recover` makes of a service and its tasks: it starts as if it were new, unless that would repeat work, begin on an empty
// folder, or let a rehearsal write to the original's storage.

import { hasFeature } from '../../api/feature-levels.ts'
import { bindSources, isWithin, overlaps } from '../../api/mounts/bind-sources.ts'
import { isInMemory, storageOf } from '../../api/mounts/data-mounts.ts'
import { isFolder, pathOfFolder } from '../../api/mounts/stored-folders.ts'
import type { Service, Task, Volume } from '../../api/objects.ts'
import type { MountSpec } from '../../api/spec.ts'
import { labelledToStay } from '../../api/volumes/labels.ts'
import type { StoreView } from '../store/types.ts'
import { followsBindData } from '../tasks/bind-data.ts'
import { isBackedUpFolder } from '../tasks/default-folders.ts'
import { isMigration, withoutRun } from '../tasks/migrations.ts'
import { slotOf } from '../tasks/mount-settings.ts'
import { shouldRestart } from '../tasks/restart-policy.ts'
import { isGlobal, isJob } from '../tasks/service-settings.ts'
import { hasEnded, isLive, newest, slotsOf } from '../tasks/slots.ts'
import { isCompleted } from '../tasks/update-run.ts'
import { foldersContaining } from './coverage.ts'
import { hasNoData } from './default-looks.ts'
import { backupOf } from './repository.ts'

export interface RecoveredService {
  /** the service and the tasks that it keeps; empty if it is dropped */
  readonly objects: readonly (Service | Task)[]
  readonly notices: readonly string[]
}

export function recoveredService(view: StoreView, service: Service, isRehearsal: boolean): RecoveredService {
  const { id, spec, schedule, preStartOf, oneOff } = service
  const tasks = view.tasksOfService(id)
  const isUnfinished = tasks.some((task) => isLive(task) && !hasEnded(task))
  if (preStartOf || oneOff)
    return { objects: isUnfinished || tasks.length === 0 ? [] : [service, ...tasks], notices: [] }
  if (isJob(spec) || schedule || isMigration(view, service)) {
    const again = `\`swarmctl service update --force ${spec.Name}\` runs it again`
    const notices = isUnfinished && !schedule ? [`${spec.Name} had not finished, and is not resumed: ${again}.`] : []
    return { objects: [withoutRun(service), ...tasks], notices }
  }
  const reason = startBlockReason(view, service, isRehearsal)
  const startBlock = reason && `${reason}. Then run \`swarmctl service update --force ${spec.Name}\``
  return {
    objects: [startBlock ? { ...service, hold: startBlock } : service, ...keptTasks(service, tasks)],
    notices: startBlock ? [`${spec.Name} will wait: ${startBlock}.`] : folderNotices(view, service),
  }
}

/**
 * A slot without tasks starts in the order of its dependencies, whatever its restart policy says. A slot that has finished keeps its tasks,
 * and so does an unfinished update, whose tasks tell which slots have the old spec.
 */
function keptTasks(service: Service, tasks: readonly Task[]): readonly Task[] {
  const state = service.updateStatus?.State
  if (state !== undefined && !isCompleted(state)) return tasks
  return slotsOf(tasks, isGlobal(service.spec)).flatMap((slot) => {
    const last = newest(slot.tasks)
    return last?.status.state === 'complete' && !shouldRestart(service, last, slot.tasks) ? slot.tasks : []
  })
}

function startBlockReason(view: StoreView, service: Service, isRehearsal: boolean): string | undefined {
  const shared = isRehearsal ? service.spec.TaskTemplate?.ContainerSpec?.Mounts?.find(mayWriteToNetwork) : undefined
  if (shared)
    return `the original cluster may use the storage of its volume ${shared.Source ?? ''} too. Give it another volume`
  if (!followsBindData(view, service) || waitsForFolders(view, service)) return undefined
  const paths = view
    .volumesOfService(service.spec.Name ?? '')
    .filter((volume) => isFolder(volume.spec.Name) && !hasNoData(view, volume) && !isBackedUp(view, volume, service))
    .map(({ spec }) => spec.Name)
  const used = writtenFolders(service).filter((path) => paths.some((other) => overlaps(path, other)))
  const isTemplate = bindSources(slotOf(service, 1)).some((source) => source.isTemplate)
  const lost = [...new Set(isTemplate ? paths : used)]
  return lost.length > 0
    ? `its data in ${lost.join(', ')} is in no backup. Put it on a node, if you have it`
    : undefined
}

/** Whether the service waits for its lost folders as for volumes, so that it needs no start block. */
export function waitsForFolders(view: StoreView, service: Service): boolean {
  return hasFeature(view.cluster(), 'folderData') && followsBindData(view, service)
}

/** For the folders that tie no replica. The others get a notice with their record. */
function folderNotices(view: StoreView, service: Service): readonly string[] {
  const { Name, Labels } = service.spec
  const waits = !isGlobal(service.spec) && labelledToStay(true, {}, Labels, view.cluster()?.spec.Labels) === true
  const stored = view
    .list('volume')
    .filter((volume) => isBackedUpFolder(view, volume) && (backupOf(view, volume)?.stored || hasNoData(view, volume)))
  const claimed = waitsForFolders(view, service) ? view.volumesOfService(Name ?? '') : []
  const paths = writtenFolders(service).filter(
    (path) => ![...stored, ...claimed].some(({ spec }) => isWithin(path, pathOfFolder(spec.Name))),
  )
  if (waits || paths.length === 0) return []
  return [`${Name} writes to ${paths.join(', ')}, which is in no backup. It will start with what a node has there.`]
}

/** Whether the recovery brings the folder back, and the service waits for that. */
function isBackedUp(view: StoreView, { nodeId, spec }: Volume, service: Service): boolean {
  const isUsed = ({ slots, guest }: Volume): boolean =>
    [...slots, guest].some((user) => user?.service === service.spec.Name)
  return foldersContaining(view, nodeId, spec.Name).some((folder) => isUsed(folder) && backupOf(view, folder)?.stored)
}

function writtenFolders(service: Service): readonly string[] {
  return [...new Set(bindSources(slotOf(service, 1)).flatMap(({ path, holdsData }) => (holdsData ? path : [])))]
}

function mayWriteToNetwork({ Type = 'volume', ReadOnly, VolumeOptions }: MountSpec): boolean {
  const driver = VolumeOptions?.DriverConfig
  if (Type !== 'volume' || ReadOnly || isInMemory(driver)) return false
  return (driver?.Name || 'local') !== 'local' || storageOf(driver) === 'shared'
}
