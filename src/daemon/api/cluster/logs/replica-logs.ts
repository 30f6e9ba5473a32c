// Selects the tasks whose logs make up that of each replica, as Compose shows one container through its restarts. Pure.

import type { Service, Task } from '../../../../api/objects.ts'
import { compareTaskStates } from '../../../../api/spec.ts'
import { logVersionOf } from '../../../../api/tasks/log-version.ts'
import { groupBy } from '../../../../lib/collections/group-by.ts'
import { lastTaskOf } from '../../../../manager/orchestrator/kept-version.ts'
import { isLive, isOlder, newest, slotKey } from '../../../../manager/tasks/slots.ts'

export interface ReplicaLog {
  /** 0 in a global service */
  readonly slot: number
  /** only in a global service */
  readonly nodeId: string | undefined
  /** by `logVersionOf`; undefined: all */
  readonly versions: readonly number[] | undefined
  /** the stored tasks of these versions that have started, the newest first */
  readonly tasks: readonly Task[]
}

/** Only a task that has had a container can have logs. */
export function hasLogs(task: Task): boolean {
  return task.nodeId !== '' && task.status.container !== undefined
}

/** The log of a container that is only prepared is empty, and cannot be followed. */
export function hasStarted(task: Task): boolean {
  const { state } = task.status
  return hasLogs(task) && state !== 'rejected' && compareTaskStates(state, 'starting') >= 0
}

export function replicaLogs(service: Service, tasks: readonly Task[], withEarlier: boolean): readonly ReplicaLog[] {
  return [...groupBy(tasks, slotKey).values()].map((own) => {
    const { slot, nodeId } = own[0]!
    const versions = withEarlier ? undefined : deployedVersions(service, own)
    const shown = own.filter((task) => hasStarted(task) && (versions?.includes(logVersionOf(task)) ?? true))
    return {
      slot,
      nodeId: slot === 0 ? nodeId : undefined,
      versions,
      tasks: shown.sort((a, b) => (isOlder(a, b) ? 1 : -1)),
    }
  })
}

/**
 * A version counts from the start of its first container, so the old one is shown while an update prepares the new one. Two count while
 * a start-first update is under way, and after it has failed without a rollback: the old one serves, and the new one says what is wrong.
 */
function deployedVersions(service: Service, tasks: readonly Task[]): readonly number[] {
  const own = tasks.filter(({ desiredState }) => desiredState !== 'remove')
  const started = own.filter(hasStarted)
  const stopped = service.stopped && lastTaskOf(own)
  const wanted = own.filter((task) => isLive(task) || task === stopped).map(logVersionOf)
  const begun = wanted.filter((version) => started.some((task) => logVersionOf(task) === version))
  const last = newest(started)
  if (!last) return [...new Set(wanted)]
  const countsLast = begun.length === 0 || last.specVersion === service.specVersion
  return [...new Set(countsLast ? [...begun, logVersionOf(last)] : begun)]
}
