// Asks the nodes which project files the replicas of a stack have changed. The store would not do: it learns of a write a moment later, and
// never which files have one.

import { LEVELS } from '../../../api/feature-levels.ts'
import { LIMITS } from '../../../api/limits.ts'
import { keptMounts, type WrittenFile, type WrittenFilesJson } from '../../../api/mounts/written-files.ts'
import { writerOf, writtenVolumeName } from '../../../api/mounts/written-volume.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { always, list, object, text, texts } from '../../../api/validation/decode.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { tryWithin } from '../../../lib/time/time-limit.ts'
import type { StoreView } from '../../store/types.ts'
import { isLive, mayRun } from '../../tasks/slots.ts'
import { nodeName } from '../../volumes/records/volume-texts.ts'
import type { MaintenanceContext } from '../volumes/volume-maintenance.ts'

interface Place {
  readonly nodeId: string
  readonly name: string
}

const ANSWER_WITHIN_MS = 10_000

const filesDecoder = list(
  object<WrittenFile>({
    Volume: always(text, ''),
    Target: always(text, ''),
    Path: always(text, ''),
    Agreed: always(texts, []),
  }),
)

export async function writtenFiles(
  { view, commands, clock }: MaintenanceContext,
  stack: string,
): Promise<WrittenFilesJson> {
  const Files: WrittenFile[] = []
  const SilentNodes: string[] = []
  const ask = async ([nodeId, places]: readonly [string, readonly Place[]]): Promise<void> => {
    const node = view.get('node', nodeId)
    if (!node || (node.olderLevel ?? Infinity) < LEVELS.writtenFiles) return
    const volumes = [...new Set(places.map(({ name }) => name))]
    const files = await tryWithin(
      clock,
      ANSWER_WITHIN_MS,
      async (signal) =>
        filesDecoder(await commands.call(nodeId, { kind: 'written-files', volumes }, signal), 'files') ?? [],
    )
    if (!files) SilentNodes.push(nodeName(view, nodeId))
    for (const file of files?.slice(0, LIMITS.listedWrittenFiles) ?? [])
      if (volumes.includes(file.Volume)) Files.push(file)
  }
  await Promise.all([...groupBy(placesOf(view, stack), ({ nodeId }) => nodeId)].map(ask))
  return { Files, SilentNodes: SilentNodes.sort() }
}

function placesOf(view: StoreView, stack: string): readonly Place[] {
  const ofTasks = view
    .servicesOfStack(stack)
    .flatMap(({ id }) => view.tasksOfService(id))
    .filter(
      (task) => isLive(task) && mayRun(task) && keptMounts(task.spec.ContainerSpec, task.serviceLabels).length > 0,
    )
    .map((task) => ({ nodeId: task.nodeId, name: writtenVolumeName(task) }))
  const ofRecords = view
    .list('volume')
    .filter(({ spec }) => spec.Labels[STACK_LABEL] === stack && mayGetTask(view, spec.Name))
    .map(({ nodeId, spec }) => ({ nodeId, name: spec.Name }))
  return [...ofTasks, ...ofRecords]
}

/** A replica that was scaled away starts no task, which alone could settle its conflict. */
function mayGetTask(view: StoreView, volumeName: string): boolean {
  const writer = writerOf(volumeName)
  if (!writer) return false
  const live = view.tasksOfService(view.byName('service', writer.serviceName)?.id ?? '').filter(isLive)
  return live.length === 0 || live.some(({ slot }) => slot === writer.slot && slot > 0)
}
