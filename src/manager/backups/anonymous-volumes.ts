// Asks the nodes where tasks have data in anonymous volumes. A run cannot store these, and only the node knows an image's `VOLUME`s.

import { resolve } from 'node:path/posix'
import type { AnonymousData } from '../../api/backups/records.ts'
import { BACKUPS } from '../../api/settings/backups.ts'
import { settingValue } from '../../api/settings/setting.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { withinTime } from '../../lib/async/within-time.ts'
import { errorMessage } from '../../lib/errors.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { proxyService } from '../http/proxy-service.ts'
import { BackupCommands } from '../links/backup-commands.ts'
import { isJob } from '../tasks/service-settings.ts'
import { isDown, isRunning } from '../tasks/slots.ts'
import { eachNode } from './each-node.ts'
import type { StepContext } from './step-context.ts'

const ANSWER_WITHIN_MS = 60_000
/** The list is part of the repository's record. */
const MAX_LISTED = 500

/** A node that does not answer keeps the entries of the last run. */
export async function findAnonymousData(
  context: Pick<StepContext, 'view' | 'commands' | 'repository' | 'clock' | 'signal'> &
    Partial<Pick<StepContext, 'log'>>,
): Promise<readonly AnonymousData[]> {
  const { view, commands, repository, clock, log, signal } = context
  const found = new Map<string, AnonymousData>()
  const add = (one: AnonymousData): unknown => found.set(`${one.serviceId} ${one.path} ${one.nodeId}`, one)
  const nodes = view.list('node').filter((node) => node.description.ResticProblem !== undefined && !isDown(node))
  await eachNode(nodes, async ({ id: nodeId }) => {
    if (!view.tasksOfNode(nodeId).some(isRunning)) return
    try {
      const listed = await withinTime(clock, ANSWER_WITHIN_MS, signal, (limited) =>
        new BackupCommands(commands, nodeId, limited).anonymousVolumes(),
      )
      for (const { taskId, path } of listed) {
        const task = view.get('task', taskId)
        const service = task?.nodeId === nodeId ? view.get('service', task.serviceId) : undefined
        // A job's data ends with the job, and the proxy has only logs and what the cluster sends it again.
        if (!service || isJob(service.spec) || service.schedule || service.id === proxyService(view)?.id) continue
        if (isUnnamed(service.spec, path)) add({ serviceId: service.id, nodeId, path })
      }
    } catch (error) {
      signal.throwIfAborted()
      log?.warn({ nodeId, reason: errorMessage(error) }, 'could not ask a node for its anonymous volumes')
      for (const one of repository.anonymous ?? []) if (one.nodeId === nodeId) add(one)
    }
  })
  return [...found]
    .sort(([a], [b]) => compareText(a, b))
    .slice(0, MAX_LISTED)
    .map(([, one]) => one)
}

/** Whether the service still gets an anonymous volume at this path, and has not said that the volume needs no backup. */
export function isUnnamed({ TaskTemplate }: ServiceSpec, path: string): boolean {
  const mount = TaskTemplate?.ContainerSpec?.Mounts?.find(({ Target = '' }) => resolve('/', Target) === path)
  const { Type = 'volume', Source, VolumeOptions } = mount ?? {}
  return Type === 'volume' && !Source && settingValue(BACKUPS.includesVolume, VolumeOptions?.Labels)
}
